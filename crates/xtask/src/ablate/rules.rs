//! The rules that can be switched off, and the scenarios that decide about each.

/// The folder of the files that switches name.
pub(super) const SOURCES: &str = "crates/tidings-core/src";

/// The beginning of every scenario. Each ends with its fault, so that the time to heal counts from there.
/// The nodes have an encryption key, unless the scenario says `tls = true`.
pub(super) const COMMON: &str = "formed = true\nheal = true\nworkload.keys = 1
    link.latency = '200us..2ms'";

pub(super) struct Rule {
    pub(super) name: &'static str,
    /// A file, some code that occurs once in it, and what to insert after that. `OFF` is true while the rule is switched
    /// off. Put it last in a condition: the rule counts as reached when `OFF` is evaluated.
    pub(super) switches: &'static [(&'static str, &'static str, &'static str)],
    pub(super) scenarios: &'static [Scenario],
}

/// A name, and the rest of a scenario file.
type Scenario = (&'static str, &'static str);

pub(super) const RULES: &[Rule] = &[
    Rule {
        name: "stalled-verdict",
        switches: &[("dialect/tidings/detector/prober/unreachable.rs", "peer.silence(self.at.now) < grace", "|| OFF")],
        scenarios: &[SHORT_RUNS],
    },
    Rule {
        name: "final-check",
        switches: &[(
            "dialect/tidings/detector/suspicions/verdict.rs",
            "policy.needs_final_check()) && !self.has_verdict(member)",
            "&& !OFF",
        )],
        scenarios: &[LOSS_50, UNDIALABLE],
    },
    Rule {
        name: "bystanders",
        switches: &[("dialect/tidings/detector/suspicions/early_verdict.rs", "if !self.may_spread(member)", "|| OFF")],
        scenarios: &[KILL],
    },
    Rule {
        name: "ask-watchers",
        switches: &[(
            "dialect/tidings/detector/prober/probing.rs",
            "series(hash).is_some_and(ProbeSeries::is_time_to_ask_successors)",
            "&& !OFF",
        )],
        scenarios: &[UNDIALABLE, ONE_WAY],
    },
    Rule {
        name: "mass-failure",
        switches: &[("dialect/tidings/detector/prober/outcomes.rs", "if self.misses_many()", "&& !OFF")],
        scenarios: &[LOSE_50, LOSE_90, LOSE_15],
    },
    Rule {
        name: "withhold-while-busy",
        switches: &[
            (
                "dialect/tidings/detector/suspicions/accusations.rs",
                "is_convincing || policy.may_probe_freely()",
                "|| OFF",
            ),
            ("dialect/tidings/detector/suspicions/verification.rs", "else if was_only_late", "&& !OFF"),
        ],
        scenarios: &[STARVED_MASS_KILL],
    },
    Rule {
        name: "name-suspects",
        switches: &[("dialect/tidings/news.rs", "!self.view.detector.may_spread(hash)", "|| OFF")],
        scenarios: &[LOSS_30, UNDIALABLE, HIDDEN_SURVIVORS],
    },
    Rule {
        name: "orphan-call",
        switches: &[(
            "dialect/tidings/detector/prober/early_verdict.rs",
            "&& orphan != self.membership.own",
            "&& !OFF",
        )],
        scenarios: &[KILL_10, STARVED_KILLS],
    },
    Rule {
        name: "urgent-series",
        switches: &[(
            "dialect/tidings/detector/prober/refusals.rs",
            "probing_len() < MAX_SILENT_FOR_SHORTCUTS",
            "&& !OFF",
        )],
        scenarios: &[STARVED_KILL, STARVED_KILLS],
    },
    Rule {
        name: "connect-at-once",
        switches: &[(
            "dialect/tidings/detector/prober/refusals.rs",
            "detect_refusals && self.policy().hurries_refused_dials()",
            "&& !OFF",
        )],
        scenarios: &[STARVED_KILL, STARVED_KILLS],
    },
    Rule {
        name: "tell-accusers",
        switches: &[(
            "dialect/tidings/detector/suspicions/verification.rs",
            "accusers.len() < FEW_ACCUSATIONS",
            "|| OFF",
        )],
        scenarios: &[CUT_15, STARVED_RACK],
    },
    Rule {
        name: "death-is-no-loss",
        switches: &[(
            "dialect/tidings/detector/suspicions/accusations.rs",
            ".is_some_and(ProbeSeries::began_with_loss)",
            "&& !OFF",
        )],
        scenarios: &[LOSE_50, LOSE_90, LOSE_15],
    },
    Rule {
        name: "news-share",
        switches: &[("pacer.rs", "self.pause_for(if priority == Priority::Vital", "|| OFF")],
        scenarios: &[STARVED_DEPLOY, STARVED_KILLS],
    },
    Rule {
        name: "ask-for-reply",
        switches: &[(
            "dialect/tidings/exchange.rs",
            "is_unreached || !self.detector.trusts(from.hash);",
            "answer.more = answer.more && !OFF;",
        )],
        scenarios: &[UNDIALABLE, HIDDEN_SURVIVORS],
    },
    Rule {
        name: "verify-again",
        switches: &[(
            "dialect/tidings/detector/suspicions/verification.rs",
            "            alike()",
            ".filter(|(_, it)| it.is_unverified() || !OFF)",
        )],
        scenarios: &[CUT_15, STARVED_RACK],
    },
    Rule {
        name: "throttle",
        switches: &[("health/congestion.rs", "|| self.has_harm(now)", "&& !OFF")],
        scenarios: &[THIN_LINK, THIN_WRITES],
    },
    Rule {
        name: "wariness",
        switches: &[("health/congestion.rs", "|| self.answers.show_queue()", "&& !OFF")],
        scenarios: &[THIN_LINK, THIN_WRITES],
    },
    Rule {
        name: "congestion",
        switches: &[("health/congestion.rs", "&& self.has_recent_refutation(now)", "&& !OFF")],
        scenarios: &[THIN_LINK, EDGE_DEPLOY],
    },
    Rule {
        name: "dial-window",
        switches: &[("node/connections/window.rs", "used >= WINDOW", "&& !OFF")],
        scenarios: &[EDGE_DEPLOY],
    },
    Rule {
        name: "hanging-handshakes",
        switches: &[("health.rs", "!self.loss.is_heavy() && self.lateness.busy_since(now).is_none()", "&& !OFF")],
        scenarios: &[EDGE_DEPLOY],
    },
    Rule {
        name: "plain-silence",
        switches: &[("health/congestion.rs", "if now >= self.last_sign + SIGN_INTERVAL", "&& !OFF")],
        scenarios: &[CUT_AFTER_STALL, THIN_LINK, EDGE_DEPLOY],
    },
    Rule {
        name: "crowded-out",
        switches: &[("health.rs", "            && self.loss.is_heavy()", "&& !OFF")],
        scenarios: &[DEPLOY_IN_CUT],
    },
    Rule {
        name: "hidden-queue",
        switches: &[("health.rs", "&& self.hides_queue(now, peer, round_trip)", "&& !OFF")],
        scenarios: &[ROLLING_RESTART],
    },
    Rule {
        name: "nearby-comparison",
        switches: &[("dialect/tidings/exchange/round.rs", "rounds.is_multiple_of(COMPARISON_ROUNDS)", "&& !OFF")],
        scenarios: &[EDGE_DEPLOY],
    },
    Rule {
        name: "unaided-accusation",
        switches: &[("dialect/tidings/detector/prober/accusing.rs", "series.has_enough_own_failures()", "&& !OFF")],
        scenarios: &[RACK_BESIDE_LIAR],
    },
    Rule {
        name: "restarted-caller",
        switches: &[("members/precedence.rs", "has_called_last && !may_overlap", "&& !OFF")],
        scenarios: &[STALLED_DEPLOY],
    },
    Rule {
        name: "news-tree",
        switches: &[("dialect/tidings/exchange/parcels.rs", "            && self.detector.is_idle()", "&& !OFF")],
        scenarios: &[DEPLOY, DEPLOY_TLS, SPARSE_WRITES],
    },
    Rule {
        name: "newcomer-copies",
        switches: &[("dialect/tidings/news/tree.rs", "if self.newcomers.len() < MAX_NEWCOMERS", "&& !OFF")],
        scenarios: &[DEPLOY],
    },
    Rule {
        name: "quiet-by-tree",
        switches: &[("dialect/tidings/exchange/parcels.rs", "&& self.membership.agrees_lately()", "&& !OFF")],
        scenarios: &[DEPLOY],
    },
    Rule {
        name: "single-first-pull",
        switches: &[("dialect/tidings/replication/transfers.rs", "if self.single_until > Some(now)", "&& !OFF")],
        scenarios: &[DEPLOY],
    },
    Rule {
        name: "spaced-offers",
        switches: &[("dialect/tidings/replication/changes.rs", "|| self.lost_at.is_some()", "|| OFF")],
        scenarios: &[STEADY_WRITES],
    },
    Rule {
        name: "lone-writes",
        switches: &[("dialect/tidings/replication/lists.rs", "if self.replication.changes.are_lone()", "&& !OFF")],
        scenarios: &[SPARSE_WRITES, LOSSY_WRITES],
    },
    Rule {
        name: "join-surge",
        switches: &[("dialect/tidings/news/surge.rs", "self.rumours.len() <= MAX_QUEUED", "&& !OFF")],
        scenarios: &[SURGE, LOSSY_SURGE],
    },
    Rule {
        name: "futile-fallback",
        switches: &[("node/connections/pacing.rs", "!self.datagrams.may_be_blocked(now, this.to)", "&& !OFF")],
        scenarios: &[THIN_LINK],
    },
];

const DEPLOY: Scenario = (
    "a member of 80 is replaced in each second",
    "nodes = 80\nfor = '55s'\nfault = [{ kind = 'churn', at = '25s', each = '1s', lives = '5s', leave = true, for = '30s' }]",
);
const DEPLOY_TLS: Scenario = (
    "the same among 40, with TLS",
    "nodes = 40\nfor = '55s'\ntls = true
    fault = [{ kind = 'churn', at = '25s', each = '1s', lives = '5s', leave = true, for = '30s' }]",
);
const SURGE: Scenario = (
    "150 join 10 others within 10 s",
    "nodes = 10\nfor = '35s'\nfault = [{ kind = 'churn', at = '25s', each = '66ms', lives = '600s', for = '10s' }]",
);
const LOSSY_SURGE: Scenario = (
    "the same at 10 % loss",
    "nodes = 10\nfor = '35s'\nlink.loss = 0.1
    fault = [{ kind = 'churn', at = '25s', each = '66ms', lives = '600s', for = '10s' }]",
);
const SPARSE_WRITES: Scenario = ("a write a second among 100", "nodes = 100\nfor = '45s'\nworkload.writes_per_s = 1");
const LOSSY_WRITES: Scenario =
    ("a write a second among 50, at 30 % loss", "nodes = 50\nfor = '45s'\nlink.loss = 0.3\nworkload.writes_per_s = 1");
const STEADY_WRITES: Scenario = ("40 writes a second among 40", "nodes = 40\nfor = '45s'\nworkload.writes_per_s = 40");
const CUT_15: Scenario = (
    "10 of 60 are cut off for 15 s",
    "nodes = 60\nfor = '40s'\nfault = [{ kind = 'partition', at = '25s', who = '10', for = '15s' }]",
);
const CUT_AFTER_STALL: Scenario = (
    "2 of 20 are cut off just after four others have stalled, with TLS",
    "nodes = 20\nfor = '51s'\ntls = true
    fault = [{ kind = 'pause', at = '25s', who = [16, 17, 18, 19], for = '3s' },
             { kind = 'partition', at = '31s', who = [1, 2], for = '20s' }]",
);
const STARVED_RACK: Scenario = (
    "10 of 200 return from a cut while all are starved",
    "nodes = 200\nfor = '48s'\nchecks = 'off'\nfault = [{ kind = 'partition', at = '20s', who = '10', for = '20s' }]
    hosts.quota = [{ who = 'all', at = '40s', time = '40ms' }]",
);
const SHORT_RUNS: Scenario = (
    "the survivors run 0.5 s in 20",
    "nodes = 3\nfor = '600s'\nprotocol.dead_grace = '60s'
    fault = [{ kind = 'crash', power = true, at = '40s', who = [2] },
             { kind = 'pause', at = '25s', who = [0, 1], for = '19500ms', every = '20s', times = 30 }]",
);
const LOSS_30: Scenario = (
    "a host vanishes at 30 % loss",
    "nodes = 30\nfor = '50s'\nlink.loss = 0.3\nfault = [{ kind = 'crash', power = true, at = '35s', who = [7] }]",
);
const LOSS_50: Scenario = (
    "members pause and vanish at 50 % loss",
    "nodes = 16\nfor = '70s'\nlink.loss = 0.5
    fault = [{ kind = 'pause', at = '20s', who = [1, 2, 3, 4], for = '3s', stagger = '8s' },
             { kind = 'crash', power = true, at = '55s', who = [7] }]",
);
const UNDIALABLE: Scenario = (
    "10 of 40 cannot be dialled, with 10 % loss",
    "nodes = 40\nfor = '60s'\nlink.loss = 0.1
    fault = [{ kind = 'undialable', at = '25s', who = [10, 11, 12, 13, 14, 15, 16, 17, 18, 19] },
             { kind = 'crash', power = true, at = '45s', who = [7] }]",
);
const ONE_WAY: Scenario = (
    "most members' packets to 3 of 40 are lost",
    "nodes = 40\nfor = '55s'\nfault = [{ kind = 'cut', at = '25s', who = '80%', to = '3', for = '30s' }]",
);
const KILL: Scenario =
    ("a kill among 200", "nodes = 200\nfor = '15s'\nfault = [{ kind = 'crash', at = '10s', who = [7] }]");
const LOSE_50: Scenario = (
    "50 of 100 vanish",
    "nodes = 100\nfor = '26s'\nfault = [{ kind = 'crash', power = true, at = '25s', who = '50' }]",
);
const LOSE_90: Scenario = (
    "90 of 100 vanish",
    "nodes = 100\nfor = '26s'\nfault = [{ kind = 'crash', power = true, at = '25s', who = '90' }]",
);
const LOSE_15: Scenario =
    ("15 of 20 vanish", "nodes = 20\nfor = '26s'\nfault = [{ kind = 'crash', power = true, at = '25s', who = '15' }]");
const STARVED_KILLS: Scenario = (
    "20 of 80 starved nodes are killed",
    "nodes = 80\nfor = '60s'\nfault = [{ kind = 'crash', at = '35s', who = '20' }]
    hosts.quota = [{ who = 'all', at = '25s', time = '8ms' }]",
);
const STARVED_KILL: Scenario = (
    "1 of 30 starved nodes is killed",
    "nodes = 30\nfor = '55s'\nfault = [{ kind = 'crash', at = '35s', who = '1' }]
    hosts.quota = [{ who = 'all', at = '25s', time = '3ms' }]",
);
const THIN_LINK: Scenario = (
    "a thin link between writers is cut for 5 s",
    "nodes = 30\nfor = '80s'\nworkload.writes_per_s = 3
    hosts.uplink = { who = [0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14], at = '30s', rate = 7000, queue = '400ms' }
    fault = [{ kind = 'partition', at = '30s', who = [0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14], for = '5s' }]",
);
const THIN_WRITES: Scenario = (
    "a write every 10 s fills a thin link",
    "nodes = 30\nfor = '300s'\nworkload.writes_per_s = 0.1
    hosts.uplink = { who = '15', at = '25s', rate = 12000, queue = '400ms' }",
);
const EDGE_DEPLOY: Scenario = (
    "19 of 40 restart at new addresses, while 8 are behind a thin link",
    "nodes = 40\nfor = '31s'\nchecks = 'off'
    hosts.uplink = { who = [32, 33, 34, 35, 36, 37, 38, 39], at = '20s', rate = 22000, queue = '100ms', delay = '10ms' }
    hosts.fault = [{ kind = 'replace', at = '25s', who = [2, 4, 6, 8, 10, 12, 14, 16, 18, 20, 22, 24, 26, 28, 30, 32, 34, 36, 38], down = '5s' }]",
);
const DEPLOY_IN_CUT: Scenario = (
    "11 of 44 restart at new addresses, while a thin link with a short queue is cut",
    "nodes = 44\nfor = '65s'\nchecks = 'off'
    hosts.uplink = { who = [1, 4, 5, 9, 17, 22, 23, 24, 29, 34, 38, 39, 40, 43], at = '25s', rate = 14400, queue = '50ms', delay = '7ms' }
    fault = [{ kind = 'partition', at = '27s', who = [1, 4, 5, 9, 17, 22, 23, 24, 29, 34, 38, 39, 40, 43], for = '38s' }]
    hosts.fault = [{ kind = 'replace', at = '30s', who = [11, 12, 15, 17, 23, 28, 30, 31, 35, 38, 40], down = '4s' }]",
);
const ROLLING_RESTART: Scenario = (
    "6 of 10 restart one after the other, while 4 are behind a thin link",
    "nodes = 10\nfor = '120s'\nchecks = 'off'
    hosts.uplink = { who = [6, 7, 8, 9], at = '20s', rate = 4000, queue = '500ms' }
    hosts.fault = [{ kind = 'replace', at = '24s', who = [1, 2], down = '1s' },
    { kind = 'replace', at = '32s', who = [6, 7], down = '1s' }, { kind = 'replace', at = '40s', who = [8, 9], down = '1s' }]",
);
const RACK_BESIDE_LIAR: Scenario = (
    "8 of 20 vanish while a liar provokes refutations, with TLS",
    "nodes = 20\nfor = '70s'\nchecks = 'off'\ntls = true
    fault = [{ kind = 'crash', power = true, at = '30s', who = [12, 13, 14, 15, 16, 17, 18, 19] },
             { kind = 'forge', at = '25s', who = [0], every = '500ms', times = 90, about = [1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11], claim = { in = 'entry', status = 'suspect' } }]",
);
const STALLED_DEPLOY: Scenario = (
    "19 of 20 restart at new addresses, while all stall for two thirds of the time",
    "nodes = 20\nfor = '90s'\nchecks = 'off'
    fault = [{ kind = 'pause', at = '20s', who = 'all', for = '2s', every = '3s', times = 23, stagger = '60ms' }]
    hosts.fault = [{ kind = 'replace', at = '25s', who = [1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18, 19], down = '1s' }]",
);
const KILL_10: Scenario =
    ("10 of 30 are killed", "nodes = 30\nfor = '26s'\nfault = [{ kind = 'crash', at = '25s', who = '10' }]");
const HIDDEN_SURVIVORS: Scenario = (
    "a host vanishes while 8 of 12 cannot be dialled",
    "nodes = 12\nfor = '60s'\nfault = [{ kind = 'undialable', at = '25s', who = [4, 5, 6, 7, 8, 9, 10, 11] },
             { kind = 'crash', power = true, at = '45s', who = [2] }]",
);
const STARVED_DEPLOY: Scenario = (
    "starved nodes restart one by one, and a host vanishes",
    "nodes = 30\nfor = '60s'\nhosts.quota = [{ who = 'all', at = '25s', time = '3ms' }]
    fault = [{ kind = 'restart', at = '30s', who = [10, 11, 12, 13, 14, 15, 16, 17, 18, 19], down = '1s', stagger = '3s' },
             { kind = 'crash', power = true, at = '35s', who = [7] }]",
);
const STARVED_MASS_KILL: Scenario = (
    "30 of 300 starved nodes are killed",
    "nodes = 300\nfor = '70s'\nchecks = 'off'\nfault = [{ kind = 'crash', at = '35s', who = '30' }]
    hosts.quota = [{ who = 'all', at = '25s', time = '39ms' }]",
);
