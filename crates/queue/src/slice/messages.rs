//! The messages of one priority in a slice, whatever the kind of its queue.

use crate::descriptor::{Descriptor, QueueKind};
use crate::ids::PackedName;
use crate::messages::expiries::Expiries;
use crate::messages::live_run::LiveRun;
use crate::messages::sizes::Sizes;
use crate::messages::tracked::{STAMP_MS, TrackedMessage, TrackedMessages};
use crate::messages::transferred::TransferredMessages;
use crate::options::Priority;
use crate::slice::counts::{Counts, QuietCounts};
use crate::slice::dead_lettering::{DeadLettering, RemovedMessage};
use crate::slice::fair::{FairGroups, NoisyCounts};
use crate::slice::fifo::Fifo;
use crate::slice::group_rates::GroupRates;
use crate::slice::lease::Lease;
use crate::slice::standard::Standard;
use crate::slice::throttled::ThrottledGroups;

/// See the module.
#[derive(Debug, Clone)]
pub(crate) enum Messages {
    Standard(Box<Standard>),
    Fifo(Box<Fifo>),
}

/// Evaluates the same expression for either kind.
macro_rules! either {
    ($messages:expr, $it:ident => $expression:expr) => {
        match $messages {
            Messages::Standard($it) => $expression,
            Messages::Fifo($it) => $expression,
        }
    };
}

impl Messages {
    pub fn new(descriptor: &Descriptor) -> Self {
        match descriptor.kind {
            QueueKind::Standard => Self::Standard(Box::default()),
            QueueKind::Fifo { dedup_scope } => {
                let paused = descriptor.paused.message_groups.clone();
                let fifo = Fifo::new(dedup_scope, descriptor.delay_ms, paused);
                Self::Fifo(Box::new(fifo))
            }
        }
    }

    pub fn priority(&self) -> Priority {
        match self {
            Self::Standard(standard) => standard.priority,
            Self::Fifo(_) => Priority::DEFAULT,
        }
    }

    pub fn tracked(&self) -> &TrackedMessages {
        either!(self, it => it.tracked())
    }

    pub fn transferred(&self) -> &TransferredMessages {
        either!(self, it => it.transferred())
    }

    /// Sets the transferred messages that were read from a checkpoint.
    pub fn set_transferred(&mut self, transferred: TransferredMessages) {
        either!(self, it => it.set_transferred(transferred));
    }

    pub fn sizes(&self) -> &Sizes {
        either!(self, it => it.sizes())
    }

    /// The sizes of up to `max` messages that the next receive is likely to take. In doubt, it assumes the larger messages.
    pub fn upcoming_sizes(&self, max: usize, now: u64) -> Vec<u32> {
        let names = either!(self, messages => messages.upcoming(max, now));
        let mut sizes: Vec<u32> = names
            .into_iter()
            .map(|name| self.sizes().estimate(name))
            .collect();
        sizes.sort_unstable_by_key(|bytes| std::cmp::Reverse(*bytes));
        sizes.truncate(max);
        sizes
    }

    /// Sets the sizes that were read from a checkpoint.
    pub fn set_sizes(&mut self, sizes: Sizes) {
        either!(self, it => it.set_sizes(sizes));
    }

    pub fn expiries(&self) -> &Expiries {
        either!(self, it => &it.expiries)
    }

    pub fn expiries_mut(&mut self) -> &mut Expiries {
        either!(self, it => &mut it.expiries)
    }

    /// The message groups of a standard queue, if there are any.
    pub fn fair(&self) -> Option<&FairGroups> {
        match self {
            Self::Standard(standard) => standard.fair(),
            Self::Fifo(_) => None,
        }
    }

    pub fn group_rates(&self) -> Option<&GroupRates> {
        either!(self, messages => messages.group_rates.as_deref())
    }

    pub fn group_rates_mut(&mut self) -> Option<&mut GroupRates> {
        either!(self, messages => messages.group_rates.as_deref_mut())
    }

    /// Sets the limits of message groups, and visits each of them. A FIFO queue has no cap.
    pub fn set_group_limits(&mut self, cap: Option<u32>, rates: Option<GroupRates>) {
        match self {
            Self::Standard(standard) => standard.set_group_limits(cap, rates),
            Self::Fifo(fifo) => fifo.set_group_rates(rates),
        }
    }

    /// The groups without a token, if there is a rate per group.
    pub fn throttled(&self) -> Option<&ThrottledGroups> {
        self.group_rates()?;
        match self {
            Self::Standard(standard) => Some(&standard.fair()?.throttled),
            Self::Fifo(fifo) => Some(&fifo.throttled),
        }
    }

    /// How many are visible at `now`, which may be ahead of the last advance.
    pub fn visible(&self, now: u64) -> u64 {
        let (in_flight, delayed) = match self {
            Self::Standard(standard) => standard.tracked().waiting_at(now),
            Self::Fifo(fifo) => fifo.waiting_at(now),
        };
        self.len() - in_flight - delayed
    }

    /// How many there are, in any state.
    pub fn len(&self) -> u64 {
        either!(self, it => it.messages())
    }

    /// Log time at which the oldest was sent, however often it was received.
    pub fn oldest(&self) -> Option<u64> {
        either!(self, it => it.oldest())
    }

    /// Whether an untouched message has a later stamp than a send at the log time `now` would get.
    pub fn is_ahead_of(&self, now: u64) -> bool {
        let latest_stamp = match self {
            Self::Standard(_) => now.next_multiple_of(STAMP_MS),
            Self::Fifo(_) => now,
        };
        either!(self, messages => messages.untouched().any(|range| range.sent_at() > latest_stamp))
    }

    pub fn first_name(&self) -> Option<PackedName> {
        either!(self, it => it.first_name())
    }

    /// `None` in a standard queue.
    pub fn ready_groups(&self) -> Option<u64> {
        match self {
            Self::Standard(_) => None,
            Self::Fifo(fifo) => Some(fifo.ready_groups()),
        }
    }

    pub fn has_visible(&self, now: u64) -> bool {
        either!(self, it => it.has_visible(now))
    }

    pub fn next_deadline(&self, now: u64) -> Option<u64> {
        match self {
            Self::Standard(standard) => standard.tracked().next_deadline(now),
            Self::Fifo(fifo) => fifo.next_deadline(now),
        }
    }

    /// Log time of a message's first receive, in this queue or an earlier one.
    pub fn first_received_at(&self, name: PackedName, tracked: TrackedMessage) -> u64 {
        match self.transferred().get(name) {
            Some(transferred) if transferred.receive_count > 0 => transferred.first_received_at,
            Some(_) | None => tracked.first_received_at(),
        }
    }

    /// Receives before the message came from another queue.
    pub fn received_before(&self, name: PackedName) -> u32 {
        self.transferred()
            .get(name)
            .map_or(0, |it| it.receive_count)
    }

    /// Replaces the record of a tracked message.
    pub fn replace(&mut self, name: PackedName, tracked: TrackedMessage, now: u64) {
        either!(self, it => it.replace(name, tracked, now));
    }

    /// See [`crate::slice::Slice::remove`].
    pub fn remove(
        &mut self,
        name: PackedName,
        group: Option<&str>,
        now: u64,
    ) -> Option<RemovedMessage> {
        match self {
            Self::Standard(standard) => match standard.remove(name, now) {
                None => standard.remove_untouched(name, group),
                removed => removed,
            },
            Self::Fifo(fifo) => fifo.remove(name, group.unwrap_or_default(), now),
        }
    }

    /// See [`crate::slice::Slice::movable`].
    pub fn movable(&self, before: u64, max: usize, now: u64) -> Vec<PackedName> {
        either!(self, it => it.movable(before, max, now))
    }

    /// Removes the next message that [`Messages::movable`] returned, if it is one of these.
    pub fn take_out(&mut self, name: PackedName, now: u64) -> Option<RemovedMessage> {
        match self {
            Self::Standard(it) => it.can_take_out(name).then(|| it.take_out(name)),
            Self::Fifo(fifo) => Some(fifo.take_out(name, now)),
        }
    }

    /// Counts passed deadlines and drops messages sent at or before `horizon`, at most `budget`. Returns how many it dropped.
    /// The leases of those in flight are added to `leases`.
    pub fn advance_to(
        &mut self,
        now: u64,
        horizon: Option<u64>,
        budget: &mut usize,
        leases: &mut Vec<(PackedName, Lease)>,
    ) -> u64 {
        let before = self.len();
        either!(self, it => it.advance_to(now, horizon, budget, leases));
        before - self.len()
    }

    /// Removes messages whose time to live has ended, while there is room.
    pub fn expire(&mut self, now: u64, dead_lettering: &mut DeadLettering) {
        either!(self, it => it.expire(now, dead_lettering));
    }

    /// See [`crate::Partition::counts_for_polls`].
    pub fn counts_for_polls(&self, now: u64) -> Counts {
        let (in_flight, delayed) = match self {
            Self::Standard(standard) => standard.tracked().waiting_at(now),
            Self::Fifo(fifo) => fifo.waiting_at(now),
        };
        Counts {
            visible: self.len() - in_flight - delayed,
            in_flight,
            delayed,
            ..Counts::default()
        }
    }

    pub fn counts(&self, now: u64) -> Counts {
        let oldest = either!(self, it => it.waiting_since());
        let ((in_flight, delayed), noisy, oldest_quiet) = match self {
            Self::Standard(standard) => (
                standard.tracked().waiting_at(now),
                standard.noisy_counts(now),
                standard.quiet_waiting_since(now),
            ),
            Self::Fifo(fifo) => (fifo.waiting_at(now), NoisyCounts::default(), oldest),
        };
        let noisy_visible = noisy.messages - noisy.in_flight - noisy.delayed;
        let visible = self.len() - in_flight - delayed;
        Counts {
            visible,
            held: 0,
            in_flight,
            delayed,
            oldest_sent_at: oldest.map(|sent_at| sent_at.min(now)),
            noisy_groups: noisy.groups,
            quiet: QuietCounts {
                visible: visible - noisy_visible,
                in_flight: in_flight - noisy.in_flight,
                delayed: delayed - noisy.delayed,
                oldest_sent_at: oldest_quiet.map(|sent_at| sent_at.min(now)),
            },
            limit_used_percent: 0,
        }
    }

    /// Estimated memory, in bytes.
    pub fn bytes(&self) -> usize {
        either!(self, it => it.bytes()) + self.group_rates().map_or(0, GroupRates::bytes)
    }

    /// Adds the positions of all message bodies to `live`, in any order.
    pub fn collect_live_runs(&self, live: &mut Vec<LiveRun>) {
        let transferred = self.transferred();
        either!(self, it => it.untouched().for_each(|range| transferred.collect_range(range, live)));
        let tracked = self.tracked().names();
        live.extend(tracked.map(|name| LiveRun::from(transferred.body(name))));
    }

    pub fn check(&self) -> Result<(), &'static str> {
        either!(self, it => it.check())
    }
}
