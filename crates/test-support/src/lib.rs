//! Bounded waits and child processes for tests.

pub mod process;
pub mod wait;
