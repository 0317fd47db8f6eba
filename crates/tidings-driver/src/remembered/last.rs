//! The file with the last that a node knew of its remembered members: their ids, and who had died of what. It is separate,
//! because the format of the members file has room only for addresses.
//!
//! A line has a kind, an address, and further fields, separated by tabs. Names contain no control characters.

use std::path::Path;
use std::time::Duration;
use std::{fs, io};

use tidings_core::internal::RememberedMember;
use tidings_core::{Address, NodeId, Outcome, Run};

use super::file;
use crate::files::replace_file;

const EXTENSION: &str = "last";
const FIRST_LINE: &str = "tidings last 1";
/// Earlier versions write a members file with this extension instead, with the addresses at which they expect nobody.
const FORMER_EXTENSION: &str = "dead";

/// Computed times of one death differ by rounding, which must not cause a write.
const TIME_TOLERANCE_SECS: u64 = 2;

/// The failures of a dial that say something about a member.
const OUTCOMES: [Outcome; 8] = [
    Outcome::Refused,
    Outcome::TimedOut,
    Outcome::Failed,
    Outcome::Unresolved,
    Outcome::Unreachable,
    Outcome::TlsRefused,
    Outcome::KeyRefused,
    Outcome::Rejected,
];

/// An address of the members file that has no line here has a member whose id is unknown.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct LastKnown {
    /// The members that were live, dead or missing, each with the Unix time in seconds that replaces its `silent_for`.
    members: Vec<(RememberedMember, Option<u64>)>,
    /// The addresses whose members have left or were forgotten. They are dialled, but nobody is missed there.
    pub(super) gone: Vec<Address>,
    /// The addresses that groups do not [wait for](crate::MemberList::is_inconclusive).
    pub(super) unawaited: Vec<Address>,
}

impl LastKnown {
    /// Expects nobody at these addresses.
    pub(super) fn all_gone(addresses: Vec<Address>) -> LastKnown {
        LastKnown { members: Vec::new(), gone: addresses.clone(), unawaited: addresses }
    }

    /// Returns the members to expect at the Unix time `now`, if the members file has these addresses.
    pub(super) fn expected(&self, addresses: &[Address], now: u64) -> Vec<RememberedMember> {
        if addresses.is_empty() {
            return Vec::new();
        }

        let with_age = |(member, seen): &(RememberedMember, Option<u64>)| RememberedMember {
            silent_for: seen.map(|seen| Duration::from_secs(now.saturating_sub(seen))),
            ..member.clone()
        };
        let is_unknown = |address: &&Address| !self.gone.contains(address) && !self.has_member_at(address);
        let unknown = addresses.iter().filter(is_unknown).map(|address| without_id(address.clone()));
        self.members.iter().map(with_age).chain(unknown).collect()
    }

    /// Replaces the members by those of the Unix time `now`, and derives at which of `addresses` they are gone.
    pub(super) fn update(&mut self, members: Vec<RememberedMember>, addresses: &[Address], now: u64) {
        self.gone =
            addresses.iter().filter(|address| members.iter().all(|it| it.address != **address)).cloned().collect();

        let with_time = |mut member: RememberedMember| {
            let seen = member.silent_for.take().map(|silence| now.saturating_sub(silence.as_secs()));
            let stored = self.members.iter().find(|(it, _)| it.id == member.id).and_then(|(_, seen)| *seen);
            member.last_dial = member.last_dial.filter(|outcome| OUTCOMES.contains(outcome));
            (member, seen.map(|seen| stored.filter(|it| it.abs_diff(seen) <= TIME_TOLERANCE_SECS).unwrap_or(seen)))
        };
        self.members = members.into_iter().filter(|member| member.id.is_some()).map(with_time).collect();
    }

    pub(super) fn has_member_at(&self, address: &Address) -> bool {
        self.members.iter().any(|(member, _)| member.address == *address)
    }

    pub(super) fn dead(&self) -> impl Iterator<Item = &RememberedMember> {
        self.members.iter().map(|(member, _)| member).filter(|member| member.is_dead)
    }

    /// Returns whether a member has died, gone or returned since `earlier`.
    pub(super) fn has_news_since(&self, earlier: &LastKnown) -> bool {
        self.gone != earlier.gone || !self.dead().map(|it| &it.id).eq(earlier.dead().map(|it| &it.id))
    }

    /// Reads the file that belongs to the file `members`. Unreadable lines are left out, so their addresses are expected.
    pub(super) fn read(members: &Path) -> LastKnown {
        // `write` removes that file, so it is the later one.
        let former = members.with_added_extension(FORMER_EXTENSION);
        if former.exists() {
            return LastKnown::all_gone(file::read(&former).unwrap_or_default());
        }

        LastKnown::parse(&file::read_beside(members, EXTENSION).unwrap_or_default())
    }

    pub(super) fn write(&self, members: &Path) -> io::Result<()> {
        replace_file(&members.with_added_extension(EXTENSION), self.text())?;
        match fs::remove_file(members.with_added_extension(FORMER_EXTENSION)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            removed => removed,
        }
    }

    fn text(&self) -> String {
        let mut lines = vec![FIRST_LINE.to_owned()];
        for (member, seen) in &self.members {
            let Some(id) = &member.id else { continue };
            let fields = [
                if member.is_dead { "dead" } else { "live" },
                &member.address.to_string(),
                id.name(),
                &id.generation_id().to_string(),
                id.tls_name().unwrap_or_default(),
                &member.run.map(|run| run.to_string()).unwrap_or_default(),
                &seen.map(|seen| seen.to_string()).unwrap_or_default(),
                if member.port_refuses { "refuses" } else { "" },
                member.last_dial.map_or("", Outcome::code),
            ];
            lines.push(fields.join("\t"));
        }
        lines.extend(self.gone.iter().map(|address| format!("gone\t{address}")));
        lines.extend(self.unawaited.iter().map(|address| format!("unawaited\t{address}")));
        lines.join("\n") + "\n"
    }

    fn parse(text: &str) -> LastKnown {
        let mut known = LastKnown::default();
        let mut lines = text.lines();
        if lines.next() != Some(FIRST_LINE) {
            return known;
        }
        for line in lines {
            match Vec::from_iter(line.split('\t'))[..] {
                ["gone", address] => known.gone.extend(address.parse()),
                ["unawaited", address] => known.unawaited.extend(address.parse()),
                ref fields => known.members.extend(parse_member(fields)),
            }
        }
        known
    }
}

fn without_id(address: Address) -> RememberedMember {
    RememberedMember {
        address,
        id: None,
        run: None,
        silent_for: None,
        is_dead: false,
        port_refuses: false,
        last_dial: None,
    }
}

fn parse_member(fields: &[&str]) -> Option<(RememberedMember, Option<u64>)> {
    let [kind @ ("live" | "dead"), address, name, generation, tls_name, run, seen, refuses, last_dial, ..] = *fields
    else {
        return None;
    };
    let address: Address = address.parse().ok()?;
    let tls_name = (!tls_name.is_empty()).then(|| tls_name.to_owned());
    let id = NodeId::with_tls_name(name, generation.parse().ok()?, address.clone(), tls_name);
    // Peers refuse a message with an invalid id.
    tidings_core::Config::new(id.clone()).validate().ok()?;

    let member = RememberedMember {
        id: Some(id),
        run: u32::from_str_radix(run, 16).ok().and_then(Run::new),
        is_dead: kind == "dead",
        port_refuses: !refuses.is_empty(),
        last_dial: OUTCOMES.into_iter().find(|outcome| outcome.code() == last_dial),
        ..without_id(address)
    };
    Some((member, seen.parse().ok()))
}

#[cfg(test)]
mod tests {
    use super::*;

    const FORMAT_1: &str = "tidings last 1
dead\t10.0.0.1:7000\tdb 1\t7\tdb.example\t00000ab\t1000\trefuses\trefused
live\t[fe80::1]:7000\tweb\t8\t\t\t\t\t
gone\t10.0.0.3:7000
unawaited\t10.0.0.1:7000
";

    fn expected(text: &str) -> Vec<RememberedMember> {
        let addresses = ["10.0.0.1:7000", "[fe80::1]:7000", "10.0.0.3:7000"].map(|it| it.parse().unwrap());
        LastKnown::parse(text).expected(&addresses, 1_060)
    }

    #[test]
    fn released_format_is_readable_and_round_trips() {
        assert_eq!(LastKnown::parse(FORMAT_1).text(), FORMAT_1);
        let [dead, live] = &expected(FORMAT_1)[..] else { panic!("two members") };
        assert_eq!((dead.silent_for, dead.last_dial), (Some(Duration::from_secs(60)), Some(Outcome::Refused)));
        assert_eq!([dead, live].map(|it| (it.is_dead, it.port_refuses)), [(true, true), (false, false)]);
    }

    #[test]
    fn damaged_line_leaves_an_address_without_an_id() {
        for (from, to) in [("\t7\t", "\tseven\t"), ("db 1", ""), ("db 1", "db\u{202e}"), ("\trefuses\trefused", "")] {
            let members = expected(&FORMAT_1.replace(from, to));
            assert_eq!(members[1..], [without_id("10.0.0.1:7000".parse().unwrap())], "{to:?}");
        }
    }
}
