//! Tests of the balancer, in virtual time.
#![cfg(test)]

mod random;
mod restarts;
mod rules;
mod site;

use std::time::Duration;

const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_secs(60);
const TIMEOUT: Duration = Duration::from_secs(10);
