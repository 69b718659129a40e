//! Crashes and failovers of real processes. The other process tests are in `cluster-tests/suite`.

mod failover;
mod kill;
