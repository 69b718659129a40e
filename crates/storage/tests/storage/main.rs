//! The log through its public face: behaviour on both disks, crashes, damage and faults.

#![expect(clippy::unwrap_used, reason = "a step that fails fails its test")]

mod behaviour;
mod cache_expiry;
mod common;
mod concurrent;
mod crash;
mod damage;
mod descriptors;
mod extent;
mod faults;
mod freeing;
mod full_disk;
mod growth;
mod install_space;
mod mixed_sizes;
mod replicas;
mod salvage;
mod small_volumes;
