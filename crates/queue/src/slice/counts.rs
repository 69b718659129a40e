//! How many messages a slice has, for the queue's attributes and metrics.

use crate::descriptor::Descriptor;
use crate::options::QueueOptions;

/// A message that was received as often as this, and is still here, may never be processed.
pub(crate) const RECEIVES_OF_STUCK: u32 = 3;

/// How many messages a slice has, by what they wait for.
///
/// The age of the oldest message follows CloudWatch: messages that were received three times or more do
/// not count, because they would hide how long the others wait, and a dead letter waits since its move.
///
/// Expired messages are included until a command of the slice or housekeeping drops them.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Counts {
    /// Visible messages, including those of a blocked message group.
    pub visible: u64,
    /// The visible messages beyond those that caps and rates allow now. A message group that has a token counts as having
    /// its whole burst. On a FIFO queue with a rate per group, this includes the messages of blocked groups.
    pub held: u64,
    /// Messages received and not yet deleted or visible again. This includes the purged and expired messages that
    /// still occupy a slot under a cap.
    pub in_flight: u64,
    /// Messages that were never visible yet.
    pub delayed: u64,
    /// Log time since when the oldest message waits; on a standard queue up to four seconds late. Only
    /// the thousand oldest received messages, or message groups of a FIFO queue, are searched.
    pub oldest_sent_at: Option<u64>,
    /// Message groups of a standard queue that take too much of its consumers.
    pub noisy_groups: u64,
    /// The messages outside those groups; on a FIFO queue all messages.
    pub quiet: QuietCounts,
    /// How much of its share of the [`crate::LengthLimit`] the fullest partition uses, in percent. It can be above 100.
    pub limit_used_percent: u64,
}

/// How many messages are in no noisy group, by what they wait for.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct QuietCounts {
    /// Visible messages.
    pub visible: u64,
    /// Messages received and not yet deleted or visible again.
    pub in_flight: u64,
    /// Messages that were never visible yet.
    pub delayed: u64,
    /// Log time since when the oldest message waits, found in the same way.
    pub oldest_sent_at: Option<u64>,
}

impl Counts {
    /// The visible messages that no cap or rate holds.
    pub fn receivable(&self) -> u64 {
        self.visible.saturating_sub(self.held)
    }

    /// Corrects the sum over the partitions of a queue that take turns: each has counted the whole cap and burst as its own.
    pub fn share_limits(&mut self, queue: &Descriptor) {
        if queue.takes_turns() {
            let limits = QueueOptions::of(&queue.extensions).limits;
            let slots = limits
                .max_in_flight
                .map(|cap| u64::from(cap).saturating_sub(self.in_flight));
            let room = slots
                .into_iter()
                .chain(limits.rate.map(|rate| rate.burst().into()))
                .min();
            self.held = self
                .held
                .max(self.visible.saturating_sub(room.unwrap_or(u64::MAX)));
        }
    }

    /// Adds the counts of the same queue in another partition. Each partition decides for itself
    /// which groups are noisy.
    pub fn add(&mut self, more: Self) {
        let older = |one: Option<u64>, other: Option<u64>| one.into_iter().chain(other).min();
        self.visible += more.visible;
        self.held += more.held;
        self.in_flight += more.in_flight;
        self.delayed += more.delayed;
        self.oldest_sent_at = older(self.oldest_sent_at, more.oldest_sent_at);
        self.noisy_groups += more.noisy_groups;
        self.limit_used_percent = self.limit_used_percent.max(more.limit_used_percent);
        let quiet = &mut self.quiet;
        quiet.visible += more.quiet.visible;
        quiet.in_flight += more.quiet.in_flight;
        quiet.delayed += more.quiet.delayed;
        quiet.oldest_sent_at = older(quiet.oldest_sent_at, more.quiet.oldest_sent_at);
    }
}
