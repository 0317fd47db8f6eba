//! The human-readable form of values in formats such as JSON and TOML. Binary formats, such as recordings, use a
//! compact form.

use alloc::string::String;
use core::fmt::Display;

use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// Serialises `value` as its `Display` text in human-readable formats, and as `parts` in binary ones.
pub(crate) fn serialize<S: Serializer>(
    value: &impl Display,
    parts: impl Serialize,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    if serializer.is_human_readable() { serializer.collect_str(value) } else { parts.serialize(serializer) }
}

/// The counterpart of [`serialize`]: `parse` reads the text, `join` takes the parts.
pub(crate) fn deserialize<'de, D: Deserializer<'de>, P: Deserialize<'de>, T, E: Display>(
    deserializer: D,
    parse: impl FnOnce(&str) -> Result<T, E>,
    join: impl FnOnce(P) -> T,
) -> Result<T, D::Error> {
    if deserializer.is_human_readable() {
        parse(&String::deserialize(deserializer)?).map_err(D::Error::custom)
    } else {
        P::deserialize(deserializer).map(join)
    }
}

/// A duration as a number of seconds.
pub(crate) mod seconds {
    use core::time::Duration;

    use serde::de::Error;
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    pub(crate) fn serialize<S: Serializer>(duration: &Duration, serializer: S) -> Result<S::Ok, S::Error> {
        if serializer.is_human_readable() {
            serializer.serialize_f64(duration.as_secs_f64())
        } else {
            duration.serialize(serializer)
        }
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Duration, D::Error> {
        if deserializer.is_human_readable() {
            let seconds = f64::deserialize(deserializer)?;
            Duration::try_from_secs_f64(seconds)
                .map_err(|error| D::Error::custom(format_args!("{seconds} is not a number of seconds: {error}")))
        } else {
            Duration::deserialize(deserializer)
        }
    }
}

/// The same of a duration that may be missing.
pub(crate) mod optional_seconds {
    use core::time::Duration;

    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    #[derive(Serialize, Deserialize)]
    #[serde(transparent)]
    struct Seconds(#[serde(with = "super::seconds")] Duration);

    pub(crate) fn serialize<S: Serializer>(duration: &Option<Duration>, serializer: S) -> Result<S::Ok, S::Error> {
        duration.map(Seconds).serialize(serializer)
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Duration>, D::Error> {
        Ok(Option::<Seconds>::deserialize(deserializer)?.map(|Seconds(duration)| duration))
    }
}

#[cfg(test)]
mod tests;
