//! The setting `preset`, which supplies the defaults of all timing settings.

use std::fmt;
use std::str::FromStr;

use tidings_tokio::Dialect;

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
    /// Warns of a timeout that the user has raised in vain, because the rest of the timing is for fast links.
    pub(super) fn doubt_raised_timeouts(&mut self) {
        let given = &self.settings.protocol;
        let usual = Settings::default().protocol;
        if given.dialect == Some(Dialect::Aiocluster) || given.detection.probe_timeout > usual.detection.probe_timeout {
            return;
        }

        for (name, timeout, default) in [
            ("connect_timeout", given.exchange_timeouts.connect, usual.exchange_timeouts.connect),
            ("packet_timeout", given.exchange_timeouts.packet, usual.exchange_timeouts.packet),
        ] {
            if timeout > default && self.origin(name).is_some() {
                self.doubts.push(format!(
                    "{} is only an upper limit, and the agent gives up sooner unless it has measured slow exchanges; \
                     to make it wait, raise detection.probe_timeout too, or set preset to wan",
                    self.subject(name)
                ));
            }
        }
    }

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
