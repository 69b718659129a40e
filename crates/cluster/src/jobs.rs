//! Runs the background jobs of tenants: ticks, replays and redrives.
//!
//! A [`Job`] only takes steps. The runner sizes them, bounds how many run at once, takes the tenant's turn for each,
//! paces them, backs off during a stall and reports it. Each job is a task, so that its panic affects no other.
//! A job's progress is replicated, so it may be cancelled or restarted at any point.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use hikyaku_metadata::{GroupKey, TenantId};
use hikyaku_tasks::Task;
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep, timeout};

use crate::metadata::cluster_view::ClusterView;

/// The most large steps of one kind in progress for a Raft group. That bounds their memory while the group is slow.
///
/// Further steps have [`JobLimits::contended_items`]. They do not wait, because the large steps may be stuck on something
/// that only their tenants need, such as a key.
const LARGE_STEPS: usize = 16;

/// From this age on, a stall is reported, and even one without a reason gets steps of one item: it may last for days.
const LONG_STALL: Duration = Duration::from_millis(500);

/// How often a job reports, and how long a report may hold it up.
const REPORT_INTERVAL: Duration = Duration::from_secs(25);
const REPORT_LIMIT: Duration = Duration::from_secs(2);

/// Work of one tenant that advances in steps. A restart begins with a clone of the job as it was started.
pub trait Job: Clone + Send + Sync + 'static {
    /// The name of its task.
    const NAME: &'static str;
    /// The bounds of its steps.
    const LIMITS: JobLimits;
    /// Whether the tenant's share limits its rate. Its steps then follow that share even beside nearly idle tenants,
    /// because a large step would reserve its time at a share that has yet to grow.
    const IS_PACED: bool = false;

    /// The group that it loads.
    fn group(&self) -> GroupKey;

    /// Whose turns it takes; `None` once it is over for this node.
    fn tenant(&self) -> Option<TenantId>;

    /// Waits until a step may be taken, and returns its number of items; `None` ends the job.
    fn prepare(&mut self, items_max: usize) -> impl Future<Output = Option<usize>> + Send;

    /// Takes that step, in the tenant's turn.
    fn step(&mut self, items: usize) -> impl Future<Output = Step> + Send;

    /// Tells its owner why it is delayed. That is only for display, so it may be lost.
    fn report(&self, reason: String) -> impl Future<Output = ()> + Send;
}

/// The bounds of the steps of a kind of job.
pub struct JobLimits {
    /// The most items in a step.
    pub items: usize,
    /// The same at the smallest share of background work.
    pub contended_items: usize,
    /// The work of an item as a number of bytes, for the cost of a turn.
    pub item_bytes: usize,
    /// The most steps of one tenant in progress for a group.
    pub tenant_steps: usize,
    /// The shortest and the longest pause during a stall. Between them, it is a quarter of the stall's age.
    pub stall_pauses: (Duration, Duration),
}

/// What became of a step.
pub enum Step {
    /// The job has advanced. The next step follows after this pause; the text is the reason if some items are delayed.
    Progress(Duration, Option<String>),
    /// Nothing has changed. The text is the reason, if that is to be reported.
    Stalled(Option<String>),
    /// This node has no more steps to take.
    Done,
}

/// The running jobs of one kind, by key. Dropping it cancels them.
pub struct Jobs<K> {
    view: Arc<ClusterView>,
    running: BTreeMap<K, Task>,
    /// The slots for the large steps of a group, and for all steps of each tenant there.
    slots: BTreeMap<(GroupKey, Option<TenantId>), Arc<Semaphore>>,
}

/// The slots that a job shares with the other jobs of its kind and group.
#[derive(Clone)]
struct Slots {
    of_tenant: Arc<Semaphore>,
    for_large_steps: Arc<Semaphore>,
}

impl<K> Jobs<K> {
    pub(crate) fn new(view: Arc<ClusterView>) -> Self {
        Self {
            view,
            running: BTreeMap::new(),
            slots: BTreeMap::new(),
        }
    }

    /// Starts those of these jobs whose key has no running one.
    pub fn start<J: Job>(&mut self, jobs: impl IntoIterator<Item = (K, J)>)
    where
        K: Ord,
    {
        self.running.retain(|_, task| !task.is_finished());
        self.slots.retain(|_, slots| Arc::strong_count(slots) > 1);
        for (key, job) in jobs {
            let Some(tenant) = job.tenant().filter(|_| !self.running.contains_key(&key)) else {
                continue;
            };
            let mut slots_of = |tenant, count| {
                let entry = self.slots.entry((job.group(), tenant));
                Arc::clone(entry.or_insert_with(|| Arc::new(Semaphore::new(count))))
            };
            let slots = Slots {
                of_tenant: slots_of(Some(tenant), J::LIMITS.tenant_steps),
                for_large_steps: slots_of(None, LARGE_STEPS),
            };
            let (supervisor, state) = (
                self.view.peers.supervisor(),
                (Arc::clone(&self.view), slots, job),
            );
            let task = supervisor
                .spawn_restarting(J::NAME, state, |(view, slots, job)| run(view, slots, job));
            self.running.insert(key, task);
        }
    }
}

/// The most items in a step at the tenant's current share.
fn items_within_share<J: Job>(view: &ClusterView, tenant: TenantId) -> usize {
    let share = if J::IS_PACED {
        view.background.share(tenant)
    } else {
        view.background.step_share(tenant)
    };
    share.map_or(J::LIMITS.items, |share| {
        (J::LIMITS.contended_items as f64 * share) as usize
    })
}

async fn run<J: Job>(view: Arc<ClusterView>, slots: Slots, mut job: J) {
    let limits = J::LIMITS;
    let [mut progress_at, mut report_at] = [Instant::now(); 2];
    let mut items_max = limits.items;
    while let Some(tenant) = job.tenant() {
        let shared_items = items_within_share::<J>(&view, tenant);
        items_max = items_max.min(shared_items);
        let Some(items) = job.prepare(items_max).await else {
            return;
        };
        if (shared_items..limits.items).contains(&items) {
            view.background.note_limited(tenant);
        }
        let step = {
            let _tenant_slot = slots.of_tenant.acquire().await;
            let is_large = items.min(limits.items) > limits.contended_items;
            let large_slot = is_large.then(|| slots.for_large_steps.try_acquire());
            let items = match large_slot {
                Some(Err(_)) => limits.contended_items,
                Some(Ok(_)) | None => items,
            };
            let weight = view.catalogue.limits_of(tenant).weight();
            let turn = view
                .background
                .turn(tenant, weight, items * limits.item_bytes)
                .await;
            // The share may have shrunk during the wait.
            let items = items.min(items_within_share::<J>(&view, tenant));
            turn.run(pin!(job.step(items))).await
        };
        items_max = limits.items;
        let (pause, reason) = match step {
            Step::Done => return,
            Step::Progress(pause, reason) => {
                progress_at = Instant::now() + pause;
                (pause, reason)
            }
            Step::Stalled(reason) => {
                let (age, (shortest, longest)) = (progress_at.elapsed(), limits.stall_pauses);
                if age >= LONG_STALL || reason.is_some() {
                    items_max = 1;
                }
                (
                    (age / 4).clamp(shortest, longest),
                    reason.filter(|_| age >= LONG_STALL),
                )
            }
        };
        if let Some(reason) = reason.filter(|_| Instant::now() >= report_at) {
            report_at = Instant::now() + REPORT_INTERVAL;
            timeout(REPORT_LIMIT, job.report(reason)).await.ok();
        }
        if !pause.is_zero() {
            sleep(pause).await;
        }
    }
}
