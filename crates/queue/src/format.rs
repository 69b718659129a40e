//! Format levels, and the features that each one enables.
//!
//! Replicas of different releases apply the same entries and must reach the same state. So every new stored
//! format, and every new rule of a state machine, is a [`Feature`] that stays off until the cluster's level
//! supports it. A release reads its own level and all lower ones. The level never falls.
//!
//! A state machine checks the level in its own log, never the one that its node has learned from others.

use std::fmt;

use crate::codec::{DecodeError, Reader, Writer};
use crate::coded::Coded;

/// A format level. It may be above [`FormatLevel::LATEST`] when a newer release reports it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct FormatLevel(pub u32);

/// Declares [`Feature`] from one table, so that no feature can be missing from [`Feature::ALL`].
macro_rules! features {
    ($($level:literal $name:ident: $summary:literal,)+) => {
        /// A format or rule that older releases lack.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum Feature {
            $(#[doc = $summary] $name,)+
        }

        impl Feature {
            /// All features, ordered by level.
            pub const ALL: &[Self] = &[$(Self::$name),+];

            /// The lowest level that supports it. Never changes once released.
            pub const fn level(self) -> FormatLevel {
                match self {
                    $(Self::$name => FormatLevel($level),)+
                }
            }

            /// Its description in `docs/formats.md`.
            pub const fn summary(self) -> &'static str {
                match self {
                    $(Self::$name => $summary,)+
                }
            }
        }
    };
}

features! {
    2 MetadataLevel: "The metadata stores the format level.",
    2 WallClockTime: "The metadata and partitions store wall-clock time separately from log time.",
    2 IncrementalUpdates: "Changes to many queues are spread over several entries, and `DeduplicationScope` can change.",
    2 CertificateRename: "A node can change the name in its certificate.",
    2 SqsDeliveryRules: "Redelivery order, noisy groups, spent receive attempts and the `SentTimestamp` of FIFO dead letters follow SQS.",
    2 ExtendedPolicies: "Queue policies that the first release rejects are accepted.",
    3 RedrivePermission: "A `RedriveAllowPolicy` also applies to existing source queues.",
    4 Pause: "Queues and message groups can be paused.",
    4 MessageOperations: "Operators can delete and move single messages.",
    4 SpreadSources: "The sources of one dead-letter queue are spread over partitions.",
    4 FifoWidthByNodes: "A new FIFO queue gets no more partitions than there are nodes.",
    5 PartitionLevel: "Each partition stores the format level in its log and checkpoints.",
    5 Extensions: "Queue descriptors and tenants can have a block of tagged fields.",
    5 VolumeLevel: "Each volume records the format level, so that an older release does not open it.",
    6 TenantLimits: "Tenants have plans, limits and labels, the queue limit is exact, and a cluster can have 100,000 tenants.",
    6 RestrictedKeys: "Access keys have a policy, an expiry and a time of last use.",
    6 AdminTokens: "The admin port accepts named tokens with roles.",
    6 Journals: "Usage and the audit log are stored in internal queues.",
    7 SharedPartitions: "New queues share few partitions, about one per node, and avoid crowded ones.",
    8 Topics: "The metadata stores topics, subscriptions and signing certificates; partitions have outboxes.",
    9 QueueOptions: "Queues have priorities, expiry, backoff, long delays and a history; FIFO topics have an archive.",
    10 Restore: "Records and messages can be restored from a backup.",
    10 Encryption: "Tenants have data keys, and message bodies can be encrypted.",
    11 DiscardBacklog: "A log entry can discard items of an outbox. Only releases before 0.15.0 write such entries.",
    11 OrderedDeadLetters: "The backlog of a deleted queue reaches a FIFO dead-letter queue in the order of each group.",
    11 ExclusiveReplays: "Of two concurrent requests to start or cancel the replay of a queue, one fails.",
    11 DeliveryUsage: "Usage records count the deliveries of topics and replays.",
    11 TopicRegion: "A topic on a server without access keys keeps the region in which it was created.",
    11 RestoreHolds: "Retention and timers wait for the end of a restore, and so do the sources of a FIFO dead-letter queue.",
    11 TenantLineage: "A restored tenant records the clusters that it came from, and the keys and policies that it was given.",
    11 ConditionalChanges: "Tenants, keys, plans and tokens can be changed conditionally, and the metadata stores idempotency keys.",
    12 LargeBatches: "A queue can accept batches of more than ten messages.",
    12 StoredDigests: "A sent body of 1 KiB or more is stored with its MD5 digest.",
    13 FlowControl: "Queues and message groups have caps and rates, and the deduplication window can be set, also on standard queues.",
    13 OptionTags: "A queue tag sets the option of the same name.",
    13 Debounce: "A standard queue can debounce messages by their deduplication id.",
    13 Events: "The metadata stores event buses, rules and schedule groups; partitions have keyed timers and emit events.",
    14 WebIdentity: "The metadata stores issuers and IAM roles.",
    15 PlanHistory: "A tenant records when its plan changed, for its usage records.",
    15 LabelErasure: "The labels of a deleted tenant can be erased.",
    16 ClockSteps: "Long delays and histories keep their durations when the wall clocks step, and ticks resume after a step back.",
    16 GrantRecords: "The metadata records each change and removal of a grant, and a role does not trust a namesake of its issuer.",
    16 EncryptedTargets: "The inputs and templates of rule targets can be encrypted.",
    16 FullSubscribers: "Topics and buses can skip full subscribers, and a target that is pointed at another queue starts with an empty backlog.",
    16 BoundedAttempts: "A FIFO queue forgets finished receive attempts early once they have 1,000 messages.",
    16 ExactLimits: "Caps and rates hold across partitions, retention and purges; limited groups take turns; deliveries are deduplicated.",
    16 CompleteRedrives: "A redrive moves all that it can before it fails.",
    17 ExtendedForms: "Schedules, rules and filters accept more expressions, targets and operators, and a target's group can be a path.",
    17 RuleTicks: "A rule with a rate fires when it is created or enabled, and a repeated put keeps its phase.",
    17 TimerEndings: "Timers count their skipped ticks, are removed at their end, and outlast their last tick to recognise retries.",
    17 SkippedCopies: "A queue counts the copies that were skipped for it, and the dead letters of deliveries.",
    17 DefaultGroupRestore: "A restore fills an existing `default` schedule group.",
    17 ConditionalEdits: "An edit of a rule or of a bus's settings applies only to the version that it has read.",
    17 TenantHistory: "A tenant records its past labels, its deletion and when a restore added it, for its usage records.",
    18 LatePublishes: "A subscription's replay resumes for a message that was matched before the subscription existed.",
    19 ExtendedIdentityPolicies: "The policy of a key or role is limited only by its size.",
    19 DeletedRoles: "Deleting an IAM role ends what the policies of queues and topics grant to it.",
    19 TagRecords: "The metadata records changes of tags, and by name the last policy and tags of a deleted queue and the unsubscriptions of a topic.",
    20 UnknownTags: "A restore can mark the value of a tag as unknown, so that no policy gives access by that tag.",
    20 BlankNamesakes: "The metadata also records by name a deleted queue that has only tags, or that lacks the policy or tags of an earlier namesake.",
    20 RepeatedSubscribes: "The metadata records when `Subscribe` was last repeated for a subscription.",
    20 HeldOutages: "A partition records a jump of the wall clocks while it is held, and a long outage is held like a jump.",
    21 EffectiveTime: "The metadata records a held jump or outage, and what is written during a held outage takes effect at the time of the wall clocks.",
    21 LargeDeliveries: "One command can deliver up to 1,000 items of an outbox.",
    22 ByteLimits: "A receive takes only the messages that fit into its byte limit.",
    22 UndoReceive: "A receive that reaches no client gets its rate tokens back, and can be undone after a retry.",
    23 PipelinedDeliveries: "A batch of an outbox can name the item that the queue must have taken before it, and 8,000 copies of a replay can wait instead of 4,000.",
    24 LoadPlacement: "The cluster chooses the partitions of a busy queue, topic or bus, and narrows it again when it is quiet.",
    25 FifoHandover: "A FIFO queue can change its partitions, and recognises repeated sends across a change of its `DeduplicationScope`.",
    26 ConvertedIds: "A change of `DeduplicationScope` also keeps the deduplication ids from before level 25.",
    27 LengthLimits: "A queue can limit the number and the size of the messages that it holds.",
    27 WithheldPublishes: "A subscription gets the messages that were published during its replay, even if the replay is removed or replaced.",
    28 ReturningReplicas: "A forced recovery can list a replica from the bootstrap again, after the metadata has given up that replica.",
    29 AwaitedDeadLetterQueue: "A receive waits until its partition knows that the dead-letter queue extends to that partition.",
}

impl FormatLevel {
    /// The level of the first release, which reports none.
    pub const FIRST: Self = Self(1);

    /// The highest level that a cluster reaches without being finalized. Releases up to this level raise it by
    /// themselves.
    pub const LAST_AUTOMATIC: Self = Self(4);

    /// The highest level that this release supports.
    pub const LATEST: Self = Feature::ALL[Feature::ALL.len() - 1].level();

    /// Whether the feature may be used at this level.
    pub const fn supports(self, feature: Feature) -> bool {
        self.0 >= feature.level().0
    }

    /// The version that introduced the level; `None` for a level that this release does not know.
    pub const fn first_version(self) -> Option<&'static str> {
        match self.0 {
            1..=4 => Some("0.1.0"),
            5 => Some("0.2.0"),
            6 => Some("0.4.0"),
            7 => Some("0.5.0"),
            8 => Some("0.7.0"),
            9 => Some("0.8.0"),
            10 => Some("0.9.0"),
            11 => Some("0.10.0"),
            12 => Some("0.11.0"),
            13 => Some("0.12.0"),
            14 => Some("0.13.0"),
            15 => Some("0.14.0"),
            16 => Some("0.15.0"),
            17 => Some("0.16.0"),
            18 => Some("0.19.0"),
            19 => Some("0.20.0"),
            20 => Some("0.21.0"),
            21 => Some("0.22.0"),
            22 => Some("0.23.0"),
            23 => Some("0.25.0"),
            24 => Some("0.27.0"),
            25 => Some("0.29.0"),
            26 => Some("0.30.0"),
            27 => Some("0.31.0"),
            28 => Some("0.32.0"),
            29 => Some("0.34.0"),
            _ => None,
        }
    }
}

/// As a partition stores it. An unknown level is an error: entries that this release cannot apply would follow.
impl Coded for FormatLevel {
    fn write(&self, writer: &mut Writer) {
        writer.number(self.0.into());
    }

    fn read(reader: &mut Reader<'_>, what: &'static str) -> Result<Self, DecodeError> {
        match Self(reader.small(what)?) {
            level if level > Self::LATEST => Err(DecodeError::NewerLevel(level.0)),
            level if level.supports(Feature::PartitionLevel) => Ok(level),
            _ => Err(DecodeError::Impossible(what)),
        }
    }
}

impl fmt::Display for FormatLevel {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(formatter)
    }
}
