//! The tests across crates that `cargo test-quick` omits: the real binary through faults, restores and upgrades, the
//! AWS SDK, and the manual's commands and tables.

mod audit;
mod backup;
mod bench;
mod chaos;
mod chaos_command;
mod cluster;
mod copies;
mod damage;
mod encryption;
mod ends;
mod idle_polls;
mod open_files;
mod operator;
mod pages;
mod peer_tls;
mod power;
mod recovery;
mod released;
mod reseal;
mod resources;
mod restored_records;
mod roles;
mod sdk;
mod sled;
mod target_diagnosis;
mod tenants;
mod time_series;
mod topic_diagnosis;
mod traces;
mod unreadable_messages;
mod usage;
mod version;
mod volume;
mod web_identity;
mod webhook;
