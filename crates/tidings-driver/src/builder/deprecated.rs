//! Former names of settings.

use std::time::Duration;

use super::Builder;
use crate::runtime::Runtime;

impl<R: Runtime> Builder<R> {
    /// Limited the time in which a peer sends one packet.
    #[deprecated(note = "use `packet_timeout`, which covers sending a packet and receiving the next one")]
    pub fn read_timeout(self, timeout: Duration) -> Self {
        self.one_way_timeout(timeout)
    }

    /// Limited the time in which a peer receives one packet.
    #[deprecated(note = "use `packet_timeout`, which covers sending a packet and receiving the next one")]
    pub fn write_timeout(self, timeout: Duration) -> Self {
        self.one_way_timeout(timeout)
    }

    /// Limited an exchange that a peer opened.
    #[deprecated(note = "use `exchange_timeout`, which covers exchanges in both directions")]
    pub fn inbound_timeout(self, timeout: Duration) -> Self {
        self.exchange_timeout(timeout)
    }

    /// `packet_timeout` covers both ways, so the longer of the two times counts: no peer gets less than it had.
    fn one_way_timeout(mut self, timeout: Duration) -> Self {
        let longest = self.former_packet_timeout.map_or(timeout, |former| former.max(timeout));
        self.former_packet_timeout = Some(longest);
        self.packet_timeout(longest)
    }
}
