//! The wait lists of all queues that are polled in this process, and the task that serves them.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::StreamExt;
use futures_util::future::join;
use futures_util::stream::FuturesUnordered;
use hikyaku_metadata::TenantId;
use hikyaku_queue::{Descriptor, QueueId};
use hikyaku_raft::until_tick;
use hikyaku_tasks::Mutex;
use tokio::sync::Notify;

use super::probe_budget::ProbeBudget;
use super::probes::{ProbeContext, watch_partitions};
use super::reports::{REPORT_INTERVAL, Reporter};
use super::wait_list::WaitList;
use crate::limits::log_limit::LogLimit;
use crate::metadata::cluster_view::ClusterView;
use crate::router::Router;

/// The wait lists of this process.
pub struct WaitLists {
    state: Mutex<State>,
    has_unprobed: Notify,
    budget: ProbeBudget,
}

#[derive(Default)]
struct State {
    /// A queue gets a new list when its partitions change.
    lists: BTreeMap<QueueId, Vec<Arc<WaitList>>>,
    /// The lists whose probes have yet to start.
    unprobed: Vec<Arc<WaitList>>,
}

impl WaitLists {
    /// The lists have at most `probes_max` probes together.
    pub fn new(probes_max: usize) -> Self {
        Self {
            state: Mutex::default(),
            has_unprobed: Notify::new(),
            budget: ProbeBudget::new(probes_max),
        }
    }

    /// The list of a queue. A poll has to join it at once, because an unused list is closed.
    pub fn of(&self, tenant: TenantId, queue: &Descriptor) -> Arc<WaitList> {
        let mut state = self.state.lock();
        let lists = state.lists.entry(queue.id).or_default();
        let existing = lists
            .iter()
            .find(|list| queue.visited().eq(list.partitions.iter().copied()));
        if let Some(list) = existing {
            list.note_use();
            return Arc::clone(list);
        }
        let list = Arc::new(WaitList::new(
            tenant,
            queue.id,
            queue.version,
            queue.visited().collect(),
        ));
        lists.push(Arc::clone(&list));
        if list.partitions.len() > 1 {
            state.unprobed.push(Arc::clone(&list));
            self.has_unprobed.notify_one();
        }
        list
    }

    /// Runs the probes, reports the waiting polls and closes unused lists, until it is dropped.
    pub async fn run(self: Arc<Self>, view: Arc<ClusterView>) {
        self.mark_all_unprobed();
        join(self.run_probes(&view.router), self.maintain(&view)).await;
    }

    /// A restart of the task has dropped all probes.
    fn mark_all_unprobed(&self) {
        let state = &mut *self.state.lock();
        let spread = state
            .lists
            .values()
            .flatten()
            .filter(|list| list.partitions.len() > 1);
        state.unprobed = spread.cloned().collect();
        for list in &state.unprobed {
            list.note_ended_probe();
        }
    }

    async fn run_probes(&self, router: &Router) {
        let log_limit = LogLimit::default();
        let context = ProbeContext {
            router,
            budget: &self.budget,
            log_limit: &log_limit,
        };
        let mut probes = FuturesUnordered::new();
        loop {
            let unprobed = std::mem::take(&mut self.state.lock().unprobed);
            for list in unprobed {
                probes.push(watch_partitions(context, list));
            }
            tokio::select! {
                biased;
                () = self.has_unprobed.notified() => {}
                Some(()) = probes.next() => {}
            }
        }
    }

    async fn maintain(&self, view: &ClusterView) {
        let mut reporter = Reporter::default();
        loop {
            tokio::time::sleep(until_tick(REPORT_INTERVAL)).await;
            view.consumption.expire_waiting_polls();
            self.budget.remove_idle_tenants();
            let lists = self.close_unused();
            reporter.report(view, &lists).await;
        }
    }

    /// Returns the lists that remain.
    fn close_unused(&self) -> Vec<Arc<WaitList>> {
        let mut state = self.state.lock();
        state.lists.retain(|_, lists| {
            for unused in lists.extract_if(.., |list| list.is_unused()) {
                unused.closed.notify_one();
            }
            !lists.is_empty()
        });
        state.lists.values().flatten().cloned().collect()
    }
}
