//! Many Raft groups on one node.
//!
//! The only crate that knows openraft. Above it there are groups that take entries ([`Group::submit`]),
//! answer when an entry is applied on this node, and know the leader; below it there is one shared log
//! (`hikyaku-storage`) and a way to reach other nodes ([`Net`]).
//!
//! What it promises:
//! - an entry is answered only after a quorum has it on disk and this node has applied it;
//! - entries submitted one after the other by one caller are appended in that order;
//! - a machine sees every entry once, in order, and never a clock;
//! - a group whose core died is opened again from disk, and its waiting callers learn that the
//!   outcome of their entry is unknown;
//! - a message body that is damaged on this disk is fetched from another replica; a replica whose
//!   votes or entries are damaged, or that keeps panicking at one entry, stops until it is replaced or recovered by force.
//!
//! What is absent: batching (the caller packs commands into entries), retries (the caller has the
//! request id), and any knowledge of queues.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

mod blocking;
mod config;
mod consensus;
#[doc(hidden)]
pub mod decoders;
mod group;
mod machine;
mod members;
mod node;
mod old_copy;
mod recovery;
mod snapshot;
mod tick;
mod transport;

pub use blocking::DropInBackground;
pub use config::RaftConfig;
pub use group::only_voter::FIRST_RECOVERED_INDEX;
pub use group::open::{DropGroupError, GroupSpec, OpenGroupError};
pub use group::unreadable::UnreadableBodies;
pub use group::{
    Applied, Barrier, BodiesRead, Group, Leadership, ProposeError, SHARED_BODY_BYTES, Submitted,
};
/// A run of live bodies, as [`Machine::live_runs`] gives them; why a body cannot be read; and the space on
/// a node's disk.
pub use hikyaku_storage::{DiskSpace, DiskState, LiveRun, ReadError, SpaceLevel};
pub use machine::{
    BelievedTime, DatedTime, Encoder, FollowerClock, GroupClock, Machine, MachineError,
};
pub use members::view::{Members, Replica};
pub use members::{MembersError, TransferError, VoterGoal};
pub use node::RaftNode;
pub use old_copy::salvage::salvage_as_stale;
pub use recovery::Survivor;
pub use snapshot::failures::SnapshotFailure;
pub use tick::{extend_to_tick, until_tick};
pub use transport::certificate::{PeerCertificate, certificate_name};
pub use transport::clocks::WallClock;
pub use transport::founding::{FoundingCalls, FoundingError, FoundingPeers};
pub use transport::identity::{Identity, OtherCluster, Process};
pub use transport::memory_pressure::MemoryPressure;
pub use transport::net::{BoxedStream, Net};
pub use transport::peer_requests::{NodeCalls, PeerError};
pub use transport::peers::Peers;
pub use transport::processes::OtherProcess;
pub use transport::space::{space_from_wire, space_to_wire};
pub use transport::stats::{StreamStats, TransportStats};
pub use transport::tls::{Credentials, CredentialsError, SecureNet};
