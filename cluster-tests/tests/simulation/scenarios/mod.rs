//! Faults that last until the cluster has shown that it works in spite of them.
//!
//! Random faults end after seconds, so a cluster that merely waits them out passes. In a scenario the fault stays, and a
//! connected majority of intact replicas has to serve every queue meanwhile. The seed selects victims, severity and
//! timing.

pub mod bootstrap;
pub mod clocks;
pub mod connectivity;
pub mod damaged_logs;
pub mod disk_space;
mod driver;
pub mod empty_catalogue;
pub mod empty_receives;
pub mod encryption;
mod fanouts;
pub mod flow_control;
mod histories;
pub mod hung_disks;
pub mod large_cluster;
pub mod large_state;
pub mod length_limits;
pub mod life_cycle;
pub mod limits;
pub mod outage;
pub mod pipelining;
pub mod power;
pub mod recovery;
pub mod relay;
pub mod removed_replay;
pub mod restart_clocks;
pub mod restored_schedules;
pub mod slowness;
pub mod web_identity;
