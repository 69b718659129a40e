//! Format levels, and the features that each one enables.
//!
//! Replicas of different releases apply the same entries and must reach the same state. So every new stored
//! format, and every new rule of a state machine, is a [`Feature`] that stays off until the cluster's level
//! supports it. A release reads its own level and all lower ones. The level never falls.
//!
//! A state machine checks the level in its own log, never the one that its node has learned from others.

use std::fmt;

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
}

impl FormatLevel {
    /// The level of the first release, which reports none.
    pub const FIRST: Self = Self(1);

    /// The highest level that this release supports.
    pub const LATEST: Self = Feature::ALL[Feature::ALL.len() - 1].level();

    /// Whether the feature may be used at this level.
    pub const fn supports(self, feature: Feature) -> bool {
        self.0 >= feature.level().0
    }
}

impl fmt::Display for FormatLevel {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(formatter)
    }
}
