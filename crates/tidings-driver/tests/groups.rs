//! `Cluster::group`, holding, and what wakes a watch or a wait.

mod conditions;
mod firewall;
mod handover;
mod holding;
mod indexed;
mod lists;
mod placement;
mod rebalancer;
mod truth;
mod values;
mod waking;
mod world;
