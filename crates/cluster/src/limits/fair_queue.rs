//! The admission queue: while several tenants are active, a request waits for its turn from the [`Scheduler`].
//!
//! A turn is never held while the gateway waits for the client, so a slow client delays no one. It lapses if the request
//! takes long, so that a long poll, an election or a slow partition does not keep other requests waiting.
//!
//! The [`Window`] decides how many requests have a turn at once. A queue of background work keeps the smallest window.

use std::future::Future;
use std::pin::Pin;
use std::sync::{Arc, MutexGuard};
use std::time::Duration;

use hikyaku_metadata::TenantId;
use hikyaku_tasks::Mutex;
use tokio::runtime::Handle;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, timeout};

use super::activity::Activity;
use super::scheduler::{BYTES_PER_COST, Entitlement, Grant, Scheduler, WIDE_FACTOR, Work};
use super::window::{Usage, Window, Write};

/// How long a request waits for a turn before it is throttled: well below the read timeouts of the AWS SDKs.
pub(super) const WAIT_MAX: Duration = Duration::from_secs(10);

/// The least time that a turn lasts, apart from the time for its cost.
const TURN: Duration = Duration::from_millis(20);

/// The same for a long poll, which is probably parked by then.
const POLL_TURN: Duration = Duration::from_millis(2);

/// A turn lasts a millisecond longer for each unit of its cost, up to this.
const TURN_EXTENSION_MAX: Duration = Duration::from_millis(250);

/// The delay of a throttling error. It slows a client that retries at once, since each rejection costs a signature check.
const THROTTLING_DELAY: Duration = Duration::from_millis(50);

/// The admission queue of a gateway's requests, or of a node's background work.
pub struct FairQueue(Mutex<State>);

struct State {
    scheduler: Scheduler<oneshot::Sender<Grant>>,
    activity: Activity,
    /// The tenants that write steadily anywhere in the cluster.
    steady: Activity,
    waiting: usize,
    waited: Duration,
    window: Window,
}

/// The turn of one request. It is empty until it is taken, and stays empty while only one tenant is active.
#[derive(Default)]
pub struct Turn(Mutex<Option<Taken>>);

/// A request would wait too long for its turn, and is to be throttled.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the tenant is above its fair share")]
pub struct NoTurn;

struct Taken {
    queue: Arc<FairQueue>,
    tenant: TenantId,
    work: Work,
    /// `None` once the turn has lapsed.
    grant: Option<Grant>,
    response_bytes: usize,
}

/// A request in the queue. Dropping it removes the request, or releases a grant that it has not seen.
struct Waiting<'a> {
    queue: &'a FairQueue,
    tenant: TenantId,
    ticket: u64,
    since: Instant,
    granted: oneshot::Receiver<Grant>,
}

enum Arrival<'a> {
    Started(Grant),
    Waiting(Waiting<'a>),
}

impl State {
    /// Unverified requests never get the wide entitlement.
    fn is_wide(&self, tenant: TenantId, now: Instant) -> bool {
        tenant != TenantId::NONE && !self.steady.has_other_than(tenant, now)
    }

    /// Passes the window's size to the scheduler.
    fn resize(&mut self) {
        self.scheduler.resize_window(self.window.extra_slots());
        self.dispatch();
    }

    /// Starts as many waiting requests as there is room for.
    fn dispatch(&mut self) {
        while let Some((waiter, grant)) = self.scheduler.start_next() {
            if let Err(grant) = waiter.send(grant) {
                self.scheduler.release(grant);
            }
        }
    }
}

impl Default for FairQueue {
    /// An empty queue, sized for the current runtime.
    fn default() -> Self {
        let threads = Handle::try_current().map_or(1, |it| it.metrics().num_workers());
        Self(Mutex::new(State {
            scheduler: Scheduler::new(threads),
            activity: Activity::default(),
            steady: Activity::default(),
            waiting: 0,
            waited: Duration::ZERO,
            window: Window::new(Instant::now()),
        }))
    }
}

impl FairQueue {
    /// The number of waiting requests, and the time that all earlier ones have waited.
    pub fn waits(&self) -> (usize, Duration) {
        let state = self.state();
        (state.waiting, state.waited)
    }

    /// Counts a tenant as active.
    pub fn note_activity(&self, tenant: TenantId) {
        self.state().activity.note(tenant, Instant::now());
    }

    /// Keeps queues short for a tenant that writes steadily, through this process or another.
    pub fn note_steady(&self, tenant: TenantId) {
        let now = Instant::now();
        let mut state = self.state();
        state.activity.note(tenant, now);
        state.steady.note(tenant, now);
    }

    /// Acts on a tenant that is delayed anywhere in the cluster, if the window is full of other tenants' requests.
    pub(super) fn yield_to(&self, delayed: TenantId) {
        let mut state = self.state();
        if state.scheduler.only_others_lack_slots(delayed) {
            state.window.note_delay(Instant::now());
        }
    }

    /// Delays a throttling error while several tenants are active.
    pub async fn delay_throttled(&self) {
        if self.state().activity.is_contended(Instant::now()) {
            Box::pin(sleep(THROTTLING_DELAY)).await;
        }
    }

    /// The slots that are in use, and the most that can be.
    pub(super) fn slots(&self) -> (u64, u64) {
        self.state().scheduler.slots()
    }

    pub(super) fn is_only_waiting_tenant(&self, tenant: TenantId) -> bool {
        self.state().scheduler.is_only_waiting_tenant(tenant)
    }

    pub(super) fn enlarge_waiting_jobs(&self, tenant: TenantId, parts: u64) {
        self.state().scheduler.enlarge_waiting_jobs(tenant, parts);
    }

    /// Adapts the window to the latency of a write. Returns whether requests were waiting for slots.
    pub(super) fn adapt_window(&self, tenant: TenantId, mut write: Write, now: Instant) -> bool {
        let mut state = self.state();
        if !state.activity.is_contended(now) {
            return false;
        }
        if state.is_wide(tenant, now) {
            write.slots /= f64::from(WIDE_FACTOR);
        }
        write.unqueued_latency = write
            .unqueued_latency
            .mul_f64(state.window.target_fraction(now));
        let (slots, _) = state.scheduler.slots();
        let is_full = state.scheduler.lacks_slots();
        state.window.adapt(write, Usage { slots, is_full });
        state.resize();
        is_full
    }

    /// `None` while only one tenant is active.
    fn arrive(
        &self,
        tenant: TenantId,
        weight: impl FnOnce() -> u32,
        work: Work,
    ) -> Option<Arrival<'_>> {
        let now = Instant::now();
        let mut state = self.state();
        // An unverified request may be from the only active tenant.
        if tenant != TenantId::NONE {
            state.activity.note(tenant, now);
        }
        if !state.activity.is_contended(now) {
            return None;
        }
        state.window.remove_unused_slots(now);
        state.resize();
        let entitlement = Entitlement {
            weight: weight(),
            is_wide: state.is_wide(tenant, now),
        };
        Some(self.start_or_enqueue(&mut state, tenant, entitlement, work))
    }

    fn start_or_enqueue(
        &self,
        state: &mut State,
        tenant: TenantId,
        entitlement: Entitlement,
        work: Work,
    ) -> Arrival<'_> {
        if let Some(grant) = state.scheduler.try_start(tenant, entitlement, work) {
            return Arrival::Started(grant);
        }
        let (waiter, granted) = oneshot::channel();
        let ticket = state.scheduler.enqueue(tenant, work, waiter);
        state.waiting += 1;
        state.dispatch();
        Arrival::Waiting(Waiting {
            queue: self,
            tenant,
            ticket,
            since: Instant::now(),
            granted,
        })
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock()
    }
}

impl Turn {
    /// Ends an earlier turn and waits for a new one. Fails if that takes too long.
    /// [`TenantId::NONE`] stands for all requests whose tenant is not known.
    pub async fn take(
        &self,
        queue: &Arc<FairQueue>,
        tenant: TenantId,
        weight: impl FnOnce() -> u32,
        work: Work,
    ) -> Result<(), NoTurn> {
        self.end(0);
        let grant = match queue.arrive(tenant, weight, work) {
            None => return Ok(()),
            Some(Arrival::Started(grant)) => grant,
            Some(Arrival::Waiting(mut waiting)) => {
                // Boxed, so that the futures of other requests do not grow by a timer.
                let granted = Box::pin(timeout(WAIT_MAX, &mut waiting.granted)).await;
                let grant = granted.ok().and_then(Result::ok);
                grant.ok_or(NoTurn)?
            }
        };
        self.hold(queue, grant);
        Ok(())
    }

    /// Waits for a turn however long that takes, whether or not the queue has seen another tenant. Returns whether it had
    /// to wait.
    pub(super) async fn wait(
        &self,
        queue: &Arc<FairQueue>,
        tenant: TenantId,
        weight: u32,
        work: Work,
    ) -> bool {
        let entitlement = Entitlement {
            weight,
            is_wide: false,
        };
        let arrival = queue.start_or_enqueue(&mut queue.state(), tenant, entitlement, work);
        let has_waited = matches!(arrival, Arrival::Waiting(_));
        let grant = match arrival {
            Arrival::Started(grant) => grant,
            Arrival::Waiting(mut waiting) => {
                let granted = (&mut waiting.granted).await;
                granted.expect("a request stays in the queue until it starts")
            }
        };
        self.hold(queue, grant);
        has_waited
    }

    fn hold(&self, queue: &Arc<FairQueue>, grant: Grant) {
        *self.taken() = Some(Taken {
            queue: Arc::clone(queue),
            tenant: grant.tenant,
            work: grant.work,
            grant: Some(grant),
            response_bytes: 0,
        });
    }

    /// Whether a turn was taken and has not ended.
    pub fn is_taken(&self) -> bool {
        self.taken().is_some()
    }

    /// Runs a request, and lets its turn lapse if it takes long.
    pub async fn run<F: Future>(&self, mut request: Pin<&mut F>) -> F::Output {
        if let Some(cost) = self.cost() {
            let lapsed = Box::pin(async {
                if self.cost().is_none() {
                    // The request has let its turn lapse before it began to wait.
                    std::future::pending::<()>().await;
                }
                sleep(TURN + time_for_cost(cost) + self.extension()).await;
            });
            tokio::select! {
                biased;
                output = request.as_mut() => return output,
                () = lapsed => self.lapse(),
            }
        }
        request.await
    }

    /// Lets the turn of a long poll lapse once the poll is probably parked.
    pub async fn lapse_when_parked(&self) {
        let Some(cost) = self.cost() else {
            return;
        };
        // A wide window has room for more small polls than can arrive in that time, so a timer would limit nothing.
        if cost > 1 || !self.is_wide() {
            Box::pin(sleep(POLL_TURN + time_for_cost(cost))).await;
        }
        self.lapse();
    }

    /// Ends the turn, and charges its tenant for a response of this size.
    pub fn end(&self, response_bytes: usize) {
        if let Some(mut taken) = self.taken().take() {
            taken.response_bytes = response_bytes;
            drop(taken);
        }
    }

    /// Charges its tenant at once for so many more small requests.
    pub fn charge(&self, cost: usize) {
        if let Some(taken) = self.taken().as_ref() {
            let bytes = cost * BYTES_PER_COST;
            let mut state = taken.queue.state();
            state
                .scheduler
                .charge_response(taken.tenant, Work::Other { bytes }, bytes);
            state.dispatch();
        }
    }

    /// Lets a turn last twice the target latency, so that the window counts ordinary requests until they complete.
    /// A turn grows no more than the window has, so stuck requests never free their slots at a lower rate.
    fn extension(&self) -> Duration {
        if self.is_wide() {
            return TURN_EXTENSION_MAX;
        }
        self.taken().as_ref().map_or(Duration::ZERO, |taken| {
            let state = taken.queue.state();
            let longest = TURN * state.scheduler.window_factor();
            let length = longest.min(2 * state.window.mean_target());
            length.saturating_sub(TURN).min(TURN_EXTENSION_MAX)
        })
    }

    fn is_wide(&self) -> bool {
        let taken = self.taken();
        let grant = taken.as_ref().and_then(|taken| taken.grant.as_ref());
        grant.is_some_and(|grant| grant.is_wide)
    }

    fn cost(&self) -> Option<u64> {
        Some(self.taken().as_ref()?.grant.as_ref()?.cost)
    }

    /// Frees the slots for other requests. The response is still charged.
    pub fn lapse(&self) {
        if let Some(taken) = self.taken().as_mut() {
            taken.release();
        }
    }

    // Locked only by the request's own task, so never contended.
    fn taken(&self) -> MutexGuard<'_, Option<Taken>> {
        self.0.lock()
    }
}

fn time_for_cost(cost: u64) -> Duration {
    Duration::from_millis(cost).min(TURN_EXTENSION_MAX)
}

impl Taken {
    fn release(&mut self) {
        let mut state = self.queue.state();
        if let Some(grant) = self.grant.take() {
            state.scheduler.release(grant);
        }
        let scheduler = &mut state.scheduler;
        scheduler.charge_response(self.tenant, self.work, self.response_bytes);
        state.dispatch();
    }
}

impl Drop for Taken {
    fn drop(&mut self) {
        self.release();
    }
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        let mut state = self.queue.state();
        state.scheduler.cancel(self.tenant, self.ticket);
        if let Ok(grant) = self.granted.try_recv() {
            state.scheduler.release(grant);
        }
        state.waiting -= 1;
        state.waited += self.since.elapsed();
        state.dispatch();
    }
}

#[cfg(test)]
mod tests {
    use std::future::{pending, poll_fn};
    use std::pin::pin;
    use std::task::Poll;

    use futures_util::FutureExt;
    use futures_util::future::join_all;

    use super::*;
    use crate::limits::activity::ACTIVE_FOR;

    const LARGE: Work = Work::Other { bytes: 1 << 20 };

    /// A queue at which another tenant writes steadily.
    fn contended() -> Arc<FairQueue> {
        let queue = Arc::new(FairQueue::default());
        queue.note_steady(TenantId::SYSTEM);
        queue
    }

    async fn take(queue: &Arc<FairQueue>, work: Work) -> Result<Turn, NoTurn> {
        let turn = Turn::default();
        turn.take(queue, TenantId::DEFAULT, || 1, work).await?;
        Ok(turn)
    }

    /// A queue that has served eight clients with large requests of 10 ms.
    async fn grown() -> Arc<FairQueue> {
        let queue = contended();
        join_all((0..8).map(|_| async {
            for _ in 0..50 {
                let _turn = take(&queue, LARGE).await.unwrap();
                let latency = Duration::from_millis(10);
                sleep(latency).await;
                let write = Write {
                    latency,
                    unqueued_latency: 3 * latency,
                    slots: 16.0,
                };
                queue.adapt_window(TenantId::DEFAULT, write, Instant::now());
            }
        }))
        .await;
        queue
    }

    /// The turns of as many large requests as start without waiting.
    fn fill(queue: &Arc<FairQueue>) -> Vec<Turn> {
        std::iter::from_fn(|| take(queue, LARGE).now_or_never()?.ok()).collect()
    }

    #[tokio::test(crate = "seeded", start_paused = true)]
    async fn turns_are_extended_only_in_a_grown_window() {
        let queue = contended();
        let write = Write {
            latency: Duration::from_secs(1),
            unqueued_latency: Duration::from_secs(1),
            slots: 1.0,
        };
        queue.adapt_window(TenantId::DEFAULT, write, Instant::now());
        assert_eq!(fill(&queue)[0].extension(), Duration::ZERO);
        assert!(fill(&grown().await)[0].extension() > Duration::ZERO);
    }

    #[tokio::test(crate = "seeded", start_paused = true)]
    async fn the_window_grows_until_no_request_waits() {
        assert_eq!(fill(&contended()).len(), 1);
        assert_eq!(fill(&grown().await).len(), 8);
    }

    #[tokio::test(crate = "seeded", start_paused = true)]
    async fn the_window_is_wide_until_another_tenant_writes_steadily() {
        let queue = Arc::new(FairQueue::default());
        queue.note_activity(TenantId::SYSTEM);
        queue.note_steady(TenantId::DEFAULT);
        assert_eq!(fill(&queue).len(), 6);

        queue.note_steady(TenantId::SYSTEM);
        assert_eq!(fill(&queue).len(), 1);
    }

    #[tokio::test(crate = "seeded", start_paused = true)]
    async fn a_tenant_that_is_alone_again_takes_no_turns() {
        let queue = contended();
        assert!(take(&queue, LARGE).await.unwrap().is_taken());
        sleep(ACTIVE_FOR).await;
        assert!(!take(&queue, LARGE).await.unwrap().is_taken());
        assert!(queue.delay_throttled().now_or_never().is_some());
    }

    #[tokio::test(crate = "seeded", start_paused = true)]
    async fn a_request_that_gets_no_turn_is_throttled() {
        let queue = contended();
        let _held = take(&queue, LARGE).await.unwrap();
        let error = take(&queue, LARGE).await.err().unwrap();
        assert_eq!(error, NoTurn);
        assert_eq!(queue.waits(), (0, WAIT_MAX));
    }

    #[tokio::test(crate = "seeded", start_paused = true)]
    async fn a_request_that_is_dropped_before_it_sees_its_turn_releases_it() {
        let queue = contended();
        let held = take(&queue, LARGE).await.unwrap();
        let mut waiting = Box::pin(take(&queue, LARGE));
        assert!(waiting.as_mut().now_or_never().is_none());
        drop(held);
        drop(waiting);
        assert!(take(&queue, LARGE).now_or_never().is_some());
    }

    #[tokio::test(crate = "seeded", start_paused = true)]
    async fn no_timer_wakes_a_request_that_has_let_its_turn_lapse() {
        let turn = take(&contended(), LARGE).await.unwrap();
        let mut polls = 0;
        let mut request = poll_fn(|_| {
            polls += 1;
            turn.lapse();
            Poll::<()>::Pending
        });
        tokio::select! {
            biased;
            () = sleep(WAIT_MAX) => {}
            () = turn.run(Pin::new(&mut request)) => unreachable!(),
        }
        assert_eq!(polls, 1);
    }

    #[tokio::test(crate = "seeded", start_paused = true)]
    async fn no_timer_wakes_a_small_request_beside_nearly_idle_tenants() {
        let queue = Arc::new(FairQueue::default());
        queue.note_activity(TenantId::SYSTEM);
        let turn = take(&queue, Work::Receive).await.unwrap();
        let mut polls = 0;
        let mut request = poll_fn(|_| {
            polls += 1;
            Poll::<()>::Pending
        });
        tokio::select! {
            biased;
            () = sleep(TURN_EXTENSION_MAX) => {}
            () = turn.run(Pin::new(&mut request)) => unreachable!(),
        }
        assert_eq!((polls, turn.cost()), (1, Some(1)));

        assert!(turn.lapse_when_parked().now_or_never().is_some());
        assert_eq!(turn.cost(), None);
    }

    #[tokio::test(crate = "seeded", start_paused = true)]
    async fn the_turn_of_a_slow_request_lapses() {
        for (is_long_poll, lasts) in [(false, TURN), (true, POLL_TURN)] {
            let queue = contended();
            let slow = take(&queue, LARGE).await.unwrap();
            let expected = lasts + Duration::from_millis(slow.cost().unwrap());
            let never = pin!(async {
                if is_long_poll {
                    slow.lapse_when_parked().await;
                }
                pending::<()>().await;
            });
            tokio::select! {
                () = slow.run(never) => unreachable!(),
                next = take(&queue, LARGE) => assert!(next.is_ok()),
            }
            assert_eq!(queue.waits(), (0, expected));
        }
    }
}
