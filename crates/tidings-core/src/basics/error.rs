//! The error for a setting that is out of range. `wire` and `record` have the errors for bad packets and recordings.

use alloc::format;
use alloc::string::String;
use core::fmt;
use core::ops::RangeInclusive;

/// A setting is out of range.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ConfigError {
    /// The setting, such as `failure_detector.phi_threshold`.
    pub field: &'static str,
    /// The rejected value.
    pub value: String,
    /// The allowed values.
    pub allowed: String,
}

impl ConfigError {
    /// Creates the error for a setting that a driver refuses.
    #[must_use]
    pub fn new(field: &'static str, value: impl Into<String>, allowed: impl Into<String>) -> ConfigError {
        ConfigError { field, value: value.into(), allowed: allowed.into() }
    }
}

impl fmt::Display for ConfigError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} is {}; allowed: {}", self.field, self.value, self.allowed)
    }
}

impl core::error::Error for ConfigError {}

/// Fails unless `value` is within `range` (a NaN never is).
pub(crate) fn within<T>(field: &'static str, value: T, range: RangeInclusive<T>) -> Result<(), ConfigError>
where
    T: PartialOrd + fmt::Debug,
{
    if range.contains(&value) {
        return Ok(());
    }
    let allowed = format!("{:?} to {:?}", range.start(), range.end());
    Err(ConfigError { field, value: format!("{value:?}"), allowed })
}
