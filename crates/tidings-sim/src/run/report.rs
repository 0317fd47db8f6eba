//! Collects the measurements of a run into its report.

use tidings_core::Instant;

use super::Simulation;
use crate::check::Violation;
use crate::measure::usage::Meter;
use crate::outcome::Report;

impl Simulation<'_> {
    pub(super) fn report(mut self, violation: Option<Violation>, rounds_to_heal: Option<f64>, cpu_s: f64) -> Report {
        (0..self.world.len()).for_each(|index| self.world.note_view(index, true));
        let virtual_s = self.world.now().saturating_duration_since(Instant::ZERO).as_secs_f64();
        let node_s = (self.node_hours * 3600.0).max(f64::MIN_POSITIVE);
        let traffic = self.world.traffic();
        let interval = self.scenario.protocol.interval.as_secs_f64();
        let false_positives = self.measure.false_positives();
        let first_fault = self.scenario.faults.iter().map(|fault| fault.at).min();
        let (quiet, peak) = self.measure.quiet_and_peak(first_fault);
        let (revived, flaps) = self.measure.revived_and_flaps();
        let (suspected_among_healthy, most_suspects) = self.measure.suspicions();
        let rounds = |at: Instant| at.saturating_duration_since(Instant::ZERO).as_secs_f64() / interval;
        let running: Vec<usize> = self.world.running().collect();
        let is_right = self.measure.is_membership_right(&running, |index| self.scenario.cluster_of(index));
        let right_after_repair = self.measure.last_change_after_repair().filter(|_| is_right);
        Report {
            name: self.scenario.name.clone(),
            seed: self.scenario.seed,
            dialect: self.scenario.protocol.dialect,
            nodes: self.scenario.nodes,
            virtual_s,
            rounds_to_converge: self.converged_at.map(rounds),
            rounds_to_heal,
            right_after_repair_s: right_after_repair.map(|time| time.as_secs_f64()),
            detection_s: self.measure.detection(),
            false_positives: false_positives.all,
            false_positives_about_healthy: false_positives.about_healthy,
            false_positives_among_healthy: false_positives.among_healthy,
            bytes_per_node_per_s: traffic.bytes as f64 / node_s,
            messages_per_node_per_s: traffic.packets as f64 / node_s,
            quiet_bytes_per_node_per_s: quiet,
            peak_bytes_per_node_per_s: peak,
            busiest_node_bytes_per_s: self.measure.busiest(first_fault),
            key_propagation_s: self.measure.key_propagation(),
            suspected_among_healthy,
            most_suspects,
            isolated: self.measure.isolated(),
            revived,
            flaps,
            max_packet_bytes: traffic.max_packet_bytes,
            violated: violation.as_ref().map(|violation| violation.rule),
            days: self.days.all,
            hosts: self.meter.map(Meter::report),
            violations: violation.iter().map(Violation::to_string).collect(),
            trace_hash: format!("{:016x}", self.world.trace_hash()),
            node_hours_per_cpu_s: self.node_hours / cpu_s.max(f64::MIN_POSITIVE),
            node_hours: self.node_hours,
            recording: self.recorded.and_then(|index| self.world.recording(index)).map(<[u8]>::to_vec),
            samples: self.measure.samples().to_vec(),
            staleness: self.staleness.clone(),
        }
    }
}
