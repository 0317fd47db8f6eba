//! Distinguishes processes that use the same id.

use core::fmt;
use core::num::NonZeroU32;

/// A random number that identifies one process of a node. It is drawn at every start.
///
/// It distinguishes two processes with the same id, including the generation. It is not secret. Their order has no
/// meaning; it only breaks ties. The number has 28 bits, so that it takes four bytes on the wire.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Run(NonZeroU32);

impl Run {
    /// One more than the highest run number.
    pub(crate) const END: u32 = 1 << 28;

    /// The run with the number 1.
    pub(crate) const FIRST: Run = Run(NonZeroU32::MIN);

    /// The run with this number, or `None` if the number is 0 or has more than 28 bits.
    #[must_use]
    pub const fn new(number: u32) -> Option<Run> {
        match NonZeroU32::new(number) {
            Some(number) if number.get() < Run::END => Some(Run(number)),
            _ => None,
        }
    }

    /// Returns whether `a` and `b` are known to be different processes. If either is unknown, for example after a
    /// Python relay, they may be the same.
    pub(crate) fn differ(a: Option<Run>, b: Option<Run>) -> bool {
        matches!((a, b), (Some(a), Some(b)) if a != b)
    }

    /// The number, from 1 to 2^28 - 1.
    #[must_use]
    pub const fn number(self) -> u32 {
        self.0.get()
    }
}

#[cfg(feature = "serde")]
impl serde::Serialize for Run {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        crate::basics::readable::serialize(self, self.0, serializer)
    }
}

#[cfg(feature = "serde")]
impl<'de> serde::Deserialize<'de> for Run {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Run, D::Error> {
        fn parse(text: &str) -> Result<Run, &'static str> {
            let number = u32::from_str_radix(text, 16).ok();
            number.and_then(Run::new).ok_or("a run is a hexadecimal number from 1 to fffffff")
        }
        crate::basics::readable::deserialize(deserializer, parse, Run)
    }
}

/// Seven hexadecimal digits.
impl fmt::Display for Run {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:07x}", self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn run_number_is_nonzero_and_fits_28_bits() {
        assert_eq!((Run::new(0), Run::new(Run::END)), (None, None));
        assert_eq!(Run::new(Run::END - 1).map(Run::number), Some(0x0fff_ffff));
        assert_eq!(alloc::format!("{}", Run::new(0xab).unwrap()), "00000ab");
    }
}
