//! Receives that wait for messages, parked at the leader.
//!
//! A waiting poll costs no log entry. When its queue has something, the poll is granted: its receive is
//! proposed. Polls of a queue are granted in the order of their arrival, at first one at a time. While grants
//! find messages the number doubles, and it falls to one when a grant finds none. So many polls of a slow
//! queue do not fill the log with empty receives.
//!
//! Probes, of queues on several partitions, wait here too. They are notified instead of granted, and do not
//! count in that number.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use hikyaku_metadata::TenantId;
use hikyaku_queue::QueueId;
use tokio::time::Instant;

use super::call::Call;

/// Most grants of one queue that may be under way.
const WINDOW_MAX: usize = 256;

/// How many of a queue's latest polls a new probe searches for the probe that it replaces.
const REPLACED_SEARCH_MAX: usize = 64;

/// All parked polls of a partition.
#[derive(Default)]
pub struct LongPolls {
    queues: BTreeMap<QueueId, QueuePolls>,
    /// When the wait of each poll ends.
    ends: BTreeSet<(Instant, QueueId, u64)>,
    /// The log times at which queues with parked polls may have something.
    deadlines: BTreeSet<(u64, QueueId)>,
    /// How many polls of each tenant wait. Zeros stay until [`LongPolls::remove_abandoned`].
    tenants: BTreeMap<TenantId, usize>,
    next_ticket: u64,
}

struct QueuePolls {
    owner: TenantId,
    polls: VecDeque<(u64, Call)>,
    granting: usize,
    window: usize,
    /// Log time at which the queue may next have something.
    deadline: Option<u64>,
    /// Log time at which other polls are notified, if the messages are still there.
    again: Option<u64>,
    /// The earlier of the two.
    looked_at: Option<u64>,
}

impl QueuePolls {
    fn new(owner: TenantId) -> Self {
        Self {
            owner,
            // Most queues have one or two polls here, and the default capacity is four.
            polls: VecDeque::with_capacity(2),
            granting: 0,
            window: 1,
            deadline: None,
            again: None,
            looked_at: None,
        }
    }
}

impl LongPolls {
    /// Parks a poll behind the others of its queue. One whose grant found nothing goes before them, since it
    /// came first.
    pub fn park(&mut self, mut call: Call, owner: TenantId, until: Instant) {
        self.next_ticket += 1;
        let ticket = self.next_ticket;
        let queue = call.command.queue;
        self.ends.insert((until, queue, ticket));
        let parked = self.queues.entry(queue);
        let parked = parked.or_insert_with(|| QueuePolls::new(owner));
        if parked.owner != owner {
            // The catalogue has learned of the queue since its first poll.
            *self.tenants.entry(parked.owner).or_default() -= parked.polls.len();
            *self.tenants.entry(owner).or_default() += parked.polls.len();
            parked.owner = owner;
        }
        *self.tenants.entry(owner).or_default() += 1;
        let polls = &mut parked.polls;
        if std::mem::take(&mut call.granted) {
            polls.push_front((ticket, call));
        } else {
            polls.push_back((ticket, call));
        }
    }

    /// Whether polls of this queue wait or are being granted.
    pub fn has_queue(&self, queue: QueueId) -> bool {
        self.queues.contains_key(&queue)
    }

    /// Whether polls of this queue wait, apart from those being granted.
    pub fn has_waiting(&self, queue: QueueId) -> bool {
        self.waiting(queue) > 0
    }

    /// How many polls of this queue wait, apart from those being granted.
    pub fn waiting(&self, queue: QueueId) -> usize {
        self.queues
            .get(&queue)
            .map_or(0, |parked| parked.polls.len())
    }

    /// How many grants of this queue are under way.
    pub fn granting(&self, queue: QueueId) -> usize {
        self.queues.get(&queue).map_or(0, |parked| parked.granting)
    }

    /// How many polls wait.
    pub fn len(&self) -> usize {
        self.ends.len()
    }

    /// How many polls of a tenant wait.
    pub fn len_of(&self, tenant: TenantId) -> usize {
        self.tenants.get(&tenant).copied().unwrap_or(0)
    }

    /// The next poll of a queue, unless it is a probe.
    pub fn next_receive(&self, queue: QueueId) -> Option<&Call> {
        let polls = self.queues.get(&queue).map(|parked| &parked.polls);
        let next = polls.and_then(VecDeque::front);
        next.map(|(_, call)| call).filter(|call| !call.is_probe())
    }

    /// Takes the next poll of a queue to grant, if another grant is allowed now. Polls whose client has gone
    /// are dropped.
    pub fn grant(&mut self, queue: QueueId) -> Option<Call> {
        let parked = self.queues.get_mut(&queue)?;
        if parked.granting >= parked.window {
            return None;
        }
        while let Some((ticket, mut call)) = parked.polls.pop_front() {
            let until = call
                .wait_until
                .expect("a parked poll waits until some time");
            self.ends.remove(&(until, queue, ticket));
            *self.tenants.entry(parked.owner).or_default() -= 1;
            if !call.is_abandoned() {
                parked.granting += 1;
                call.granted = true;
                return Some(call);
            }
        }
        None
    }

    /// A grant of this queue was applied, or failed.
    pub fn granted(&mut self, queue: QueueId, found: bool) {
        let Some(parked) = self.queues.get_mut(&queue) else {
            return;
        };
        parked.granting = parked.granting.saturating_sub(1);
        parked.window = if found {
            (parked.window * 2).min(WINDOW_MAX)
        } else {
            1
        };
    }

    /// A granted poll was a probe, and has its answer.
    pub fn notified(&mut self, queue: QueueId) {
        if let Some(parked) = self.queues.get_mut(&queue) {
            parked.granting = parked.granting.saturating_sub(1);
        }
    }

    /// Makes the queue due again at this log time, whatever its deadline.
    pub fn notify_again(&mut self, queue: QueueId, at_ms: u64) {
        if let Some(parked) = self.queues.get_mut(&queue) {
            parked.again = Some(at_ms);
            let deadline = parked.deadline;
            self.set_deadline(queue, deadline);
        }
    }

    /// Sets the log time at which the queue may next have something.
    pub fn set_deadline(&mut self, queue: QueueId, deadline: Option<u64>) {
        let Some(parked) = self.queues.get_mut(&queue) else {
            return;
        };
        if let Some(before) = parked.looked_at.take() {
            self.deadlines.remove(&(before, queue));
        }
        parked.deadline = deadline;
        parked.looked_at = parked.again.into_iter().chain(deadline).min();
        if let Some(at) = parked.looked_at {
            self.deadlines.insert((at, queue));
        }
    }

    fn forget_deadlines(&mut self, queue: QueueId) {
        if let Some(parked) = self.queues.get_mut(&queue) {
            parked.again = None;
        }
        self.set_deadline(queue, None);
    }

    /// The earliest log time at which a queue may have something.
    pub fn next_deadline(&self) -> Option<u64> {
        self.deadlines.first().map(|(deadline, _)| *deadline)
    }

    /// Takes the queues whose time has come.
    pub fn take_due(&mut self, now_ms: u64) -> Vec<QueueId> {
        let mut due = Vec::new();
        while let Some((deadline, queue)) = self.deadlines.first().copied() {
            if deadline > now_ms {
                break;
            }
            self.forget_deadlines(queue);
            due.push(queue);
        }
        due
    }

    /// When the next wait ends.
    pub fn next_expiry(&self) -> Option<Instant> {
        self.ends.first().map(|(end, _, _)| *end)
    }

    /// Takes out the polls whose wait is over.
    pub fn take_expired(&mut self, now: Instant) -> Vec<Call> {
        let mut ended = Vec::new();
        while let Some((end, queue, ticket)) = self.ends.first().copied() {
            if end > now {
                break;
            }
            self.ends.pop_first();
            ended.extend(self.take(queue, ticket));
        }
        ended
    }

    fn take(&mut self, queue: QueueId, ticket: u64) -> Option<Call> {
        let parked = self.queues.get_mut(&queue)?;
        // Waits are of similar length, so the poll is nearly always at the front.
        let position = parked
            .polls
            .iter()
            .position(|(candidate, _)| *candidate == ticket)?;
        *self.tenants.entry(parked.owner).or_default() -= 1;
        parked.polls.remove(position).map(|(_, call)| call)
    }

    /// Takes out all polls of a queue.
    pub fn take_all(&mut self, queue: QueueId) -> Vec<Call> {
        self.forget_deadlines(queue);
        let Some(parked) = self.queues.get_mut(&queue) else {
            return Vec::new();
        };
        let polls = std::mem::take(&mut parked.polls);
        *self.tenants.entry(parked.owner).or_default() -= polls.len();
        for (ticket, call) in &polls {
            let until = call
                .wait_until
                .expect("a parked poll waits until some time");
            self.ends.remove(&(until, queue, *ticket));
        }
        polls.into_iter().map(|(_, call)| call).collect()
    }

    /// Drops the latest abandoned poll of a queue. A probe that was replaced must get no share of the messages.
    pub fn remove_replaced(&mut self, queue: QueueId) {
        let Some(parked) = self.queues.get(&queue) else {
            return;
        };
        let mut latest = parked.polls.iter().rev().take(REPLACED_SEARCH_MAX);
        let Some(&(ticket, _)) = latest.find(|(_, call)| call.is_abandoned()) else {
            return;
        };
        if let Some(until) = self.take(queue, ticket).and_then(|call| call.wait_until) {
            self.ends.remove(&(until, queue, ticket));
        }
    }

    /// Drops polls whose client has gone, and queues without polls.
    pub fn remove_abandoned(&mut self) {
        for (queue, parked) in &mut self.queues {
            parked.polls.retain(|(ticket, call)| {
                let until = call
                    .wait_until
                    .expect("a parked poll waits until some time");
                let kept = !call.is_abandoned();
                if !kept {
                    self.ends.remove(&(until, *queue, *ticket));
                    *self.tenants.entry(parked.owner).or_default() -= 1;
                }
                kept
            });
        }
        self.tenants.retain(|_, polls| *polls > 0);
        let idle: Vec<QueueId> = self
            .queues
            .iter()
            .filter(|(_, parked)| parked.polls.is_empty() && parked.granting == 0)
            .map(|(queue, _)| *queue)
            .collect();
        for queue in idle {
            self.forget_deadlines(queue);
            self.queues.remove(&queue);
        }
    }

    /// Takes out all polls: this node leads no longer.
    pub fn drain(&mut self) -> Vec<Call> {
        let queues = std::mem::take(&mut self.queues);
        self.ends.clear();
        self.tenants.clear();
        self.deadlines.clear();
        queues
            .into_values()
            .flat_map(|parked| parked.polls)
            .map(|(_, call)| call)
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::super::call::{Answered, SubmitError};
    use super::*;
    use hikyaku_queue::{Command, Operation, RequestId};
    use std::time::Duration;
    use tokio::sync::oneshot;

    const QUEUE: QueueId = QueueId(1);
    const OWNER: TenantId = TenantId::DEFAULT;

    fn poll(
        number: u128,
        until: Instant,
    ) -> (Call, oneshot::Receiver<Result<Answered, SubmitError>>) {
        let (answer, waiting) = oneshot::channel();
        let command = Command {
            request_id: RequestId(number),
            not_after: 1,
            queue: QUEUE,
            descriptor_version: 1,
            operation: Operation::Housekeep,
        };
        (
            Call {
                command,
                bodies: Vec::new(),
                wait_until: Some(until),
                consumer: None,
                forced: false,
                granted: false,
                weight: 1,
                reservations: Vec::new(),
                answer: Some(answer),
            },
            waiting,
        )
    }

    #[tokio::test(crate = "seeded")]
    async fn grants_in_order_of_arrival_through_a_window_that_doubles() {
        let until = Instant::now() + Duration::from_secs(20);
        let mut long_polls = LongPolls::default();
        let mut clients = Vec::new();
        for number in 0..8 {
            let (call, client) = poll(number, until);
            long_polls.park(call, OWNER, until);
            clients.push(client);
        }
        let first = long_polls.grant(QUEUE).expect("one grant is open");
        assert_eq!(first.command.request_id, RequestId(0));
        assert!(long_polls.grant(QUEUE).is_none());
        long_polls.granted(QUEUE, true);
        let numbers: Vec<u128> = std::iter::from_fn(|| long_polls.grant(QUEUE))
            .map(|call| call.command.request_id.0)
            .collect();
        assert_eq!(numbers, [1, 2]);
        long_polls.granted(QUEUE, false);
        long_polls.granted(QUEUE, false);
        assert!(long_polls.grant(QUEUE).is_some());
        assert!(long_polls.grant(QUEUE).is_none());
    }

    #[tokio::test(crate = "seeded")]
    async fn skips_polls_whose_client_has_gone() {
        let until = Instant::now() + Duration::from_secs(20);
        let mut long_polls = LongPolls::default();
        let (call, client) = poll(1, until);
        long_polls.park(call, OWNER, until);
        drop(client);
        assert!(long_polls.grant(QUEUE).is_none());
        long_polls.remove_abandoned();
        assert!(!long_polls.has_queue(QUEUE));
    }

    #[tokio::test(crate = "seeded")]
    async fn forgets_polls_whose_client_has_gone() {
        let until = Instant::now() + Duration::from_secs(20);
        let mut long_polls = LongPolls::default();
        let ((gone, client), (waiting, _client)) = (poll(1, until), poll(2, until));
        long_polls.park(gone, OWNER, until);
        long_polls.park(waiting, OWNER, until);
        drop(client);
        long_polls.remove_abandoned();
        assert_eq!(long_polls.len(), 1);
        let granted = long_polls.grant(QUEUE).expect("one still waits");
        assert_eq!(granted.command.request_id, RequestId(2));
    }

    #[tokio::test(crate = "seeded")]
    async fn only_an_abandoned_poll_is_replaced() {
        let until = Instant::now() + Duration::from_secs(20);
        let mut long_polls = LongPolls::default();
        let (abandoned, _) = poll(1, until);
        let (waiting, _client) = poll(2, until);
        long_polls.park(abandoned, OWNER, until);
        long_polls.park(waiting, OWNER, until);
        for _ in 0..2 {
            long_polls.remove_replaced(QUEUE);
            assert_eq!((long_polls.len(), long_polls.len_of(OWNER)), (1, 1));
        }
        assert!(long_polls.grant(QUEUE).is_some());
    }

    #[tokio::test(crate = "seeded")]
    async fn who_was_notified_is_notified_again_whatever_the_deadline() {
        let until = Instant::now() + Duration::from_secs(20);
        let mut long_polls = LongPolls::default();
        let (call, _client) = poll(1, until);
        long_polls.park(call, OWNER, until);
        long_polls.notify_again(QUEUE, 120);
        long_polls.set_deadline(QUEUE, None);
        assert_eq!(long_polls.next_deadline(), Some(120));
        long_polls.set_deadline(QUEUE, Some(50));
        assert_eq!(long_polls.take_due(119), [QUEUE], "the deadline came first");
        long_polls.notify_again(QUEUE, 120);
        assert_eq!(long_polls.take_due(119), []);
        assert_eq!(long_polls.take_due(120), [QUEUE]);
        assert_eq!(long_polls.next_deadline(), None);
    }

    #[tokio::test(crate = "seeded")]
    async fn a_tenant_is_counted_for_its_polls_until_they_leave() {
        let now = Instant::now();
        let mut long_polls = LongPolls::default();
        let mut clients = Vec::new();
        for (seconds, owner) in [(9, TenantId::NONE), (0, OWNER), (9, OWNER), (9, OWNER)] {
            let until = now + Duration::from_secs(seconds);
            let (call, client) = poll(1, until);
            long_polls.park(call, owner, until);
            clients.push(client);
        }
        assert_eq!(long_polls.len_of(TenantId::NONE), 0);
        assert_eq!(long_polls.len_of(OWNER), 4);
        long_polls.grant(QUEUE);
        assert_eq!(long_polls.len_of(OWNER), 3);
        long_polls.take_expired(now);
        assert_eq!(long_polls.len_of(OWNER), 2);
        clients.pop();
        long_polls.remove_abandoned();
        assert_eq!(long_polls.len_of(OWNER), 1);
        long_polls.take_all(QUEUE);
        assert_eq!(long_polls.len_of(OWNER), 0);
    }

    #[tokio::test(crate = "seeded")]
    async fn a_wait_expires_once() {
        let until = Instant::now();
        let mut long_polls = LongPolls::default();
        let (call, _client) = poll(1, until);
        long_polls.park(call, OWNER, until);
        assert_eq!(long_polls.take_expired(until).len(), 1);
        assert_eq!(long_polls.take_expired(until).len(), 0);
        assert_eq!(long_polls.len(), 0);
    }
}
