//! The keys that a node uses and accepts.

use std::fmt;

use blake2::Blake2sMac256;
use blake2::digest::{KeyInit, Mac};

/// What a node uses and accepts, in the order of its key file. The first is used on connections that it opens.
pub(super) struct Keys(Vec<Entry>);

pub(super) enum Entry {
    /// Connections without encryption.
    Plaintext,
    Key(Key),
}

/// What is derived from a key of the file. The key itself is not kept.
pub(super) struct Key {
    /// The pre-shared key of connections.
    pub(super) connections: [u8; 32],
    /// Encrypts datagrams.
    pub(super) datagrams: [u8; 32],
    /// Names the key to others, who learn nothing of it.
    id: String,
}

impl Key {
    pub(super) fn new(secret: &[u8; 32]) -> Key {
        let id = derive(secret, "tidings key id");
        Key {
            connections: derive(secret, "tidings connections"),
            datagrams: derive(secret, "tidings datagrams"),
            id: id[..4].iter().map(|b| format!("{b:02x}")).collect(),
        }
    }
}

/// A key for one purpose.
fn derive(secret: &[u8; 32], purpose: &str) -> [u8; 32] {
    Blake2sMac256::new(&(*secret).into()).chain_update(purpose).finalize().into_bytes().into()
}

impl Entry {
    pub(super) fn id(&self) -> &str {
        match self {
            Entry::Plaintext => PLAINTEXT_ID,
            Entry::Key(key) => &key.id,
        }
    }
}

const PLAINTEXT_ID: &str = "plaintext";

impl Keys {
    pub(super) fn new(entries: Vec<Entry>) -> Keys {
        Keys(entries)
    }

    /// What this node uses on connections that it opens, and for datagrams; `None`: no encryption.
    pub(super) fn used(&self) -> Option<&Key> {
        match self.0.first()? {
            Entry::Plaintext => None,
            Entry::Key(key) => Some(key),
        }
    }

    /// The keys that peers may use.
    pub(super) fn accepted(&self) -> impl Iterator<Item = &Key> {
        self.0.iter().filter_map(|entry| match entry {
            Entry::Plaintext => None,
            Entry::Key(key) => Some(key),
        })
    }

    pub(super) fn accepts_plaintext(&self) -> bool {
        self.0.iter().any(|entry| matches!(entry, Entry::Plaintext))
    }

    /// Whether a node with these keys and one that publishes `theirs` can open connections to each other. One that
    /// publishes nothing has no keys.
    pub(super) fn reaches(&self, theirs: Option<&str>) -> bool {
        let mut theirs = theirs.unwrap_or(PLAINTEXT_ID).split(' ').peekable();
        let Some(used_by_them) = theirs.peek().copied() else { return false };
        let mut ours = self.0.iter().map(Entry::id);
        ours.clone().next().is_some_and(|used| theirs.any(|accepted| accepted == used))
            && ours.any(|accepted| accepted == used_by_them)
    }
}

/// What the node publishes of its keys: their ids, the one that it uses first.
impl fmt::Display for Keys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ids: Vec<_> = self.0.iter().map(Entry::id).collect();
        f.write_str(&ids.join(" "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn keys(entries: &str) -> Keys {
        let entry = |number: &str| match number.parse() {
            Ok(number) => Entry::Key(Key::new(&[number; 32])),
            Err(_) => Entry::Plaintext,
        };
        Keys::new(entries.split(' ').map(entry).collect())
    }

    /// The three steps from no key to one, and from one key to the next. No step cuts a node off that has made the one before.
    #[test]
    fn neighbouring_steps_of_a_change_reach_each_other() {
        let reach = |ours: &str, theirs: Option<&str>| {
            let theirs = theirs.map(|theirs| keys(theirs).to_string());
            keys(ours).reaches(theirs.as_deref())
        };
        for steps in [["- 1", "1 -", "1"], ["1 2", "2 1", "2"]] {
            for pair in steps.windows(2) {
                assert!(reach(pair[0], Some(pair[1])) && reach(pair[1], Some(pair[0])), "{pair:?}");
            }
            assert!(!reach(steps[0], Some(steps[2])) && !reach(steps[2], Some(steps[0])), "{steps:?}");
        }
        assert!(reach("- 1", None) && !reach("1 -", None) && !reach("1", None));
        assert!(reach("1 2", Some("1")) && !reach("2 1", Some("1")));
    }

    #[test]
    fn an_id_tells_keys_apart() {
        assert_eq!(keys("1").to_string(), keys("1").to_string());
        assert_ne!(keys("1").to_string(), keys("2").to_string());
        assert_eq!(keys("1").to_string().len(), 8);
    }
}
