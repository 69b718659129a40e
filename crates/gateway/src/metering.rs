//! What a request is billed for, and when it is counted.
//!
//! An action notes its usage in a [`Tally`]. The pipeline records the charge as soon as the action has ended, whether or
//! not the client reads the response.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, MutexGuard, OnceLock};

use hikyaku_delivery::policy_work::Decisions;
use hikyaku_metadata::{QueueRecord, TenantId};
use hikyaku_records::{Charge, Quantities};
use hikyaku_tasks::Mutex;

/// The usage of a request in progress.
#[derive(Default)]
pub(crate) struct Tally {
    queue: OnceLock<Arc<QueueRecord>>,
    quantities: Mutex<Quantities>,
    extra_cost: AtomicUsize,
    extra_requests: AtomicUsize,
    /// The work of a request that evaluates policies repeatedly.
    pub(crate) decisions: Decisions,
}

impl Tally {
    /// Notes the queue for which the request is authorised.
    pub(crate) fn set_queue(&self, queue: &Arc<QueueRecord>) {
        self.queue.get_or_init(|| Arc::clone(queue));
    }

    /// Notes an accepted message; `bytes` is the size of its body and attributes.
    pub(crate) fn sent(&self, bytes: usize) {
        self.sent_all(std::iter::once(bytes));
    }

    /// The same for several messages.
    pub(crate) fn sent_all(&self, sizes: impl ExactSizeIterator<Item = usize>) {
        let mut quantities = lock(&self.quantities);
        quantities.messages_sent += sizes.len() as u64;
        quantities.bytes_in += sizes.sum::<usize>() as u64;
    }

    /// Notes the messages in the response, by their sizes.
    pub(crate) fn received(&self, sizes: impl ExactSizeIterator<Item = usize>) {
        let mut quantities = lock(&self.quantities);
        quantities.messages_received += sizes.len() as u64;
        quantities.bytes_out += sizes.sum::<usize>() as u64;
    }

    /// Notes successful deletes.
    pub(crate) fn deleted(&self, messages: usize) {
        lock(&self.quantities).messages_deleted += messages as u64;
    }

    /// Notes CPU time that the size of the request does not show, in the cost units of fair shares. It is not billed.
    pub(crate) fn add_cost(&self, cost: usize) {
        self.extra_cost.fetch_add(cost, Ordering::Relaxed);
    }

    /// The counter of [`Self::add_cost`], for work that adds its own cost.
    pub(crate) fn cost_counter(&self) -> &AtomicUsize {
        &self.extra_cost
    }

    /// Notes that a large batch counts as so many more requests, in its units and in its tenant's fair share.
    pub(crate) fn add_requests(&self, requests: usize) {
        self.extra_requests.fetch_add(requests, Ordering::Relaxed);
        self.add_cost(requests);
    }

    /// The sum of [`Self::add_cost`].
    pub(crate) fn extra_cost(&self) -> usize {
        self.extra_cost.load(Ordering::Relaxed)
    }

    /// The owner of the queue for which the request is authorised.
    pub(crate) fn owner(&self) -> Option<TenantId> {
        self.queue.get().map(|queue| queue.tenant)
    }

    /// How many messages were sent, received and deleted.
    pub(crate) fn messages(&self) -> [u32; 3] {
        let noted = *lock(&self.quantities);
        [
            noted.messages_sent,
            noted.messages_received,
            noted.messages_deleted,
        ]
        .map(|count| count as u32)
    }

    /// The charge for the queue's owner, as at AWS, or else for the caller. `None` if the caller is anonymous, too.
    pub(crate) fn into_charge(self, caller: TenantId, action: &'static str) -> Option<Charge> {
        let queue = self.queue.into_inner();
        let tenant = queue.as_ref().map_or(caller, |queue| queue.tenant);
        (tenant != TenantId::NONE).then(|| Charge {
            tenant,
            queue,
            action,
            extra_requests: self.extra_requests.load(Ordering::Relaxed) as u64,
            quantities: *lock(&self.quantities),
        })
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_anonymous_request_without_a_queue_is_not_billed() {
        let charge = Tally::default().into_charge(TenantId::NONE, "SendMessage");
        assert!(charge.is_none());
    }
}
