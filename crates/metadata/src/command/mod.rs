//! The commands that change the metadata, one file each.
//!
//! A file has the command, its errors, its effect and the encoding of both.

pub(crate) mod cluster;
pub(crate) mod encryption;
pub(crate) mod event;
pub(crate) mod identity;
pub(crate) mod move_task;
pub(crate) mod queue;
pub(crate) mod replica;
pub(crate) mod restore;
pub(crate) mod tenant;
pub(crate) mod topic;

use hikyaku_queue::QueueId;

use crate::codec::{DecodeError, Reader};
use crate::coded::variants;
use crate::command::event::change_rule::{ChangeRule, EditRule};
use crate::command::event::change_source::ChangeSource;
use crate::command::event::create_source::CreateSource;
use crate::command::event::error::EventError;
use crate::command::queue::adopt_generations::AdoptGenerations;
use crate::command::queue::change_options::{ChangeOptions, ChangeOptionsError};
use crate::command::queue::handover_reported::HandoverReported;
use crate::command::queue::replace_replay::ReplaceReplay;
use crate::command::queue::respread::Respread;
use crate::command::restore::error::RestoreError;
use crate::command::restore::grant::MergeGrant;
use crate::command::restore::identity::RestoreIdentity;
use crate::command::restore::queue::{FinishRestore, RestoreQueue};
use crate::command::restore::rule::RestoreRule;
use crate::command::restore::subscription::RestoreSubscription;
use crate::command::restore::tenant::RestoreTenant;
use crate::command::tenant::change::ChangeError;
use crate::command::tenant::conditional::Conditional;
use crate::reply::Reply;
use crate::state::ClusterState;
use crate::{
    AbandonMove, AcceptTransfers, AddCertificate, CancelMoveTask, CancelMoveTaskError,
    ChangeAccessKey, ChangeAccessKeyError, ChangeSettings, ChangeSettingsError, ChangeSubscription,
    CreateAccessKey, CreateAccessKeyError, CreateQueue, CreateQueueError, CreateQueueWithin,
    CreateRestrictedKey, CreateTenant, CreateTenantError, CreateToken, CreateTopic, Created,
    DeleteQueue, DeleteQueueError, DeleteToken, DescriptorDelivered, Found, FoundError, JoinNode,
    JoinNodeError, Joined, MoveStepError, MoveTaskBlocked, MoveTaskReported, NodeState,
    PartitionEmptied, PauseQueue, PauseQueueError, PlaceQueue, ProvisionTenant, PurgeQueue,
    PurgeQueueError, RaiseFormats, RecordKeyUse, ReplacePolicy, ReplacePolicyError, ReplicaDamaged,
    ReplicaPromoted, ReplicaRemoved, RestrictAccessKey, RestrictAccessKeyError, SetAttributes,
    SetAttributesError, SetHeldTime, SetNodeState, SetNodeStateError, SetPlan, SetPlanError,
    SetReplication, SetReplicationError, SetTenantState, SetTenantStateError, SetTimeOfDay,
    StartMove, StartMoveError, StartMoveTask, StartMoveTaskError, Subscribe, TagQueue,
    TagQueueError, TenantState, TokenError, TopicError, UntagQueue, UntagQueueError, UpdateTenant,
    UpdateTenantError, UpdateTopic, WidenSpread,
};
use crate::{
    AddDataKey, BootstrapEncrypted, EnableEncryption, EncryptionError, MergeKeyRing, Reseal,
};

/// A command together with the type of its reply.
pub trait TypedCommand: Into<Command> {
    /// The result of applying it.
    type Reply;

    /// Extracts the result. `None` if the reply belongs to another command, or is [`Reply::Late`].
    fn extract(reply: Reply) -> Option<Self::Reply>;
}

/// Declares [`Command`], its encoding, and the reply of each command. A row is the stored number, which is never
/// reused, the command's type, and its variant of [`Reply`].
macro_rules! commands {
    ($($(#[$doc:meta])+ $number:literal $command:ident -> $reply:ident $(($result:ty))?,)+) => {
        /// One change of the metadata.
        #[derive(Debug, Clone, PartialEq, Eq)]
        pub enum Command {
            /// Drops expired state.
            Housekeep,
            $($(#[$doc])+ $command($command),)+
        }

        variants!(Command, "command", {
            // The oldest format bootstraps a cluster with every group on every node.
            read 1 => found_everywhere,
            9 => Housekeep,
            $($number => $command(command),)+
        });

        impl Command {
            pub(crate) fn apply(self, state: &mut ClusterState) -> Reply {
                match self {
                    Self::Housekeep => commands!(@wrap cluster::housekeep::apply(state), Housekept),
                    $(Self::$command(command) => commands!(@wrap command.apply(state), $reply $($result)?),)+
                }
            }
        }

        $(impl From<$command> for Command {
            fn from(command: $command) -> Self {
                Self::$command(command)
            }
        }

        impl TypedCommand for $command {
            commands!(@extract $reply $($result)?);
        })+
    };
    (@wrap $applied:expr, $reply:ident) => {{
        let () = $applied;
        Reply::$reply
    }};
    (@wrap $applied:expr, $reply:ident $result:ty) => { Reply::$reply($applied) };
    (@extract $reply:ident) => {
        type Reply = ();

        fn extract(reply: Reply) -> Option<()> {
            (reply == Reply::$reply).then_some(())
        }
    };
    (@extract $reply:ident $result:ty) => {
        type Reply = $result;

        fn extract(reply: Reply) -> Option<$result> {
            match reply {
                Reply::$reply(result) => Some(result),
                _ => None,
            }
        }
    };
}

commands! {
    /// Creates a queue, or finds the one of that name.
    2 CreateQueue -> QueueCreated(Result<Created, CreateQueueError>),
    /// Deletes a queue.
    3 DeleteQueue -> QueueDeleted(Result<u64, DeleteQueueError>),
    /// Empties a queue.
    4 PurgeQueue -> QueuePurged(Result<u64, PurgeQueueError>),
    /// Sets some attributes of a queue.
    5 SetAttributes -> AttributesSet(Result<u64, SetAttributesError>),
    /// Adds tags to a queue.
    6 TagQueue -> Tagged(Result<(), TagQueueError>),
    /// Removes tags of a queue.
    7 UntagQueue -> Untagged(Result<(), UntagQueueError>),
    /// A partition has applied a version of a descriptor.
    8 DescriptorDelivered -> DescriptorDelivered,
    /// Changes settings of the whole cluster.
    10 ChangeSettings -> SettingsChanged(Result<(), ChangeSettingsError>),
    /// A draining partition is empty.
    11 PartitionEmptied -> PartitionEmptied,
    /// A queue needs more partitions.
    12 WidenSpread -> SpreadWidened,
    /// Bootstraps the cluster, once.
    13 Found -> Founded(Result<(), FoundError>),
    /// A node joins, or reports a new address.
    14 JoinNode -> NodeJoined(Result<Joined, JoinNodeError>),
    /// Changes the state that an operator wants for a node.
    15 SetNodeState -> NodeStateSet(Result<NodeState, SetNodeStateError>),
    /// Changes how many replicas each group is to have.
    16 SetReplication -> ReplicationSet(Result<(), SetReplicationError>),
    /// Starts a move of a group.
    17 StartMove -> MoveStarted(Result<u64, StartMoveError>),
    /// A joining replica votes.
    18 ReplicaPromoted -> MoveStepped(Result<u64, MoveStepError>),
    /// A replica was removed from its group.
    19 ReplicaRemoved -> MoveStepped(Result<u64, MoveStepError>),
    /// A move is abandoned.
    20 AbandonMove -> MoveStepped(Result<u64, MoveStepError>),
    /// Replaces a queue's access policy if it has not changed.
    21 ReplacePolicy -> PolicyReplaced(Result<(), ReplacePolicyError>),
    /// A replica is corrupted.
    22 ReplicaDamaged -> MoveStepped(Result<u64, MoveStepError>),
    /// Starts to move the messages of a dead-letter queue back.
    23 StartMoveTask -> MoveTaskStarted(Result<u64, StartMoveTaskError>),
    /// Stops a move task.
    24 CancelMoveTask -> MoveTaskCancelled(Result<u64, CancelMoveTaskError>),
    /// Partitions have moved messages.
    25 MoveTaskReported -> MoveTaskAdvanced,
    /// A partition cannot move the next message of a move task.
    26 MoveTaskBlocked -> MoveTaskAdvanced,
    /// Raises the format level.
    27 RaiseFormats -> FormatsRaised,
    /// Sets the wall-clock time.
    28 SetTimeOfDay -> TimeOfDaySet,
    /// Pauses or resumes delivery from a queue or a message group.
    29 PauseQueue -> QueuePaused(Result<u64, PauseQueueError>),
    /// Creates a tenant.
    30 CreateTenant -> TenantCreated(Result<bool, CreateTenantError>),
    /// Suspends, resumes or deletes a tenant.
    31 SetTenantState -> TenantStateSet(Result<TenantState, SetTenantStateError>),
    /// Gives a tenant an access key.
    32 CreateAccessKey -> AccessKeyCreated(Result<(), CreateAccessKeyError>),
    /// Enables, disables or deletes an access key.
    33 ChangeAccessKey -> AccessKeyChanged(Result<(), ChangeAccessKeyError>),
    /// Lets a partition accept messages that move to a queue.
    34 AcceptTransfers -> TransfersAccepted(Option<u64>),
    /// Creates a tenant with its settings.
    35 ProvisionTenant -> TenantProvisioned(Result<bool, UpdateTenantError>),
    /// Changes the plan, limits or labels of a tenant.
    36 UpdateTenant -> TenantUpdated(Result<(), UpdateTenantError>),
    /// Creates, replaces or deletes a plan.
    37 SetPlan -> PlanSet(Result<bool, SetPlanError>),
    /// Gives a tenant an access key with a policy or an expiry.
    38 CreateRestrictedKey -> AccessKeyCreated(Result<(), CreateAccessKeyError>),
    /// Changes the policy or the expiry of an access key.
    39 RestrictAccessKey -> AccessKeyRestricted(Result<(), RestrictAccessKeyError>),
    /// Records the use of access keys.
    40 RecordKeyUse -> KeyUseRecorded,
    /// Creates a token for the admin port.
    41 CreateToken -> TokenChanged(Result<(), TokenError>),
    /// Deletes a token.
    42 DeleteToken -> TokenChanged(Result<(), TokenError>),
    /// Creates a queue unless its tenant has too many.
    43 CreateQueueWithin -> QueueCreated(Result<Created, CreateQueueError>),
    /// Creates a queue with a hint for its placement.
    44 PlaceQueue -> QueueCreated(Result<Created, CreateQueueError>),
    /// Creates a topic.
    45 CreateTopic -> TopicCreated(Result<QueueId, TopicError>),
    /// Sets attributes of a topic.
    46 UpdateTopic -> TopicChanged(Result<u64, TopicError>),
    /// Adds a subscription.
    47 Subscribe -> TopicChanged(Result<u64, TopicError>),
    /// Changes or removes a subscription.
    48 ChangeSubscription -> TopicChanged(Result<u64, TopicError>),
    /// Adds a signing certificate.
    49 AddCertificate -> CertificateAdded(Result<(), TopicError>),
    /// Restores a tenant.
    50 RestoreTenant -> RecordRestored(Result<(), RestoreError>),
    /// Creates a queue or topic of a backup.
    51 RestoreQueue -> QueueRestored(Result<QueueId, RestoreError>),
    /// Restores a subscription.
    52 RestoreSubscription -> RecordRestored(Result<(), RestoreError>),
    /// Ends the restore of a queue or topic.
    53 FinishRestore -> RestoreFinished(Result<u64, RestoreError>),
    /// Enables encryption for all tenants.
    55 EnableEncryption -> KeysChanged(Result<(), EncryptionError>),
    /// Raises the format level of a new cluster, and enables encryption.
    56 BootstrapEncrypted -> FormatsRaised,
    /// Gives a tenant a data key.
    57 AddDataKey -> KeysChanged(Result<(), EncryptionError>),
    /// Replaces the wrappings of a tenant's data keys and secrets.
    58 Reseal -> KeysChanged(Result<(), EncryptionError>),
    /// Brings back lost data keys.
    59 MergeKeyRing -> KeysChanged(Result<(), EncryptionError>),
    /// Replaces a queue's replay order if it has not changed.
    64 ReplaceReplay -> ReplayReplaced(Option<u64>),
    /// Changes tenants, keys, plans or tokens if its conditions hold.
    70 Conditional -> Changed(Result<bool, ChangeError>),
    /// Changes attributes and tags of a queue if its record has not changed.
    71 ChangeOptions -> OptionsChanged(Result<u64, ChangeOptionsError>),
    /// Creates an event bus or a schedule group.
    72 CreateSource -> SourceCreated(Result<QueueId, EventError>),
    /// Changes or removes an event bus or a schedule group.
    73 ChangeSource -> SourceChanged(Result<u64, EventError>),
    /// Creates, changes or removes a rule.
    74 ChangeRule -> SourceChanged(Result<u64, EventError>),
    /// Restores a rule.
    75 RestoreRule -> RecordRestored(Result<(), RestoreError>),
    /// Restores an issuer or IAM role.
    76 RestoreIdentity -> RecordRestored(Result<(), RestoreError>),
    /// Adds what a backup or a copy of the catalogue knows of a grant.
    77 MergeGrant -> RecordRestored(Result<(), RestoreError>),
    /// Makes several changes of a rule if it has not changed.
    78 EditRule -> SourceChanged(Result<u64, EventError>),
    /// Records a held jump or outage.
    79 SetHeldTime -> TimeOfDaySet,
    /// Gives a queue the partitions that were chosen by load.
    80 Respread -> SpreadWidened,
    /// Stores what remains of the former spreads of a FIFO queue.
    81 HandoverReported -> SpreadWidened,
    /// Gives a FIFO queue the spread that its partitions know, after a rollback.
    82 AdoptGenerations -> SpreadWidened,
}

/// For callers that choose the command at run time.
impl TypedCommand for Command {
    type Reply = Reply;

    fn extract(reply: Reply) -> Option<Reply> {
        (reply != Reply::Late).then_some(reply)
    }
}

impl Command {
    /// The queue that it creates, if any.
    pub fn new_queue(&self) -> Option<&CreateQueue> {
        match self {
            Self::CreateQueue(create)
            | Self::CreateQueueWithin(CreateQueueWithin { create, .. })
            | Self::PlaceQueue(PlaceQueue { create, .. }) => Some(create),
            _ => None,
        }
    }

    /// Whether it may take a queue id.
    pub fn takes_queue_id(&self) -> bool {
        self.new_queue().is_some()
            || matches!(
                self,
                Self::CreateTopic(_)
                    | Self::Subscribe(_)
                    | Self::RestoreQueue(_)
                    | Self::CreateSource(_)
            )
    }

    /// Whether it stores the time of day.
    pub fn writes_date(&self) -> bool {
        matches!(
            self,
            Self::CreateQueue(_)
                | Self::SetAttributes(_)
                | Self::ChangeOptions(_)
                | Self::CreateSource(_)
                | Self::ChangeSource(_)
                | Self::ChangeRule(_)
                | Self::EditRule(_)
                | Self::Conditional(_)
                | Self::ReplacePolicy(_)
                | Self::CreateTenant(_)
                | Self::CreateAccessKey(_)
        )
    }

    /// Whether the reply is kept for retries. The other commands can be applied twice without harm.
    pub(crate) fn keeps_answer(&self) -> bool {
        !matches!(
            self,
            Self::DescriptorDelivered(_)
                | Self::Housekeep
                | Self::PartitionEmptied(_)
                | Self::WidenSpread(_)
                | Self::Respread(_)
                | Self::HandoverReported(_)
                | Self::AdoptGenerations(_)
                | Self::ReplicaPromoted(_)
                | Self::ReplicaRemoved(_)
                | Self::AbandonMove(_)
                | Self::ReplicaDamaged(_)
                | Self::MoveTaskReported(_)
                | Self::MoveTaskBlocked(_)
                | Self::RaiseFormats(_)
                | Self::BootstrapEncrypted(_)
                | Self::SetTimeOfDay(_)
                | Self::SetHeldTime(_)
                | Self::AcceptTransfers(_)
                | Self::RecordKeyUse(_)
        )
    }
}

fn found_everywhere(reader: &mut Reader<'_>) -> Result<Command, DecodeError> {
    Found::read_1(reader).map(Command::Found)
}
