//! A leader hint: the oldest eligible live member leads. Each member computes this locally, without an election.
//!
//! Use it for work that one member should do, but that may safely be duplicated or skipped for a while: warming a
//! cache, sending idempotent reminders, or answering first.
//!
//! Gossip does not guarantee a single leader. In a network partition, each side has one. Members follow a dead leader
//! for the seconds that detection takes, and a paused leader still considers itself the leader until it hears from the
//! others. Work that must not run twice needs a lock with a fencing token, from a database or a consensus service; see
//! the example `placement`.
//!
//! Run it with `cargo run -p tidings-tokio --example leader`. `cargo test` with the same arguments tests it in virtual
//! time.
#![allow(clippy::print_stdout, reason = "the example prints its results")]

use std::error::Error;
use std::time::Duration;

use tidings_driver::core::{Member, Snapshot};
use tidings_tokio::Cluster;

/// Returns the oldest live member that may lead, with ties broken by name. A member's generation is its start time by
/// its own clock.
fn leader(snapshot: &Snapshot) -> Option<&Member> {
    snapshot.with_value("may-lead", "yes").min_by_key(|member| (member.id.generation_id(), member.name()))
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let builder = |name| Cluster::builder(name).cluster_id("leader").local();
    let first = builder("first").key_value("may-lead", "yes").start().await?;
    let second = builder("second").key_value("may-lead", "yes").seed(first.local_addr()).start().await?;
    let third = builder("third").seed(first.local_addr()).start().await?;

    let patience = Duration::from_secs(30);
    for leading in [&first, &second] {
        let id = leading.id();
        let name = id.name();
        third.wait_for(|snapshot| leader(snapshot).is_some_and(|leader| leader.name() == name), patience).await?;
        println!("{name} leads");
        leading.leave().await;
    }
    println!("no eligible member is left: {:?}", leader(&third.snapshot()).map(Member::name));
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;
    use std::collections::BTreeMap;
    use std::rc::Rc;

    use tidings_driver::StartError;
    use tidings_sim::runtime::{Cluster, Sim};

    use super::*;

    const MINUTE: Duration = Duration::from_secs(60);

    type Members = Rc<RefCell<BTreeMap<&'static str, Cluster>>>;

    fn host(sim: &mut Sim, name: &'static str, may_lead: &'static str, members: &Members) {
        let members = Rc::clone(members);
        sim.host(name, move || {
            let members = Rc::clone(&members);
            async move {
                let builder = Cluster::builder(name).listen(format!("{name}:7000")).key_value("may-lead", may_lead);
                let member = builder.seeds(["a:7000", "b:7000"]).start().await?;
                members.borrow_mut().insert(name, member);
                std::future::pending::<Result<(), StartError>>().await
            }
        });
        sim.run_for(Duration::from_secs(1));
    }

    /// Returns the leader as each of the members in `by` sees it.
    fn followed(members: &Members, by: &[&str]) -> Vec<String> {
        let members = members.borrow();
        let leader = |name: &&str| leader(&members[*name].snapshot()).map(|leader| leader.name().to_owned());
        by.iter().filter_map(leader).collect()
    }

    #[test]
    fn oldest_eligible_member_leads_in_each_partition() {
        let (mut sim, members) = (Sim::new(1), Members::default());
        // The names are not in the order of age.
        for (name, may_lead) in [("a", "no"), ("d", "yes"), ("b", "yes"), ("c", "yes")] {
            host(&mut sim, name, may_lead, &members);
        }
        sim.run_until(MINUTE, || followed(&members, &["a", "b", "c", "d"]) == ["d"; 4]);
        sim.partition(["a", "b"], ["c", "d"]);
        sim.run_until(MINUTE, || followed(&members, &["a", "b", "c", "d"]) == ["b", "b", "d", "d"]);
        sim.heal();
        sim.run_until(MINUTE, || followed(&members, &["a", "b", "c", "d"]) == ["d"; 4]);
        sim.crash("d");
        sim.run_until(MINUTE, || followed(&members, &["a", "b", "c"]) == ["b"; 3]);
    }
}
