//! Encrypted datagrams: a random nonce, the payload under XChaCha20-Poly1305, and its tag.
//!
//! There is no handshake, so all datagrams are under one key, and whoever gets hold of it can read recorded ones. Each nonce is
//! drawn when its datagram is sent: a machine that goes back to a snapshot must not use one again. 24 random bytes never repeat.

use std::io;

use chacha20poly1305::aead::AeadInOut;
use chacha20poly1305::{KeyInit, Tag, XChaCha20Poly1305, XNonce};

use super::Keyring;

const NONCE: usize = 24;
const TAG: usize = 16;
/// What encryption adds to a datagram.
pub(crate) const OVERHEAD: usize = NONCE + TAG;

impl Keyring {
    /// Appends the datagram for a payload to `datagram`, which is empty.
    pub(crate) fn seal(&self, payload: &[u8], datagram: &mut Vec<u8>) -> io::Result<()> {
        let keys = self.current();
        let Some(key) = keys.used() else {
            datagram.extend_from_slice(payload);
            return Ok(());
        };
        let random = (self.random)()?;
        let (nonce, _) = random.split_first_chunk::<NONCE>().ok_or(io::ErrorKind::InvalidData)?;
        datagram.extend_from_slice(nonce);
        datagram.extend_from_slice(payload);
        let tag = XChaCha20Poly1305::new((&*key.datagrams).into())
            .encrypt_inout_detached(&XNonce::from(*nonce), self.cluster_id.as_bytes(), (&mut datagram[NONCE..]).into())
            .map_err(io::Error::other)?;
        datagram.extend_from_slice(&tag);
        Ok(())
    }

    /// The payload of a datagram, in place; `None`: it is under none of the accepted keys, or of another cluster.
    pub(crate) fn open<'a>(&self, datagram: &'a mut [u8]) -> Option<&'a [u8]> {
        let keys = self.current();
        // What a key does not open stays as it was.
        let opened = keys.accepted().any(|key| {
            let Some((nonce, rest)) = datagram.split_first_chunk_mut::<NONCE>() else { return false };
            let Some((payload, tag)) = rest.split_last_chunk_mut::<TAG>() else { return false };
            XChaCha20Poly1305::new((&*key.datagrams).into())
                .decrypt_inout_detached(
                    &XNonce::from(*nonce),
                    self.cluster_id.as_bytes(),
                    payload.into(),
                    &Tag::from(*tag),
                )
                .is_ok()
        });
        match opened {
            true => datagram.get(NONCE..datagram.len() - TAG),
            false => Some(&*datagram).filter(|_| keys.accepts_plaintext()),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::RwLock;

    use super::super::ring::{ClusterKeys, Entry, Key};
    use super::*;

    const PAYLOAD: &[u8] = b"\x07news of n1";

    /// `keys`: numbers, and `-` for datagrams without encryption.
    fn ring(cluster_id: &str, keys: &str) -> Keyring {
        let entry = |key: &str| key.parse().map_or(Entry::Plaintext, |number| Entry::Key(Key::new(&[number; 32])));
        Keyring {
            file: None,
            cluster_id: cluster_id.into(),
            random: || {
                let mut random = [0; 32];
                getrandom::fill(&mut random)?;
                Ok(random)
            },
            reloading: std::sync::Mutex::default(),
            current: RwLock::new(ClusterKeys(keys.split(' ').map(entry).collect()).into()),
        }
    }

    fn sealed(by: &Keyring) -> Vec<u8> {
        let mut datagram = Vec::new();
        by.seal(PAYLOAD, &mut datagram).unwrap();
        datagram
    }

    fn opens(ring: &Keyring, mut datagram: Vec<u8>) -> bool {
        match ring.open(&mut datagram) {
            Some(payload) => payload == PAYLOAD,
            None => false,
        }
    }

    #[test]
    fn only_members_read_and_write_datagrams() {
        let ours = ring("c", "1");
        let datagram = sealed(&ours);
        assert_eq!(datagram.len(), PAYLOAD.len() + OVERHEAD);
        assert!(!datagram.windows(4).any(|part| part == b"news"));
        assert_ne!(datagram, sealed(&ours), "each has a nonce of its own");
        assert!(opens(&ours, datagram.clone()));
        assert!(!opens(&ring("c", "2"), datagram.clone()) && !opens(&ring("d", "1"), datagram.clone()));
        assert!(!opens(&ours, PAYLOAD.to_vec()), "no encryption");
        for length in 0..datagram.len() {
            assert_eq!(ours.open(&mut datagram[..length].to_vec()), None);
        }
        for place in 0..datagram.len() {
            let mut changed = datagram.clone();
            changed[place] ^= 1;
            assert_eq!(ours.open(&mut changed), None);
        }
        assert_eq!(ours.open(&mut [datagram, vec![0]].concat()), None);
    }

    /// As for connections, no step of a change cuts a node off that has made the one before.
    #[test]
    fn neighbouring_steps_of_a_change_read_each_other() {
        for steps in [["- 1", "1 -", "1"], ["1 2", "2 1", "2"]] {
            let rings = steps.map(|keys| ring("c", keys));
            for pair in rings.windows(2) {
                assert!(opens(&pair[0], sealed(&pair[1])) && opens(&pair[1], sealed(&pair[0])));
            }
            assert!(!opens(&rings[2], sealed(&rings[0])));
        }
    }
}
