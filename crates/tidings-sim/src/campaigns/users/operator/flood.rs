//! Deletes more shared keys than the map remembers, while one member is off.

use tidings_driver::SharedMap;

use super::Operator;
use crate::campaigns::users::check::RECOVERY;
use crate::campaigns::users::history::Stop;
use crate::campaigns::users::{one_of, secs};

impl Operator {
    /// Stops a participant, floods the map with deletions, and restarts the participant from what it had saved.
    pub(super) fn flood_with_deletions(&mut self) {
        let mut open = self.shuffled().into_iter().filter_map(|me| Some((me, self.open_map_of(me)?)));
        let (Some(first), Some(second)) = (open.next(), open.next()) else { return };
        // "A node that opens without meeting a participant cannot tell"
        let is_sole_seed = self.history.lock().is_sole_seed(first.0);
        let ((absent, old_map), (_, map)) = if is_sole_seed { (second, first) } else { (first, second) };

        self.share(&map, "doomed", Some("value"));
        self.share(&map, "kept", Some("value"));
        self.wait(secs(5));

        self.share(&old_map, "last", Some("value"));
        let saved = old_map.entries();
        let how = one_of(&mut self.random, [Stop::Leave, Stop::Kill]);
        self.stop(absent, how);
        self.update_service();
        self.wait_up_to(secs(2));

        self.share(&map, "doomed", None);
        self.history.lock().announce_flood();
        self.wait(secs(5));
        self.history.lock().note_flood();
        for number in 0..one_of(&mut self.random, [4_100, 10_000]) {
            map.delete(&format!("flood/{number}")).expect("the map is open");
        }
        let rest = one_of(&mut self.random, [secs(15), secs(15), secs(70)]);
        self.wait(rest);

        let name = self.history.lock().processes[absent].name.clone();
        self.history.lock().note_saved_map(saved);
        self.start(Some(name), Some(self.host_of(absent)));
        self.wait(RECOVERY);
    }

    fn open_map_of(&self, me: usize) -> Option<SharedMap> {
        let history = self.history.lock();
        history.processes[me].node.as_ref()?.cluster()?.shared_map().ok().filter(SharedMap::is_open)
    }

    fn share(&self, map: &SharedMap, key: &str, value: Option<&str>) {
        let written = value.map_or_else(|| map.delete(key), |value| map.set(key, value));
        self.history.lock().note_shared_write(written.expect("the map is open"));
    }
}
