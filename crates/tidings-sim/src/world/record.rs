//! Records nodes as a driver does.

use super::World;

impl World {
    /// Records a node from now on, or from its next start on if it restarts. This discards any earlier recording of
    /// it, and does not affect the run.
    pub fn record(&mut self, index: usize) {
        if let Some(host) = self.hosts.get_mut(index) {
            host.recording = host.node_mut().and_then(|node| node.begin(usize::MAX).encode());
        }
    }

    /// The recording of a node, in the format of [`replay`](crate::replay), or `None` if it is not being recorded.
    ///
    /// ```
    /// use tidings_core::{Config, Instant, NodeId};
    /// use tidings_sim::{LinkConfig, World, address, replay};
    ///
    /// let mut world = World::new(7, LinkConfig::default());
    /// for index in 0..3 {
    ///     let mut config = Config::new(NodeId::new(format!("node{index}"), 1, address(index)));
    ///     config.seeds = vec![address(0)];
    ///     world.add(config)?;
    /// }
    /// world.record(2);
    /// world.run_until(Instant::from_secs(10));
    ///
    /// // The replayed node learns of the other two from the recording alone.
    /// let replayed = replay(world.recording(2).expect("it is recorded"))?;
    /// assert_eq!(replayed.node.live_nodes().len(), 3);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn recording(&mut self, index: usize) -> Option<&[u8]> {
        let host = self.hosts.get_mut(index)?;
        let news = host.node_mut()?.take().bytes;
        let recording = host.recording.as_mut()?;
        recording.extend(news);
        Some(recording)
    }
}
