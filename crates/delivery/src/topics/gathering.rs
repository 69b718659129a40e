//! Lets the signed publishes of a busy tenant go on in groups.
//!
//! Signatures space requests a millisecond apart. Each would then get a log entry, a flush and a delivery of its own, which
//! together cost more than its signature. So a signed publish waits until as many are signed as are still in line: one half
//! is stored while the other is signed. A publish with at most one behind it waits for nothing.

use std::collections::HashMap;
use std::sync::MutexGuard;
use std::time::Duration;

use hikyaku_metadata::TenantId;
use hikyaku_tasks::Mutex;
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

/// How long the first job of a group waits at most.
/// It bounds the latency that a publish pays for sharing a log entry and a flush.
const WAIT_MAX: Duration = Duration::from_millis(10);

/// The lines of the tenants that have unfinished jobs.
#[derive(Default)]
pub struct Gathering(Mutex<HashMap<TenantId, Line>>);

#[derive(Default)]
struct Line {
    unfinished: usize,
    group: Option<Group>,
}

/// Finished jobs, each with a receiver. They go on at the deadline, or when this is dropped.
struct Group {
    members: watch::Sender<()>,
    deadline: Instant,
}

/// Counts a job as unfinished until it is dropped.
struct Place<'a> {
    gathering: &'a Gathering,
    tenant: TenantId,
}

impl Gathering {
    /// Runs a job, and returns its result together with those of the tenant's next jobs.
    pub async fn run<T>(&self, tenant: TenantId, job: impl Future<Output = T>) -> T {
        let place = self.enter(tenant);
        let result = job.await;
        let (mut member, deadline) = place.finish();
        if member.has_changed().is_ok() {
            timeout_at(deadline, member.changed()).await.ok();
        }
        result
    }

    fn enter(&self, tenant: TenantId) -> Place<'_> {
        self.lines().entry(tenant).or_default().unfinished += 1;
        Place {
            gathering: self,
            tenant,
        }
    }

    fn lines(&self) -> MutexGuard<'_, HashMap<TenantId, Line>> {
        self.0.lock()
    }
}

impl Place<'_> {
    /// Joins the tenant's group, or starts the next one.
    fn finish(self) -> (watch::Receiver<()>, Instant) {
        let (mut lines, now) = (self.gathering.lines(), Instant::now());
        let line = lines.get_mut(&self.tenant).expect("a place is in a line");
        line.group.take_if(|group| group.deadline <= now);
        let group = line.group.get_or_insert_with(|| Group {
            members: watch::Sender::new(()),
            deadline: now + WAIT_MAX,
        });
        (group.members.subscribe(), group.deadline)
    }
}

impl Drop for Place<'_> {
    fn drop(&mut self) {
        let mut lines = self.gathering.lines();
        let line = lines.get_mut(&self.tenant).expect("a place is in a line");
        line.unfinished -= 1;
        line.group
            .take_if(|group| group.members.receiver_count() >= line.unfinished);
        if line.unfinished == 0 {
            lines.remove(&self.tenant);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::future::pending;

    use futures_util::future::join_all;
    use futures_util::{FutureExt, poll};
    use tokio::time::sleep;

    use super::*;

    const TENANT: TenantId = TenantId::DEFAULT;

    /// How many jobs go on at which millisecond. They take one each, in turn.
    async fn groups_of(jobs: u64) -> Vec<(u128, usize)> {
        let (gathering, started) = (&Gathering::default(), Instant::now());
        let jobs = (1..=jobs).map(async |ms| {
            let job = sleep(Duration::from_millis(ms));
            gathering.run(TENANT, job).await;
            started.elapsed().as_millis()
        });
        let mut groups = BTreeMap::new();
        for ms in join_all(jobs).await {
            *groups.entry(ms).or_default() += 1;
        }
        assert!(gathering.lines().is_empty());
        groups.into_iter().collect()
    }

    #[tokio::test(crate = "seeded", start_paused = true)]
    async fn half_of_a_line_goes_on_together() {
        assert_eq!(groups_of(1).await, [(1, 1)]);
        assert_eq!(groups_of(2).await, [(1, 1), (2, 1)]);
        let halves = [(8, 8), (12, 4), (14, 2), (15, 1), (16, 1)];
        assert_eq!(groups_of(16).await, halves);
    }

    #[tokio::test(crate = "seeded", start_paused = true)]
    async fn a_long_line_delays_no_job_beyond_the_limit() {
        assert_eq!(groups_of(28).await[..2], [(11, 10), (19, 9)]);
    }

    #[tokio::test(crate = "seeded", start_paused = true)]
    async fn a_job_waits_neither_for_other_tenants_nor_for_cancelled_jobs() {
        let gathering = Gathering::default();
        let mut line = [(); 2].map(|()| Box::pin(gathering.run(TENANT, pending::<()>())));
        for job in &mut line {
            assert!(poll!(job).is_pending());
        }
        let other = gathering.run(TenantId::from_random(1), async {});
        assert!(other.now_or_never().is_some());

        let mut own = Box::pin(gathering.run(TENANT, async {}));
        assert!(poll!(&mut own).is_pending());
        drop(line);
        assert!(own.now_or_never().is_some());
    }
}
