//! What the operator did, and what each program wrote and saw. Times count from the start of the run.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::Waker;
use std::time::Duration;

use tidings_core::{Lifetime, Member, NodeId};

use super::check::{Batched, Broadcasts, Goal, Groups, Mail, Rankings, Sharing};
use super::handle::Handle;
use super::hooks::Mirror;
use super::members_files::MembersFiles;
use super::readers::Readings;
use super::settings::{Habits, Settings};
use super::writes::{Write, Writes};
use super::{Guarantee, Outcome};
use crate::runtime::{elapsed, fingerprint};

/// The history, shared by the operator and all tasks.
#[derive(Clone)]
pub(super) struct Shared(Arc<Mutex<History>>);

impl Shared {
    pub(super) fn new(settings: Settings, is_traced: bool) -> Shared {
        Shared(Arc::new(Mutex::new(History {
            members_files: settings.remembers_members.then(MembersFiles::new),
            settings,
            processes: Vec::new(),
            by_id: BTreeMap::new(),
            healed_at: Some(Duration::ZERO),
            moving: None,
            mail: Mail::default(),
            broadcasts: Broadcasts::default(),
            rankings: Rankings::default(),
            sharing: Sharing::default(),
            is_traced,
            outcome: RefCell::default(),
        })))
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, History> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

pub(super) struct History {
    pub(super) settings: Settings,
    pub(super) members_files: Option<MembersFiles>,
    /// All processes in the order of their starts. Their indexes identify them everywhere.
    pub(super) processes: Vec<Process>,
    pub(super) by_id: BTreeMap<NodeId, usize>,
    /// When the last fault ended: zero before the first fault, and `None` during one.
    pub(super) healed_at: Option<Duration>,
    /// The process whose move is the current fault, if the cluster was healthy before.
    pub(super) moving: Option<usize>,
    pub(super) mail: Mail,
    pub(super) broadcasts: Broadcasts,
    pub(super) rankings: Rankings,
    pub(super) sharing: Sharing,
    is_traced: bool,
    outcome: RefCell<Outcome>,
}

/// One run of a member.
pub(super) struct Process {
    pub(super) name: String,
    pub(super) host: usize,
    pub(super) habits: Habits,
    /// The node, until the process is gone.
    pub(super) node: Option<Handle>,
    pub(super) started_at: Duration,
    pub(super) synced_at: Option<Duration>,
    /// When and how the operator stopped the process.
    pub(super) stop: Option<(Duration, Stop)>,
    /// The task that waits for `stop`.
    pub(super) main_task: Option<Waker>,
    pub(super) is_paused: bool,
    /// When its last pause ended.
    pub(super) resumed_at: Option<Duration>,
    pub(super) writes: Writes,
    pub(super) batches: Vec<Batched>,
    pub(super) goal: Goal,
    /// The processes in its latest snapshot.
    pub(super) listed: BTreeMap<usize, Listed>,
    /// When a member last ceased to be live in its snapshots.
    pub(super) lost_member_at: Duration,
    /// The highest version of each process that it has ever held completely.
    pub(super) ever_held: BTreeMap<usize, u64>,
    pub(super) readings: Readings,
    /// An `Endpoint` has none.
    pub(super) groups: Option<Groups>,
    /// Likewise.
    pub(super) mirror: Option<Mirror>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stop {
    Leave,
    Shutdown,
    Kill,
    /// The host vanishes with the process, so that dials hang.
    Vanish,
}

/// A member as one process lists it.
pub(super) struct Listed {
    pub(super) member: Member,
    /// When the member last became live, or ceased to be.
    pub(super) since: Duration,
    /// The version of the newest value that each key has shown.
    pub(super) newest: BTreeMap<String, u64>,
}

impl Process {
    pub(super) fn new(name: String, host: usize, habits: Habits, goal: Goal) -> Process {
        Process {
            name,
            host,
            habits,
            node: None,
            started_at: elapsed(),
            synced_at: None,
            stop: None,
            main_task: None,
            is_paused: false,
            resumed_at: None,
            writes: Writes::default(),
            batches: Vec::new(),
            goal,
            listed: BTreeMap::new(),
            lost_member_at: Duration::ZERO,
            ever_held: BTreeMap::new(),
            readings: Readings::default(),
            groups: None,
            mirror: None,
        }
    }

    pub(super) fn is_running(&self) -> bool {
        self.stop.is_none()
    }

    pub(super) fn stopped_at(&self) -> Option<Duration> {
        self.stop.map(|(at, _)| at)
    }

    /// The version up to which this process holds the key-values of `owner`.
    pub(super) fn holds(&self, owner: usize) -> u64 {
        self.listed.get(&owner).map_or(0, |listed| listed.member.state.max_version())
    }

    pub(super) fn lists_as_live(&self, other: usize) -> bool {
        self.listed.get(&other).is_some_and(|listed| listed.member.is_live())
    }
}

/// The name, and the second of the start.
impl fmt::Display for Process {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{}", self.name, self.started_at.as_secs())
    }
}

impl History {
    pub(super) fn running(&self) -> impl Iterator<Item = (usize, &Process)> {
        self.processes.iter().enumerate().filter(|(_, process)| process.is_running())
    }

    pub(super) fn trace(&self, text: fmt::Arguments<'_>) {
        if self.is_traced {
            self.outcome.borrow_mut().trace.push(format!("{:9.3} {text}", elapsed().as_secs_f64()));
        }
    }

    /// Records a write of `me`. A deletion has no `value`.
    pub(super) fn note_write(&mut self, me: usize, key: &str, value: Option<&str>, version: u64, lifetime: Lifetime) {
        let writer = &self.processes[me];
        let length = value.map(str::len);
        self.trace(format_args!("{writer} writes version {version}: {key:?}, {length:?} bytes, {lifetime}"));

        let at = elapsed();
        let write = Write { key: key.to_owned(), value: value.map(Into::into), version, at, set_at: at, lifetime };
        self.processes[me].writes.add(write);
    }

    /// Records that a process saw a violation, unless the guarantee is already known to be broken.
    pub(super) fn violate(&self, guarantee: Guarantee, observer: usize, text: impl fmt::Display) {
        if self.outcome.borrow().violations.contains_key(&guarantee) {
            return;
        }
        let observer = &self.processes[observer];
        self.trace(format_args!("VIOLATION of {guarantee}: {observer} {text}"));
        let text = format!("at {:.3} s, {observer} {text}", elapsed().as_secs_f64());
        self.outcome.borrow_mut().violations.insert(guarantee, text);
    }

    pub(super) fn take_outcome(&mut self) -> Outcome {
        Outcome { elapsed: elapsed(), trace_hash: fingerprint(), ..self.outcome.take() }
    }
}
