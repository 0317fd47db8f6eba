//! The counts and times that move a member from one state to the next.

use core::time::Duration;

// ---- probing ----

/// The length of a batch: the probes of one member that count as sent at the same instant.
pub(super) const BATCH: Duration = Duration::from_millis(250);

/// The number of batches after which probing ends without an accusation.
pub(super) const MAX_BATCHES: u32 = 60;

/// The number of nodes, including this one, whose probes must fail. One broken path then accuses nobody. Fewer suffice
/// if fewer answer.
pub(super) const MIN_PATHS: usize = 5;

/// The number of distinct time slots, each as long as a batch, in which probes must fail, so that a brief outage
/// accuses nobody.
pub(super) const MIN_SLOTS: u32 = 6;

/// The most nodes that are remembered as asked to probe a member, and as having failed to.
pub(super) const MAX_HELPERS: usize = 64;

/// The most direct probes in a batch, however little one failure is worth.
pub(super) const MAX_PROBES_PER_BATCH: u32 = 12;

/// While a member is probed slowly, a batch has a single probe and lasts this many times as long.
pub(super) const SLOWDOWN: u32 = 4;

/// A port that refuses connections is probed for two rounds. This caps that time, so that it fits in `MAX_BATCHES`.
pub(super) const MAX_REFUSAL_WAIT: Duration = Duration::from_secs(10);

// ---- accusations ----

/// An accusation is old if its last failure is longer ago than this. A node that hears it only then was paused or cut
/// off.
pub(super) const MAX_ACCUSATION_AGE: Duration = Duration::from_secs(10);

/// The same at a node that has stalled since. Among nodes that keep stalling, each hop can take a whole stall. If they
/// all withheld the accusation until they could afford a probe, it would need minutes to reach everyone.
pub(super) const MAX_ACCUSATION_AGE_AFTER_STALL: Duration = Duration::from_secs(30);

/// Up to this many false accusations are refuted in time, and at little cost.
pub(super) const FEW_ACCUSATIONS: usize = 8;

/// Accusations that are older than a refuted one by more than this have another cause.
pub(super) const SAME_OUTAGE: Duration = Duration::from_secs(120);

/// The most accusations to examine for their accusers.
pub(super) const MAX_ACCUSATIONS_SCANNED: usize = 64;

// ---- this node's own probe of a suspect ----

/// The longest wait for that probe to fail, in multiples of `suspicion_time`. A node may be unable to send any.
pub(super) const MAX_WAIT_MULTIPLIER: u32 = 5;

/// A probe without a result is repeated after this time. The pacer may have dropped it.
pub(super) const RETRY_INTERVAL: Duration = Duration::from_secs(2);

/// How far these probes may catch up on their schedule. This bounds how many are sent at once.
pub(super) const VERIFICATION_BURST: Duration = Duration::from_millis(250);

// ---- verdicts ----

/// A verdict that is not due yet is reviewed this often, because local health and the waivers change.
pub(super) const REVIEW_INTERVAL: Duration = Duration::from_secs(1);

/// The time that peers get to answer a final check.
pub(super) const FINAL_CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// With more suspects than this, final checks would cost too much. Only a node that nobody dials then makes them.
pub(super) const MAX_FINAL_CHECK_SUSPECTS: usize = 2;

/// A verdict was false if the member is alive again within this time.
pub(super) const FALSE_VERDICT_WINDOW: Duration = Duration::from_secs(10);

/// How long a member gets extra time after one false verdict. Each further one doubles that, so a single pause is soon
/// forgotten.
pub(super) const FIRST_DAMPING_PERIOD: Duration = Duration::from_secs(30);

/// False verdicts add up until there has been none for this long. No extra time lasts longer.
pub(super) const DAMPING_MEMORY: Duration = Duration::from_secs(300);

/// The longest suspicion after false verdicts, in multiples of `suspicion_time`. Only a lone accuser doubles it.
pub(super) const MAX_SUSPICION_FACTOR: u32 = 4;

// ---- early verdicts ----

/// The number of other nodes that must be refused before the watcher accuses. If fewer answer, all of them must be.
pub(super) const CONFIRMATIONS: usize = 4;

// ---- the recovery from a partition ----

/// The number of verdicts that are checked first, as a sample.
pub(super) const RECOVERY_SAMPLE: usize = 16;

/// Up to this many verdicts are just probed. The sample would be most of the work.
pub(super) const FEW_VERDICTS: usize = 2 * RECOVERY_SAMPLE;

/// The most verdicts of the sample that may stand. Some members really die during a partition.
pub(super) const MAX_STILL_DEAD: usize = 3;

/// The time that a member gets for each piece of its table, before this node asks another.
pub(super) const PIECE_TIMEOUT: Duration = Duration::from_secs(2);

/// After this many requests in a row that bring no piece, the verdicts are left to their probes.
pub(super) const MAX_TABLE_REQUESTS: u8 = 3;
