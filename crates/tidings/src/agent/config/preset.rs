//! The setting `preset`, which supplies the defaults of all timing settings.

use std::fmt;
use std::str::FromStr;

use super::field::Field;
use super::table::SETTINGS;
use super::{Loaded, Settings};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Preset {
    Local,
    Lan,
    Wan,
}

impl FromStr for Preset {
    type Err = String;

    fn from_str(text: &str) -> Result<Preset, String> {
        match &*text.to_lowercase() {
            "local" => Ok(Preset::Local),
            "lan" => Ok(Preset::Lan),
            "wan" => Ok(Preset::Wan),
            _ => Err("write local, lan or wan".to_string()),
        }
    }
}

impl fmt::Display for Preset {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Preset::Local => "local",
            Preset::Lan => "lan",
            Preset::Wan => "wan",
        })
    }
}

impl Loaded {
    /// Gives the preset's value to each setting that the user has not set in any source.
    pub(super) fn apply_preset(&mut self) {
        let preset = self.settings.preset;
        let mut default = Settings::default();
        let mut wanted = Settings::default();
        wanted.protocol = match preset {
            Preset::Local => wanted.protocol.local(),
            Preset::Lan => wanted.protocol.lan(),
            Preset::Wan => wanted.protocol.wan(),
        };
        for setting in SETTINGS {
            let usual = setting.value(&mut default);
            if setting.value(&mut wanted) == usual {
                continue;
            }
            if self.origin(setting.name).is_none() {
                copy(setting.field, &mut wanted, &mut self.settings);
            } else if setting.value(&mut self.settings) == usual {
                // A file that began as a copy of the example sets everything.
                let subject = self.subject(setting.name);
                self.doubts.push(format!("{subject} overrides the preset {preset} with the value of lan; remove it"));
            }
        }
    }
}

fn copy(field: Field, from: &mut Settings, to: &mut Settings) {
    match field {
        Field::Time(place) => *place(to) = *place(from),
        Field::OptionalTime(place) => *place(to) = *place(from),
        Field::Decimal(place) => *place(to) = *place(from),
        Field::Number(place) => *place(to) = *place(from),
        _ => debug_assert!(false, "no preset changes a {field:?}"),
    }
}
