//! Deprecated names of settings.

use std::time::Duration;

use super::Builder;
use crate::runtime::Runtime;

impl<R: Runtime> Builder<R> {
    /// Sets [`packet_timeout`](Builder::packet_timeout). If `write_timeout` is also set, the longer time applies.
    #[deprecated(note = "use `packet_timeout`, which covers sending a packet and receiving the next one")]
    #[cfg_attr(not(api_listing), doc(hidden))]
    pub fn read_timeout(self, timeout: Duration) -> Self {
        self.one_way_timeout(timeout)
    }

    /// Sets [`packet_timeout`](Builder::packet_timeout). If `read_timeout` is also set, the longer time applies.
    #[deprecated(note = "use `packet_timeout`, which covers sending a packet and receiving the next one")]
    #[cfg_attr(not(api_listing), doc(hidden))]
    pub fn write_timeout(self, timeout: Duration) -> Self {
        self.one_way_timeout(timeout)
    }

    /// Sets [`exchange_timeout`](Builder::exchange_timeout).
    #[deprecated(note = "use `exchange_timeout`, which covers exchanges in both directions")]
    #[cfg_attr(not(api_listing), doc(hidden))]
    pub fn inbound_timeout(self, timeout: Duration) -> Self {
        self.exchange_timeout(timeout)
    }

    /// Sets `packet_timeout` to the longer of the read and write timeouts, so that neither direction gets less time
    /// than the user asked for.
    fn one_way_timeout(mut self, timeout: Duration) -> Self {
        let longest = self.former_packet_timeout.map_or(timeout, |former| former.max(timeout));
        self.former_packet_timeout = Some(longest);
        self.packet_timeout(longest)
    }
}
