//! The fields of a descriptor that say whether its limits are exact, and whether its partitions take turns.

use crate::descriptor::{Descriptor, QueueKind};
use crate::extensions::ExtensionTag;
use crate::format::Feature;
use crate::options::QueueOptions;

/// Marks a queue whose limits follow the rules of [`Feature::ExactLimits`].
pub(crate) const EXACT_LIMITS: ExtensionTag = ExtensionTag::new(Feature::ExactLimits, 1);

/// Marks a FIFO queue that may have got messages of a group outside that group's partition.
pub(crate) const SPLIT_GROUPS: ExtensionTag = ExtensionTag::new(Feature::ExactLimits, 2);

impl Descriptor {
    /// Whether its limits follow the rules of [`Feature::ExactLimits`].
    pub fn has_exact_limits(&self) -> bool {
        self.extensions.get(EXACT_LIMITS).is_some()
    }

    /// Turns those rules on or off.
    pub fn set_exact_limits(&mut self, is_exact: bool) {
        self.extensions
            .set(EXACT_LIMITS, is_exact.then(|| b"1".to_vec()));
    }

    /// Whether a limit covers several partitions, which therefore take turns to deliver.
    pub fn takes_turns(&self) -> bool {
        if !self.has_exact_limits() || self.visited().nth(1).is_none() {
            return false;
        }
        let limits = QueueOptions::of(&self.extensions).limits;
        limits.is_per_queue() || (limits.is_per_group() && self.splits_groups())
    }

    /// Whether one message group can be in several of its partitions.
    pub(crate) fn splits_groups(&self) -> bool {
        self.kind == QueueKind::Standard
            || self.visited().count() > self.spread.len()
            || self.extensions.get(SPLIT_GROUPS).is_some()
    }

    /// Whether [`Self::allow_split_groups`] has to precede moves to the queue. Messages move within their partition.
    pub fn keeps_groups_whole(&self) -> bool {
        self.kind != QueueKind::Standard
            && self.spread.len() > 1
            && self.extensions.get(SPLIT_GROUPS).is_none()
    }

    /// Lets a rate per group cover all partitions from now on. Requires [`Feature::ExactLimits`].
    pub fn allow_split_groups(&mut self) {
        if self.keeps_groups_whole() {
            self.extensions.set(SPLIT_GROUPS, Some(b"1".to_vec()));
        }
    }
}
