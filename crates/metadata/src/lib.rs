//! The state machine of the control plane: which queues exist, how they are configured, and which
//! partitions still have to be told.
//!
//! The cluster's metadata group replicates one [`Metadata`] value. It is pure like `hikyaku-queue`:
//! no clock, no randomness, no hash order, no I/O. Time comes with the entries, queue ids are
//! counted, and the partitions of a queue follow from the state and a fixed hash.
//!
//! It has a record for every queue, topic, subscription, event bus, rule, schedule group, tenant, plan, token, issuer,
//! IAM role and node, and for the [`Replicas`] of every Raft group.
//! [`plan`] says which replicas and leaders should move; the metadata leader carries that out.
//! Secrets of access keys and [data keys](KeyRing) are [encrypted](SealedSecret) with a key that is not part of the metadata.
//!
//! Each [`QueueRecord`] has the queue's versioned [`hikyaku_queue::Descriptor`]. A changed
//! descriptor is *pending* until every partition of the queue has confirmed it; the metadata leader
//! delivers what [`ClusterState::pending_deliveries`] lists. The metadata never holds messages or
//! counts; only the last use of an access key changes with traffic, at most every 15 minutes.
//!
//! Invariants: a queue id is never used again; a name belongs to one live queue; the revision rises
//! by one with each record that is changed or removed, so that a catalogue copy can ask for the
//! changes since its own revision.

mod catalogue;
mod codec;
mod coded;
mod command;
mod ensure;
mod entry;
mod grant;
mod machine;
mod placement;
mod reconcile;
mod record;
mod reply;
mod requests;
mod rollback;
mod state;

pub use catalogue::record::{Record, RecordKey, Update};
pub use catalogue::table::Table;
pub use catalogue::{EncodedChange, RecordChange, RecordKind, Records, RestorePolicy};
pub use codec::DecodeError;
pub use command::cluster::change_settings::{ChangeSettings, ChangeSettingsError};
pub use command::cluster::found::{Found, FoundError};
pub use command::cluster::housekeep::{HOUSEKEEP_LIMIT, QUEUES_DROPPED_LIMIT};
pub use command::cluster::join_node::{JoinNode, JoinNodeError, Joined};
pub use command::cluster::raise_formats::RaiseFormats;
pub use command::cluster::set_held_time::SetHeldTime;
pub use command::cluster::set_node_state::{SetNodeState, SetNodeStateError};
pub use command::cluster::set_replication::{SetReplication, SetReplicationError};
pub use command::cluster::set_time_of_day::SetTimeOfDay;
pub use command::encryption::add_data_key::AddDataKey;
pub use command::encryption::enable::{BootstrapEncrypted, EnableEncryption};
pub use command::encryption::error::EncryptionError;
pub use command::encryption::merge_key_ring::MergeKeyRing;
pub use command::encryption::reseal::Reseal;
pub use command::event::change_rule::{ChangeRule, EditRule, RuleChange};
pub use command::event::change_source::{ChangeSource, SourceChange};
pub use command::event::create_source::CreateSource;
pub use command::event::error::EventError;
pub use command::event::limits::TARGETS_PER_RULE;
pub use command::identity::change::IdentityChange;
pub use command::identity::error::IdentityError;
pub use command::move_task::cancel_move_task::{CancelMoveTask, CancelMoveTaskError};
pub use command::move_task::move_task_blocked::MoveTaskBlocked;
pub use command::move_task::move_task_reported::MoveTaskReported;
pub use command::move_task::start_move_task::{StartMoveTask, StartMoveTaskError};
pub use command::queue::accept_transfers::AcceptTransfers;
pub use command::queue::adopt_generations::AdoptGenerations;
pub use command::queue::change_options::{ChangeOptions, ChangeOptionsError};
pub use command::queue::create_queue::{
    CreateQueue, CreateQueueError, CreateQueueWithin, Created, Hint, PlaceQueue,
};
pub use command::queue::delete_queue::{DeleteQueue, DeleteQueueError};
pub use command::queue::descriptor_delivered::DescriptorDelivered;
pub use command::queue::handover_reported::HandoverReported;
pub use command::queue::partition_emptied::PartitionEmptied;
pub use command::queue::pause_queue::{PAUSED_GROUPS_MAX, PauseQueue, PauseQueueError};
pub use command::queue::purge_queue::{PurgeQueue, PurgeQueueError};
pub use command::queue::replace_policy::{ReplacePolicy, ReplacePolicyError};
pub use command::queue::replace_replay::ReplaceReplay;
pub use command::queue::respread::Respread;
pub use command::queue::set_attributes::{SetAttributes, SetAttributesError};
pub use command::queue::tag_queue::{TagQueue, TagQueueError};
pub use command::queue::untag_queue::{UntagQueue, UntagQueueError};
pub use command::queue::widen_spread::WidenSpread;
pub use command::replica::abandon_move::AbandonMove;
pub use command::replica::replica_damaged::ReplicaDamaged;
pub use command::replica::replica_promoted::ReplicaPromoted;
pub use command::replica::replica_removed::ReplicaRemoved;
pub use command::replica::start_move::{StartMove, StartMoveError};
pub use command::restore::error::RestoreError;
pub use command::restore::grant::{GrantChange, MergeGrant};
pub use command::restore::identity::RestoreIdentity;
pub use command::restore::queue::{FinishRestore, RestoreQueue};
pub use command::restore::rule::RestoreRule;
pub use command::restore::subscription::RestoreSubscription;
pub use command::restore::tenant::RestoreTenant;
pub use command::tenant::change::{Change, ChangeError, Resource};
pub use command::tenant::change_access_key::{ChangeAccessKey, ChangeAccessKeyError};
pub use command::tenant::conditional::{Conditional, Precondition};
pub use command::tenant::create_access_key::{
    CreateAccessKey, CreateAccessKeyError, CreateRestrictedKey,
};
pub use command::tenant::create_tenant::{CreateTenant, CreateTenantError};
pub use command::tenant::erase_labels::{EraseLabels, EraseLabelsError};
pub use command::tenant::restrict_access_key::{
    KEY_USES_PER_COMMAND_MAX, RecordKeyUse, RestrictAccessKey, RestrictAccessKeyError,
};
pub use command::tenant::set_plan::{SetPlan, SetPlanError, UpdatePlan};
pub use command::tenant::set_tenant_state::{SetTenantState, SetTenantStateError};
pub use command::tenant::tokens::{CreateToken, DeleteToken, TokenError};
pub use command::tenant::update_tenant::{
    ProvisionTenant, SettingsPatch, UpdateTenant, UpdateTenantError,
};
pub use command::topic::add_certificate::AddCertificate;
pub use command::topic::change_subscription::{ChangeSubscription, SubscriptionChange};
pub use command::topic::create_topic::CreateTopic;
pub use command::topic::error::TopicError;
pub use command::topic::subscribe::Subscribe;
pub use command::topic::update_topic::UpdateTopic;
pub use command::{Command, TypedCommand};
pub use entry::{Envelope, decode_entry, encode_entry};
pub use grant::decide::{Claim, Verdict, decide};
pub use grant::restricted::Namesake;
pub use grant::tags::UNKNOWN_TAG_VALUE;
pub use grant::{Grant, GrantKind, Parent};
pub use hikyaku_queue::{
    Feature, FormatLevel, MESSAGE_GROUP_SLOTS, message_group_partition, message_group_slot,
};
pub use machine::{Metadata, Outcome};
pub use placement::balancer::observed::{Observed, PlacementLimits};
pub use placement::balancer::plan;
pub use placement::balancer::step::{AbandonReason, Step};
pub use placement::first_replicas::{Placement, founding_leaders, founding_placement};
pub use placement::recovery::{next_recovery_step, plan_replacement};
pub use placement::rows::{QUEUES_PER_PARTITION, partition_rows};
pub use placement::spread::{FIFO_SPREAD, SPREAD_MAX, home_partition, spread};
pub use reconcile::LOST_AND_FOUND;
pub use record::attributes::{AttributeError, AttributeName, Attributes};
pub use record::certificate::CertificateRecord;
pub use record::cluster::{ClusterRecord, ClusterSettings};
pub use record::event_source::{DEFAULT_SOURCE_NAME, SourceKind};
pub use record::fingerprint::Fingerprint;
pub use record::full_subscribers::ON_FULL_SUBSCRIBER_TAG;
pub use record::grant::{GrantKey, GrantRecord, GrantVersion, Standing, digest_of_text};
pub use record::hidden::QueueRole;
pub use record::iam_role::{
    IAM_ROLES_PER_TENANT_MAX, IamRoleKey, IamRoleRecord, IamRoleSettings, SESSION_SECONDS,
    is_role_name,
};
pub use record::issuer::{
    ISSUER_CA_BYTES_MAX, ISSUER_KEYS_BYTES_MAX, ISSUERS_MAX, IssuerRecord, IssuerSettings,
    KeySource,
};
pub use record::kept_width::{HANDOVERS_MAX, KeptWidth};
pub use record::key_ring::{
    Activation, DATA_KEYS_MAX, DataKeyRecord, KeyRing, WrappedKey, Wrapper,
};
pub use record::limits::{DEFAULT_WEIGHT, LIMIT_MAX, Limit, Limits, UNLIMITED};
pub use record::mobility::Mobility;
pub use record::move_task::{
    MOVE_TASK_LIFE_MS, MOVE_TASKS_LISTED, MOVE_TASKS_MAX, MoveFailure, MoveProgress, MoveStatus,
    MoveTask,
};
pub use record::node::{NODE_TEXT_BYTES_MAX, NODES_MAX, NodeRecord, NodeState};
pub use record::plan::{DEFAULT_PLAN_NAME, PLANS_MAX, PlanRecord};
pub use record::provenance::{Inheritable, ProvenanceRecord};
pub use record::queue::{
    FifoThroughputLimit, IN_FLIGHT_LIMIT, QueueRecord, RedriveTarget, Settings, TAGS_MAX,
};
pub use record::replicas::{
    DEFAULT_REPLICATION, GroupKey, MAX_REPLICATION, Member, MoveStepError, ReplicaId, Replicas,
    Role,
};
pub use record::restore_origin::RestoreOrigin;
pub use record::rule::{RuleKey, RuleRecord, RuleSchedule};
pub use record::sealed_secret::{
    SEALING_KEY_BYTES, SealedSecret, SealingKey, SealingKeys, StaysSealed,
};
pub use record::subscription::{Endpoint, SubscriptionKey, SubscriptionRecord, SubscriptionState};
pub use record::tenant::lineage::{InheritedValue, Lineage, Origin};
pub use record::tenant::timeline::{LabelHistory, PlanHistory, Timeline};
pub use record::tenant::{
    ACCESS_KEYS_MAX, ACCESS_KEYS_PER_TENANT_MAX, AccessKeyRecord, AccessKeyState, Arrival,
    DEFAULT_TENANT_NAME, DESCRIPTION_BYTES_MAX, TENANT_NAME_BYTES_MAX, TENANTS_MAX,
    TENANTS_MAX_BEFORE_LEVEL_6, TenantRecord, TenantState, is_name,
};
pub use record::tenant_id::{InvalidTenantId, TenantId, UnusableTenantId};
pub use record::tenant_settings::{
    KEY_POLICY_BYTES_MAX, KEY_USE_PRECISION_MS, KeyRestrictions, LABELS_MAX, TenantSettings,
    is_label_key, is_label_value,
};
pub use record::token::{TOKENS_MAX, TokenDigest, TokenRecord, TokenRole};
pub use reply::Reply;
pub use rollback::plan_revocations;
pub use state::changes::{Changes, Difference};
pub use state::former_grants::FORMER_GRANTS_PER_TENANT_MAX;
pub use state::idempotency_keys::{
    Affected, IDEMPOTENCY_KEYS_PER_TENANT_MAX, IDEMPOTENCY_WINDOW_MS, IdempotencyKey,
};
pub use state::{ClusterState, REMOVAL_MEMORY_MS};
