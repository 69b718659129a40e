//! The polls of one queue that wait in this process for a permit to receive.
//!
//! No poll waits while a permit is available. A poll that is dropped passes its permit on.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::time::Duration;

use hikyaku_metadata::TenantId;
use hikyaku_queue::{PartitionId, QueueId};
use hikyaku_tasks::Mutex;
use tokio::sync::{Notify, oneshot};
use tokio::time::Instant;

use super::credit::Credit;
use super::offers::{Claim, Offer, Offers};
use crate::consumer::Consumer;

/// A poll that expires sooner is passed over, because its receive would soon have to be replaced.
const REMAINING_WAIT_MIN: Duration = Duration::from_secs(1);

/// A queue is idle when its polls have received nothing for so long.
const IDLE_AFTER: Duration = Duration::from_secs(2);

/// How long a list and its probes outlast the last poll, so that they serve the consumer's next poll.
const UNUSED_AFTER: Duration = Duration::from_secs(2);

/// The time in which a probe ends if its partition has a message, or if its leader is silent or has lost its majority.
const PROBE_REPORT_TIME: Duration = Duration::from_secs(6);

/// The waiting polls of one queue with one set of partitions.
pub struct WaitList {
    pub(super) tenant: TenantId,
    pub(super) queue: QueueId,
    pub(super) descriptor_version: u64,
    pub(super) partitions: Vec<PartitionId>,
    state: Mutex<State>,
    poll_arrived: Notify,
    /// One for each partition.
    offer_exhausted: Vec<Notify>,
    /// Ends the probes.
    pub(super) closed: Notify,
    /// Held by an expired poll while it checks that the queue is empty, so that other polls can use the result.
    pub empty_check: tokio::sync::Mutex<()>,
}

struct State {
    polls: BTreeMap<PollKey, Poll>,
    /// How many of `polls` each consumer has, so that a report does not visit every poll.
    consumers: BTreeMap<Consumer, u32>,
    next_ticket: u64,
    supply: Supply,
    /// The permits that polls hold.
    permits: usize,
    used_at: Instant,
    delivered_at: Option<Instant>,
    /// The latest time at which the leaders had no message.
    empty_at: Option<Instant>,
    /// Since when a probe has waited at every partition, without any of them ending.
    probes_idle_since: Option<Instant>,
}

/// The end of a poll's wait, and a unique number.
type PollKey = (Instant, u64);

struct Poll {
    max: u16,
    consumer: Option<Consumer>,
    sender: oneshot::Sender<Claim>,
}

/// The source of permits.
enum Supply {
    Credit(Credit),
    Offers(Offers),
}

/// A poll's place in the list. Dropping it removes the poll.
pub struct Waiting<'a> {
    list: &'a WaitList,
    key: PollKey,
    receiver: oneshot::Receiver<Claim>,
}

/// The permission to send one receive to a partition.
pub struct Permit<'a> {
    list: &'a WaitList,
    claim: Claim,
    outcome: Outcome,
}

/// How the receive of a permit ended.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    /// It returned messages.
    Delivered,
    /// The leader had no message.
    Empty,
    /// It returned an error.
    Failed,
    /// It was not sent, or was dropped.
    Cancelled,
}

impl WaitList {
    pub(super) fn new(
        tenant: TenantId,
        queue: QueueId,
        descriptor_version: u64,
        partitions: Vec<PartitionId>,
    ) -> Self {
        let supply = match partitions.len() {
            1 => Supply::Credit(Credit::default()),
            several => Supply::Offers(Offers::new(several)),
        };
        Self {
            tenant,
            queue,
            descriptor_version,
            offer_exhausted: partitions.iter().map(|_| Notify::new()).collect(),
            partitions,
            state: Mutex::new(State {
                polls: BTreeMap::new(),
                consumers: BTreeMap::new(),
                next_ticket: 0,
                supply,
                permits: 0,
                used_at: Instant::now(),
                delivered_at: None,
                empty_at: None,
                probes_idle_since: None,
            }),
            poll_arrived: Notify::new(),
            closed: Notify::new(),
            empty_check: tokio::sync::Mutex::new(()),
        }
    }

    /// Returns a permit for up to `max` messages, or else adds a poll that expires at `until`.
    pub fn join(
        &self,
        max: u16,
        until: Instant,
        consumer: Option<&Consumer>,
    ) -> Result<Permit<'_>, Waiting<'_>> {
        let mut state = self.state.lock();
        self.poll_arrived.notify_waiters();
        if let Some(claim) = self.claim(&mut state, max, &[]) {
            return Ok(self.permit(claim));
        }
        state.next_ticket += 1;
        let key = (until, state.next_ticket);
        let (sender, receiver) = oneshot::channel();
        let consumer = consumer.cloned();
        state.add_poll(
            key,
            Poll {
                max,
                consumer,
                sender,
            },
        );
        Err(Waiting {
            list: self,
            key,
            receiver,
        })
    }

    /// A permit for up to `max` messages that no waiting poll needs. It skips the offers of `excluded`.
    pub fn spare_permit(&self, max: u16, excluded: &[PartitionId]) -> Option<Permit<'_>> {
        let claim = self.claim(&mut self.state.lock(), max, excluded)?;
        Some(self.permit(claim))
    }

    /// Whether polls or their probes wait, and no poll has received a message lately.
    pub fn is_idle(&self) -> bool {
        let state = self.state.lock();
        (!state.polls.is_empty() || state.is_still_empty())
            && state
                .delivered_at
                .is_none_or(|at| at.elapsed() > IDLE_AFTER)
    }

    /// Whether the leaders had no message at some time after `start`.
    pub fn was_empty_after(&self, start: Instant) -> bool {
        let state = self.state.lock();
        state.empty_at.is_some_and(|at| at > start)
            || (state.is_still_empty() && start.elapsed() > PROBE_REPORT_TIME)
    }

    /// Records that the leaders had no message.
    pub fn note_empty(&self, at: Instant) {
        let mut state = self.state.lock();
        state.empty_at = state.empty_at.max(Some(at));
    }

    /// Records that a probe waits at every partition.
    pub(super) fn note_idle_probes(&self) {
        let mut state = self.state.lock();
        state.probes_idle_since.get_or_insert_with(Instant::now);
    }

    /// Records that a probe has ended, or could not be sent.
    pub(super) fn note_ended_probe(&self) {
        self.state.lock().probes_idle_since = None;
    }

    pub(super) fn note_use(&self) {
        self.state.lock().used_at = Instant::now();
    }

    pub(super) fn is_unused(&self) -> bool {
        let state = self.state.lock();
        state.polls.is_empty() && state.permits == 0 && state.used_at.elapsed() > UNUSED_AFTER
    }

    /// The consumers of the waiting polls, each with its number of polls.
    pub(super) fn consumers(&self) -> BTreeMap<Consumer, u32> {
        self.state.lock().consumers.clone()
    }

    /// Offers a partition's messages to at most `receives` polls. Returns whether a poll was waiting.
    pub(super) fn offer(&self, index: usize, messages: u32, receives: u32) -> bool {
        let mut state = self.state.lock();
        let has_polls = !state.polls.is_empty();
        if let Supply::Offers(offers) = &mut state.supply {
            offers.set(index, messages, receives);
        }
        self.issue_permits(&mut state);
        has_polls
    }

    /// What remains of a partition's offer.
    pub(super) fn offer_of(&self, index: usize) -> Offer {
        match &self.state.lock().supply {
            Supply::Offers(offers) => offers.get(index),
            Supply::Credit(_) => Offer::default(),
        }
    }

    /// Waits until a partition's offer is exhausted, and at most `claims_max` of its receives are in progress.
    pub(super) async fn exhausted(&self, index: usize, claims_max: usize) {
        loop {
            let offer = self.offer_of(index);
            if offer.is_exhausted() && offer.claims <= claims_max {
                return;
            }
            self.offer_exhausted[index].notified().await;
        }
    }

    /// Completes if a poll waits, or when the next poll arrives.
    pub(super) async fn polled(&self) {
        let arrived = self.poll_arrived.notified();
        let has_polls = !self.state.lock().polls.is_empty();
        if !has_polls {
            arrived.await;
        }
    }

    fn permit(&self, claim: Claim) -> Permit<'_> {
        Permit {
            list: self,
            claim,
            outcome: Outcome::Cancelled,
        }
    }

    fn claim(&self, state: &mut State, max: u16, excluded: &[PartitionId]) -> Option<Claim> {
        let claim = match &mut state.supply {
            Supply::Credit(credit) => credit.take().then_some(Claim {
                index: 0,
                messages: max,
            })?,
            Supply::Offers(offers) => {
                let claim =
                    offers.claim(max, |index| !excluded.contains(&self.partitions[index]))?;
                self.notify_if_exhausted(offers, claim.index);
                claim
            }
        };
        state.permits += 1;
        Some(claim)
    }

    fn notify_if_exhausted(&self, offers: &Offers, index: usize) {
        if offers.get(index).is_exhausted() {
            self.offer_exhausted[index].notify_one();
        }
    }

    fn issue_permits(&self, state: &mut State) {
        while let Some((key, max)) = state.next_poll()
            && let Some(claim) = self.claim(state, max, &[])
        {
            let poll = state.remove_poll(key).expect("the poll was just found");
            // A poll leaves the list before it drops its receiver.
            poll.sender.send(claim).ok();
        }
    }

    fn release(&self, claim: Claim, outcome: Outcome) {
        let state = &mut *self.state.lock();
        let now = Instant::now();
        state.permits -= 1;
        state.used_at = now;
        if outcome == Outcome::Delivered {
            state.delivered_at = Some(now);
        }
        match &mut state.supply {
            Supply::Credit(credit) => {
                credit.release();
                match outcome {
                    // An error, such as that of a deleted queue, has to reach all polls quickly too.
                    Outcome::Delivered | Outcome::Failed => credit.grow(state.polls.len()),
                    Outcome::Empty => {
                        credit.shrink();
                        state.empty_at = Some(now);
                    }
                    Outcome::Cancelled => {}
                }
            }
            Supply::Offers(offers) => {
                offers.release(claim, outcome == Outcome::Delivered);
                self.notify_if_exhausted(offers, claim.index);
            }
        }
        self.issue_permits(state);
    }
}

impl State {
    /// Whether the leaders had no message at a check, and no probe has ended since.
    ///
    /// Idle probes alone show nothing, because they may not have reached a leader.
    fn is_still_empty(&self) -> bool {
        self.probes_idle_since
            .is_some_and(|since| self.empty_at > Some(since))
    }

    fn add_poll(&mut self, key: PollKey, poll: Poll) {
        if let Some(consumer) = &poll.consumer {
            *self.consumers.entry(consumer.clone()).or_default() += 1;
        }
        self.polls.insert(key, poll);
    }

    fn remove_poll(&mut self, key: PollKey) -> Option<Poll> {
        let mut poll = self.polls.remove(&key)?;
        if let Some(consumer) = poll.consumer.take()
            && let Entry::Occupied(mut polls) = self.consumers.entry(consumer)
        {
            *polls.get_mut() -= 1;
            if *polls.get() == 0 {
                polls.remove();
            }
        }
        Some(poll)
    }

    /// The poll that gets the next permit, and its most messages.
    ///
    /// Polls are served in the order of their expiry. The credit of an empty queue goes to the poll that expires last,
    /// because otherwise each idle poll would end at the leader.
    fn next_poll(&self) -> Option<(PollKey, u16)> {
        let last = self.polls.last_key_value()?;
        let first = match self.supply {
            Supply::Offers(_) => self.polls.first_key_value(),
            Supply::Credit(_) if self.delivered_at > self.empty_at => {
                let earliest: PollKey = (Instant::now() + REMAINING_WAIT_MIN, 0);
                self.polls.range(earliest..).next()
            }
            Supply::Credit(_) => None,
        };
        let (key, poll) = first.unwrap_or(last);
        Some((*key, poll.max))
    }
}

impl<'a> Waiting<'a> {
    /// Waits for a permit. `None` when the poll has expired.
    pub async fn permit(mut self) -> Option<Permit<'a>> {
        let (until, _) = self.key;
        let claim = tokio::time::timeout_at(until, &mut self.receiver).await;
        let permit = self.list.permit(claim.ok()?.ok()?);
        (Instant::now() < until).then_some(permit)
    }
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        let mut state = self.list.state.lock();
        state.remove_poll(self.key);
        state.used_at = Instant::now();
        drop(state);
        if let Ok(claim) = self.receiver.try_recv() {
            self.list.release(claim, Outcome::Cancelled);
        }
    }
}

impl Permit<'_> {
    /// The partition to receive from.
    pub fn partition(&self) -> PartitionId {
        self.list.partitions[self.claim.index]
    }

    /// The messages that the receive can expect.
    pub fn messages(&self) -> u16 {
        self.claim.messages
    }

    /// Returns the permit after its receive.
    pub fn finish(mut self, outcome: Outcome) {
        self.outcome = outcome;
        drop(self);
    }
}

impl Drop for Permit<'_> {
    fn drop(&mut self) {
        self.list.release(self.claim, self.outcome);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn list(partitions: u32) -> WaitList {
        WaitList::new(
            TenantId::DEFAULT,
            QueueId(1),
            1,
            (0..partitions).map(PartitionId).collect(),
        )
    }

    fn waiting(list: &WaitList, seconds: u64) -> Waiting<'_> {
        let until = Instant::now() + Duration::from_secs(seconds);
        list.join(10, until, None)
            .err()
            .expect("there is no permit")
    }

    #[tokio::test(crate = "seeded", start_paused = true)]
    async fn idle_credit_goes_to_the_latest_poll_and_a_dropped_poll_passes_it_on() {
        let list = list(1);
        let [first, _second] = [(); 2].map(|()| list.spare_permit(10, &[]).unwrap());
        let [early, middle, late] = [5, 10, 20].map(|seconds| waiting(&list, seconds));
        first.finish(Outcome::Empty);
        drop(late);
        assert!(early.permit().await.is_none());
        assert!(middle.permit().await.is_some());
    }

    #[tokio::test(crate = "seeded", start_paused = true)]
    async fn a_consumer_is_counted_until_its_polls_get_a_permit_or_are_dropped() {
        let list = list(2);
        let consumer = Consumer::new([10, 0, 0, 7].into(), Some("AKIA1"), None);
        let until = Instant::now() + Duration::from_secs(20);
        let polls = [(); 3].map(|()| list.join(1, until, Some(&consumer)).err().unwrap());
        let _anonymous = waiting(&list, 30);
        assert_eq!(list.consumers(), BTreeMap::from([(consumer.clone(), 3)]));

        list.offer(0, 1, 1);
        assert_eq!(list.consumers(), BTreeMap::from([(consumer, 2)]));

        drop(polls);
        assert_eq!(list.consumers(), BTreeMap::new());
    }

    #[tokio::test(crate = "seeded", start_paused = true)]
    async fn an_offer_wakes_only_the_polls_that_it_can_serve() {
        let list = list(2);
        let [first, second, third] = [(); 3].map(|()| waiting(&list, 20));
        assert!(list.offer(1, 11, 11));
        assert_eq!(first.permit().await.unwrap().partition(), PartitionId(1));
        assert_eq!(second.permit().await.unwrap().messages(), 1);
        assert!(third.permit().await.is_none());
    }
}
