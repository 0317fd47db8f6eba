//! How a program with an `Endpoint` uses the shared map.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tidings_core::{CopiesId, MapError, SharedChange, SharedEntry};

use super::Program;
use crate::campaigns::users::Guarantee;
use crate::campaigns::users::check::PATIENCE;
use crate::campaigns::users::handle::now;
use crate::campaigns::users::shared_map::{MapHandle, SharedWrite};
use crate::runtime::elapsed;

#[derive(Default)]
pub(super) struct MapUse {
    is_open: bool,
    writes: u64,
    /// The values according to the outputs.
    values: BTreeMap<Arc<str>, Arc<str>>,
    /// The start, entry and count of each request for copies.
    requests: BTreeMap<CopiesId, (Duration, SharedEntry, usize)>,
}

impl Program {
    pub(super) fn join_map(&self) {
        if self.history.lock().settings.is_participant(self.me) {
            let saved = self.history.lock().saved_map(self.me).to_vec();
            self.endpoint.lock().enable_shared_map(now(), &saved).expect("the settings are valid");
            self.history.lock().note_participant(self.me, MapHandle::Endpoint(self.endpoint.clone()));
            self.history.lock().note_shared_reading(self.me, Some(BTreeMap::new()));
        }
    }

    pub(super) fn note_opened(&mut self) {
        self.map.is_open = true;
        self.history.lock().check_opened(self.me);
    }

    pub(super) fn read_shared_change(&mut self, change: SharedChange) {
        match change.value {
            Some(value) => self.map.values.insert(change.key, value),
            None => self.map.values.remove(&change.key),
        };
        self.history.lock().note_shared_reading(self.me, Some(self.map.values.clone()));
    }

    pub(super) fn share(&mut self) {
        if !self.map.is_open {
            return;
        }
        self.map.writes += 1;
        let write = SharedWrite::draw(&mut self.random, self.me, self.map.writes);
        if self.history.lock().is_too_close_to_flood(&write) {
            return;
        }

        let mut endpoint = self.endpoint.lock();
        let held = endpoint.shared_map().and_then(|map| map.entry(&write.key));
        let result = match (&write.value, write.own_stamp) {
            (None, _) => endpoint.delete_shared(now(), write.unix_time, &write.key),
            (Some(value), None) => endpoint.set_shared(now(), write.unix_time, &write.key, value),
            (Some(value), Some(stamp)) => endpoint.set_shared_stamped(now(), &write.key, value, stamp),
        };
        if let (Ok(entry), Some(count)) = (&result, write.copies) {
            let request = endpoint.ask_for_shared_copies(now(), entry, count).expect("a valid request");
            self.map.requests.insert(request, (elapsed(), entry.clone(), count));
        }
        drop(endpoint);

        match result {
            Ok(entry) => self.history.lock().check_shared_write(self.me, &write, held, &entry),
            Err(MapError::Stopped) if self.leaving.is_some() => {}
            Err(error) => {
                self.history.lock().violate(Guarantee::SharedKeys, self.me, format_args!("cannot write: {error}"))
            }
        }
    }

    pub(super) fn cancel_overdue_copies(&mut self) {
        while let Some((&request, (began, ..))) = self.map.requests.first_key_value()
            && *began + PATIENCE <= elapsed()
        {
            self.endpoint.lock().cancel_shared_copies(request);
            self.end_copies(request, Err("a shared write lacks its copies"));
        }
    }

    pub(super) fn end_copies(&mut self, request: CopiesId, result: Result<(), &str>) {
        let (began, entry, count) = self.map.requests.remove(&request).expect("one end for each request");
        self.history.lock().check_shared_copies(self.me, began, entry, count, result);
    }
}
