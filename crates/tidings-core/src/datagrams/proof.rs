//! Proof that a sender receives what is sent to its address.

use alloc::collections::BTreeSet;
use core::net::IpAddr;
use core::time::Duration;

use crate::rng::Random;
use crate::time::Instant;

/// The age after which the secret behind the tokens is replaced, when the next token is issued. Tokens from the
/// previous secret stay valid until the next replacement.
const SECRET_LIFE: Duration = Duration::from_secs(600);

/// The maximum number of proved addresses remembered. Beyond it, all must be proved again.
const MOST: usize = 1 << 14;

/// The proved addresses, and the secrets behind their tokens. Anybody can forge a datagram's source address, but only
/// the host at that address receives the token.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Proofs {
    proved: BTreeSet<IpAddr>,
    secret: [u8; 32],
    last_secret: [u8; 32],
    renewed_at: Instant,
}

impl Proofs {
    pub(super) fn new(now: Instant, random: &mut Random) -> Proofs {
        let (secret, last_secret) = (random.secret(), random.secret());
        Proofs { proved: BTreeSet::new(), secret, last_secret, renewed_at: now }
    }

    pub(super) fn is_proved(&self, address: IpAddr) -> bool {
        self.proved.contains(&address)
    }

    /// Returns whether `token` is valid for `address` and not too old. If so, marks the address as proved.
    pub(super) fn check(&mut self, address: IpAddr, token: u64) -> bool {
        let is_true = [&self.secret, &self.last_secret].iter().any(|secret| token_of(secret, address) == token);
        if is_true {
            if self.proved.len() >= MOST {
                self.proved.clear();
            }
            self.proved.insert(address);
        }
        is_true
    }

    /// Returns the token that proves `address`.
    pub(super) fn token(&mut self, now: Instant, address: IpAddr, random: &mut Random) -> u64 {
        if now >= self.renewed_at + SECRET_LIFE {
            (self.last_secret, self.secret, self.renewed_at) = (self.secret, random.secret(), now);
        }
        token_of(&self.secret, address)
    }
}

fn token_of(secret: &[u8; 32], address: IpAddr) -> u64 {
    let address = match address {
        IpAddr::V4(address) => address.to_ipv6_mapped(),
        IpAddr::V6(address) => address,
    };
    let [a, b, c, d, e, f, g, h, rest @ ..] = address.octets();
    Random::of(*secret, [[a, b, c, d, e, f, g, h], rest].map(u64::from_be_bytes))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{random, secs};

    #[test]
    fn a_token_proves_the_address_it_was_sent_to_for_a_while() {
        let mut random = random(1);
        let mut proofs = Proofs::new(secs(0), &mut random);
        let [here, there]: [IpAddr; 2] = ["10.0.0.1", "2001:db8::1"].map(|address| address.parse().unwrap());
        let token = proofs.token(secs(1), here, &mut random);
        assert!(!proofs.check(there, token) && !proofs.is_proved(there), "it was sent elsewhere");
        assert!(!proofs.check(here, token ^ 1) && !proofs.is_proved(here), "it is another");
        proofs.token(secs(601), there, &mut random);
        assert!(proofs.check(here, token) && proofs.is_proved(here));
        proofs.token(secs(1_201), there, &mut random);
        assert!(!proofs.check(here, token), "it is too old");
    }
}
