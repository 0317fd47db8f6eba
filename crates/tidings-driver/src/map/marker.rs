//! The key by which participants recognise each other. Its value is the version of the map's protocol, and a state.

use tidings_core::{Instant, Lifetime, Member, SetError};

use super::SharedMap;
use crate::record::Machine;

pub(crate) const OPENING: &str = "1 opening";
const OPEN: &str = "1 open";

pub(super) fn publish(node: &mut Machine, now: Instant, is_open: bool) -> Result<u64, SetError> {
    node.set(now, SharedMap::MARKER_KEY, if is_open { OPEN } else { OPENING }, Lifetime::Forever)
}

/// Returns whether a participant's map is open, or `None` if the member is no live participant.
pub(super) fn is_open(member: &Member) -> Option<bool> {
    let marker = member.get(SharedMap::MARKER_KEY).filter(|_| member.is_live())?;
    let says = |state| marker.strip_prefix(state).is_some_and(|rest| rest.is_empty() || rest.starts_with(' '));
    if says(OPEN) || says(OPENING) { Some(says(OPEN)) } else { None }
}
