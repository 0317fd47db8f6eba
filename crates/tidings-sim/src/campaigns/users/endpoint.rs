//! The program of a member that embeds an `Endpoint` in its own event loop. It writes, sends and leaves at random.

mod sharing;
mod sockets;

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::ops::ControlFlow;
use std::pin::pin;
use std::task::{Context, Poll};
use std::time::{Duration, UNIX_EPOCH};

use chacha20::ChaCha8Rng;
use tidings_core::rand_core::SeedableRng;
use tidings_core::{Endpoint, Event, EventKind, Instant, Lifetime, MessageId, NodeId, Output, Response, Warning};
use tidings_driver::LeaveReport;

use self::sharing::MapUse;
use self::sockets::Sockets;
use super::client::{ROLE, unique_value};
use super::handle::{Handle, SharedEndpoint, now};
use super::history::{Shared, Stop};
use super::settings::{ended_window, host_name};
use super::{Guarantee, millis, one_of, secs};
use crate::check::Replay;
use crate::random::Random;
use crate::runtime::{Runtime, Simulated, elapsed};

struct Program {
    endpoint: SharedEndpoint,
    sockets: Sockets,
    history: Shared,
    /// The index of the process.
    me: usize,
    random: Random,
    events: Replay,
    next_action: Instant,
    /// The indexes of the messages that have no result yet.
    sending: BTreeMap<MessageId, usize>,
    /// When the node began to leave, and its version before that.
    leaving: Option<(Duration, u64)>,
    map: MapUse,
}

/// Runs the process `me` until the operator stops it.
pub(super) async fn main(history: Shared, me: usize, random: Random) {
    let mut program = Program::start(history, me, random).await;
    program.join_map();
    let (count, length) = program.history.lock().processes[me].habits.initial;
    for number in 0..count {
        program.set(&format!("initial/{number}"), length, Lifetime::Forever);
    }

    while poll_fn(|context| Poll::Ready(program.step(context))).await.is_continue() {
        let wake_at = program.endpoint.lock().poll_timeout().min(program.next_action);
        let mut timer = pin!(Simulated::sleep(wake_at.saturating_duration_since(now())));
        poll_fn(|context| {
            let has_input = program.sockets.serve(context, &mut program.endpoint.lock());
            if has_input || program.signal(context).is_some() { Poll::Ready(()) } else { timer.as_mut().poll(context) }
        })
        .await;
    }
    program.history.lock().observe(me);
}

/// The event loop.
impl Program {
    async fn start(history: Shared, me: usize, mut random: Random) -> Program {
        let host = host_name(history.lock().processes[me].host);
        let address = Simulated::resolve(&host, 7000).await.expect("the host exists")[0];
        let sockets = Sockets::bind(address, random.index(1_000)).await.expect("the port is free");

        let since_epoch = Simulated::wall_clock().duration_since(UNIX_EPOCH).expect("the clock starts in 2026");
        let generation = u64::try_from(since_epoch.as_nanos()).expect("the clock starts in 2026");
        let id = NodeId::new(history.lock().processes[me].name.as_str(), generation, address.into());
        let mut config = history.lock().settings.endpoint_config(id.clone());
        config.node.fetch_ended_within = ended_window(me);
        let mut is_first = true;
        for seed in &config.node.seeds {
            is_first &= Simulated::resolve(seed.host(), seed.port()).await.is_ok_and(|all| all == [address]);
        }

        let generator = ChaCha8Rng::seed_from_u64(random.below(u64::MAX));
        let mut endpoint = Endpoint::new(config, now(), generator).expect("the settings are valid");
        endpoint.node_mut().set_first(now(), is_first);
        let events = Replay::starting_at(&endpoint.node().snapshot(now()));

        let endpoint = SharedEndpoint::new(endpoint);
        history.lock().by_id.insert(id, me);
        history.lock().processes[me].node = Some(Handle::Endpoint(endpoint.clone()));
        // Each step empties the inbox.
        history.lock().processes[me].readings.is_inbox_empty = true;
        Program {
            endpoint,
            sockets,
            history,
            me,
            random,
            events,
            next_action: now(),
            sending: BTreeMap::new(),
            leaving: None,
            map: MapUse::default(),
        }
    }

    /// Returns how the operator wants the process to stop, unless it is leaving already.
    fn signal(&self, context: &Context<'_>) -> Option<Stop> {
        let process = &mut self.history.lock().processes[self.me];
        process.main_task = Some(context.waker().clone());
        process.stop.filter(|_| self.leaving.is_none()).map(|(_, how)| how)
    }

    /// Runs what is due, and drains the endpoint. Breaks when the process ends.
    fn step(&mut self, context: &mut Context<'_>) -> ControlFlow<()> {
        self.endpoint.lock().handle_timeout(now());
        match self.signal(context) {
            Some(Stop::Leave) => self.leave(),
            Some(_) => return ControlFlow::Break(()),
            None if self.next_action <= now() => self.act(),
            None => {}
        }
        self.read_messages();
        self.cancel_overdue_copies();

        let sequence = self.events.last_sequence();
        loop {
            let Some(output) = self.endpoint.lock().poll_output(now()) else { break };
            match output {
                Output::Event(event) => self.read_event(&event)?,
                Output::Response(Response::Sent { message, result }) => {
                    let index = self.sending.remove(&message).expect("one result for each message");
                    self.history.lock().check_sent(index, result);
                }
                Output::SharedMapOpened => self.note_opened(),
                Output::SharedChange(change) => self.read_shared_change(change),
                Output::SharedCopied(request) => self.end_copies(request, Ok(())),
                Output::Warning { reason, .. } => assert!(!matches!(reason, Warning::Misuse(_)), "{reason}"),
                output => self.sockets.carry_out(context, output),
            }
        }

        let is_synced = self.endpoint.lock().node().is_synced();
        let mut history = self.history.lock();
        if self.events.last_sequence() != sequence
            && let Some(snapshot) = history.observe(self.me)
            && let Err((_, text)) = self.events.compare(&snapshot)
        {
            history.violate(Guarantee::Events, self.me, format_args!("finds that {text}"));
        }
        if is_synced && history.processes[self.me].synced_at.is_none() {
            history.check_synced(self.me);
        }
        ControlFlow::Continue(())
    }

    fn read_event(&mut self, event: &Event) -> ControlFlow<()> {
        // The first snapshot already has the ids of the keys.
        if event.sequence > self.events.last_sequence()
            && let Err((_, text)) = self.events.apply(event)
        {
            self.history.lock().violate(Guarantee::Events, self.me, format_args!("finds that {text}"));
        }

        let EventKind::LeaveFinished { notified, missing, .. } = event.kind else { return ControlFlow::Continue(()) };
        let (began, version) = self.leaving.expect("only a leave can finish");
        let mut report = LeaveReport::default();
        report.notified = notified;
        report.timed_out = missing > 0;
        self.history.lock().check_leave(self.me, began, version, report);
        ControlFlow::Break(())
    }

    fn read_messages(&self) {
        while self.endpoint.lock().node().unread_messages() > 0 {
            let message = self.endpoint.lock().node_mut().receive(now()).expect("an unread message");
            self.history.lock().check_received(self.me, &message);
            // This fails unless the message is a query that is still open.
            let _ = self.endpoint.lock().node_mut().answer(now(), &message, &message.body);
        }
    }
}

/// Commands.
impl Program {
    fn act(&mut self) {
        self.next_action = now() + self.random.duration(millis(1), secs(20));
        let key = one_of(&mut self.random, [ROLE, "a", "b"]);
        match self.random.below(8) {
            0 | 1 => self.set(key, 10, Lifetime::Forever),
            2 => self.set(key, 5_000, Lifetime::Forever),
            3 => self.set(key, 10, Lifetime::For(secs(7))),
            4 => self.delete(key),
            5 => self.send(),
            _ => self.broadcast(),
        }
        self.share();
    }

    fn set(&self, key: &str, length: usize, lifetime: Lifetime) {
        let value = unique_value(self.me, self.endpoint.lock().node().version(), length);
        let Ok(version) = self.endpoint.lock().node_mut().set(now(), key, &value, lifetime) else { return };
        self.history.lock().note_write(self.me, key, Some(&value), version, lifetime);
    }

    fn delete(&self, key: &str) {
        let Ok(Some(version)) = self.endpoint.lock().node_mut().delete(now(), key) else { return };
        self.history.lock().note_write(self.me, key, None, version, Lifetime::Forever);
    }

    fn send(&mut self) {
        let live = self.endpoint.lock().node().live_nodes();
        let Some(to) = self.random.choose(&live) else { return };
        let (index, body) = self.history.lock().note_sent(self.me, Some(to), 20);

        let result = self.endpoint.lock().node_mut().send(now(), to, body.as_bytes());
        match result {
            Ok(message) => drop(self.sending.insert(message, index)),
            Err(error) => self.history.lock().check_sent(index, Err(error)),
        }
    }

    fn broadcast(&self) {
        let (index, body) = self.history.lock().note_sent(self.me, None, 100);
        if self.endpoint.lock().node_mut().broadcast(now(), body.as_bytes()).is_ok() {
            self.history.lock().note_broadcast(self.me, index);
        }
    }

    fn leave(&mut self) {
        let length = one_of(&mut self.random, [10, 5_000]);
        self.set("last", length, Lifetime::Forever);
        if self.random.chance(0.5) {
            self.broadcast();
        }

        self.leaving = Some((elapsed(), self.endpoint.lock().node().version()));
        self.endpoint.lock().node_mut().leave(now());
        if self.endpoint.lock().node_mut().set(now(), "late", "1", Lifetime::Forever).is_ok() {
            self.history.lock().violate(Guarantee::Leaving, self.me, "accepted a write after it had left");
        }
    }
}
