//! Faults, as data.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::ScenarioError;
use crate::text::{Who, duration};
use crate::world::Listens;
use crate::world::forgery::Forgery;
use crate::world::stranger::Lie;

/// A fault in a scenario: its kind, its time and the nodes that it affects.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Fault {
    /// The time of the fault since the start. A fault that affects a node's process waits until that node has started,
    /// and guests wait until all nodes have started.
    #[serde(with = "duration")]
    pub at: Duration,
    /// The nodes that the fault affects, or that a stranger lies about. Empty by default, because guests need none.
    #[serde(default, skip_serializing_if = "Who::is_nobody")]
    pub who: Who,
    /// The delay between one affected node and the next.
    #[serde(default, with = "duration", skip_serializing_if = "Duration::is_zero")]
    pub stagger: Duration,
    /// How often the fault occurs, each time to the same nodes. 0 and 1 both mean once.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub times: u32,
    /// The time between two occurrences.
    #[serde(default, with = "duration", skip_serializing_if = "Duration::is_zero")]
    pub every: Duration,
    /// The kind of fault.
    #[serde(flatten)]
    pub kind: FaultKind,
}

fn is_zero(number: &u32) -> bool {
    *number == 0
}

/// The kind of fault.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "kebab-case", deny_unknown_fields)]
#[non_exhaustive]
pub enum FaultKind {
    /// The process ends for good.
    Crash {
        /// The host disappears, too, so connections to it hang instead of being refused.
        #[serde(default)]
        power: bool,
    },
    /// The process ends and restarts with only its config.
    Restart {
        /// The time until the restart.
        #[serde(with = "duration")]
        down: Duration,
        /// The generation after the restart.
        #[serde(default)]
        generation: Generation,
    },
    /// The process leaves gracefully and ends for good.
    Leave {},
    /// The host gets a new address, which its node then advertises.
    Move {},
    /// The nodes can dial others but cannot be dialled, as behind a firewall. This lasts until the end of the run.
    Undialable {},
    /// The process stops and continues later.
    Pause {
        /// The length of the pause.
        #[serde(rename = "for", with = "duration")]
        duration: Duration,
    },
    /// All packets from and to the nodes are held back, while their timers continue.
    Stall {
        /// The length of the stall.
        #[serde(rename = "for", with = "duration")]
        duration: Duration,
    },
    /// All packets from and to the nodes are delayed.
    Slow {
        /// The additional delay per packet.
        #[serde(with = "duration")]
        delay: Duration,
        /// How long the delays last.
        #[serde(rename = "for", with = "duration")]
        duration: Duration,
    },
    /// The nodes are cut off from all others, but not from each other.
    Partition {
        /// The length of the partition.
        #[serde(rename = "for", with = "duration")]
        duration: Duration,
    },
    /// The nodes receive nothing, while others receive what they send.
    Deaf {
        /// How long this lasts.
        #[serde(rename = "for", with = "duration")]
        duration: Duration,
    },
    /// Packets from these nodes to certain others are lost, but not in the other direction.
    Cut {
        /// The other nodes.
        to: Who,
        /// How long this lasts.
        #[serde(rename = "for", with = "duration")]
        duration: Duration,
    },
    /// Some links carry nothing in either direction. Each occurrence affects other links.
    Silence {
        /// The fraction of affected links.
        share: f64,
        /// How long this lasts.
        #[serde(rename = "for", with = "duration")]
        duration: Duration,
    },
    /// Each of these nodes puts a false claim about another one into a message. Only in
    /// [`Dialect::Tidings`](tidings_core::Dialect).
    Forge {
        /// The nodes that the claim may be about, each time a random one.
        about: Who,
        /// The claim.
        claim: Forgery,
    },
    /// The nodes lose packets in both directions.
    Loss {
        /// The probability of a loss.
        loss: f64,
        /// How long this lasts.
        #[serde(rename = "for", with = "duration")]
        duration: Duration,
    },
    /// The nodes' clocks jump ahead.
    ClockJump {
        /// The size of the jump.
        #[serde(with = "duration")]
        by: Duration,
    },
    /// The nodes' clocks run fast or slow.
    ClockSkew {
        /// The deviation in millionths.
        rate_ppm: i32,
    },
    /// Additional nodes, called guests, come and go.
    Churn {
        /// The time between the starts of two guests.
        #[serde(rename = "each", with = "duration")]
        interval: Duration,
        /// The lifetime of a guest.
        #[serde(with = "duration")]
        lives: Duration,
        /// Whether guests leave gracefully.
        #[serde(default)]
        leave: bool,
        /// Whether a few names take turns, each with its own address. Otherwise, every guest has a new name and
        /// address.
        #[serde(default)]
        stable_names: bool,
        /// How long guests keep starting.
        #[serde(rename = "for", with = "duration")]
        duration: Duration,
    },
    /// A second process starts with the same id and generation on another host.
    Clone {
        /// Which of the two is reached at the address.
        listens: Listens,
        /// The lifetime of the second process.
        #[serde(rename = "for", with = "duration")]
        duration: Duration,
    },
    /// Another process with the node's name starts at its own address.
    Rival {
        /// The generation of the new process.
        #[serde(default)]
        generation: Generation,
        /// The lifetime of the new process.
        #[serde(rename = "for", with = "duration")]
        duration: Duration,
    },
    /// A stranger, which is no real node, spreads lies about these nodes.
    Stranger {
        /// The lies, which every packet contains.
        lies: Vec<Lie>,
        /// The nodes that the stranger dials.
        to: Who,
        /// Whether the stranger dials the nodes that it lies about, instead of `to`.
        #[serde(default)]
        to_owner: bool,
        /// Whether the stranger claims to be the node that it lies about.
        #[serde(default)]
        as_owner: bool,
        /// Whether the stranger behaves like an aiocluster node.
        #[serde(default)]
        unmarked: bool,
        /// The time between two packets.
        #[serde(rename = "each", with = "duration")]
        interval: Duration,
        /// How long the stranger is present.
        #[serde(rename = "for", with = "duration")]
        duration: Duration,
    },
}

/// The generation of a restarted process.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Generation {
    /// A higher generation, as the wall clock has advanced.
    #[default]
    New,
    /// The same generation, as if it were fixed in the config. Acts like `New` if the peers know too little about the
    /// previous run to distinguish the two, because no protocol can detect two short runs with one generation.
    Same,
    /// The same generation, whatever the peers know about the previous run.
    Reused,
    /// A lower generation, as if the wall clock had been set back.
    Lower,
    /// A generation that is a day too high, as if the wall clock were ahead. The next start with [`Generation::New`]
    /// uses the correct time, and so a lower generation.
    Future,
}

/// The maximum number of guests that one churn fault may start.
const MAX_GUESTS: u128 = 1_000_000;

impl Fault {
    pub(crate) fn validate(&self) -> Result<(), ScenarioError> {
        match &self.kind {
            FaultKind::Loss { loss, .. } if !(0.0..=1.0).contains(loss) => {
                Err(ScenarioError::new(format!("loss is {loss}, allowed: 0 to 1")))
            }
            FaultKind::Silence { share, .. } if !(0.0..=1.0).contains(share) => {
                Err(ScenarioError::new(format!("share is {share}, allowed: 0 to 1")))
            }
            FaultKind::Churn { interval, lives, .. } if interval.is_zero() || lives.is_zero() => Err(
                ScenarioError::new(format!("churn.each is {interval:?} and churn.lives {lives:?}, allowed: above 0")),
            ),
            FaultKind::Churn { interval, duration, .. } if duration.as_nanos() / interval.as_nanos() > MAX_GUESTS => {
                let error = format!("churn.for is {duration:?}, allowed: up to {MAX_GUESTS} times churn.each");
                Err(ScenarioError::new(error))
            }
            FaultKind::Stranger { interval, .. } if *interval < Duration::from_millis(1) => {
                Err(ScenarioError::new(format!("stranger.each is {interval:?}, allowed: 1ms or more")))
            }
            _ if self.times > 1 && self.every.is_zero() => {
                let times = self.times;
                Err(ScenarioError::new(format!(
                    "times is {times}, but every is not set; set the time between two occurrences"
                )))
            }
            _ => Ok(()),
        }
    }

    /// Checks that the fault begins before the run ends, and that the nodes it names exist.
    pub(crate) fn can_happen(&self, nodes: usize, end: Duration) -> Result<(), ScenarioError> {
        if self.at >= end {
            let at = self.at;
            return Err(ScenarioError::new(format!(
                "at is {at:?}, but the run ends after {end:?}; set an earlier at (--crash-at) or a longer for (--for)"
            )));
        }
        let needs_nobody = match &self.kind {
            FaultKind::Churn { .. } | FaultKind::Silence { .. } => true,
            FaultKind::Stranger { lies, .. } => lies.iter().all(|lie| matches!(lie, Lie::Invent { .. })),
            _ => false,
        };
        let others = match &self.kind {
            FaultKind::Cut { to, .. } | FaultKind::Stranger { to, .. } => Some(("to", to)),
            FaultKind::Forge { about, .. } => Some(("about", about)),
            _ => None,
        };
        for (field, who) in [("who", &self.who)].into_iter().chain(others) {
            who.check(field, nodes, field == "who" && needs_nobody).map_err(ScenarioError::new)?;
        }
        Ok(())
    }

    /// Returns how often the fault strikes a node, a link or a guest in a cluster of `nodes`. A run plans each of these
    /// in advance.
    pub(crate) fn effects(&self, nodes: usize) -> u128 {
        let count = |who: &Who| who.count(nodes).max(1) as u128;
        let each_time = match &self.kind {
            FaultKind::Churn { interval, duration, .. } => (duration.as_nanos() / interval.as_nanos().max(1)).max(1),
            FaultKind::Cut { to: others, .. } | FaultKind::Forge { about: others, .. } => {
                count(&self.who) * count(others)
            }
            _ => count(&self.who),
        };
        each_time * u128::from(self.times.max(1))
    }

    /// Removes the indexes from `nodes` upward from the fault's lists of nodes.
    pub(crate) fn keep_nodes_below(&mut self, nodes: usize) {
        let others = match &mut self.kind {
            FaultKind::Cut { to: others, .. }
            | FaultKind::Stranger { to: others, .. }
            | FaultKind::Forge { about: others, .. } => Some(others),
            _ => None,
        };
        for who in [&mut self.who].into_iter().chain(others) {
            who.keep_below(nodes);
        }
    }

    /// Returns whether the fault impairs nodes while they run, as opposed to ending or starting them.
    pub(crate) fn disturbs_running_nodes(&self) -> bool {
        !matches!(
            self.kind,
            FaultKind::Crash { .. } | FaultKind::Restart { .. } | FaultKind::Leave {} | FaultKind::Churn { .. }
        )
    }
}

impl FaultKind {
    /// Halves the duration of a churn, or a stranger's lies or duration, to shrink a scenario.
    pub(crate) fn halve(&mut self) {
        match self {
            FaultKind::Churn { interval, duration, .. } if *duration > *interval => *duration /= 2,
            FaultKind::Stranger { lies, .. } if lies.len() > 1 => lies.truncate(lies.len() / 2),
            FaultKind::Stranger { interval, duration, .. } if *duration > *interval => *duration /= 2,
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use tidings_core::Instant;

    use super::*;
    use crate::random::Random;
    use crate::scenario::plan::Action;

    fn fault(text: &str) -> Result<Fault, toml::de::Error> {
        toml::from_str(text)
    }

    #[test]
    fn faults_round_trip_through_text() {
        let text = "kind = \"cut\"\nat = \"1m\"\nwho = [1]\nto = \"50%\"\nfor = \"20s\"\nevery = \"40s\"\ntimes = 3";
        let cut = fault(text).unwrap();
        assert_eq!(fault(&toml::to_string(&cut).unwrap()).unwrap(), cut);
        let (who, plan) = cut.plan(4, 0, &mut Random::from_seed(1));
        assert_eq!(who, [1]);
        assert_eq!(plan.first().map(|(at, _)| *at), Some(Instant::from_secs(60)));
        assert_eq!(plan.last().map(|(at, _)| *at), Some(Instant::from_secs(160)));
    }

    #[test]
    fn churn_starts_guests_evenly_and_reuses_free_names() {
        let text = "kind = \"churn\"\nat = \"30s\"\neach = \"30s\"\nlives = \"75s\"\nfor = \"2m\"";
        let plan_of = |text: &str| fault(text).unwrap().plan(3, 0, &mut Random::from_seed(1)).1;
        let numbers = |plan: &[(Instant, Action)]| -> Vec<usize> {
            let mut plan = plan.to_vec();
            plan.sort_by_key(|(at, _)| *at);
            let arrivals = plan.iter().filter_map(|(_, action)| match action {
                Action::Arrive(guest, _) => Some(guest.number),
                _ => None,
            });
            arrivals.collect()
        };
        let plan = plan_of(text);
        assert_eq!(numbers(&plan), [0, 1, 2, 3, 4]);
        assert_eq!(plan.last().map(|(at, _)| *at), Some(Instant::from_secs(30 + 120 + 75)));
        assert_eq!(numbers(&plan_of(&format!("{text}\nstable_names = true"))), [0, 1, 2, 0, 1]);
        for (wrong, named) in [("each = \"30s\"", "each = \"0s\""), ("for = \"2m\"", "for = \"99999h\"")] {
            assert!(fault(&text.replace(wrong, named)).unwrap().validate().is_err(), "{named}");
        }
    }

    #[test]
    fn stranger_fault_round_trips_through_text() {
        let text = "kind = \"stranger\"\nat = \"30s\"\nwho = [1]\nto = \"all\"\neach = \"1s\"\nfor = \"9s\"\n\
                    [[lies]]\nlie = \"run\"\ngeneration = \"newer\"\nat = \"nobody\"\n[[lies]]\nlie = \"farewell\"";
        let stranger = fault(text).unwrap();
        assert_eq!(fault(&toml::to_string(&stranger).unwrap()).unwrap(), stranger);
        let (_, plan) = stranger.plan(4, 2, &mut Random::from_seed(1));
        let guest = crate::scenario::plan::Guest { fault: 2, number: 0 };
        let expected = [
            (Instant::from_secs(30), Action::Lie(guest, vec![1])),
            (Instant::from_secs(39), Action::Depart(guest, false)),
        ];
        assert_eq!(plan, expected);
    }

    #[test]
    fn misspelled_fault_is_refused() {
        for text in [
            "kind = \"crush\"\nat = \"1m\"\nwho = [1]",
            "kind = \"crash\"\nat = \"1m\"\nwho = [1]\npwer = true",
            "kind = \"pause\"\nat = \"1m\"\nwho = [1]",
            "kind = \"crash\"\nat = \"1\"\nwho = [1]",
            "kind = \"leave\"\nat = \"1m\"\nwho = \"few\"",
        ] {
            assert!(fault(text).is_err(), "{text}");
        }
        assert!(fault("kind = \"crash\"\nat = \"1s\"\nwho = [1]\ntimes = 2").unwrap().validate().is_err());
    }

    #[test]
    fn a_fault_that_cannot_happen_is_refused() {
        let can_happen = |text: &str| fault(text).unwrap().can_happen(5, Duration::from_secs(60));
        for (text, named) in [
            ("kind = \"crash\"\nat = \"1s\"", "who is empty"),
            ("kind = \"crash\"\nat = \"1s\"\nwho = [1, 5]", "who contains 5, allowed: 0 to 4"),
            ("kind = \"crash\"\nat = \"60s\"\nwho = [1]", "at is 60s, but the run ends after 60s"),
            ("kind = \"cut\"\nat = \"1s\"\nwho = [1]\nto = [7]\nfor = \"1s\"", "to contains 7"),
        ] {
            let error = can_happen(text).unwrap_err().to_string();
            assert!(error.contains(named), "{error}");
        }
        for text in [
            "kind = \"crash\"\nat = \"59s\"\nwho = [4]",
            "kind = \"leave\"\nat = \"1s\"\nwho = \"all\"",
            "kind = \"churn\"\nat = \"1s\"\neach = \"1s\"\nlives = \"9s\"\nfor = \"2m\"",
            "kind = \"silence\"\nat = \"1s\"\nshare = 0.2\nfor = \"5s\"",
        ] {
            assert_eq!(can_happen(text), Ok(()), "{text}");
        }
    }
}
