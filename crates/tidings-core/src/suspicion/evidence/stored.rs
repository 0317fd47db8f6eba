//! The serialised form of [`Evidence`].
//!
//! Binary formats cannot detect a missing field, and stored recordings have no `port_refuses`. So binary formats
//! store it in the sign of `strength`, which is otherwise never negative. Minus infinity means a refusal without a
//! strength.

use core::time::Duration;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::{Evidence, Grounds};
use crate::basics::id::NodeId;

#[derive(Serialize, Deserialize)]
#[serde(remote = "Evidence", rename = "Evidence")]
struct Readable {
    #[serde(with = "crate::basics::readable::seconds")]
    silent_for: Duration,
    detected_by: NodeId,
    strength: Option<f64>,
    #[serde(default)]
    port_refuses: bool,
    #[serde(skip)]
    grounds: Grounds,
}

#[derive(Serialize, Deserialize)]
#[serde(rename = "Evidence")]
struct Binary {
    silent_for: Duration,
    detected_by: NodeId,
    strength: Option<f64>,
}

impl Serialize for Evidence {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if serializer.is_human_readable() {
            return Readable::serialize(self, serializer);
        }
        let Evidence { silent_for, detected_by, strength, port_refuses, grounds: _ } = self.clone();
        let strength = if port_refuses { Some(-strength.unwrap_or(f64::INFINITY)) } else { strength };
        Binary { silent_for, detected_by, strength }.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Evidence {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Evidence, D::Error> {
        if deserializer.is_human_readable() {
            return Readable::deserialize(deserializer);
        }
        let Binary { silent_for, detected_by, strength } = Binary::deserialize(deserializer)?;
        let port_refuses = strength.is_some_and(f64::is_sign_negative);
        let strength = strength.filter(|strength| *strength != f64::NEG_INFINITY).map(f64::abs);
        Ok(Evidence { port_refuses, ..Evidence::new(silent_for, detected_by, strength) })
    }
}
