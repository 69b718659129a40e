//! Answers to commands, kept for retries and sent between nodes.

use crate::coded::{variants, versioned};
use crate::command::cluster::change_settings::ChangeSettingsError;
use crate::command::cluster::found::FoundError;
use crate::command::cluster::join_node::{JoinNodeError, Joined};
use crate::command::cluster::set_node_state::SetNodeStateError;
use crate::command::cluster::set_replication::SetReplicationError;
use crate::command::encryption::error::EncryptionError;
use crate::command::event::error::EventError;
use crate::command::move_task::cancel_move_task::CancelMoveTaskError;
use crate::command::move_task::start_move_task::StartMoveTaskError;
use crate::command::queue::change_options::ChangeOptionsError;
use crate::command::queue::create_queue::{CreateQueueError, Created};
use crate::command::queue::delete_queue::DeleteQueueError;
use crate::command::queue::pause_queue::PauseQueueError;
use crate::command::queue::purge_queue::PurgeQueueError;
use crate::command::queue::replace_policy::ReplacePolicyError;
use crate::command::queue::set_attributes::SetAttributesError;
use crate::command::queue::tag_queue::TagQueueError;
use crate::command::queue::untag_queue::UntagQueueError;
use crate::command::replica::start_move::StartMoveError;
use crate::command::restore::error::RestoreError;
use crate::command::tenant::change::ChangeError;
use crate::command::tenant::change_access_key::ChangeAccessKeyError;
use crate::command::tenant::create_access_key::CreateAccessKeyError;
use crate::command::tenant::create_tenant::CreateTenantError;
use crate::command::tenant::restrict_access_key::RestrictAccessKeyError;
use crate::command::tenant::set_plan::SetPlanError;
use crate::command::tenant::set_tenant_state::SetTenantStateError;
use crate::command::tenant::tokens::TokenError;
use crate::command::tenant::update_tenant::UpdateTenantError;
use crate::command::topic::error::TopicError;
use crate::record::node::NodeState;
use crate::record::replicas::MoveStepError;
use crate::record::tenant::TenantState;
use hikyaku_queue::QueueId;

/// The answer to a command. A number inside is the version with the change: of the queue's
/// descriptor, or of the group's replicas.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reply {
    /// The command came after its `not_after` and had no effect.
    Late,
    /// To `Found`.
    Founded(Result<(), FoundError>),
    /// To `CreateQueue`.
    QueueCreated(Result<Created, CreateQueueError>),
    /// To `DeleteQueue`.
    QueueDeleted(Result<u64, DeleteQueueError>),
    /// To `PurgeQueue`.
    QueuePurged(Result<u64, PurgeQueueError>),
    /// To `SetAttributes`.
    AttributesSet(Result<u64, SetAttributesError>),
    /// To `TagQueue`.
    Tagged(Result<(), TagQueueError>),
    /// To `UntagQueue`.
    Untagged(Result<(), UntagQueueError>),
    /// To `DescriptorDelivered`.
    DescriptorDelivered,
    /// To `Housekeep`.
    Housekept,
    /// To `ChangeSettings`.
    SettingsChanged(Result<(), ChangeSettingsError>),
    /// To `PartitionEmptied`.
    PartitionEmptied,
    /// To `WidenSpread` and `Respread`.
    SpreadWidened,
    /// To `JoinNode`.
    NodeJoined(Result<Joined, JoinNodeError>),
    /// To `SetNodeState`: the state that the node has now.
    NodeStateSet(Result<NodeState, SetNodeStateError>),
    /// To `SetReplication`.
    ReplicationSet(Result<(), SetReplicationError>),
    /// To `StartMove`.
    MoveStarted(Result<u64, StartMoveError>),
    /// To `ReplicaPromoted`, `ReplicaRemoved`, `AbandonMove` and `ReplicaDamaged`.
    MoveStepped(Result<u64, MoveStepError>),
    /// To `ReplacePolicy`.
    PolicyReplaced(Result<(), ReplacePolicyError>),
    /// To `CreateTenant`: whether it was there before.
    TenantCreated(Result<bool, CreateTenantError>),
    /// To `SetTenantState`: the state that the tenant has now.
    TenantStateSet(Result<TenantState, SetTenantStateError>),
    /// To `CreateAccessKey`.
    AccessKeyCreated(Result<(), CreateAccessKeyError>),
    /// To `ChangeAccessKey`.
    AccessKeyChanged(Result<(), ChangeAccessKeyError>),
    /// To `StartMoveTask`.
    MoveTaskStarted(Result<u64, StartMoveTaskError>),
    /// To `CancelMoveTask`: the messages that had been moved.
    MoveTaskCancelled(Result<u64, CancelMoveTaskError>),
    /// To `MoveTaskReported` and `MoveTaskBlocked`.
    MoveTaskAdvanced,
    /// To `RaiseFormats`, whether or not it changed anything.
    FormatsRaised,
    /// To `SetTimeOfDay` and `SetHeldTime`.
    TimeOfDaySet,
    /// To `PauseQueue`.
    QueuePaused(Result<u64, PauseQueueError>),
    /// To `AcceptTransfers`; `None` if there is no such queue.
    TransfersAccepted(Option<u64>),
    /// To `ReplaceReplay`; `None` if nothing was replaced.
    ReplayReplaced(Option<u64>),
    /// To `ProvisionTenant`: whether it existed before.
    TenantProvisioned(Result<bool, UpdateTenantError>),
    /// To `UpdateTenant`.
    TenantUpdated(Result<(), UpdateTenantError>),
    /// To `SetPlan`: whether it existed before.
    PlanSet(Result<bool, SetPlanError>),
    /// To `RestrictAccessKey`.
    AccessKeyRestricted(Result<(), RestrictAccessKeyError>),
    /// To `RecordKeyUse`.
    KeyUseRecorded,
    /// To `CreateToken` and `DeleteToken`.
    TokenChanged(Result<(), TokenError>),
    /// To `CreateTopic`.
    TopicCreated(Result<QueueId, TopicError>),
    /// To `UpdateTopic`, `Subscribe` and `ChangeSubscription`.
    TopicChanged(Result<u64, TopicError>),
    /// To `AddCertificate`.
    CertificateAdded(Result<(), TopicError>),
    /// To `RestoreTenant`, `RestoreSubscription`, `RestoreRule`, `RestoreIdentity` and `MergeGrant`.
    RecordRestored(Result<(), RestoreError>),
    /// To `RestoreQueue`.
    QueueRestored(Result<QueueId, RestoreError>),
    /// To `FinishRestore`.
    RestoreFinished(Result<u64, RestoreError>),
    /// To `EnableEncryption`, `AddDataKey`, `Reseal` and `MergeKeyRing`.
    KeysChanged(Result<(), EncryptionError>),
    /// To `Conditional`.
    Changed(Result<bool, ChangeError>),
    /// To `ChangeOptions`.
    OptionsChanged(Result<u64, ChangeOptionsError>),
    /// To `CreateSource`.
    SourceCreated(Result<QueueId, EventError>),
    /// To `ChangeSource` and `ChangeRule`.
    SourceChanged(Result<u64, EventError>),
}

versioned!(Reply, 1);

variants!(Reply, "reply", {
    0 => Late,
    1 => Founded(result),
    2 => QueueCreated(result),
    3 => QueueDeleted(result),
    4 => QueuePurged(result),
    5 => AttributesSet(result),
    6 => Tagged(result),
    7 => Untagged(result),
    8 => DescriptorDelivered,
    9 => Housekept,
    10 => SettingsChanged(result),
    11 => PartitionEmptied,
    12 => SpreadWidened,
    13 => NodeJoined(result),
    14 => NodeStateSet(result),
    15 => ReplicationSet(result),
    16 => MoveStarted(result),
    17 => MoveStepped(result),
    18 => PolicyReplaced(result),
    19 => MoveTaskStarted(result),
    20 => MoveTaskCancelled(result),
    21 => MoveTaskAdvanced,
    22 => FormatsRaised,
    23 => TimeOfDaySet,
    24 => QueuePaused(result),
    25 => TransfersAccepted(version),
    30 => TenantCreated(result),
    31 => TenantStateSet(result),
    32 => AccessKeyCreated(result),
    33 => AccessKeyChanged(result),
    34 => TenantProvisioned(result),
    35 => TenantUpdated(result),
    36 => PlanSet(result),
    37 => AccessKeyRestricted(result),
    38 => KeyUseRecorded,
    39 => TokenChanged(result),
    40 => TopicCreated(result),
    41 => TopicChanged(result),
    42 => CertificateAdded(result),
    43 => RecordRestored(result),
    44 => QueueRestored(result),
    45 => RestoreFinished(result),
    52 => KeysChanged(result),
    64 => ReplayReplaced(version),
    70 => Changed(result),
    71 => OptionsChanged(result),
    72 => SourceCreated(result),
    73 => SourceChanged(result),
});
