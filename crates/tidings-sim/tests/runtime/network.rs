//! Names with several addresses, blocks of one carrier, and cuts in one direction.

use std::cell::Cell;
use std::future::{pending, poll_fn};
use std::io::{self, ErrorKind};
use std::rc::Rc;

use tidings_sim::runtime::{Carrier, Runtime, Sim, Simulated};

use super::{MINUTE, SECOND};

fn resolve(sim: &mut Sim, name: &'static str) -> io::Result<Vec<String>> {
    let addresses = sim.block_on(MINUTE, Simulated::resolve(name, 7))?;
    Ok(addresses.iter().map(ToString::to_string).collect())
}

#[test]
fn dns_name_resolves_to_its_current_hosts() {
    let mut sim = Sim::new(1);
    sim.host("a", pending::<()>);
    sim.host("b", pending::<()>);
    sim.set_name("all", ["b", "a"]);
    assert_eq!(resolve(&mut sim, "all").unwrap(), ["10.0.0.3:7", "10.0.0.2:7"]);
    sim.set_name("all", ["a"]);
    assert_eq!(resolve(&mut sim, "all").unwrap(), ["10.0.0.2:7"]);
    sim.set_name("all", []);
    assert_eq!(resolve(&mut sim, "all").unwrap_err().kind(), ErrorKind::NotFound);
}

#[test]
#[should_panic(expected = "name \"test\": it is a host or an address")]
fn dns_name_clashing_with_a_host_is_refused() {
    Sim::new(1).set_name("test", []);
}

/// Answers datagrams, and counts them.
async fn echo(questions: Rc<Cell<u32>>) -> io::Result<()> {
    let address = Simulated::resolve("echo", 7).await?[0];
    let _listener = Simulated::bind(address).await?;
    let socket = Simulated::bind_datagrams(address).await?;
    loop {
        let (_, from) = poll_fn(|context| socket.poll_receive(context, &mut [0])).await?;
        questions.set(questions.get() + 1);
        socket.send(b"x", from)?;
    }
}

async fn carriers_that_reach_echo() -> io::Result<Vec<Carrier>> {
    let address = Simulated::resolve("echo", 7).await?[0];
    let mut carriers = Vec::new();
    if let Some(stream) = Simulated::timeout(SECOND, Simulated::connect(address)).await {
        stream?;
        carriers.push(Carrier::Tcp);
    }
    let socket = Simulated::bind_datagrams(([0, 0, 0, 0], 0).into()).await?;
    socket.send(b"x", address)?;
    if Simulated::timeout(SECOND, poll_fn(|context| socket.poll_receive(context, &mut [0]))).await.is_some() {
        carriers.push(Carrier::Udp);
    }
    Ok(carriers)
}

#[test]
fn blocked_transport_drops_traffic_until_healed() {
    let mut sim = Sim::new(1);
    sim.host("echo", || echo(Rc::default()));
    for (blocked, open) in [(Carrier::Tcp, Carrier::Udp), (Carrier::Udp, Carrier::Tcp)] {
        sim.block(blocked, ["echo"], ["test"]);
        assert_eq!(sim.block_on(MINUTE, carriers_that_reach_echo()).unwrap(), [open]);
        sim.heal();
    }
    assert_eq!(sim.block_on(MINUTE, carriers_that_reach_echo()).unwrap(), [Carrier::Tcp, Carrier::Udp]);
}

#[test]
fn cut_drops_datagrams_in_one_direction_and_prevents_connections() {
    for (from, to, expected) in [("echo", "test", 1), ("test", "echo", 0)] {
        let mut sim = Sim::new(1);
        let questions = Rc::new(Cell::new(0));
        let counter = Rc::clone(&questions);
        sim.host("echo", move || echo(Rc::clone(&counter)));
        sim.cut([from], [to]);
        assert_eq!(sim.block_on(MINUTE, carriers_that_reach_echo()).unwrap(), []);
        assert_eq!(questions.get(), expected);

        sim.heal();
        assert_eq!(sim.block_on(MINUTE, carriers_that_reach_echo()).unwrap(), [Carrier::Tcp, Carrier::Udp]);
    }
}
