//! Encrypted datagrams: a nonce, the payload under XChaCha20-Poly1305, and its tag.
//!
//! Datagrams have no handshake, so all use the same key and lack forward secrecy. Two copies of a machine's snapshot may
//! draw the same random bytes, so the nonce also depends on the datagram's content. It repeats only if the whole datagram
//! does.
//!
//! Protocol: `sealed-datagram`.

use alloc::vec::Vec;

use blake2::Blake2sMac256;
use blake2::digest::Mac;
use chacha20poly1305::aead::AeadInOut;
use chacha20poly1305::{KeyInit, XChaCha20Poly1305};
use rand_core::TryCryptoRng;

use super::{Key, Keys};

const NONCE_LEN: usize = 24;
const TAG_LEN: usize = 16;

impl Keys {
    /// The number of bytes that [`Keys::seal`] adds to a datagram.
    pub const DATAGRAM_OVERHEAD: usize = NONCE_LEN + TAG_LEN;

    /// Replaces the contents of `datagram` with `payload`, encrypted for the cluster `cluster_id` under a nonce that
    /// is derived from both and from `random`. If the first entry is `plaintext`, the payload is copied unchanged.
    ///
    /// # Errors
    /// Returns the error of `random`. `datagram` is empty then.
    pub fn seal<R>(
        &self,
        cluster_id: &str,
        payload: &[u8],
        random: &mut R,
        datagram: &mut Vec<u8>,
    ) -> Result<(), R::Error>
    where
        R: TryCryptoRng + ?Sized,
    {
        datagram.clear();
        let Some(key) = self.used() else {
            datagram.extend_from_slice(payload);
            return Ok(());
        };
        let mut drawn = [0; NONCE_LEN];
        random.try_fill_bytes(&mut drawn)?;
        key.encrypt(cluster_id, key.nonce(drawn, cluster_id, payload), payload, datagram);
        Ok(())
    }

    /// Decrypts a datagram in place and returns its payload. Returns `None` if it was sealed with none of these keys or
    /// for another cluster, unless plaintext is accepted.
    pub fn open<'a>(&self, cluster_id: &str, datagram: &'a mut [u8]) -> Option<&'a [u8]> {
        if self.accepted().any(|key| key.decrypt(cluster_id, datagram)) {
            return datagram.get(NONCE_LEN..datagram.len() - TAG_LEN);
        }
        if self.accepts_plaintext() { Some(datagram) } else { None }
    }
}

impl Key {
    /// Protocol: `derived-nonce`.
    fn nonce(&self, drawn: [u8; NONCE_LEN], cluster_id: &str, payload: &[u8]) -> [u8; NONCE_LEN] {
        let hash = Blake2sMac256::new((&*self.nonces).into())
            .chain_update(drawn)
            .chain_update((cluster_id.len() as u64).to_le_bytes())
            .chain_update(cluster_id)
            .chain_update(payload)
            .finalize()
            .into_bytes();
        core::array::from_fn(|index| hash[index])
    }

    fn encrypt(&self, cluster_id: &str, nonce: [u8; NONCE_LEN], payload: &[u8], datagram: &mut Vec<u8>) {
        datagram.reserve(payload.len() + Keys::DATAGRAM_OVERHEAD);
        datagram.extend_from_slice(&nonce);
        datagram.extend_from_slice(payload);
        let content = &mut datagram[NONCE_LEN..];
        match self.cipher().encrypt_inout_detached(&nonce.into(), cluster_id.as_bytes(), content.into()) {
            Ok(tag) => datagram.extend_from_slice(&tag),
            // Only a payload of 256 GiB fails. It must not leave as plaintext.
            Err(_) => datagram.clear(),
        }
    }

    /// Decrypts in place, and returns whether this key fits. If not, the datagram is unchanged for the next key.
    fn decrypt(&self, cluster_id: &str, datagram: &mut [u8]) -> bool {
        let Some((nonce, rest)) = datagram.split_first_chunk_mut::<NONCE_LEN>() else { return false };
        let Some((content, tag)) = rest.split_last_chunk_mut::<TAG_LEN>() else { return false };
        self.cipher()
            .decrypt_inout_detached(&(*nonce).into(), cluster_id.as_bytes(), content.into(), &(*tag).into())
            .is_ok()
    }

    fn cipher(&self) -> XChaCha20Poly1305 {
        XChaCha20Poly1305::new((&*self.datagrams).into())
    }
}
