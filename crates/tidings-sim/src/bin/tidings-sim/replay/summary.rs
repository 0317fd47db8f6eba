//! Prints what a recording begins with.

use tidings_core::internal::record::Escaped;
use tidings_sim::record::{MemberState, RecordedMember, RecordedValue, Summary};

use crate::say::say;

pub(super) fn introduce(Summary { version, name, cluster_id, members, .. }: &Summary) {
    const OWN_VERSION: &str = env!("CARGO_PKG_VERSION");
    if let Some(version) = version.as_ref().filter(|version| *version != OWN_VERSION) {
        say!("tidings {} made the recording, and this is {OWN_VERSION}, so its outputs may differ", Escaped(version));
    }
    let count = |state| members.values().filter(|member| member.state == state).count();
    let live = count(MemberState::Live) + count(MemberState::Suspect);
    let (dead, left) = (count(MemberState::Dead), count(MemberState::Left));
    let node = format_args!("{name} in cluster {cluster_id:?}");
    say!("{} knows {live} live nodes, {dead} dead, {left} that left", Escaped(node));
}

pub(super) fn show_settings(summary: &Summary) {
    say!("settings, with durations in seconds");
    for (name, value) in &summary.settings {
        say!("    {} = {}", Escaped(name), Escaped(value));
    }
}

pub(super) fn show_members(summary: &Summary) {
    for (name, RecordedMember { generation_id, address, tls_name, state, keys, .. }) in &summary.members {
        let certified = tls_name.as_ref().map_or_else(String::new, |name| format!(", certified as {name:?}"));
        say!("{}", Escaped(format_args!("member {name} at {address}, generation {generation_id}{certified}: {state}")));
        for (key, RecordedValue { value, version, expires, .. }) in keys {
            let value = value.as_ref().map_or_else(|| "is deleted".to_owned(), |value| format!("= {value:?}"));
            let expires = if *expires { ", expires" } else { "" };
            say!("    {}", Escaped(format_args!("{key:?} {value} (version {version}{expires})")));
        }
    }
}
