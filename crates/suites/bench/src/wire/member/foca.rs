//! foca, which has no driver of its own: its core on a UDP socket and one timer.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::num::NonZeroU32;
use std::time::Duration;

use anyhow::{Context as _, Result};
use chacha20::ChaCha8Rng;
use chacha20::rand_core::SeedableRng as _;
use foca::{AccumulatingRuntime, Foca, PostcardCodec, Timer};
use tidings_sim::Random;
use tokio::net::UdpSocket;
use tokio::time::{Instant, timeout_at};

use super::Member;
use crate::system::foca::{Id, config, news};
use crate::wire::report::Report;

/// The timers that foca has scheduled, earliest first.
#[derive(Default)]
struct Timers {
    waiting: BTreeMap<(Instant, u64), Timer<Id>>,
    count: u64,
}

pub(super) async fn run(member: &Member) -> Result<Infallible> {
    let nodes = u32::try_from(member.nodes).ok().and_then(NonZeroU32::new).context("no nodes")?;
    let interval = Duration::from_secs(1);
    let config = config(nodes, interval);
    let mut buffer = vec![0; config.max_packet_size.get()];
    let random = ChaCha8Rng::from_seed(Random::from_seed(member.index as u64).seed());
    let mut node = Foca::new(Id::of(member.index), config, random, PostcardCodec);
    let mut runtime = AccumulatingRuntime::new();
    let mut timers = Timers::default();
    let socket = UdpSocket::bind(member.address()).await?;
    let mut report = Report::ready(member.index, [])?;

    let mut announce = Instant::now();
    loop {
        if node.num_members() == 0 && member.index > 0 && announce <= Instant::now() {
            node.announce(Id::of(0), &mut runtime)?;
            announce += interval;
        }
        while let Some((after, timer)) = runtime.to_schedule() {
            timers.push(Instant::now() + after, timer);
        }
        while let Some((to, data)) = runtime.to_send() {
            socket.send_to(&data, to.address).await?;
        }
        while let Some(notification) = runtime.to_notify() {
            if let Some((subject, change)) = news(&notification) {
                report.tell(subject, change)?;
            }
        }
        match timers.pop(Instant::now()) {
            Some(timer) => node.handle_timer(timer, &mut runtime)?,
            None => {
                let next = timers.next().unwrap_or_else(|| Instant::now() + interval);
                if let Ok(received) = timeout_at(next, socket.recv_from(&mut buffer)).await {
                    node.handle_data(&buffer[..received?.0], &mut runtime)?;
                }
            }
        }
    }
}

impl Timers {
    fn push(&mut self, at: Instant, timer: Timer<Id>) {
        self.waiting.insert((at, self.count), timer);
        self.count += 1;
    }

    fn next(&self) -> Option<Instant> {
        self.waiting.keys().next().map(|(at, _)| *at)
    }

    fn pop(&mut self, now: Instant) -> Option<Timer<Id>> {
        self.next().filter(|at| *at <= now)?;
        self.waiting.pop_first().map(|(_, timer)| timer)
    }
}
