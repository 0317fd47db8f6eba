//! `Cluster::group`, holding, and what wakes a watch or a wait.

mod conditions;
mod firewall;
mod holding;
mod indexed;
mod lists;
mod truth;
mod waking;
mod world;
