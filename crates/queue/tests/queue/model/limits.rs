//! The model's caps, rates and deduplication windows. It has no limit on the number of groups.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use hikyaku_queue::{Delivery, DeliveryLimits, GroupBacklog, Limit, Rate};

use super::{Bucket, DEFAULT_PRIORITY, Message, Queue, SECOND, WINDOW};

impl Bucket {
    fn period_ms(&self) -> u64 {
        u64::from(self.rate.seconds()) * SECOND
    }

    fn refilled_parts(&self, now: u64) -> u64 {
        self.parts + (now - self.since) * u64::from(self.rate.count())
    }

    fn with_rate(self, rate: Rate, now: u64) -> Self {
        let parts = self.refilled_parts(now) % self.period_ms();
        Self {
            rate,
            since: now,
            spent: u64::from(rate.burst()).saturating_sub(self.tokens(now)),
            parts: parts * u64::from(rate.seconds()) / u64::from(self.rate.seconds()),
            group: self.group,
        }
    }

    fn tokens(&self, now: u64) -> u64 {
        let refilled = self.refilled_parts(now) / self.period_ms();
        u64::from(self.rate.burst()) - self.spent.saturating_sub(refilled)
    }

    pub fn missing_parts(&self, now: u64) -> u64 {
        (self.spent * self.period_ms()).saturating_sub(self.refilled_parts(now))
    }

    pub fn is_full(&self, now: u64) -> bool {
        self.tokens(now) == u64::from(self.rate.burst())
    }

    /// From when it has a token.
    fn token_at(&self) -> u64 {
        let missing = (self.spent + 1).saturating_sub(self.rate.burst().into());
        let missing_parts = (missing * self.period_ms()).saturating_sub(self.parts);
        self.since + missing_parts.div_ceil(self.rate.count().into())
    }
}

fn rate_of(limits: DeliveryLimits, group: Option<&str>) -> Option<Rate> {
    group.map_or(limits.rate, |_| limits.rate_per_group)
}

impl Message {
    /// The group whose limits apply to it.
    pub(super) fn limited_group(&self) -> Option<&str> {
        let is_limited = !self.message_group.is_empty() && self.priority == DEFAULT_PRIORITY;
        is_limited.then_some(&self.message_group)
    }
}

/// A `group` of `None` means the whole queue.
impl Queue {
    pub(super) fn deduplication_ms(&self) -> u64 {
        let seconds = self.options().deduplication_seconds;
        seconds.map_or(WINDOW, |seconds| u64::from(seconds) * SECOND)
    }

    fn bucket(&self, group: Option<&str>) -> Option<&Bucket> {
        self.buckets
            .iter()
            .find(|bucket| bucket.group.as_deref() == group)
    }

    pub(super) fn tokens(&self, group: Option<&str>, now: u64) -> usize {
        match self.bucket(group) {
            Some(bucket) => bucket.tokens(now) as usize,
            None => self.burst(group),
        }
    }

    fn burst(&self, group: Option<&str>) -> usize {
        rate_of(self.options().limits, group).map_or(usize::MAX, |rate| rate.burst() as usize)
    }

    /// When a group gets a token, if it has none at `now`.
    pub(super) fn next_token(&self, group: &str, now: u64) -> Option<u64> {
        Some(self.bucket(Some(group))?.token_at()).filter(|at| *at > now)
    }

    /// How many more messages may be in flight. Those that the current receive has `taken` count even without a timeout.
    pub(super) fn slots(&self, group: Option<&str>, now: u64, taken: &[Delivery]) -> usize {
        let limits = self.options().limits;
        let per_group = limits.max_in_flight_per_group.filter(|_| !self.is_fifo());
        let Some(cap) = group.map_or(limits.max_in_flight, |_| per_group) else {
            return usize::MAX;
        };
        let occupied = self.messages.iter().filter(|message| {
            let is_taken = taken.iter().any(|delivery| delivery.name == message.name);
            (is_taken || self.is_in_flight(message, now))
                && (group.is_none() || message.limited_group() == group)
        });
        (cap as usize).saturating_sub(occupied.count() + self.occupied(group))
    }

    pub(super) fn allowance(&self, group: Option<&str>, now: u64, taken: &[Delivery]) -> usize {
        match group.is_none() && self.lacks_turn() {
            true => 0,
            false => self.slots(group, now, taken).min(self.tokens(group, now)),
        }
    }

    /// The groups of a standard queue that are at a limit.
    pub(super) fn held_groups(&self, now: u64, taken: &[Delivery]) -> Vec<Option<&str>> {
        let groups = self.fair[DEFAULT_PRIORITY].groups.iter();
        let groups = groups.map(|group| Some(group.key.as_str()));
        groups
            .filter(|group| self.allowance(*group, now, taken) == 0)
            .collect()
    }

    pub(super) fn spend_token(&mut self, group: Option<String>, now: u64) {
        let Some(rate) = rate_of(self.options().limits, group.as_deref()) else {
            return;
        };
        match self.buckets.iter_mut().find(|bucket| bucket.group == group) {
            Some(bucket) => bucket.spent += 1,
            None => self.buckets.push(Bucket {
                group,
                rate,
                since: now,
                spent: 1,
                parts: 0,
            }),
        }
    }

    /// Refunds the tokens of deliveries whose messages are still here, less what the buckets have gained since.
    pub(super) fn refund(&mut self, unread: &[&Delivery], now: u64) {
        let mut spenders: Vec<Option<String>> = vec![];
        for delivery in unread {
            if let Some(message) = self.message(delivery.name)
                && message.number == delivery.receipt.receive_number
            {
                spenders.push(None);
                spenders.extend(message.limited_group().map(|group| Some(group.to_owned())));
            }
        }
        while let Some(group) = spenders.first().cloned() {
            let tokens = spenders.iter().filter(|spender| **spender == group).count() as u64;
            spenders.retain(|spender| *spender != group);
            let Some(bucket) = self.buckets.iter_mut().find(|bucket| bucket.group == group) else {
                continue;
            };
            let gained = (now - unread[0].receipt.received_at) * u64::from(bucket.rate.count());
            let refunded = (tokens * bucket.period_ms()).saturating_sub(gained);
            let missing = bucket.missing_parts(now).saturating_sub(refunded);
            bucket.since = now;
            bucket.spent = missing.div_ceil(bucket.period_ms());
            bucket.parts = bucket.spent * bucket.period_ms() - missing;
            if let Some(group) = group {
                self.file(&group, now);
            }
        }
    }

    /// Lets a bucket lack at least so many parts.
    pub(super) fn drain_bucket(&mut self, group: Option<&str>, missing_parts: u64, now: u64) {
        let Some(rate) = rate_of(self.options().limits, group) else {
            return;
        };
        let period_ms = u64::from(rate.seconds()) * SECOND;
        let missing_parts = missing_parts.min(u64::from(rate.burst()) * period_ms);
        if missing_parts
            > self
                .bucket(group)
                .map_or(0, |bucket| bucket.missing_parts(now))
        {
            self.buckets
                .retain(|bucket| bucket.group.as_deref() != group);
            let spent = missing_parts.div_ceil(period_ms);
            self.buckets.push(Bucket {
                group: group.map(str::to_owned),
                rate,
                since: now,
                spent,
                parts: spent * period_ms - missing_parts,
            });
        }
    }

    /// Applies the limits of a new descriptor: a changed rate keeps the tokens.
    pub(super) fn follow_limits(&mut self, now: u64) {
        let options = self.options();
        for bucket in std::mem::take(&mut self.buckets) {
            if let Some(rate) = rate_of(options.limits, bucket.group.as_deref()) {
                self.buckets.push(bucket.with_rate(rate, now));
            }
        }
        self.buckets.retain(|bucket| !bucket.is_full(now));
        if !self.is_fifo() && options.deduplication_seconds.is_none() {
            self.remembered.clear();
        }
        self.file_all(now, |_, head| head.name);
    }

    /// The visible messages that the counts do not report as held.
    pub(super) fn within_limits(&self, now: u64) -> usize {
        let visible = self
            .messages
            .iter()
            .filter(|message| self.visible_at(message) <= now);
        let mut groups: Vec<_> = visible.map(Message::limited_group).collect();
        groups.sort_unstable();
        let of_groups: usize = if self.is_fifo() && self.options().limits.rate_per_group.is_some() {
            let mut ready: Vec<&str> = groups.iter().flatten().copied().collect();
            ready.dedup();
            ready.retain(|group| self.is_ready(group, now) && self.tokens(Some(group), now) > 0);
            let of_ready = ready.iter().map(|group| {
                let messages = self
                    .messages
                    .iter()
                    .filter(|message| message.message_group == *group);
                messages.count().min(self.burst(Some(group)))
            });
            of_ready.sum()
        } else {
            let of_each = groups
                .chunk_by(PartialEq::eq)
                .map(|visible| match visible[0] {
                    None => visible.len(),
                    group if self.tokens(group, now) == 0 => 0,
                    group => visible
                        .len()
                        .min(self.slots(group, now, &[]))
                        .min(self.burst(group)),
                });
            of_each.sum()
        };
        of_groups
            .min(groups.len())
            .min(self.slots(None, now, &[]))
            .min(self.tokens(None, now))
    }

    /// The queue at a time ahead of the log.
    pub fn advanced_to(&self, now: u64) -> Self {
        let mut queue = self.clone();
        queue.pass_time(now);
        queue
    }

    /// All groups, by their waiting messages.
    pub fn largest_groups(&self, now: u64) -> Vec<GroupBacklog> {
        let ids = self
            .messages
            .iter()
            .map(|message| message.message_group.as_str());
        let leased: Vec<&str> = self
            .lasting_leases(now)
            .filter_map(|lease| lease.group.as_deref())
            .collect();
        let ids: BTreeSet<&str> = ids
            .chain(leased.iter().copied())
            .filter(|id| !id.is_empty())
            .collect();
        let backlog = |id: &str| {
            let of_group = self
                .messages
                .iter()
                .filter(|message| message.message_group == id);
            let (in_flight, waiting): (Vec<_>, Vec<_>) =
                of_group.partition(|message| self.is_in_flight(message, now));
            let is_limited = self
                .messages
                .iter()
                .any(|message| message.limited_group() == Some(id));
            let rooms = [
                (
                    Limit::MaxInFlightPerGroup,
                    if is_limited {
                        self.slots(Some(id), now, &[])
                    } else {
                        usize::MAX
                    },
                ),
                (Limit::RatePerGroup, self.tokens(Some(id), now)),
                (Limit::MaxInFlight, self.slots(None, now, &[])),
                (Limit::Rate, self.tokens(None, now)),
            ];
            let leases = leased.iter().filter(|group| **group == id).count();
            GroupBacklog {
                id: id.to_owned(),
                waiting: waiting.len() as u64,
                in_flight: (in_flight.len() + leases) as u64,
                held_by: rooms
                    .into_iter()
                    .take(if self.lacks_turn() { 2 } else { 4 })
                    .find_map(|(limit, room)| (room == 0).then_some(limit)),
            }
        };
        let mut groups: Vec<GroupBacklog> = ids.into_iter().map(backlog).collect();
        groups.sort_by_key(|group| Reverse(group.waiting));
        groups
    }

    /// Whether a receive would come to a message.
    pub fn is_receivable(&self, now: u64) -> bool {
        let held = self.held_groups(now, &[]);
        let is_free = |message: &Message| {
            self.visible_at(message) <= now && !held.contains(&message.limited_group())
        };
        let has_message = match self.is_fifo() {
            true => !self.turns.is_empty(),
            false => self.messages.iter().any(is_free),
        };
        has_message
            && !self.descriptor.paused.queue
            && self.in_flight(now) < self.descriptor.in_flight_limit as usize
            && self.allowance(None, now, &[]) > 0
    }

    /// Whether retention or a backoff may hide a message by `now`, or a lease end, which a leader learns only from the next entry.
    pub fn may_hide_by(&self, now: u64) -> bool {
        let has_backoff = self.options().backoff.is_some();
        self.has_ended_lease(now)
            || self.messages.iter().any(|message| {
                let times_out =
                    self.is_in_flight(message, self.passed_to) && !self.is_in_flight(message, now);
                self.is_expired(message, now) || (has_backoff && times_out)
            })
    }
}
