//! The long polls that wait in this process.
//!
//! A poll waits in the [`WaitList`] of its queue, and reserves nothing. It needs a [`Permit`] to send a receive.
//!
//! - A queue on one partition has a credit of receives that may wait at the leader (`credit.rs`).
//! - A queue on several partitions has one probe at each leader (`probes.rs`). The responses to the probes determine
//!   how many polls go to each partition (`offers.rs`).
//! - A queue beyond its tenant's share of probes (`probe_budget.rs`) gets its offers from periodic counts.

mod credit;
mod offers;
mod probe_budget;
mod probes;
mod reports;
mod wait_list;
mod wait_lists;

pub use wait_list::{Outcome, Permit, WaitList, Waiting};
pub use wait_lists::WaitLists;
