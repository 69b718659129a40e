//! One replay in one slice: a cursor in its history.
//!
//! New messages follow a subscription's replay, in order and each once. While the replay is far behind, publishes skip the
//! subscription, and the replay finds them in the history. Once it has caught up with what its leader saw, it fixes its end.
//! Later publishes are held, and are appended after its last step. So it ends however fast messages are published.
//!
//! The publishes that have skipped a subscription are *withheld* until its replay copies them. They outlast the replay's
//! order: the next order copies them too, and without one the replay goes on with them alone.

use crate::coded::fields;
use crate::held_time::HeldOutage;
use crate::ids::PackedName;
use crate::messages::history::{History, Span};
use crate::replay::{ReplayItem, ReplayOrder, ReplayPage, ReplayState};

/// The most publishes that are held. With more, the replay has to catch up again.
const HELD_MAX: usize = 2_000;
/// An upper bound for counts, far from an overflow.
const COUNT_LIMIT: u64 = 1 << 62;

/// See the module.
#[derive(Debug, Clone)]
pub(crate) struct Replay {
    pub order: ReplayOrder,
    pub state: ReplayState,
    /// The last name that it has passed.
    pub cursor: PackedName,
    /// The last name that it is to pass; `None` while it follows the end of the history.
    pub end: Option<PackedName>,
    /// Messages with higher names were withheld, by this order or by one that it has replaced.
    pub last_before_order: PackedName,
    /// Publishes after `end`.
    pub held: Vec<ReplayItem>,
    pub copied: u64,
    pub remaining: u64,
}

impl Replay {
    pub fn start(order: ReplayOrder, history: &History, outage: Option<HeldOutage>) -> Self {
        let mut span = history.span(order.from_ms, order.until_ms.unwrap_or(u64::MAX));
        if let Some(outage) = outage {
            // The stamps of the messages that were sent during the hold do not include the outage yet.
            let held = history.span(order.from_ms.saturating_sub(outage.length_ms), u64::MAX);
            let before_hold = history.last_before(outage.first_index);
            span.after = span.after.min(held.after.max(before_hold));
        }
        let is_empty = span.after >= span.through;
        Self {
            order,
            state: match is_empty {
                true => ReplayState::Completed,
                false => ReplayState::Running,
            },
            cursor: span.after,
            end: (order.target.is_some() || order.until_ms.is_some()).then_some(span.through),
            last_before_order: history.last(),
            held: Vec::new(),
            copied: 0,
            remaining: history.count(span),
        }
    }

    /// Whether the order is the one that started it.
    pub fn is_started_by(&self, order: &ReplayOrder) -> bool {
        let is_removed = self.order.target.is_none() && self.order.is_cancelled;
        self.order.started_ms == order.started_ms && !is_removed
    }

    /// The name after which its subscription still lacks withheld messages; `None` if it lacks none.
    pub fn withheld_after(&self, history: &History) -> Option<PackedName> {
        let after = self.cursor.max(self.last_before_order);
        let last = match self.order.until_ms {
            Some(_) => self.end?,
            None => history.last(),
        };
        (self.is_running() && self.order.target.is_none() && after < last).then_some(after)
    }

    /// Makes a replay that has just started also copy the messages that an earlier one has withheld.
    pub fn include_withheld(&mut self, after: PackedName, history: &History) {
        self.cursor = match self.is_running() {
            true => self.cursor.min(after),
            false => after,
        };
        self.state = ReplayState::Running;
        self.last_before_order = after;
        self.end = self.order.until_ms.map(|_| history.last());
        self.remaining = history.count(Span {
            after: self.cursor,
            through: history.last(),
        });
    }

    /// What remains of it once its order is removed: a replay of only the withheld messages, if there are any.
    pub fn without_order(self, history: &History) -> Option<Self> {
        let after = self.withheld_after(history)?;
        if self.order.is_cancelled {
            return Some(self);
        }
        let mut rest = Self {
            order: ReplayOrder {
                until_ms: None,
                is_cancelled: true,
                ..self.order
            },
            cursor: after,
            held: Vec::new(),
            ..self
        };
        rest.include_withheld(after, history);
        Some(rest)
    }

    pub fn is_running(&self) -> bool {
        self.state == ReplayState::Running
    }

    /// Ends it, if it is running.
    pub fn stop(&mut self, state: ReplayState) {
        if self.is_running() {
            self.state = state;
            self.held = Vec::new();
        }
    }

    /// Whether its subscription gets published messages at once.
    pub fn is_live(&self) -> bool {
        !self.is_running() && self.order.until_ms.is_none()
    }

    /// Takes a published message for a subscription that is not live.
    pub fn defer(&mut self, item: ReplayItem) {
        if !self.is_running() || self.order.until_ms.is_some() {
            return;
        }
        match self.end {
            None => self.remaining += 1,
            Some(_) if self.held.len() < HELD_MAX => self.held.push(item),
            Some(_) => {
                self.remaining += std::mem::take(&mut self.held).len() as u64 + 1;
                self.end = None;
            }
        }
    }

    /// Lets a subscription's replay find the next messages in the history, because their publish has no routes for it.
    /// `last` is the name before them.
    pub fn resume_after(&mut self, last: PackedName, messages: usize) {
        if self.order.target.is_some() || self.order.until_ms.is_some() {
            return;
        }
        match self.state {
            ReplayState::Running => {}
            ReplayState::Completed => (self.state, self.cursor) = (ReplayState::Running, last),
            ReplayState::Cancelled | ReplayState::Failed => return,
        }
        self.remaining += (std::mem::take(&mut self.held).len() + messages) as u64;
        self.end = None;
    }

    /// The names that it has yet to pass.
    pub fn ahead(&self, history: &History) -> impl Iterator<Item = PackedName> {
        let end = self.end.unwrap_or(PackedName::LAST);
        history.after(self.cursor).take_while(move |it| *it <= end)
    }

    pub fn page(&self, history: &History, max: usize, has_stepped: bool) -> ReplayPage {
        let mut ahead = self.ahead(history);
        ReplayPage {
            order: self.order,
            after: self.cursor.name(),
            stepped_times_ms: history
                .stamps_after(self.cursor)
                .take(if has_stepped { max } else { 0 })
                .collect(),
            last_before_order: self.last_before_order.name(),
            oldest_ms: history.oldest(),
            names: ahead.by_ref().take(max).map(PackedName::name).collect(),
            is_last: ahead.next().is_none(),
        }
    }

    /// Estimated memory, in bytes.
    pub fn bytes(&self) -> usize {
        size_of::<Self>() + self.held.len() * size_of::<ReplayItem>()
    }

    pub fn check(&self) -> Result<(), &'static str> {
        let is_possible = self.copied.max(self.remaining) < COUNT_LIMIT;
        is_possible
            .then_some(())
            .ok_or("replayed messages are counted one by one")
    }
}

fields! { Replay { order, state, cursor, end, last_before_order, held, copied, remaining } }
