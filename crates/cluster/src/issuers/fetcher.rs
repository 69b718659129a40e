//! The metadata leader's tasks, one per issuer, that fetch and commit keys.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, MutexGuard, OnceLock};
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::future::{AbortHandle, Abortable, BoxFuture};
use futures_util::stream::FuturesUnordered;
use hikyaku_backoff::Backoff;
use hikyaku_metadata::{Change, Conditional, IdentityChange, IssuerRecord, KeySource};
use hikyaku_proto::node as wire;
use hikyaku_tasks::Mutex;
use tokio::sync::{Semaphore, watch};
use tokio::time::{Instant, timeout};

use crate::clock::millis;
use crate::health::{ConditionKind, printable};
use crate::metadata::cluster_view::ClusterView;

/// How long a withdrawn key may still be accepted.
const FETCH_INTERVAL: Duration = Duration::from_secs(300);

/// The shortest time between two fetches for unknown key ids, which anyone can cause. Other fetches do not count.
pub(super) const REFRESH_INTERVAL: Duration = Duration::from_secs(30);

const RETRY_BACKOFF: Backoff = Backoff::new(Duration::from_secs(2), REFRESH_INTERVAL);

/// The timeout of a fetch, including discovery.
pub(super) const FETCH_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a response to another node waits for a fetch.
const RESPONSE_WAIT: Duration = Duration::from_millis(2_500);

/// Bounds the sockets. Retries have as many permits again, so that issuers that hang do not delay the others.
const CONCURRENT_FETCHES: usize = 16;

/// Consecutive failures that raise the condition. One lost connection is not an outage.
const OUTAGE_FAILURES: u32 = 2;

/// The connection to issuers. Errors are messages for the operator. The caller sets the timeout.
pub trait IssuerClient: Send + Sync + 'static {
    /// The issuer's current keys, as a normalised JWKS. The text is empty if its key set has no usable key.
    fn fetch_keys<'a>(&'a self, issuer: &'a IssuerRecord) -> BoxFuture<'a, Result<String, String>>;

    /// The issuer URL of the Kubernetes cluster in which this process runs.
    fn kubernetes_issuer_url(&self) -> BoxFuture<'_, Result<String, String>>;
}

/// Fetches keys while this node leads the metadata.
pub struct Fetcher {
    pub(super) view: Arc<ClusterView>,
    client: OnceLock<Arc<dyn IssuerClient>>,
    /// By the issuer's name; empty on a follower.
    tasks: Mutex<BTreeMap<String, Task>>,
    fetch_permits: Semaphore,
    retry_permits: Semaphore,
    succeeded: AtomicU64,
    failed: AtomicU64,
}

/// The task for one version of an issuer's settings. Dropping it cancels it.
struct Task {
    version: (u128, u64),
    progress: watch::Sender<Progress>,
    abort: AbortHandle,
}

impl Drop for Task {
    fn drop(&mut self) {
        self.abort.abort();
    }
}

/// The fetches of a task, which are numbered from 1.
#[derive(Default)]
struct Progress {
    started: u64,
    finished: u64,
    /// The last fetch that was requested for an unknown key id.
    requested: u64,
    requested_at: Option<Instant>,
    fetched_at_ms: Option<u64>,
    error: Option<String>,
    consecutive_failures: u32,
}

impl Progress {
    fn until_next_refresh(&self) -> Duration {
        let elapsed = self.requested_at.map_or(Duration::MAX, |at| at.elapsed());
        REFRESH_INTERVAL.saturating_sub(elapsed)
    }

    /// Requests another fetch, since a running one may predate the key. Returns whether that is allowed now.
    fn request_refresh(&mut self) -> bool {
        let is_allowed = self.finished > 0 && self.until_next_refresh().is_zero();
        if is_allowed {
            self.requested = self.started + 1;
            self.requested_at = Some(Instant::now());
        }
        is_allowed
    }

    /// Whether the first fetch or a requested one has yet to finish.
    fn is_pending(&self) -> bool {
        self.finished < self.requested.max(1)
    }
}

impl Fetcher {
    pub fn new(view: Arc<ClusterView>) -> Self {
        Self {
            view,
            client: OnceLock::new(),
            tasks: Mutex::default(),
            fetch_permits: Semaphore::new(CONCURRENT_FETCHES),
            retry_permits: Semaphore::new(CONCURRENT_FETCHES),
            succeeded: AtomicU64::new(0),
            failed: AtomicU64::new(0),
        }
    }

    /// Returns false if there already is a client.
    pub fn set_client(&self, client: Arc<dyn IssuerClient>) -> bool {
        self.client.set(client).is_ok()
    }

    /// Runs the tasks whenever this node leads the metadata. Without issuers it has no timer.
    pub async fn run(self: Arc<Self>) {
        let mut serving = self.view.control.watch_serving();
        let mut synced = self.view.catalogue.watch_synced();
        let mut running = FuturesUnordered::new();
        // After a restart, these have ended.
        self.tasks().clear();
        loop {
            let is_leader = *serving.borrow_and_update();
            let issuers = match is_leader {
                true => self.view.catalogue.issuers(),
                false => Vec::new(),
            };
            running.extend(self.replace_tasks(issuers));
            self.update_condition();
            tokio::select! {
                _ = serving.changed() => {}
                _ = synced.changed(), if is_leader => {}
                () = async { while running.next().await.is_some() {} }, if !running.is_empty() => {}
            }
        }
    }

    /// Keeps the tasks of unchanged issuers, cancels the others, and returns the new ones.
    fn replace_tasks(&self, issuers: Vec<Arc<IssuerRecord>>) -> Vec<Abortable<BoxFuture<'_, ()>>> {
        let mut tasks = self.tasks();
        let mut previous = std::mem::take(&mut *tasks);
        let mut started = Vec::new();
        for issuer in issuers.iter().filter(|issuer| is_fetched(issuer)) {
            let version = settings_version(issuer);
            let unchanged = previous
                .remove(&issuer.name)
                .filter(|task| task.version == version);
            let task = unchanged.unwrap_or_else(|| {
                let progress = watch::Sender::new(Progress::default());
                let (abort, registration) = AbortHandle::new_pair();
                let work: BoxFuture<'_, ()> =
                    Box::pin(self.keep_current(issuer.name.clone(), progress.clone()));
                started.push(Abortable::new(work, registration));
                Task {
                    version,
                    progress,
                    abort,
                }
            });
            tasks.insert(issuer.name.clone(), task);
        }
        started
    }

    async fn keep_current(&self, issuer: String, progress: watch::Sender<Progress>) {
        let mut requests = progress.subscribe();
        let mut failures = 0;
        loop {
            let permit = match failures {
                0 => self.fetch_permits.acquire().await,
                _ => self.retry_permits.acquire().await,
            };
            progress.send_modify(|progress| progress.started += 1);
            let result = self.fetch_and_commit(&issuer).await;
            drop(permit);
            progress.send_modify(|progress| self.record(&issuer, progress, result));
            self.update_condition();
            failures = progress.borrow().consecutive_failures;
            let pause = match failures {
                0 => FETCH_INTERVAL,
                _ => RETRY_BACKOFF.pause_after(failures),
            };
            timeout(pause, requests.wait_for(Progress::is_pending))
                .await
                .ok();
        }
    }

    async fn fetch_and_commit(&self, name: &str) -> Result<(), String> {
        let issuer = self
            .view
            .catalogue
            .issuer(name)
            .ok_or("the issuer was deleted")?;
        let keys = bounded(self.client()?.fetch_keys(&issuer)).await?;
        if issuer.keys.as_deref() != Some(keys.as_str()) {
            let change = IdentityChange::SetIssuerKeys {
                name: issuer.name.clone(),
                id: issuer.id,
                revision: issuer.revision,
                keys: keys.as_str().into(),
            };
            let request = Conditional {
                changes: vec![Change::Identity(change)],
                ..Conditional::default()
            };
            let reply = self
                .view
                .control
                .execute(request)
                .await
                .map_err(|error| error.to_string())?;
            reply.map_err(|error| format!("cannot store the keys: {error}"))?;
            tracing::info!(issuer = name, "stored new issuer keys");
        }
        if keys.is_empty() {
            return Err(
                "the key set has no supported signing key, so all tokens are rejected".to_owned(),
            );
        }
        Ok(())
    }

    /// Counts a result, and logs the start and the end of an outage.
    fn record(&self, issuer: &str, progress: &mut Progress, result: Result<(), String>) {
        progress.finished = progress.started;
        progress.error = result.err();
        if let Some(error) = &progress.error {
            if progress.consecutive_failures == 0 {
                tracing::warn!(issuer, error, "failed to fetch issuer keys");
            }
            progress.consecutive_failures += 1;
            self.failed.fetch_add(1, Ordering::Relaxed);
        } else {
            if std::mem::take(&mut progress.consecutive_failures) > 0 {
                tracing::info!(issuer, "issuer recovered");
            }
            let control = &self.view.control;
            progress.fetched_at_ms = control
                .now_ms()
                .map(|now_ms| control.time_of_day_ms(now_ms));
            self.succeeded.fetch_add(1, Ordering::Relaxed);
        }
    }

    fn update_condition(&self) {
        let tasks = self.tasks();
        let failing: Vec<&str> = tasks
            .iter()
            .filter(|(_, task)| task.progress.borrow().consecutive_failures >= OUTAGE_FAILURES)
            .map(|(name, _)| name.as_str())
            .collect();
        let (conditions, kind) = (&self.view.conditions, ConditionKind::IssuerUnreachable);
        if failing.is_empty() {
            conditions.clear(kind);
        } else {
            conditions.raise(
                kind,
                format!("cannot fetch the keys of {}", failing.join(", ")),
            );
        }
    }

    /// Responds to a node or router, which may be this one.
    pub async fn respond(&self, request: wire::IssuerKeysRequest) -> wire::IssuerKeysResponse {
        self.respond_if_ready(request).await.unwrap_or_default()
    }

    async fn respond_if_ready(
        &self,
        request: wire::IssuerKeysRequest,
    ) -> Option<wire::IssuerKeysResponse> {
        let issuer = self.view.catalogue.issuer(&request.issuer)?;
        let mut progress = {
            let tasks = self.tasks();
            let task = tasks.get(&issuer.name)?;
            if task.version != settings_version(&issuer) || issuer.revision < request.revision {
                return None;
            }
            // A sender with an older record only has to catch up.
            if request.refresh && issuer.revision == request.revision {
                task.progress.send_if_modified(Progress::request_refresh);
            }
            task.progress.subscribe()
        };
        let finished = progress.wait_for(|progress| !progress.is_pending());
        let is_cancelled = matches!(timeout(RESPONSE_WAIT, finished).await, Ok(Err(_)));
        let progress = progress.borrow();
        let index = *self.view.catalogue.watch_synced().borrow();
        (!is_cancelled).then(|| wire::IssuerKeysResponse {
            is_ready: true,
            index,
            fetched_at_ms: progress.fetched_at_ms,
            error: progress.error.clone(),
            is_pending: progress.is_pending(),
            next_refresh_ms: millis(progress.until_next_refresh()),
        })
    }

    /// Discovers the issuer URL of this node's Kubernetes cluster.
    pub async fn own_issuer(&self) -> wire::OwnIssuerResponse {
        let url = async { bounded(self.client()?.kubernetes_issuer_url()).await }.await;
        wire::OwnIssuerResponse {
            error: url.clone().err(),
            url: url.unwrap_or_default(),
        }
    }

    /// The finished fetches, by result.
    pub fn counts(&self) -> [(&'static str, u64); 2] {
        [("ok", &self.succeeded), ("failed", &self.failed)]
            .map(|(result, count)| (result, count.load(Ordering::Relaxed)))
    }

    fn client(&self) -> Result<&Arc<dyn IssuerClient>, &'static str> {
        self.client
            .get()
            .ok_or("this process does not connect to issuers")
    }

    fn tasks(&self) -> MutexGuard<'_, BTreeMap<String, Task>> {
        self.tasks.lock()
    }
}

/// Identifies an issuer and its settings. Fetched keys do not change it.
pub(super) fn settings_version(issuer: &IssuerRecord) -> (u128, u64) {
    (issuer.id, issuer.modified_at_ms)
}

/// Whether the issuer's keys come from a server.
pub(super) fn is_fetched(issuer: &IssuerRecord) -> bool {
    !matches!(issuer.settings.source, KeySource::Static { .. })
}

/// Limits the duration of a call and the length of its error, which may quote the issuer.
async fn bounded(call: BoxFuture<'_, Result<String, String>>) -> Result<String, String> {
    match timeout(FETCH_TIMEOUT, call).await {
        Ok(result) => result.map_err(|error| printable(&error)),
        Err(_) => Err(format!(
            "timed out after {FETCH_TIMEOUT:?}; check firewalls and network policies"
        )),
    }
}
