//! The counts and times that decide whom the prober dials, and how often.

use core::time::Duration;

// ---- indirect probes ----

/// How long a peer counts as answering after its last answer.
pub(super) const ANSWER_TTL: Duration = Duration::from_secs(2);

/// The most peers that are remembered as answering.
pub(super) const MAX_ANSWERERS: usize = 64;

/// The most results of indirect probes to keep for requesters that this node cannot dial.
pub(super) const MAX_UNDELIVERED: usize = 64;

/// While it probes up to this many members, a node also asks their successors about each.
pub(super) const MAX_PROBED_WITH_EXTRA_HELP: usize = 2;

// ---- many failures at once ----

/// With this many members silent, most of those that are listed as live may have vanished too.
pub(super) const MASS_FAILURE_MIN: usize = 4;

/// Unanswered news also starts probes once one in this many members is silent.
pub(super) const MASS_FAILURE_ONE_IN: usize = 8;

/// If more members than this are silent, their probes need the whole budget. The shortcuts for killed and restarted
/// processes are then skipped: ordinary verdicts come as soon, and cost less.
pub(super) const MAX_SILENT_FOR_SHORTCUTS: usize = 8;

// ---- killed and restarted processes ----

/// The approximate number of nodes that dial a member that is said to refuse, whatever the size of the cluster.
pub(super) const WITNESSES: usize = 100;

/// A member calls its first reachable successor in hash order, which is nearly always among this many.
pub(super) const LIKELY_SUCCESSORS: usize = 3;

/// The nodes of a cluster dial a restarted member this far apart on average, for each unit of a connection's cost. That
/// takes under half of one of its cores.
pub(super) const RESTART_SPACING: Duration = Duration::from_micros(750);

// ---- members that cannot be dialled ----

/// A live member counts as unreachable after this many unanswered exchanges in a row.
pub(super) const UNREACHABLE_AFTER: u8 = 3;

/// If no peer has answered for this many rounds while peers still call, this node concludes that it can dial no member.
pub(super) const MAX_UNANSWERED_ROUNDS: u8 = 6;

/// From this many unanswered rounds until that conclusion, this node also dials its final checker.
pub(super) const CALL_BACK_ROUNDS: u8 = 3;

/// A member that has called this many times, once per round, is a regular caller and is overdue when it stops.
pub(super) const MIN_REGULAR_CALLS: u8 = 8;

/// Any other expected caller is overdue after this many rounds. The wait doubles each time the member turns out to be
/// alive and calling others, up to `MAX_DOUBLINGS` times.
pub(super) const INITIAL_WAIT_ROUNDS: u32 = 4;
pub(super) const MAX_DOUBLINGS: u32 = 10;

/// A regular caller is overdue after the mean time between its calls plus this many deviations, and no sooner than
/// after `MIN_SILENT_ROUNDS` rounds.
pub(super) const DEVIATIONS: u32 = 12;
pub(super) const MIN_SILENT_ROUNDS: u32 = 3;

/// The inverse of the weight that the latest call has in the mean and in the deviation.
pub(super) const SMOOTHING_DIVISOR: u32 = 8;

/// This node asks about an unreachable member after this many silent rounds per member. So the questions about all of
/// them cost about half an exchange per round at most.
pub(super) const ASK_ROUNDS_PER_MEMBER: usize = 2;

/// An unreachable member is dead after a silence of this many times the mean time between its random calls to this
/// node. Chance hardly ever causes a gap that long.
pub(super) const MAX_MISSED_CALLS: u32 = 20;

/// The rounds between two members' turns to be tried if they are unreachable.
pub(super) const ROUNDS_PER_TURN: u64 = 8;

// ---- the sample that shows whether this node is cut off ----

/// The fewest live members for which a node samples. In a smaller cluster, the verdicts come as soon as a sample's
/// result would.
pub(super) const MIN_SAMPLED_CLUSTER: usize = 24;

/// A node starts a sample if, of this many successors in hash order, half are accused. Calls go to successors, so after
/// a partition these are the first members to be accused.
pub(super) const NEIGHBOURS: usize = 8;

/// The number of members that a sample probes in each round.
pub(super) const SAMPLED_PER_ROUND: usize = 16;

/// The same at a node that can afford few probes. It samples only to learn that it is no longer cut off.
pub(super) const SAMPLED_SPARINGLY: usize = 2;

/// The score, in failures minus answers, that shows a minority. A node that reaches two thirds gets there with a
/// probability of 2^-24.
pub(super) const MINORITY_SCORE: i32 = 24;

/// The score that shows a majority, and so ends the sample.
pub(super) const MAJORITY_SCORE: i32 = -4;

/// The cap on the score while there is no fresh sign of a partition, or while a node in a minority can afford few
/// probes. From here, eight more answers than failures show a majority.
pub(super) const UNCERTAIN_SCORE: i32 = 4;

/// A sample that has shown neither a minority nor a majority ends after this many results.
pub(super) const MAX_SAMPLE_RESULTS: usize = 128;

/// The number of rounds between two samples.
pub(super) const ROUNDS_BETWEEN_SAMPLES: u8 = 3;

/// A member that was seen alive within this time may be on this node's side of a partition. A throttled node needs
/// about this long to hear of a quarter of the members, even without one.
pub(super) const LATELY: Duration = Duration::from_secs(6);

/// The most members that a round examines for that.
pub(super) const MAX_EXAMINED: usize = 64;
