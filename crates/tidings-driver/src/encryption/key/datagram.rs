//! Encrypted datagrams: a random nonce, the payload under XChaCha20-Poly1305, and its tag.
//!
//! Datagrams have no handshake, so all use the same key and lack forward secrecy. Each nonce is drawn at random when
//! its datagram is sent, so that a machine restored from a snapshot does not reuse one. At 24 bytes, random nonces do
//! not collide.

use std::io;

use chacha20poly1305::aead::AeadInOut;
use chacha20poly1305::{KeyInit, Tag, XChaCha20Poly1305, XNonce};

use super::Keyring;

const NONCE: usize = 24;
const TAG: usize = 16;
/// The number of bytes that encryption adds to a datagram.
pub(crate) const OVERHEAD: usize = NONCE + TAG;

impl Keyring {
    /// Encrypts `payload` into the empty buffer `datagram`. Copies it unchanged if the first key is `plaintext`.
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

    /// Decrypts a datagram in place and returns its payload. Returns `None` if no accepted key and cluster id match,
    /// and plaintext is not accepted.
    pub(crate) fn open<'a>(&self, datagram: &'a mut [u8]) -> Option<&'a [u8]> {
        let keys = self.current();
        // A failed decryption leaves the buffer unchanged, so the next key can be tried.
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

    /// Builds a keyring from `keys`, a list of numbers in which `-` stands for plaintext.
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
        assert_ne!(datagram, sealed(&ours), "each datagram has its own nonce");
        assert!(opens(&ours, datagram.clone()));
        assert!(!opens(&ring("c", "2"), datagram.clone()) && !opens(&ring("d", "1"), datagram.clone()));
        assert!(!opens(&ours, PAYLOAD.to_vec()), "plaintext is rejected");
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

    /// Nodes that are one step apart in a key rotation can decrypt each other's datagrams.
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
