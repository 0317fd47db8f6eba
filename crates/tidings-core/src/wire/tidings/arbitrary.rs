//! Packets of every shape that the wire can carry, for tests.

use alloc::sync::Arc;

use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;
use proptest::sample::select;

use crate::basics::id::Run;
use crate::wire::aiocluster::arbitrary::{delta, node_id, settings, version};
use crate::wire::tidings::*;

pub(super) fn packet() -> impl Strategy<Value = Packet> {
    let of_users = (vec(user_message(), 0..3), option::of(receipt()), vec(broadcast(), 0..3));
    (message(), of_users, select(&["", "c", "a cluster"][..])).prop_map(|(message, of_users, cluster_id)| {
        let (messages, receipt, broadcasts) = of_users;
        Packet { cluster_id: Arc::from(cluster_id), message: Message { messages, receipt, broadcasts, ..message } }
    })
}

fn message() -> impl Strategy<Value = Message> {
    let kind = select(&[Kind::Open, Kind::Probe, Kind::Answer, Kind::More][..]);
    let numbers = (hash(), run(), version(), any::<u64>(), any::<u32>(), any::<u32>(), any::<bool>());
    let own = option::of((node_id(), entry()).prop_map(|(id, entry)| Entry { node: Named::Id(id), ..entry }));
    let lists = (own, vec(entry(), 0..6), option::of(vec(any::<u32>(), BUCKETS..=BUCKETS)), ranges());
    let more = (vec(hash(), 0..9), delta(), option::of(hash()), option::of(report()), option::of(hash()));
    (kind, numbers, lists, more, option::of(hash()), settings()).prop_map(
        |(kind, numbers, lists, more, next, settings)| {
            let (sender, run, counter, fingerprint, void_after_ms, known, who) = numbers;
            let (own, rumours, sums, ranges) = lists;
            let (wants, delta, ask, report, cursor) = more;
            Message {
                kind,
                revision: REVISION,
                lowest_revision: LOWEST_REVISION,
                sender,
                run,
                counter,
                fingerprint,
                void_after_ms,
                known,
                who,
                own,
                rumours,
                sums: sums.unwrap_or_default(),
                ranges,
                wants,
                delta,
                ask,
                report,
                cursor,
                next,
                more: counter % 2 == 1,
                settings,
                dialect_changes: known / 2,
                messages: Vec::new(),
                receipt: None,
                broadcasts: Vec::new(),
            }
        },
    )
}

fn user_message() -> impl Strategy<Value = UserMessage> {
    (any::<u64>(), body(), option::of(any::<u64>())).prop_map(|(id, body, answers)| UserMessage { id, body, answers })
}

fn receipt() -> impl Strategy<Value = Receipt> {
    let refusal = option::of(select(&[Refusal::Full, Refusal::Unproven][..]));
    (vec(any::<u64>(), 0..4), refusal).prop_map(|(taken, refusal)| Receipt { taken, refusal })
}

fn broadcast() -> impl Strategy<Value = Broadcast> {
    (hash(), any::<u64>(), any::<u32>(), option::of(any::<u32>()), body())
        .prop_map(|(author, id, age_ms, wait_ms, body)| Broadcast { author, id, age_ms, wait_ms, body })
}

fn body() -> impl Strategy<Value = Bytes> {
    vec(any::<u8>(), 0..40).prop_map(Bytes::from)
}

pub(super) fn entry() -> impl Strategy<Value = Entry> {
    let node = prop_oneof![node_id().prop_map(Named::Id), hash().prop_map(Named::Hash)];
    (node, run(), version(), status(), version(), version()).prop_map(
        |(node, run, incarnation, status, max_version, last_gc_version)| Entry {
            node,
            run,
            incarnation,
            status,
            max_version,
            last_gc_version,
        },
    )
}

fn status() -> impl Strategy<Value = Status> {
    (0..5, any::<u64>(), any::<u64>()).prop_map(|(kind, first, failed_ms)| match kind {
        0 => Status::Live { seen_ms: first },
        1 => Status::Suspect { silent_ms: first, failed_ms },
        2 => Status::Dead { silent_ms: first, failed_ms },
        3 => Status::Replaced { silent_ms: first },
        _ => Status::Left { seen_ms: first },
    })
}

/// Generates ranges that do not overlap.
fn ranges() -> impl Strategy<Value = Vec<Range>> {
    (vec(hash(), 0..8), vec(vec(entry(), 0..5), 4)).prop_map(|(mut ends, entries)| {
        ends.sort_unstable();
        ends.dedup();
        let ranges = ends.as_chunks().0.iter().zip(entries);
        ranges.map(|(&[from, to], entries)| Range { from, to, entries }).collect()
    })
}

fn report() -> impl Strategy<Value = Report> {
    (hash(), any::<bool>(), any::<u64>()).prop_map(|(target, is_alive, age_ms)| {
        let outcome = if is_alive { ProbeOutcome::Alive { age_ms } } else { ProbeOutcome::Failed { age_ms } };
        Report { target, outcome }
    })
}

fn hash() -> impl Strategy<Value = NodeHash> {
    any::<u64>().prop_map(NodeHash)
}

fn run() -> impl Strategy<Value = Run> {
    (1_u32..1 << 28).prop_map(|number| Run::new(number).unwrap_or(Run::FIRST))
}
