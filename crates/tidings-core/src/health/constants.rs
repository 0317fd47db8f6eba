//! The thresholds by which a node judges its own condition, and the factors by which it then holds back.

use core::time::Duration;

// ---- late timers ----

/// A timer that runs this much later than it was set for is late. Schedulers and timer wheels account for less.
pub(super) const LATE: Duration = Duration::from_millis(50);

/// A node is busy once its timers have been late by this much in all. That is early on purpose: under a quota, stalls
/// grow from a fifth of a second to many seconds when the demand does not even double.
pub(super) const BUSY_THRESHOLD: Duration = Duration::from_millis(150);

/// Lateness is forgotten once timers have been on time for this long.
pub(super) const RECOVERY_TIME: Duration = Duration::from_secs(5);

// ---- pauses ----

/// The longest stall after which a node that detects its lateness may make a verdict at once. Under a tight CPU quota,
/// probing a single member causes stalls of over a second.
pub(super) const MAX_STALL: Duration = Duration::from_millis(1_500);

/// After a longer pause than this, the failed probes from before it are dropped. If every pause dropped them, a node
/// that keeps stalling would never collect enough.
pub(super) const LONG_PAUSE: Duration = Duration::from_secs(17);

// ---- busy members ----

/// For this long after a member last said that it is busy, it is spared: it gets no work that others can do.
pub(super) const SPARE_PERIOD: Duration = Duration::from_secs(10);

/// A member gets extra time to answer for this long after it last said that it is busy. That covers `SPARE_PERIOD` and
/// the longest silence that is tolerated after it.
pub(super) const EXTRA_TIME_PERIOD: Duration = Duration::from_secs(30);

// ---- packet loss ----

/// The factor by which each exchange fades the counts behind the share of failures. About the last hundred matter.
pub(super) const LOSS_DECAY: f64 = 0.99;

/// News takes the tree while at most one member in this many is spared.
pub(super) const MAX_SPARED_ONE_IN: usize = 8;

/// The failure ratio above which this node may miss the news of a refutation.
pub(super) const LOSSY: f64 = 0.08;

/// The share of failures above which a connection that hangs has more likely lost a packet than its peer.
pub(super) const HEAVY_LOSS: f64 = 0.15;

/// The share of failures above which ordinary probing leaves as many dials unanswered as a full link does.
pub(super) const SEVERE_LOSS: f64 = 0.35;

/// The share of failures above which a live member's probe is more likely to fail than not.
pub(super) const OVERWHELMING_LOSS: f64 = 0.5;

/// While this many exchanges count as unanswered (each answer halves the count), this node prefers members that have
/// answered before. Any peer can report thousands of members that do not exist, and gossip must continue among the real
/// ones.
pub(super) const MAX_UNANSWERED: u8 = 5;

/// `MAX_UNANSWERED` does not apply in this many first rounds. If a cluster starts under heavy packet loss, all nodes
/// would otherwise turn to the seed.
pub(super) const FIRST_ROUNDS: u64 = 60;

/// The weight of the latest exchange in the failure ratio of aiocluster's dialect. The average then covers about eight
/// exchanges, or two to three rounds.
pub(super) const HEARTBEAT_LOSS_WEIGHT: f64 = 1.0 / 8.0;

// ---- queues ----

/// An answer is slow if it takes this much longer than one and a half of the member's shortest round trips.
pub(super) const SLOW: Duration = Duration::from_millis(50);

/// Answers show a queue if the slow ones exceed this multiple of their share in calm times by at least `MIN_EXCESS`
/// answers. Jitter stays below that.
pub(super) const EXCESS_FACTOR: u32 = 3;
pub(super) const MIN_EXCESS: u32 = 3;

/// That comparison needs this many answers from calm times.
pub(super) const MIN_CALM_ANSWERS: u32 = 20;

/// Beyond this many answers from calm times, the older ones count half.
pub(super) const MAX_CALM_ANSWERS: u32 = 512;

/// Answers are counted in periods of this length.
pub(super) const ANSWER_PERIOD: Duration = Duration::from_secs(10);

/// For how long a node stays wary after it has seen a queue.
pub(super) const WARINESS: Duration = Duration::from_secs(20);

/// A queue that shows again within this time is the same one. Lasting jitter may show one only now and then.
pub(super) const QUEUE_MEMORY: Duration = Duration::from_secs(300);

/// For this long after a queue has appeared, a loss shows that it does harm. Later it does not, because a throttled
/// node loses more exchanges, and would stay throttled.
pub(super) const QUEUE_ONSET: Duration = Duration::from_secs(60);

/// For how long one loss shows that.
pub(super) const HARM_OF_LOSS: Duration = Duration::from_secs(10);

/// For this long after the refutations of two members, a queue counts as harmful: on a link that has been full, a
/// single write can start the next storm. One member alone may merely have stalled, so its refutation counts only for
/// `REFUTATION_MEMORY`.
pub(super) const HARM_OF_STORM: Duration = Duration::from_secs(120);

/// For this long after a loss, a wary node gives its exchanges more time.
pub(super) const CAUTION_AFTER_LOSS: Duration = Duration::from_secs(60);

// ---- a link that has been full since the start ----

/// A new node has this many rounds to get the table. That suffices on a link that merely loses a third of its packets.
pub(super) const ROUNDS_TO_JOIN: u64 = 10;

/// For this many rounds, a node may have known nothing but a full link. The limit bounds the harm on a link that is
/// merely long and lossy.
pub(super) const ROUNDS_AS_NEWCOMER: u64 = 180;

/// Joins that are still news explain why a node lacks up to one in this many members.
pub(super) const NEWCOMERS_ONE_IN: usize = 8;

/// A shorter round trip than this has no room for a queue.
pub(super) const NEARBY: Duration = Duration::from_millis(50);

/// Distance seldom explains a longer round trip than this.
pub(super) const FARTHEST: Duration = Duration::from_millis(300);

// ---- throttling ----

/// How long a slow answer throttles a wary node, if the queue does harm.
pub(super) const THROTTLE_AFTER_SLOW_ANSWER: Duration = Duration::from_secs(10);

/// How long a full window or hanging handshakes throttle a node.
pub(super) const THROTTLE_AFTER_HANGING: Duration = Duration::from_secs(5);

/// How long a node stays throttled that cannot get the member table. The messages that show this get through only now
/// and then.
pub(super) const THROTTLE_WHILE_CROWDED_OUT: Duration = Duration::from_secs(10);

/// For this long after a refutation, a throttled node is congested.
pub(super) const REFUTATION_MEMORY: Duration = Duration::from_secs(15);

/// The window begins to apply if it is full this soon after a refutation. Dials hang when a rack has vanished too, but
/// then nobody refutes.
pub(super) const WINDOW_ONSET: Duration = Duration::from_secs(1);

/// For how long the window applies.
pub(super) const WINDOW_PERIOD: Duration = Duration::from_secs(30);

/// A full link shows in some way within this time, if members are silent because of it.
pub(super) const SIGN_INTERVAL: Duration = Duration::from_secs(3);

// ---- timeouts ----

/// The cap on the adaptive timeout, however slow exchanges are.
pub(super) const MAX_TIMEOUT: Duration = Duration::from_secs(5);

/// The minimum wait for the answer to a datagram before the question is repeated over a connection.
pub(super) const MIN_FALLBACK_DELAY: Duration = Duration::from_millis(100);

/// The most round trips that an exchange on a new connection takes, with TLS.
pub(super) const ROUND_TRIPS_TO_CONNECT: u32 = 4;

/// A handshake is overdue if a dial has no answer after this long, nor after `HANDSHAKE_ROUND_TRIPS` of the member's
/// shortest round trips. An answer normally takes three.
pub(super) const HANDSHAKE_TIME: Duration = Duration::from_millis(500);
pub(super) const HANDSHAKE_ROUND_TRIPS: u32 = 4;

/// While more probes would make things worse, a dial waits this many times `probe_timeout` before it counts as failed.
pub(super) const SLOW_TIMEOUT_FACTOR: u32 = 2;

/// The same while silence also proves little.
pub(super) const PATIENT_TIMEOUT_FACTOR: u32 = 6;

// ---- the patience before a verdict ----

/// The minimum time from hearing an accusation to the verdict, so that a refutation can arrive.
pub(super) const MIN_TIME_TO_REFUTE: Duration = Duration::from_millis(1_500);

/// While silence proves little, a verdict needs a silence of this many times `suspicion_time`.
pub(super) const PATIENT_SILENCE_FACTOR: u32 = 4;

/// Just before a verdict, a node asks so many peers that all of them fail to answer with a chance of 10 to the power of
/// minus this, but no more than `MAX_FINAL_CHECK_PEERS`.
pub(super) const FINAL_CHECK_CERTAINTY: f64 = 2.0;
pub(super) const MAX_FINAL_CHECK_PEERS: u32 = 8;
