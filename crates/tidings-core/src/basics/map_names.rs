//! Which keys and messages belong to the shared map. See `proto/shared_map.proto`.

/// The own key by which a member says that it participates. Its value is the protocol's version, and a state.
pub const MARKER_KEY: &str = "cluster.shared";

/// The prefix of the own keys in which a participant publishes its writes.
pub const WRITE_PREFIX: &str = "cluster.shared/";

/// The beginning of each of the map's messages. No text begins like this.
pub(crate) const TAG: &[u8] = b"\xfftidings.shared\x01";

/// Returns whether a member's key is one that the map uses.
#[must_use]
pub fn is_map_key(key: &str) -> bool {
    key == MARKER_KEY || key.starts_with(WRITE_PREFIX)
}

/// Returns the value of a participant's [`MARKER_KEY`].
#[must_use]
pub fn marker(is_open: bool) -> &'static str {
    if is_open { "1 open" } else { "1 opening" }
}

/// Returns whether a marker says that the map is open, or `None` if it is no participant's.
pub(crate) fn parse_marker(value: &str) -> Option<bool> {
    let says = |state| value.strip_prefix(state).is_some_and(|rest| rest.is_empty() || rest.starts_with(' '));
    [true, false].into_iter().find(|is_open| says(marker(*is_open)))
}
