//! A partition that has a replica here: the leader's side of its Raft group. Its state machine is in the
//! crate `hikyaku-queue`.
//!
//! One task owns everything. It gathers waiting commands into log entries, keeps a few entries under way,
//! answers callers with the results, fetches descriptors that the machine lacks, and grants long polls in the
//! order of their arrival. On a follower it only tells who leads.
//!
//! Invariants:
//! - A command is answered once.
//! - Tenants take turns by weight, and the commands of each keep their order.
//! - A long poll proposes nothing before its queue has a message for it, or a send that brings one is
//!   proposed.
//! - Messages whose client has gone return to their queue, uncounted.
//! - A cancelled receive hands nothing out.

mod batch;
mod call;
mod cancelled_receives;
mod charges;
mod descriptor_waits;
mod expirations;
mod full_queues;
mod growth_limit;
mod handle;
mod held_time;
mod holders;
mod keyed_timers;
mod largest_groups;
mod leader_task;
mod long_polls;
mod message_rates;
mod pacing;
mod peek;
mod pending_deliveries;
mod proposal;
mod receive_throttle;
mod reservations;
mod return_path;
mod timer_rounds;
mod unconfirmed_deliveries;
mod unreadable;
mod waiting_calls;
mod wakeups;

pub use batch::DELIVERED_MAX;
pub use batch::{SENT_AT_BYTES, stamp, unstamp, without_digest};
pub use call::{Answered, SubmitError, is_probe};
pub use charges::{StorageCharge, copy_factor};
pub use expirations::Expirations;
pub use full_queues::{FullQueueMark, FullQueues};
pub use handle::up_to;
pub use handle::{Delivered, NoRoom, PartitionHandle};
pub use largest_groups::LargestGroups;
pub use leader_task::{LeaderTask, LeaderTaskParts, PartitionLimits};
pub use message_rates::MessageRates;
pub use peek::{PeekedMessage, PeekedMessages};
pub use unreadable::UnreadableMessage;
pub use waiting_calls::is_within_share;
pub use wakeups::Wakeups;
