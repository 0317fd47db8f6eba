//! An agent's report on itself, and its text in the key `tidings.agent`.
//!
//! Any member can publish any text there. So a report holds only numbers, known words and plain tokens, and parsing skips
//! whatever else it finds, including the fields of later versions.
//!
//! Protocol: `agent-report`.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use tidings_driver::core::internal::{AGENT_KEY, MAX_AGENT_REPORT_BYTES};
use tidings_driver::{Member, Outcome};

/// The most peers that a report names for one kind of trouble.
pub const MAX_NAMED: usize = 3;

/// The codes of the notices about its own host that an agent passes on.
pub const LOCAL_TROUBLES: [&str; 4] = ["data-dir-failing", "data-dir-slow", "reload-failed", OUT_OF_DESCRIPTORS];

/// The code of the notice that an agent cannot open a file or a socket.
pub const OUT_OF_DESCRIPTORS: &str = "no-descriptors";

/// The maximum length of a version, a run or a host.
const MAX_TOKEN_BYTES: usize = 64;

/// The ways in which a dial can fail.
const FAILURES: [Outcome; 10] = [
    Outcome::Refused,
    Outcome::TimedOut,
    Outcome::Failed,
    Outcome::Unresolved,
    Outcome::Unreachable,
    Outcome::TlsRefused,
    Outcome::KeyRefused,
    Outcome::Rejected,
    Outcome::Skipped,
    Outcome::NotOpened,
];

/// What an agent tells the cluster about itself. Times are Unix seconds, by that agent's clock.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Report {
    /// The agent's version.
    pub software: Option<String>,
    /// Whether its settings rule out UDP.
    pub is_tcp_only: bool,
    /// The live members that it cannot reach, by run.
    pub unreachable: Option<Peers>,
    /// The members that answer it over TCP but not over UDP, by run.
    pub no_udp: Option<Peers>,
    /// The hosts with which the handshake fails for the cluster key.
    pub wrong_key: Option<Peers>,
    /// The last time that it was cut off from the cluster.
    pub isolated: Option<Incident>,
    /// The last time that its process stood still.
    pub paused: Option<Incident>,
    /// Those of [`LOCAL_TROUBLES`] that it has, and when each began.
    pub local: BTreeMap<&'static str, u64>,
}

/// The peers with which an agent has one kind of trouble.
#[derive(Clone, Debug, PartialEq)]
pub struct Peers {
    /// When the trouble began.
    pub since: u64,
    /// At most [`MAX_NAMED`] peers.
    pub named: Vec<Peer>,
    /// Whether there are others.
    pub has_more: bool,
}

/// A peer with which an agent has trouble.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Peer {
    /// A member's run, or a host. A run is short whatever the member's name, and means nothing after a restart.
    pub id: String,
    /// How dials to it fail.
    pub failure: Option<Outcome>,
    /// Whether its packets arrive nevertheless. For a host, whether other handshakes with it succeed.
    pub is_heard: bool,
}

/// Trouble that is over.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Incident {
    /// When it ended.
    pub ended: u64,
    /// How long it lasted, in seconds.
    pub seconds: u64,
    /// How often it has happened, each time within [`Incident::SHOWN_FOR`] of the last.
    pub times: u64,
}

impl Report {
    /// Reads a member's report. It is empty if the member has none.
    #[must_use]
    pub fn of(member: &Member) -> Report {
        member.get(AGENT_KEY).map(Report::parse).unwrap_or_default()
    }

    fn parse(text: &str) -> Report {
        let mut report = Report::default();
        if text.len() > MAX_AGENT_REPORT_BYTES {
            return report;
        }

        for field in text.split(' ') {
            let Some((name, value)) = field.split_once('=') else { continue };
            match name {
                "software" if is_token(value) => report.software = Some(value.to_owned()),
                "udp" => report.is_tcp_only = value == "off",
                "unreachable" => report.unreachable = Peers::parse(value),
                "no-udp" => report.no_udp = Peers::parse(value),
                "wrong-key" => report.wrong_key = Peers::parse(value),
                "isolated" => report.isolated = Incident::parse(value),
                "paused" => report.paused = Incident::parse(value),
                _ => {
                    if let Some(code) = LOCAL_TROUBLES.into_iter().find(|code| *code == name)
                        && let Ok(since) = value.parse()
                    {
                        report.local.insert(code, since);
                    }
                }
            }
        }
        report
    }

    /// Returns the text to publish. It names fewer peers if it would be too long.
    #[must_use]
    pub fn encode(&self) -> String {
        for max_named in (0..=MAX_NAMED).rev() {
            let text = self.encode_with(max_named);
            if text.len() <= MAX_AGENT_REPORT_BYTES {
                return text;
            }
        }
        String::new()
    }

    fn encode_with(&self, max_named: usize) -> String {
        let mut fields = Vec::new();
        if let Some(software) = &self.software {
            fields.push(format!("software={software}"));
        }
        if self.is_tcp_only {
            fields.push("udp=off".to_owned());
        }

        for (name, peers) in
            [("unreachable", &self.unreachable), ("no-udp", &self.no_udp), ("wrong-key", &self.wrong_key)]
        {
            if let Some(peers) = peers {
                fields.push(format!("{name}={}", peers.encode(max_named)));
            }
        }
        for (name, incident) in [("isolated", self.isolated), ("paused", self.paused)] {
            if let Some(incident) = incident {
                fields.push(format!("{name}={}", incident.encode()));
            }
        }
        for (code, since) in &self.local {
            fields.push(format!("{code}={since}"));
        }
        fields.join(" ")
    }
}

impl Peers {
    /// Returns whether the peer with this id is among those named.
    #[must_use]
    pub fn names(&self, id: &str) -> bool {
        self.named.iter().any(|peer| peer.id == id)
    }

    fn parse(text: &str) -> Option<Peers> {
        let (since, list) = text.split_once(',')?;
        let named = list.split(',').filter_map(Peer::parse).take(MAX_NAMED).collect();
        Some(Peers { since: since.parse().ok()?, named, has_more: list.ends_with('*') })
    }

    fn encode(&self, max_named: usize) -> String {
        let named: Vec<_> = self.named.iter().filter(|peer| is_token(&peer.id)).take(max_named).collect();

        let mut text = self.since.to_string();
        for peer in &named {
            let _ = write!(text, ",{}", peer.id);
            if let Some(failure) = peer.failure {
                let _ = write!(text, "/{}", failure.code());
            }
            if peer.is_heard {
                text.push_str("/heard");
            }
        }
        if self.has_more || named.len() < self.named.len() {
            text.push_str(",*");
        }
        text
    }
}

impl Peer {
    fn parse(text: &str) -> Option<Peer> {
        let mut words = text.split('/');
        let id = words.next().filter(|id| is_token(id))?.to_owned();
        let has = |wanted| words.clone().any(|word| word == wanted);
        Some(Peer { id, failure: FAILURES.into_iter().find(|failure| has(failure.code())), is_heard: has("heard") })
    }
}

impl Incident {
    /// For how many seconds after its end an incident is shown.
    pub const SHOWN_FOR: u64 = 3_600;

    fn parse(text: &str) -> Option<Incident> {
        let mut numbers = text.split(',').map(|number| number.parse().ok());
        Some(Incident { ended: numbers.next()??, seconds: numbers.next()??, times: numbers.next()?? })
    }

    fn encode(self) -> String {
        format!("{},{},{}", self.ended, self.seconds, self.times)
    }
}

/// Returns whether `text` could be a version, a run, a host name or an IP address.
fn is_token(text: &str) -> bool {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b".:-_+".contains(&byte);
    (1..=MAX_TOKEN_BYTES).contains(&text.len()) && text.bytes().all(is_plain)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn report_keeps_its_published_text() {
        let text = "software=0.1.0 udp=off unreachable=1800000000,3f2a9c1/timed-out/heard,00000ab/refused,* \
                    no-udp=1800000001,3f2a9c1 wrong-key=1800000002,10.0.0.7,fd00::7 isolated=1800000003,12,2 \
                    paused=1800000004,5,1 reload-failed=1800000005";
        let report = Report::parse(text);
        assert_eq!(report.encode(), text);

        let unreachable = report.unreachable.unwrap();
        let first = Peer { id: "3f2a9c1".to_owned(), failure: Some(Outcome::TimedOut), is_heard: true };
        assert_eq!((&unreachable.named[0], unreachable.named.len(), unreachable.has_more), (&first, 2, true));
        assert_eq!(report.isolated, Some(Incident { ended: 1_800_000_003, seconds: 12, times: 2 }));
    }

    #[test]
    fn long_report_names_fewer_peers_and_keeps_every_kind() {
        let peers = |id: &str, failure| {
            let peer = Peer { id: id.to_owned(), failure, is_heard: failure.is_some() };
            Some(Peers { since: 1_800_000_000, named: vec![peer; MAX_NAMED], has_more: false })
        };
        let incident = Some(Incident { ended: 1_800_000_000, seconds: 3_600, times: 100 });
        let report = Report {
            software: Some("10.10.10-rc.1".to_owned()),
            is_tcp_only: false,
            unreachable: peers("3f2a9c1", Some(Outcome::Unreachable)),
            no_udp: peers("3f2a9c1", None),
            wrong_key: peers("fd00:1111:2222:3333:4444:5555:6666:7777", None),
            isolated: incident,
            paused: incident,
            local: BTreeMap::new(),
        };

        let read = Report::parse(&report.encode());
        assert_eq!((&read.software, read.isolated, read.paused), (&report.software, incident, incident));
        for peers in [read.unreachable, read.no_udp, read.wrong_key].map(Option::unwrap) {
            assert_eq!((peers.named.len(), peers.has_more), (1, true));
        }

        let report = Report { local: LOCAL_TROUBLES.map(|code| (code, 1_800_000_000)).into(), ..report };
        assert_eq!(Report::parse(&report.encode()).local, report.local);
    }

    #[test]
    fn parsing_skips_all_that_is_unknown_or_not_plain() {
        let too_long = format!("software=1 later={}", "x".repeat(256));
        for text in ["", "=", "software=", "software=\u{1b}[2J", "software=<b>", "paused=1,2", "no-udp=-1,a", &too_long]
        {
            assert_eq!(Report::parse(text), Report::default(), "{text:?}");
        }

        let report = Report::parse("later=1 software=2 wrong-key=1,<img>,a/later,é,b,c,d paused=1,2,3,later");
        assert_eq!(report.encode(), "software=2 wrong-key=1,a,b,c paused=1,2,3");
    }
}
