//! tidings-sim.

use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fmt::Debug;
use std::panic::{RefUnwindSafe, UnwindSafe};

fn fields_and_variants_are_no_more_than_they_were() {
    let _ =
        |tidings_sim::FalsePositives { all: _, about_healthy: _, among_healthy: _ }: tidings_sim::FalsePositives| ();
    let _ = |tidings_sim::Fault { at: _, who: _, stagger: _, times: _, every: _, kind: _ }: tidings_sim::Fault| ();
    let _ = |tidings_sim::Latency { min: _, max: _, tail: _ }: tidings_sim::Latency| ();
    let _ = |tidings_sim::LinkConfig { latency: _, loss: _, duplicate: _, reorder: _, bandwidth: _ }: tidings_sim::LinkConfig| ();
    let _ = |tidings_sim::PacketText(_): tidings_sim::PacketText| ();
    let _ = |tidings_sim::Percentiles { median: _, p99: _, max: _, count: _ }: tidings_sim::Percentiles| ();
    let _ = |tidings_sim::Protocol {
                 dialect: _,
                 interval: _,
                 gossip_count: _,
                 max_payload_size: _,
                 grace: _,
                 dead_grace: _,
                 max_nodes: _,
                 phi_threshold: _,
                 sampling_window_size: _,
                 initial_interval: _,
                 prior_weight: _,
                 local_health_weight: _,
                 max_interval: _,
                 aiocluster_guests: _,
             }: tidings_sim::Protocol| ();
    let _ = |tidings_sim::RunOptions { trace: _, record: _ }: tidings_sim::RunOptions| ();
    let _ = |tidings_sim::Sample {
                 at_s: _,
                 running: _,
                 known_live: _,
                 known_wrongly: _,
                 false_positives: _,
                 bytes_per_node_per_s: _,
                 busiest_bytes_per_s: _,
             }: tidings_sim::Sample| ();
    let _ = |tidings_sim::Scenario {
                 name: _,
                 seed: _,
                 nodes: _,
                 seeds: _,
                 virtual_seed: _,
                 formed: _,
                 clusters: _,
                 name_bytes: _,
                 duration: _,
                 boot_over: _,
                 heal: _,
                 tls: _,
                 day: _,
                 checks: _,
                 protocol: _,
                 link: _,
                 workload: _,
                 faults: _,
             }: tidings_sim::Scenario| ();
    let _ = |tidings_sim::Stranger {
                 id: _,
                 cluster_id: _,
                 is_marked: _,
                 tells: _,
                 about: _,
                 lies: _,
                 to_owner: _,
                 as_owner: _,
                 holding: _,
                 every: _,
                 until: _,
                 most: _,
             }: tidings_sim::Stranger| ();
    let _ = |tidings_sim::Traffic { packets: _, bytes: _, max_packet_bytes: _ }: tidings_sim::Traffic| ();
    let _ = |tidings_sim::Violation { at: _, rule: _, message: _ }: tidings_sim::Violation| ();
    let _ = |tidings_sim::Workload { keys: _, value_bytes: _, writes_per_s: _, deletes: _, messages_per_s: _ }: tidings_sim::Workload| ();
    let _ = |tidings_sim::frontier::Candidate { name: _, protocol: _ }: tidings_sim::frontier::Candidate| ();
    let _ = |tidings_sim::frontier::Cluster { nodes: _, seeds: _, duration: _, loss: _, crash_at: _ }: tidings_sim::frontier::Cluster| ();
    let _ = |tidings_sim::frontier::Experiment { thresholds: _, candidates: _, clusters: _ }: tidings_sim::frontier::Experiment| ();
    let _ = |value: tidings_sim::Checks| match value {
        tidings_sim::Checks::Off | tidings_sim::Checks::Sampled | tidings_sim::Checks::Full => (),
    };
    let _ = |value: tidings_sim::Delivery| match value {
        tidings_sim::Delivery::Lost | tidings_sim::Delivery::Arrives { at: _, again: _ } => (),
    };
    let _ = |value: tidings_sim::FaultKind| match value {
        tidings_sim::FaultKind::Crash { power: _ }
        | tidings_sim::FaultKind::Restart { down: _, generation: _ }
        | tidings_sim::FaultKind::Leave {}
        | tidings_sim::FaultKind::Move {}
        | tidings_sim::FaultKind::Undialable {}
        | tidings_sim::FaultKind::Pause { duration: _ }
        | tidings_sim::FaultKind::Stall { duration: _ }
        | tidings_sim::FaultKind::Slow { delay: _, duration: _ }
        | tidings_sim::FaultKind::Partition { duration: _ }
        | tidings_sim::FaultKind::Deaf { duration: _ }
        | tidings_sim::FaultKind::Cut { to: _, duration: _ }
        | tidings_sim::FaultKind::Silence { share: _, duration: _ }
        | tidings_sim::FaultKind::Forge { about: _, claim: _ }
        | tidings_sim::FaultKind::Loss { loss: _, duration: _ }
        | tidings_sim::FaultKind::ClockJump { by: _ }
        | tidings_sim::FaultKind::ClockSkew { rate_ppm: _ }
        | tidings_sim::FaultKind::Churn { interval: _, lives: _, leave: _, stable_names: _, duration: _ }
        | tidings_sim::FaultKind::Clone { listens: _, duration: _ }
        | tidings_sim::FaultKind::Rival { generation: _, duration: _ }
        | tidings_sim::FaultKind::Stranger {
            lies: _,
            to: _,
            to_owner: _,
            as_owner: _,
            unmarked: _,
            interval: _,
            duration: _,
        } => (),
    };
    let _ = |value: tidings_sim::ForgedAddress| match value {
        tidings_sim::ForgedAddress::Owner
        | tidings_sim::ForgedAddress::Nobody
        | tidings_sim::ForgedAddress::Stranger => (),
    };
    let _ = |value: tidings_sim::ForgedGeneration| match value {
        tidings_sim::ForgedGeneration::Higher
        | tidings_sim::ForgedGeneration::Newer
        | tidings_sim::ForgedGeneration::Lower
        | tidings_sim::ForgedGeneration::Same => (),
    };
    let _ = |value: tidings_sim::ForgedStatus| match value {
        tidings_sim::ForgedStatus::Live
        | tidings_sim::ForgedStatus::Suspect
        | tidings_sim::ForgedStatus::Dead
        | tidings_sim::ForgedStatus::Replaced
        | tidings_sim::ForgedStatus::Left => (),
    };
    let _ = |value: tidings_sim::Forgery| match value {
        tidings_sim::Forgery::Entry { status: _, incarnation: _, version: _ }
        | tidings_sim::Forgery::Delta { version: _, collected: _, key: _ }
        | tidings_sim::Forgery::Sender { counter: _ } => (),
    };
    let _ = |value: tidings_sim::Generation| match value {
        tidings_sim::Generation::New
        | tidings_sim::Generation::Same
        | tidings_sim::Generation::Reused
        | tidings_sim::Generation::Lower
        | tidings_sim::Generation::Future => (),
    };
    let _ = |value: tidings_sim::Holding| match value {
        tidings_sim::Holding::Everything | tidings_sim::Holding::Nothing | tidings_sim::Holding::Taken => (),
    };
    let _ = |value: tidings_sim::Lie| match value {
        tidings_sim::Lie::Raise { heartbeat: _, version: _ }
        | tidings_sim::Lie::Beat {}
        | tidings_sim::Lie::Run { generation: _, at: _ }
        | tidings_sim::Lie::Farewell {}
        | tidings_sim::Lie::Keys { above: _ }
        | tidings_sim::Lie::Revision { revision: _ }
        | tidings_sim::Lie::Invent { nodes: _, beat: _ } => (),
    };
    let _ = |value: tidings_sim::Listens| match value {
        tidings_sim::Listens::TakesOver | tidings_sim::Listens::Shares | tidings_sim::Listens::Elsewhere => (),
    };
    let _ = |value: tidings_sim::Process| match value {
        tidings_sim::Process::Running
        | tidings_sim::Process::Paused
        | tidings_sim::Process::Crashed
        | tidings_sim::Process::Gone => (),
    };
    let _ = |value: tidings_sim::Share| match value {
        tidings_sim::Share::Count(_) | tidings_sim::Share::Percent(_) => (),
    };
    let _ = |value: tidings_sim::Who| match value {
        tidings_sim::Who::Nodes(_) | tidings_sim::Who::Some(_) => (),
    };
}

fn types_have_the_traits_that_they_had() {
    {
        fn each<
            T: Clone
                + Copy
                + Debug
                + Default
                + PartialEq
                + Eq
                + Send
                + Sync
                + Unpin
                + UnwindSafe
                + RefUnwindSafe
                + Serialize
                + DeserializeOwned,
        >() {
        }
        each::<tidings_sim::Checks>();
        each::<tidings_sim::ForgedStatus>();
        each::<tidings_sim::Generation>();
    }
    {
        fn each<T: Clone + Copy + Debug + PartialEq + Eq + Send + Sync + Unpin + UnwindSafe + RefUnwindSafe>() {}
        each::<tidings_sim::Delivery>();
        each::<tidings_sim::Holding>();
        each::<tidings_sim::Process>();
    }
    {
        fn each<
            T: Clone + Copy + Debug + Default + PartialEq + Eq + Send + Sync + Unpin + UnwindSafe + RefUnwindSafe,
        >() {
        }
        each::<tidings_sim::FalsePositives>();
        each::<tidings_sim::Traffic>();
    }
    {
        fn each<
            T: Clone + Debug + PartialEq + Send + Sync + Unpin + UnwindSafe + RefUnwindSafe + Serialize + DeserializeOwned,
        >() {
        }
        each::<tidings_sim::Fault>();
        each::<tidings_sim::FaultKind>();
        each::<tidings_sim::frontier::Candidate>();
        each::<tidings_sim::frontier::Cluster>();
        each::<tidings_sim::frontier::Experiment>();
    }
    {
        fn each<
            T: Clone
                + Copy
                + Debug
                + PartialEq
                + Eq
                + Send
                + Sync
                + Unpin
                + UnwindSafe
                + RefUnwindSafe
                + Serialize
                + DeserializeOwned,
        >() {
        }
        each::<tidings_sim::ForgedAddress>();
        each::<tidings_sim::ForgedGeneration>();
        each::<tidings_sim::Listens>();
    }
    {
        fn each<
            T: Clone
                + Debug
                + PartialEq
                + Eq
                + Send
                + Sync
                + Unpin
                + UnwindSafe
                + RefUnwindSafe
                + Serialize
                + DeserializeOwned,
        >() {
        }
        each::<tidings_sim::Forgery>();
        each::<tidings_sim::Lie>();
    }
    {
        fn each<T: Debug + Send + Sync + Unpin + UnwindSafe + RefUnwindSafe>() {}
        each::<tidings_sim::Introduction>();
        each::<tidings_sim::Network>();
        each::<tidings_sim::Random>();
        each::<tidings_sim::runtime::Listener>();
        each::<tidings_sim::runtime::Stream>();
    }
    {
        fn each<
            T: Clone
                + Copy
                + Debug
                + PartialEq
                + Send
                + Sync
                + Unpin
                + UnwindSafe
                + RefUnwindSafe
                + Serialize
                + DeserializeOwned,
        >() {
        }
        each::<tidings_sim::Latency>();
        each::<tidings_sim::Share>();
    }
    {
        fn each<
            T: Clone
                + Copy
                + Debug
                + Default
                + PartialEq
                + Send
                + Sync
                + Unpin
                + UnwindSafe
                + RefUnwindSafe
                + Serialize
                + DeserializeOwned,
        >() {
        }
        each::<tidings_sim::LinkConfig>();
    }
    {
        fn each<T: Debug + Default + Send + Sync + Unpin + UnwindSafe + RefUnwindSafe>() {}
        each::<tidings_sim::Measure>();
        each::<tidings_sim::Queue<u8>>();
    }
    {
        fn each<T: Clone + Copy + Debug + Send + Sync + Unpin + UnwindSafe + RefUnwindSafe>() {}
        each::<tidings_sim::PacketText<'static>>();
        each::<tidings_sim::runtime::Simulated>();
    }
    {
        fn each<
            T: Clone + Copy + Debug + Default + PartialEq + Send + Sync + Unpin + UnwindSafe + RefUnwindSafe + Serialize,
        >() {
        }
        each::<tidings_sim::Percentiles>();
        each::<tidings_sim::Sample>();
    }
    {
        fn each<
            T: Clone
                + Debug
                + Default
                + PartialEq
                + Send
                + Sync
                + Unpin
                + UnwindSafe
                + RefUnwindSafe
                + Serialize
                + DeserializeOwned,
        >() {
        }
        each::<tidings_sim::Protocol>();
        each::<tidings_sim::Scenario>();
        each::<tidings_sim::Who>();
        each::<tidings_sim::Workload>();
    }
    {
        fn each<T: Clone + Debug + Send + Sync + Unpin + UnwindSafe + RefUnwindSafe + Serialize>() {}
        each::<tidings_sim::Report>();
    }
    {
        fn each<
            T: Clone
                + Copy
                + Debug
                + PartialEq
                + Eq
                + PartialOrd
                + Ord
                + Send
                + Sync
                + Unpin
                + UnwindSafe
                + RefUnwindSafe
                + Serialize,
        >() {
        }
        each::<tidings_sim::Rule>();
    }
    {
        fn each<T: Default + Send + Unpin>() {}
        each::<tidings_sim::RunOptions>();
    }
    {
        fn each<T: Clone + Debug + PartialEq + Eq + Send + Sync + Unpin + UnwindSafe + RefUnwindSafe>() {}
        each::<tidings_sim::ScenarioError>();
        each::<tidings_sim::Violation>();
    }
    {
        fn each<T: Clone + Debug + Send + Sync + Unpin + UnwindSafe + RefUnwindSafe>() {}
        each::<tidings_sim::Stranger>();
    }
    {
        fn each<T: Debug + Send + Unpin>() {}
        each::<tidings_sim::World>();
    }
    {
        fn each<T: Clone + Debug + Default + Send + Sync + Unpin + UnwindSafe + RefUnwindSafe>() {}
        each::<tidings_sim::frontier::Heard>();
    }
    {
        fn each<T: Clone + Debug + PartialEq + Send + Sync + Unpin + UnwindSafe + RefUnwindSafe + Serialize>() {}
        each::<tidings_sim::frontier::Point>();
    }
    {
        fn each<T: Debug + Unpin>() {}
        each::<tidings_sim::runtime::Sim>();
    }
    {
        fn each<T: Clone + Debug + PartialEq + Send + Sync + Unpin + Serialize + DeserializeOwned>() {}
        each::<tidings_sim::HostFault>();
        each::<tidings_sim::HostFaultKind>();
        each::<tidings_sim::Uplink>();
    }
}
