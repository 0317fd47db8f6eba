//! Proof that a sender receives what is sent to its address, and of how long ago it wrote a question.
//!
//! Anybody can forge a datagram's source, and a network may deliver one minutes late. A token settles both: only the host
//! at the address receives it, and a question that returns it was sent after the token was issued. That question also
//! carries the sender's clock, so later ones can be dated without a token.

use alloc::collections::BTreeMap;
use core::net::{IpAddr, SocketAddr};
use core::time::Duration;

use crate::basics::id::Run;
use crate::basics::rng::Random;
use crate::basics::time::Instant;

/// The low bits of a token hold the millisecond of its issue. It expires when they wrap, after 65 s.
const ISSUE_TIME_MASK: u64 = 0xffff;

/// How far a sender's clock may gain on this node's before the two are compared again. It is added to every age.
const MAX_DRIFT: Duration = Duration::from_millis(250);

/// The maximum number of proved addresses remembered. Beyond it, all must be proved again.
const MAX_ADDRESSES: usize = 1 << 14;

/// The proved addresses, and the secret behind their tokens.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Proofs {
    proved: BTreeMap<SocketAddr, Reading>,
    secret: [u8; 32],
}

/// The clock of the process `run` showed `clock_ms` at the local time `at`, or later.
#[derive(Clone, Copy, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
struct Reading {
    run: Run,
    clock_ms: u32,
    at: Instant,
}

impl Proofs {
    pub(super) fn new(random: &mut Random) -> Proofs {
        Proofs { proved: BTreeMap::new(), secret: random.secret() }
    }

    /// Returns the token that proves `address`.
    pub(super) fn token(&self, now: Instant, address: IpAddr) -> u64 {
        let address = match address {
            IpAddr::V4(address) => address.to_ipv6_mapped(),
            IpAddr::V6(address) => address,
        };
        let [a, b, c, d, e, f, g, h, rest @ ..] = address.octets();
        let address = Random::of(self.secret, [[a, b, c, d, e, f, g, h], rest].map(u64::from_be_bytes));
        (Random::of(self.secret, [address, now.as_millis()]) & !ISSUE_TIME_MASK) | (now.as_millis() & ISSUE_TIME_MASK)
    }

    /// Returns when this node issued `token` to `address`, or `None` if it did not, or the token has expired.
    pub(super) fn issued_at(&self, now: Instant, address: IpAddr, token: u64) -> Option<Instant> {
        let now_ms = now.as_millis();
        let issued_at = Instant::from_millis(now_ms.checked_sub(now_ms.wrapping_sub(token) & ISSUE_TIME_MASK)?);
        if self.token(issued_at, address) == token { Some(issued_at) } else { None }
    }

    /// Records that the process `run` at `from` has returned a token that was issued `at`, when its clock showed `clock_ms`.
    pub(super) fn note(&mut self, from: SocketAddr, run: Run, clock_ms: u32, at: Instant) {
        if self.proved.len() >= MAX_ADDRESSES {
            self.proved.clear();
        }
        self.proved.insert(from, Reading { run, clock_ms, at });
    }

    /// Returns the greatest possible age of a question that the process `run` at `from` sent when its clock showed
    /// `clock_ms`. Returns `None` if the process has not returned a token from there, or its clock has since run ahead or
    /// gone back.
    pub(super) fn age(&self, now: Instant, from: SocketAddr, run: Run, clock_ms: u32) -> Option<Duration> {
        let reading = self.proved.get(&from).filter(|reading| reading.run == run)?;
        let written = reading.at + Duration::from_millis(clock_ms.wrapping_sub(reading.clock_ms).into());
        if written > now + MAX_DRIFT {
            return None;
        }
        Some(now.saturating_duration_since(written) + MAX_DRIFT)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{random, secs};

    #[test]
    fn token_proves_address_and_age_for_one_minute() {
        let proofs = Proofs::new(&mut random(1));
        let [here, there]: [IpAddr; 2] = ["10.0.0.1", "2001:db8::1"].map(|address| address.parse().unwrap());
        let token = proofs.token(secs(100), here);
        assert_eq!(proofs.issued_at(secs(165), here, token), Some(secs(100)));
        assert_eq!(proofs.issued_at(secs(166), here, token), None, "it is too old");
        assert_eq!(proofs.issued_at(secs(101), there, token), None, "it was sent elsewhere");
        assert_eq!(proofs.issued_at(secs(101), here, token + 1), None, "its time is altered");
        assert_eq!(proofs.issued_at(secs(101), here, token ^ (1 << 40)), None, "it is another");
    }

    #[test]
    fn peer_clock_dates_requests_until_it_jumps() {
        let mut proofs = Proofs::new(&mut random(1));
        let (from, [run, other]) = ("10.0.0.1:7000".parse().unwrap(), [1, 2].map(|run| Run::new(run).unwrap()));
        assert_eq!(proofs.age(secs(10), from, run, 0), None);
        // The clock wraps a second later.
        proofs.note(from, run, u32::MAX - 999, secs(10));
        assert_eq!(proofs.age(secs(20), from, run, 9_000), Some(MAX_DRIFT));
        assert_eq!(proofs.age(secs(130), from, run, 9_000), Some(Duration::from_secs(110) + MAX_DRIFT));
        assert_eq!(proofs.age(secs(20), from, other, 9_000), None);
        assert_eq!(proofs.age(secs(20), from, run, 10_000), None, "it has run ahead");
        assert_eq!(proofs.age(secs(20), from, run, u32::MAX - 5_000), None, "it has gone back");
    }
}
