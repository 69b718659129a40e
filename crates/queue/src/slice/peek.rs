//! Messages as they wait, for operators: nothing is handed out, and nothing changes.
//!
//! The lease of a removed message is listed as a message in flight, because it occupies a slot.

use crate::ids::{Name, PackedName};
use crate::limits::Limit;
use crate::messages::scheduled::Moment;
use crate::reply::Origin;
use crate::slice::{Messages, Slice};

/// The most messages or message groups that one filtered look visits. No entry is applied meanwhile.
const SCAN_MAX: usize = 4_096;

/// What a message waits for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WaitsFor {
    /// The next receive.
    Receive,
    /// Its deletion, or else the end of its visibility timeout: a consumer has it.
    Deletion,
    /// The end of its delay.
    Delay,
    /// A message before it in its message group, on a FIFO queue.
    Group,
    /// An operator, who has paused the queue or the message group.
    Resume,
    /// The end of its backoff.
    Backoff,
    /// Room under a cap, or a token of a rate.
    Limit(Limit),
}

/// What a message waits for, and the log time from which it is visible.
pub(crate) type Waiting = (WaitsFor, u64);

/// The messages that an operator looks at.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Look {
    /// Those after this place; `None` begins with the first one.
    pub after: Option<Place>,
    /// The most messages.
    pub max: usize,
    /// Only those of this message group. It is ignored on a standard queue, and with a filter.
    pub message_group: Option<String>,
    /// The kind of messages. A place is valid only with the filter that returned it.
    pub filter: PeekFilter,
}

/// The kind of messages that a look returns.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum PeekFilter {
    /// Every message.
    #[default]
    All,
    /// Messages in flight, by name.
    InFlight,
    /// The oldest message of each blocked message group of a FIFO queue.
    BlockedGroups,
    /// The first item of each outbox for the queue. Any partition may have such outboxes.
    OutboxHeads,
}

/// The result of a look.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PeekPage {
    /// The messages. With a filter there may be none although more follow.
    pub messages: Vec<Peeked>,
    /// Where the next look continues; `None` at the end.
    pub next: Option<Place>,
}

/// A message group of a FIFO queue that delivers nothing: it is paused, or its oldest message is in flight or in backoff.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BlockedGroup {
    /// Its `MessageGroupId`.
    pub id: String,
    /// Whether it or its queue is paused.
    pub paused: bool,
    /// Its messages in flight.
    pub in_flight: u64,
    /// Its other messages.
    pub waiting: u64,
}

/// The place of a message in the order of looks: by name on a standard queue; on a FIFO queue by message group,
/// that with the oldest message first. Scheduled messages come last, with the highest name as their head.
///
/// Messages come and go between two looks. One that stays is not passed over; one of a group whose oldest message
/// went may come twice.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Place {
    /// The oldest message of its group on a FIFO queue, else the message itself.
    pub head: Name,
    /// The message.
    pub name: Name,
}

/// A message that an operator looks at.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Peeked {
    /// The message, and where the next look goes on.
    pub place: Place,
    /// What it waits for.
    pub waits_for: WaitsFor,
    /// Log time at which it becomes visible, if that is still to come.
    pub visible_at: Option<u64>,
    /// How often it was received, in earlier queues too.
    pub receive_count: u32,
    /// The number of its latest receive, as in its receipt handle; 0 if it was not received.
    pub receive_number: u32,
    /// Log time of its first receive.
    pub first_received_at: Option<u64>,
    /// Log time at which its time to live ends.
    pub expires_at: Option<u64>,
    /// Log time at which it became a dead letter, or was restored as one.
    pub dead_lettered_at: Option<u64>,
    /// Set for messages that came from another queue, or were scheduled.
    pub origin: Option<Box<Origin>>,
    /// Its message group, with [`PeekFilter::BlockedGroups`].
    pub group: Option<BlockedGroup>,
    /// Whether a purge or retention has removed it while it was in flight. Only its lease remains, so it has no body.
    pub is_removed: bool,
}

impl Peeked {
    /// The name under which the log has the body.
    pub fn body(&self) -> Name {
        let origin = self.origin.as_ref();
        origin.map_or(self.place.name, |origin| origin.body)
    }
}

/// A message in a look, with the head of its group.
pub(crate) type Found = (PackedName, PackedName, Waiting);

impl Slice {
    /// The messages of a look, as they are at `now`. Without a filter it visits no more messages than it returns, and
    /// on a standard queue every message group. With a filter it visits at most [`SCAN_MAX`].
    pub fn peek(&self, look: &Look, moment: Moment) -> PeekPage {
        let now = moment.now;
        let after = look.after.and_then(|place| {
            let head = PackedName::from_name(place.head)?;
            Some((head, PackedName::from_name(place.name)?))
        });
        // No entry has the index 0.
        let after_name = after.map_or(PackedName::new(0, 0), |(_, name)| name);
        match (look.filter, &self.messages) {
            (PeekFilter::All, _) => self.peek_all(look, after, moment),
            (PeekFilter::InFlight, _) => self.peek_in_flight(after_name, look.max, now),
            (PeekFilter::BlockedGroups, Messages::Fifo(fifo)) => {
                let peeked = |(found, group)| Peeked {
                    group: Some(group),
                    ..self.peeked(found, now)
                };
                let groups = fifo.blocked(after_name, self.descriptor.paused.queue, now);
                scan(groups.map(|(head, it)| (head, it.map(peeked))), look.max)
            }
            (PeekFilter::BlockedGroups, Messages::Standard(_)) | (PeekFilter::OutboxHeads, _) => {
                PeekPage::default()
            }
        }
    }

    fn peek_in_flight(&self, after: PackedName, max: usize, now: u64) -> PeekPage {
        let mut tracked = merged(
            self.by_priority()
                .map(|messages| messages.tracked().after(after)),
        )
        .map(|(name, tracked)| {
            (
                name,
                tracked.is_in_flight(now).then_some(tracked.visible_at),
            )
        });
        let mut leases = self
            .leases_after(after, now)
            .map(|(name, lease)| (name, Some(lease.deadline)));
        let deadlines: [&mut dyn Iterator<Item = (PackedName, Option<u64>)>; 2] =
            [&mut tracked, &mut leases];
        let candidates = merged(deadlines.into_iter()).map(|(name, deadline)| {
            let found = deadline.map(|deadline| (name, name, (WaitsFor::Deletion, deadline)));
            (name, found.map(|found| self.peeked(found, now)))
        });
        scan(candidates, max)
    }

    fn peek_all(
        &self,
        look: &Look,
        after: Option<(PackedName, PackedName)>,
        moment: Moment,
    ) -> PeekPage {
        if let Some((PackedName::LAST, name)) = after {
            return self.peek_scheduled(look, name, look.max, moment);
        }
        let now = moment.now;
        let found = self.by_priority().flat_map(|messages| match messages {
            Messages::Standard(standard) => {
                let after = after.map(|(_, name)| name);
                standard.waiting(after, look.max, now)
            }
            Messages::Fifo(fifo) => match &look.message_group {
                Some(key) => fifo.waiting_in(key, after, look.max, now),
                None => fifo.waiting(after, look.max, now),
            },
        });
        let mut found: Vec<Found> = found.collect();
        // The leases of a FIFO queue have no message group.
        if look.message_group.is_none() || matches!(self.messages, Messages::Standard(_)) {
            let after_head = after.map_or(PackedName::BEFORE_ALL, |(head, _)| head);
            let leases = self.leases_after(after_head, now).take(look.max);
            found.extend(
                leases.map(|(name, lease)| (name, name, (WaitsFor::Deletion, lease.deadline))),
            );
        }
        found.sort_by_key(|(head, name, _)| (*head, *name));
        let found = found.into_iter().take(look.max);
        let mut messages: Vec<Peeked> = found.map(|it| self.peeked(it, now)).collect();
        if let Some(limit) = self.reached_limit(None, now) {
            let visible = messages
                .iter_mut()
                .filter(|message| message.waits_for == WaitsFor::Receive);
            visible.for_each(|message| message.waits_for = WaitsFor::Limit(limit));
        }
        let next = match look.max - messages.len() {
            0 => messages.last().map(|last| last.place),
            room => {
                let page = self.peek_scheduled(look, PackedName::BEFORE_ALL, room, moment);
                messages.extend(page.messages);
                page.next
            }
        };
        PeekPage { messages, next }
    }

    fn peek_scheduled(
        &self,
        look: &Look,
        after: PackedName,
        max: usize,
        moment: Moment,
    ) -> PeekPage {
        let Some(scheduled) = self.scheduled() else {
            return PeekPage::default();
        };
        let group = look.message_group.as_deref();
        let group = group.filter(|_| matches!(self.messages, Messages::Fifo(_)));
        let candidates = scheduled.after(after).map(|(name, message)| {
            let left_ms = message.due.saturating_sub(moment.on(message.clock));
            let due = moment.now.saturating_add(left_ms);
            let ttl_ms = u64::from(message.ttl_seconds) * 1_000;
            let peeked = || Peeked {
                expires_at: (ttl_ms > 0 && self.options().on_expiry.is_some())
                    .then(|| due.saturating_add(ttl_ms)),
                ..self.peeked((PackedName::LAST, name, (WaitsFor::Delay, due)), moment.now)
            };
            (
                name,
                (group.is_none() || group == scheduled.group(name)).then(peeked),
            )
        });
        let mut page = scan(candidates, max);
        if let Some(next) = &mut page.next {
            next.head = PackedName::LAST.name();
        }
        page
    }

    pub(super) fn peeked(&self, (head, name, (waits_for, visible_at)): Found, now: u64) -> Peeked {
        let messages = self.with(name);
        let tracked = messages.tracked().get(name);
        let lease = self.lease(name);
        // A lease has no receive count, which usually equals the receive number.
        let lease_number = lease.map_or(0, |lease| lease.receive_number);
        let receive_count = tracked.map_or(lease_number, |tracked| tracked.receive_count);
        let received = tracked.filter(|_| receive_count > 0);
        let transferred = messages.transferred().get(name);
        let received_before = transferred.filter(|it| it.receive_count > 0);
        Peeked {
            place: Place {
                head: head.name(),
                name: name.name(),
            },
            waits_for: match waits_for {
                WaitsFor::Receive | WaitsFor::Limit(_) if self.descriptor.paused.queue => {
                    WaitsFor::Resume
                }
                waits_for => waits_for,
            },
            visible_at: Some(visible_at).filter(|at| *at > now),
            receive_number: tracked.map_or(lease_number, |tracked| tracked.receive_number()),
            receive_count: receive_count.max(messages.received_before(name)),
            first_received_at: received_before
                .map(|it| it.first_received_at)
                .or(received.map(|it| it.first_received_at())),
            expires_at: messages.expiries().get(name),
            dead_lettered_at: dead_lettered_at(messages, name),
            origin: messages.transferred().origin(name),
            group: None,
            is_removed: lease.is_some(),
        }
    }

    /// Whether the latest receive of a message has this number and its visibility timeout lasts.
    pub fn is_held(&self, name: PackedName, receive_number: u32, now: u64) -> bool {
        if let Some(lease) = self.lease(name) {
            return lease.receive_number == receive_number && lease.deadline > now;
        }
        let tracked = self.tracked(name);
        tracked.is_some_and(|it| {
            it.receive_number() == receive_number && it.visible_at > now && !it.is_backing_off()
        })
    }
}

fn dead_lettered_at(messages: &Messages, name: PackedName) -> Option<u64> {
    messages.transferred().source(name)?;
    let transferred = messages.transferred().get(name)?;
    match messages {
        Messages::Fifo(_) => Some(transferred.stamp),
        Messages::Standard(_) if transferred.receive_count == 0 => {
            Some(transferred.first_received_at)
        }
        Messages::Standard(standard) => Some(standard.tracked().get(name)?.became_dead_letter_at()),
    }
}

/// Lists that are each ordered by name, as one.
fn merged<T>(
    lists: impl Iterator<Item = impl Iterator<Item = (PackedName, T)>>,
) -> impl Iterator<Item = (PackedName, T)> {
    let mut lists: Vec<_> = lists.map(Iterator::peekable).collect();
    std::iter::from_fn(move || {
        let heads = lists.iter_mut().filter_map(|it| Some((it.peek()?.0, it)));
        heads.min_by_key(|(name, _)| *name)?.1.next()
    })
}

/// Collects up to `max` matches from at most [`SCAN_MAX`] candidates, which are ordered by name.
fn scan(candidates: impl Iterator<Item = (PackedName, Option<Peeked>)>, max: usize) -> PeekPage {
    let mut page = PeekPage::default();
    for (visited, (name, matched)) in (1..).zip(candidates) {
        page.messages.extend(matched);
        if page.messages.len() >= max || visited == SCAN_MAX {
            let name = name.name();
            page.next = Some(Place { head: name, name });
            break;
        }
    }
    page
}
