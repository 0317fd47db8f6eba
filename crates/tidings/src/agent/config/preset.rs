//! The setting `preset`, which supplies the defaults of all timing settings.

use tidings_tokio::Dialect;

use super::field::Field;
use super::table::SETTINGS;
use super::{Loaded, Settings};

impl Loaded {
    /// Warns of a timeout that the user has raised in vain, because the rest of the timing is for fast links.
    pub(super) fn doubt_raised_timeouts(&mut self) {
        let given = &self.settings.node.protocol;
        let usual = Settings::default().node.protocol;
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
        let preset = self.settings.node.preset;
        let mut default = Settings::default();
        let mut wanted = Settings::default();
        wanted.node.protocol = preset.of(wanted.node.protocol);
        for setting in SETTINGS.iter() {
            let Field::Node(field) = setting.field else { continue };
            let usual = setting.value(&mut default);
            if setting.value(&mut wanted) == usual {
                continue;
            }
            if self.origin(setting.name).is_none() {
                field.copy(&mut wanted.node, &mut self.settings.node);
            } else if setting.value(&mut self.settings) == usual {
                // A file that began as a copy of the example sets everything.
                let subject = self.subject(setting.name);
                self.doubts.push(format!("{subject} overrides the preset {preset} with the value of lan; remove it"));
            }
        }
    }
}
