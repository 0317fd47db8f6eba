//! Hands metrics to each supported version of prometheus-client.

use std::fmt;

use super::Metrics;

type Label<'a> = (&'a str, &'a str);

/// A metric with all its series.
struct Family<'a> {
    name: &'a str,
    help: &'a str,
    kind: Kind,
    series: Vec<(Vec<Label<'a>>, Value)>,
}

enum Kind {
    Counter,
    Gauge,
    /// A gauge that declares its unit.
    Seconds,
    Info,
}

enum Value {
    Whole(u64),
    Decimal(f64),
}

/// Receives the metrics of one scrape.
pub struct Output<'a>(&'a mut dyn FnMut(Family<'_>) -> fmt::Result);

impl fmt::Debug for Output<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Output").finish_non_exhaustive()
    }
}

#[allow(clippy::missing_errors_doc, reason = "each call returns the error of the encoder")]
impl Output<'_> {
    /// Writes a counter, whose name gets the suffix `_total`.
    pub fn counter(&mut self, name: &str, help: &str, count: u64) -> fmt::Result {
        self.counters(name, help, [([], count)])
    }

    pub(super) fn counter_f64(&mut self, name: &str, help: &str, value: f64) -> fmt::Result {
        self.family(name, help, Kind::Counter, [([], value)], Value::Decimal)
    }

    /// Writes a counter with labels.
    pub fn counters<'a, const N: usize>(
        &mut self,
        name: &str,
        help: &str,
        rows: impl IntoIterator<Item = ([Label<'a>; N], u64)>,
    ) -> fmt::Result {
        self.family(name, help, Kind::Counter, rows, Value::Whole)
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
        self.family(name, help, Kind::Gauge, rows, Value::Whole)
    }

    pub(super) fn gauges_f64<'a, const N: usize>(
        &mut self,
        name: &str,
        help: &str,
        rows: impl IntoIterator<Item = ([Label<'a>; N], f64)>,
    ) -> fmt::Result {
        self.family(name, help, Kind::Gauge, rows, Value::Decimal)
    }

    pub(super) fn seconds(&mut self, name: &str, help: &str, seconds: f64) -> fmt::Result {
        self.family(name, help, Kind::Seconds, [([], seconds)], Value::Decimal)
    }

    pub(super) fn info<const N: usize>(&mut self, name: &str, help: &str, labels: [Label<'_>; N]) -> fmt::Result {
        self.family(name, help, Kind::Info, [(labels, 1)], Value::Whole)
    }

    fn family<'a, T, const N: usize>(
        &mut self,
        name: &str,
        help: &str,
        kind: Kind,
        rows: impl IntoIterator<Item = ([Label<'a>; N], T)>,
        value: fn(T) -> Value,
    ) -> fmt::Result {
        let series = rows.into_iter().map(|(labels, number)| (labels.to_vec(), value(number))).collect();
        (self.0)(Family { name, help, kind, series })
    }
}

/// Keeps the collector private, so that the metrics cannot be registered without their prefix.
#[derive(Debug)]
pub(super) struct Registered(pub(super) Metrics);

/// Implements the `Collector` of one version. The versions have the same calls, but share no types.
macro_rules! impl_collector {
    ($client:ident) => {
        const _: () = {
            use $client::collector::Collector;
            use $client::encoding::{DescriptorEncoder, EncodeMetric, MetricEncoder};
            use $client::metrics::MetricType;
            use $client::metrics::counter::ConstCounter;
            use $client::registry::Unit;

            impl Collector for Registered {
                fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
                    self.0.collect(Output(&mut |family| encode_family(&mut encoder, &family)))
                }
            }

            fn encode_family(encoder: &mut DescriptorEncoder<'_>, family: &Family<'_>) -> fmt::Result {
                let (kind, unit) = match family.kind {
                    Kind::Counter => (MetricType::Counter, None),
                    Kind::Gauge => (MetricType::Gauge, None),
                    Kind::Seconds => (MetricType::Gauge, Some(&Unit::Seconds)),
                    Kind::Info => (MetricType::Info, None),
                };
                let mut metric = encoder.encode_descriptor(family.name, family.help, unit, kind)?;
                for (labels, value) in &family.series {
                    match &family.kind {
                        Kind::Info => metric.encode_info(labels)?,
                        kind if labels.is_empty() => return encode_value(metric, kind, value),
                        kind => encode_value(metric.encode_family(labels)?, kind, value)?,
                    }
                }
                Ok(())
            }

            fn encode_value(mut metric: MetricEncoder<'_>, kind: &Kind, value: &Value) -> fmt::Result {
                match (kind, value) {
                    (Kind::Counter, Value::Whole(count)) => ConstCounter::new(*count).encode(metric),
                    (Kind::Counter, Value::Decimal(value)) => ConstCounter::new(*value).encode(metric),
                    (_, Value::Whole(count)) => metric.encode_gauge(&i64::try_from(*count).unwrap_or(i64::MAX)),
                    (_, Value::Decimal(value)) => metric.encode_gauge(value),
                }
            }
        };
    };
}

impl_collector!(prometheus_client);
#[cfg(feature = "prometheus-client-0_26")]
impl_collector!(prometheus_client_0_26);
