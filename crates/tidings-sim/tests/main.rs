//! Tests of simulated clusters. They form one test binary, because linking one per file takes minutes.

mod common;
mod detection;
mod hostile;
mod membership;
#[path = "../../tidings-core/tests/net/mod.rs"]
mod net;
mod regressions;
mod replication;
mod runtime;
mod simulator;
mod transport;
