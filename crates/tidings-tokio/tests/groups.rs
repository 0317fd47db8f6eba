//! `Cluster::group`, holding, and what wakes a watch or a wait.

mod firewall;
mod holding;
mod indexed;
mod lists;
mod threads;
mod waking;
mod world;
