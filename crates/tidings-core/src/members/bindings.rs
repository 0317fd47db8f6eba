//! Binds names to certificates.
//!
//! Protocol: `name-binding`.

use alloc::string::{String, ToString};
use core::time::Duration;

use litemap::LiteMap;

use crate::basics::id::NodeId;
use crate::basics::time::Instant;

/// The names that were used with a certificate, and the owner of each.
///
/// A certificate proves a member's `tls_name`, but the member chooses its own name. So the first certificate seen with
/// a name keeps it, and no other can take it, however high a generation it claims. A binding lasts until
/// [`Node::forget`](crate::Node::forget), or until the table is full and no node uses the name.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Bindings {
    #[cfg_attr(feature = "record", serde(with = "crate::basics::pairs"))]
    of: LiteMap<String, Binding>,
}

/// The owner of a name.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Binding {
    /// The owner's id when it last showed its certificate.
    pub(super) owner: NodeId,
    /// When `NameRefused` was last emitted for this name.
    told_at: Option<Instant>,
}

/// How often `NameRefused` is repeated for a name while another certificate keeps using it.
const REPORT_INTERVAL: Duration = Duration::from_secs(3_600);

impl Bindings {
    /// Binds the name of a node that has shown its certificate. Binds no new names once there are `max`. A name that
    /// belongs to another certificate stays with it.
    pub(super) fn bind(&mut self, id: &NodeId, max: usize) {
        if id.tls_name().is_none() {
            return;
        }
        let has_capacity = self.of.len() < max;
        match self.of.get_mut(id.name()) {
            Some(binding) if binding.is_of(id) => binding.owner = id.clone(),
            None if has_capacity => {
                self.of.insert(id.name().to_string(), Binding { owner: id.clone(), told_at: None });
            }
            _ => {}
        }
    }

    /// Returns the binding of `id`'s name if that belongs to another certificate.
    pub(super) fn refuses(&mut self, id: &NodeId) -> Option<&mut Binding> {
        if self.of.is_empty() {
            return None;
        }
        self.of.get_mut(id.name()).filter(|binding| !binding.is_of(id))
    }

    pub(super) fn owner(&self, name: &str) -> Option<&NodeId> {
        self.of.get(name).map(|binding| &binding.owner)
    }

    /// Releases a name. Returns whether it was bound.
    pub(super) fn release(&mut self, name: &str) -> bool {
        self.of.remove(name).is_some()
    }

    /// Releases all names that do not match `is_kept`.
    pub(super) fn retain(&mut self, is_kept: impl Fn(&str) -> bool) {
        self.of.retain(|name, _| is_kept(name));
    }

    pub(super) fn len(&self) -> usize {
        self.of.len()
    }
}

impl Binding {
    /// Returns whether `id` has the owner's `tls_name`.
    fn is_of(&self, id: &NodeId) -> bool {
        let tls_names = self.owner.tls_name().zip(id.tls_name());
        tls_names.is_some_and(|(owner, other)| owner.eq_ignore_ascii_case(other))
    }

    /// Records that another certificate used the name. Returns whether to tell the user.
    pub(super) fn notice_other(&mut self, now: Instant) -> bool {
        let is_due = self.told_at.is_none_or(|told_at| now >= told_at + REPORT_INTERVAL);
        if is_due {
            self.told_at = Some(now);
        }
        is_due
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::basics::id::Address;

    fn id(name: &str, tls_name: &str) -> NodeId {
        NodeId::with_tls_name(name, 1, Address::new("h", 1), Some(tls_name.into()))
    }

    /// Returns the `tls_name` that owns `id`'s name, if `id` is refused.
    fn refused_for<'a>(bindings: &'a mut Bindings, id: &NodeId) -> Option<&'a str> {
        bindings.refuses(id).and_then(|binding| binding.owner.tls_name())
    }

    #[test]
    fn name_is_bound_to_first_certificate_until_released() {
        let mut bindings = Bindings::default();
        bindings.bind(&id("n1", "n1.example"), 9);
        bindings.bind(&id("n1", "evil.example"), 9);
        assert_eq!(refused_for(&mut bindings, &id("n1", "evil.example")), Some("n1.example"));
        assert_eq!(refused_for(&mut bindings, &id("n1", "")), Some("n1.example"), "without a certificate least of all");
        assert_eq!(refused_for(&mut bindings, &id("n1", "N1.example")), None, "a certificate may be renewed");
        assert!(bindings.release("n1") && !bindings.release("n1"));
        bindings.bind(&id("n1", "evil.example"), 9);
        assert_eq!(refused_for(&mut bindings, &id("n1", "n1.example")), Some("evil.example"));
    }

    #[test]
    fn name_bindings_stop_at_the_limit() {
        let mut bindings = Bindings::default();
        for name in ["a", "b", "c"] {
            bindings.bind(&id(name, "x.example"), 2);
        }
        assert_eq!((bindings.len(), refused_for(&mut bindings, &id("c", "y.example"))), (2, None));
    }
}
