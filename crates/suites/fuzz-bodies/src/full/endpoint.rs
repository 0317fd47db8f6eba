//! Runs three endpoints on a network that reorders, loses and damages, and on which a stranger sends what it likes.

use std::time::Duration;

use bytes::Bytes;
use tidings_core::wire::frame;
use tidings_core::{Channels, Instant, Lifetime, Outcome, invariants};

use super::net::{Input, Net, address, certificate, keys};

const MOST_STEPS: usize = 200;
const CHANNELS: [Channels; 3] = [Channels::StreamsAndDatagrams, Channels::Streams, Channels::SecuredStreams];

/// Checks that endpoints keep their promises to the driver and their invariants, and that a key keeps strangers out.
///
/// The first byte selects the channels and whether there is a key. Each step then takes three bytes, and a stranger's
/// step also its payload.
///
/// # Panics
///
/// Panics if one of these checks fails.
pub fn endpoint(data: &[u8]) {
    let Some((mode, mut steps)) = data.split_first() else { return };
    let has_key = mode % 2 == 1;
    let channels = CHANNELS[usize::from(mode / 2 % 3)];
    let mut net = Net::new(1);
    for _ in 0..3 {
        net.add(channels, if has_key { Some(keys("1")) } else { None });
    }
    for _ in 0..MOST_STEPS {
        let Some((step, rest)) = steps.split_first_chunk() else { break };
        steps = rest;
        take_step(&mut net, channels, *step, &mut steps);
        net.collect();
    }
    net.run(4.0);
    for member in &net.members {
        let node = member.endpoint.node();
        assert_eq!(invariants::check(node), Ok(()));
        let is_member = |id| net.members.iter().any(|member| member.endpoint.node().id() == id);
        assert!(!has_key || node.heartbeats().all(|(id, _)| is_member(id)), "a stranger has got in");
    }
}

fn take_step(net: &mut Net, channels: Channels, [kind, which, amount]: [u8; 3], rest: &mut &[u8]) {
    let index = usize::from(which % 3);
    let member = &mut net.members[index];
    let size = usize::from(amount);
    match kind % 14 {
        0 => net.run(f64::from(amount) / 100.0),
        1 => net.tick(Instant::FAR_FUTURE),
        2 => net.now += Duration::from_millis(u64::from(amount) * 20),
        3 => net.cuts = [size + 1, usize::from(which) * 8 + 1].into(),
        4 => drop(net.pending.pop_front()),
        5 => {
            if let Some((index, input)) = net.pending.remove(usize::from(which) % net.pending.len().max(1)) {
                net.deliver(index, input);
            }
        }
        6 => {
            if let Some((_, Input::Read(_, bytes) | Input::Datagram(_, bytes))) = net.pending.front_mut() {
                let mut damaged = bytes.to_vec();
                if let Some(byte) = damaged.get_mut(size) {
                    *byte ^= which;
                }
                *bytes = damaged.into();
            }
        }
        7 => {
            if let Some(repeated @ (_, Input::Read(..) | Input::Datagram(..))) = net.pending.front() {
                net.pending.push_back(repeated.clone());
            }
        }
        8 => {
            let outcome = [Outcome::Failed, Outcome::Refused, Outcome::TimedOut, Outcome::Cancelled][size % 4];
            if let Some(id) = member.connections.keys().cycle().nth(size / 4) {
                member.endpoint.handle_failed(net.now, *id, outcome);
            }
        }
        9 => drop(member.endpoint.node_mut().set(net.now, "key", &"x".repeat(size * 20), Lifetime::Forever)),
        10 => drop(member.endpoint.force_set_keys(net.now, keys(["1", "1 2", "2 1", "2"][size % 4]))),
        11 => net.deliver(index, Input::Datagram(address(99), take(rest, size))),
        12 => {
            let Some(id) = net.accept(index) else { return };
            if channels == Channels::SecuredStreams {
                net.members[index].endpoint.handle_secured(net.now, id, certificate("stranger"));
            }
            net.deliver(index, Input::Read(id, take(rest, size)));
        }
        _ => member.endpoint.node_mut().leave(net.now),
    }
}

fn take(rest: &mut &[u8], most: usize) -> Bytes {
    Bytes::copy_from_slice(rest.split_off(..most.min(rest.len())).unwrap_or_default())
}

pub(crate) fn seeds() -> Vec<(&'static str, Vec<u8>)> {
    let mut steps = [0, 0, 255].repeat(3);
    for kind in [9, 3, 6, 7, 4, 8, 2] {
        steps.extend([1, 0, 0, kind, 1, 101, 5, 0, 0, 5, 1, 0, 0, 0, 60]);
    }
    for (_, packet) in crate::seeds::packets_of_both() {
        if let Ok(framed) = frame::encode(&packet)
            && let Ok(length) = u8::try_from(framed.len())
        {
            steps.extend([12, 0, length]);
            steps.extend(framed);
        }
    }
    steps.extend([11, 0, 2, 7, 7, 10, 1, 1, 0, 0, 100, 13, 2, 0]);
    let names = ["datagrams", "datagrams_with_key", "streams", "streams_with_key", "secured", "secured_with_key"];
    names.into_iter().zip(0..).map(|(name, mode)| (name, [&[mode], steps.as_slice()].concat())).collect()
}
