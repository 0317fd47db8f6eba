//! Tests of the balancer. All but `real_timers` run in virtual time.
#![cfg(test)]

#[cfg(feature = "tonic")]
mod grpc;
mod random;
mod real_timers;
mod restarts;
mod rules;
mod sick;
mod site;
mod zones;

use std::time::Duration;

const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_secs(60);
const TIMEOUT: Duration = Duration::from_secs(10);
const WORK: Duration = Duration::from_millis(200);
const LONG_POLL: Duration = Duration::from_secs(8);
