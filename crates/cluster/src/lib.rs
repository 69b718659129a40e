//! This node's part in the cluster: router, partitions, metadata, log time.
//!
//! A request enters through the methods of [`Node`] in `api`. The `router` finds the partition's leader, here
//! or one hop away. The leader's task in `partition` proposes the command and answers with its result.
//!
//! Invariants:
//! - A command keeps its request id and its partition on every attempt.
//! - An answer means that a quorum has the command on disk and that it was applied.
//! - A long poll costs no log entry while there is nothing to receive.
//!
//! Not here: the SQS protocol (gateway), the services that use [`extension`] (records, delivery),
//! consensus (raft), files (storage, below raft).

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

mod api;
mod clock;
mod consumer;
mod consumption;
mod controller;
mod delivery_turns;
mod digest_prefix;
mod encryption;
pub mod extension;
mod formats;
mod founding;
mod health;
mod ids;
mod issuers;
mod jobs;
mod limits;
mod load;
mod metadata;
mod node;
mod partition;
mod polls;
mod ports;
mod queue_reports;
mod receive_guard;
mod recovery;
mod router;
mod rule_targets;
mod state_machines;
pub mod trace;
mod turn_requests;

pub use api::backup::NoLeader;
pub use api::encryption::ChangeKeysError;
pub use api::inspection::{Page, Position};
pub use api::key_check::KeyCheck;
pub use api::messages::{
    GuardedMessages, HandleError, Outgoing, Prefetched, ReceiveError, ReceiveRequest, Received,
    Redriven, SendFailure,
};
pub use api::operating::OperateError;
pub use api::queues::ControlError;
pub use api::status::ClusterStatus;
pub use api::tenant_limits::LimitUsage;
pub use consumer::Consumer;
pub use consumption::{
    ConsumerActivity, ConsumptionReport, Durations, LateReceive, OutcomeTotals, Outcomes,
    QueueConsumption, Traffic, keep_first_of_each_tenant,
};
pub use encryption::cipher::is_ciphertext;
pub use encryption::error::KeyError;
pub use encryption::supplied_keys::SuppliedKeys;
pub use encryption::wrapping::{KeyBytes, KeyService, WrappingKeys};
pub use formats::finalize::{Finalization, FinalizeError, MemberSupport};
pub use founding::{
    AlreadyFounded, Founded, Founding, FoundingSettings, FoundingStage, FoundingVolume,
    KnownCluster, MemberAddress, find_cluster,
};
pub use health::{Condition, ConditionKind, Conditions};
pub use ids::{draw_uuid, draw_uuids};
pub use issuers::fetcher::IssuerClient;
pub use issuers::requests::{IssuerStatus, IssuerUnavailable};
pub use limits::background::BackgroundLoad;
pub use limits::body_memory::{BodyHolder, BodyMemory, BodyPermit};
pub use limits::copy_lanes::LaneCopies;
pub use limits::creations::Creation;
pub use limits::fair_queue::{FairQueue, NoTurn, Turn};
pub use limits::log_limit::LogLimit;
pub use limits::refusals::{Refusals, Shortage};
pub use limits::rejections::LimitRejections;
pub use limits::scheduler::{BYTES_PER_COST, Work};
pub use limits::tenants::rates::{LimitExceeded, RequestClass, TenantLoad};
pub use load::LimitedQueue;
pub use metadata::catalogue::Catalogue;
pub use metadata::catalogue_store::{CatalogueCopy, CopyUpdate, MemoryCopy, Pairs};
pub use metadata::control_plane::{ControlPlane, ControlUnavailable};
pub use metadata::held_snapshots::SnapshotPage;
pub use node::leadership_transfer::TransferReport;
pub use node::log_time_notes::{TimeNote, TimeNotes};
pub use node::{Node, NodeParts, NodeSettings, StartError};
pub use partition::{
    LargestGroups, PartitionHandle, PartitionLimits, PeekedMessage, StorageCharge,
    UnreadableMessage,
};
pub use ports::{
    ApplyObserver, Clock, Entropy, PeerWallClock, Processor, SystemClock, SystemEntropy,
};
pub use receive_guard::ReceiveGuard;
pub use recovery::report::{RecordName, Rollback};
pub use recovery::{RecoveredGroup, RecoveryError, RecoveryOrder};
pub use router::queue_numbers::{AllQueueNumbers, QueueNumbers};
pub use router::stored_bytes::TooManyBytes;
pub use router::{CallError, Router};
pub use rule_targets::rule_target_id;
pub use state_machines::METADATA_GROUP;
