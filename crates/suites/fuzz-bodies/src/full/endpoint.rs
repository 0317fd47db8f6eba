//! Runs three endpoints on a network that reorders, loses and damages, and on which a stranger sends what it likes.

use std::time::Duration;

use bytes::Bytes;
use tidings_core::internal::{Flight, Input};
use tidings_core::wire::frame;
use tidings_core::{Channels, Instant, Lifetime, Outcome, TestNetwork, invariants};

use super::common::{
    SECOND, add, address, certificate, deliver_in_pieces, keys, network, read_in_pieces, run_in_pieces,
};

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
    let mut net = network(1);
    for _ in 0..3 {
        add(&mut net, channels, if has_key { Some(keys("1")) } else { None });
    }
    let mut cuts = Vec::new();
    for _ in 0..MOST_STEPS {
        let Some((step, rest)) = steps.split_first_chunk() else { break };
        steps = rest;
        take_step(&mut net, channels, &mut cuts, *step, &mut steps);
    }
    run_in_pieces(&mut net, SECOND * 4, &cuts);
    let nodes = [0, 1, 2].map(|host| net[host].node());
    for node in nodes {
        assert_eq!(invariants::check(node), Ok(()));
        let is_member = |id| nodes.iter().any(|member| member.id() == id);
        assert!(!has_key || node.heartbeats().all(|(id, _)| is_member(id)), "a stranger has got in");
    }
}

fn take_step(
    net: &mut TestNetwork,
    channels: Channels,
    cuts: &mut Vec<usize>,
    [kind, which, amount]: [u8; 3],
    rest: &mut &[u8],
) {
    let index = usize::from(which % 3);
    let now = net.now();
    let waiting = net.flights().len();
    let size = usize::from(amount);
    match kind % 14 {
        0 => drop(run_in_pieces(net, SECOND * u32::from(amount) / 100, cuts)),
        1 => net.tick(Instant::FAR_FUTURE),
        2 => net.stall(Duration::from_millis(u64::from(amount) * 20)),
        3 => *cuts = [size + 1, usize::from(which) * 8 + 1].into(),
        4 => drop(net.flights().pop_front()),
        5 => {
            if let Some(flight) = net.flights().remove(usize::from(which) % waiting.max(1)) {
                deliver_in_pieces(net, flight, cuts);
            }
        }
        6 => {
            if let Some(Flight { input: Input::Read(_, bytes) | Input::Datagram(bytes), .. }) =
                net.flights().front_mut()
            {
                let mut damaged = bytes.to_vec();
                if let Some(byte) = damaged.get_mut(size) {
                    *byte ^= which;
                }
                *bytes = damaged.into();
            }
        }
        7 => {
            if let Some(repeated @ Flight { input: Input::Read(..) | Input::Datagram(_), .. }) =
                net.flights().front().cloned()
            {
                net.flights().push_back(repeated);
            }
        }
        8 => {
            let outcome = [Outcome::Failed, Outcome::Refused, Outcome::TimedOut, Outcome::Cancelled][size % 4];
            if let Some(id) = net.connections(index).iter().cycle().nth(size / 4) {
                net[index].handle_failed(now, *id, outcome);
            }
        }
        9 => drop(net[index].node_mut().set(now, "key", &"x".repeat(size * 20), Lifetime::Forever)),
        10 => drop(net[index].force_set_keys(now, keys(["1", "1 2", "2 1", "2"][size % 4]))),
        11 => net[index].handle_datagram(now, address(99), &mut take(rest, size).to_vec()),
        12 => {
            let Some(id) = net.accept(index, address(99)) else { return };
            if channels == Channels::SecuredStreams {
                net[index].handle_secured(now, id, certificate("stranger"));
            }
            read_in_pieces(net, index, id, &take(rest, size), cuts);
        }
        _ => net[index].node_mut().leave(now),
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
