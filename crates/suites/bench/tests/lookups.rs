//! The benchmark of lookups, in small clusters. No test depends on the machine's speed.

use std::time::Duration;

use tidings_bench::lookups::{Library, idle_readers, reads, waits_for_copies};

/// `reads` itself fails if writes do not arrive, or if a lookup finds too few or too many members.
#[test]
fn each_library_answers_the_same_lookups_while_members_write() {
    for library in [Library::Tidings, Library::Chitchat, Library::Kinship] {
        let timings = reads(library, 8, &[1, 2], Duration::from_millis(2)).unwrap().timings;

        let lookups: Vec<_> = timings.iter().map(|timing| timing.lookup).collect();
        assert_eq!(lookups[..3], ["the list", "the databases", "one member"]);
        assert!(timings.iter().all(|timing| timing.speeds.len() == 2), "{timings:?}");
    }
}

#[test]
fn idle_readers_need_metered_nodes_for_every_case() {
    assert_eq!(idle_readers(35).unwrap_err().to_string(), "the cluster's size is 35; allowed: 36 to 1000");

    let costs = idle_readers(36).unwrap();
    assert_eq!(costs[0].readers, "none");
    assert!(costs.iter().all(|cost| !cost.cpu.is_zero()), "{costs:?}");
}

#[test]
fn each_wait_for_copies_takes_a_few_polls() {
    let polls = waits_for_copies(5, 200).unwrap().polls;
    assert!((2..20).contains(&(polls / 200)), "{polls} polls");
}
