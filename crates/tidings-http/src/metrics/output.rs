//! Hands metrics to prometheus-client.

use std::fmt;

use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::registry::Unit;

use super::Metrics;

type Label<'a> = (&'a str, &'a str);

/// Receives the metrics of one scrape.
#[derive(Debug)]
pub struct Output<'a>(DescriptorEncoder<'a>);

#[allow(clippy::missing_errors_doc, reason = "each call returns the error of the encoder")]
impl Output<'_> {
    /// Writes a counter, whose name gets the suffix `_total`.
    pub fn counter(&mut self, name: &str, help: &str, count: u64) -> fmt::Result {
        self.counters(name, help, [([], count)])
    }

    pub(super) fn counter_f64(&mut self, name: &str, help: &str, value: f64) -> fmt::Result {
        self.family(name, help, MetricType::Counter, [([], value)], ConstCounter::new)
    }

    /// Writes a counter with labels.
    pub fn counters<'a, const N: usize>(
        &mut self,
        name: &str,
        help: &str,
        rows: impl IntoIterator<Item = ([Label<'a>; N], u64)>,
    ) -> fmt::Result {
        self.family(name, help, MetricType::Counter, rows, ConstCounter::new)
    }

    /// Writes a gauge.
    pub fn gauge(&mut self, name: &str, help: &str, count: u64) -> fmt::Result {
        self.gauges(name, help, [([], count)])
    }

    /// Writes a gauge with a fraction.
    pub fn gauge_f64(&mut self, name: &str, help: &str, value: f64) -> fmt::Result {
        self.gauges_f64(name, help, [([], value)])
    }

    /// Writes a gauge with labels.
    pub fn gauges<'a, const N: usize>(
        &mut self,
        name: &str,
        help: &str,
        rows: impl IntoIterator<Item = ([Label<'a>; N], u64)>,
    ) -> fmt::Result {
        self.family(name, help, MetricType::Gauge, rows, |count| {
            ConstGauge::new(i64::try_from(count).unwrap_or(i64::MAX))
        })
    }

    pub(super) fn gauges_f64<'a, const N: usize>(
        &mut self,
        name: &str,
        help: &str,
        rows: impl IntoIterator<Item = ([Label<'a>; N], f64)>,
    ) -> fmt::Result {
        self.family(name, help, MetricType::Gauge, rows, ConstGauge::new)
    }

    pub(super) fn seconds(&mut self, name: &str, help: &str, seconds: f64) -> fmt::Result {
        self.0.encode_descriptor(name, help, Some(&Unit::Seconds), MetricType::Gauge)?.encode_gauge(&seconds)
    }

    pub(super) fn info<const N: usize>(&mut self, name: &str, help: &str, labels: [Label<'_>; N]) -> fmt::Result {
        self.0.encode_descriptor(name, help, None, MetricType::Info)?.encode_info(&labels)
    }

    fn family<'a, T, M: EncodeMetric, const N: usize>(
        &mut self,
        name: &str,
        help: &str,
        kind: MetricType,
        rows: impl IntoIterator<Item = ([Label<'a>; N], T)>,
        metric: fn(T) -> M,
    ) -> fmt::Result {
        let mut family = self.0.encode_descriptor(name, help, None, kind)?;
        for (labels, value) in rows {
            if labels.is_empty() {
                return metric(value).encode(family);
            }
            metric(value).encode(family.encode_family(&labels)?)?;
        }
        Ok(())
    }
}

/// Keeps the collector private, so that the metrics cannot be registered without their prefix.
#[derive(Debug)]
pub(super) struct Registered(pub(super) Metrics);

impl Collector for Registered {
    fn encode(&self, encoder: DescriptorEncoder<'_>) -> fmt::Result {
        self.0.collect(&mut Output(encoder))
    }
}
