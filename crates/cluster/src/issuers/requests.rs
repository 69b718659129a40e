//! The requests of a node or router to the leader's [`Fetcher`].
//!
//! Anyone can present an unknown key id. So concurrent refreshes of an issuer share one request, and its result is reused
//! until the leader would fetch again.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::{BoxFuture, Shared};
use hikyaku_backoff::Backoff;
use hikyaku_metadata::IssuerRecord;
use hikyaku_proto::node as wire;
use hikyaku_tasks::Mutex;
use tokio::time::{Instant, sleep, timeout};

use super::fetcher::{FETCH_TIMEOUT, Fetcher, is_fetched, settings_version};
use super::unknown_keys::UnknownKeys;

/// The longest wait of a caller: enough for a fetch across continents or for an election.
const WAIT_MAX: Duration = Duration::from_secs(3);

/// The pauses while no leader is ready.
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(10), Duration::from_millis(250));

/// The stored keys may be outdated: the last fetch failed or is unfinished, or the metadata has no leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("cannot fetch the issuer's keys")]
pub struct IssuerUnavailable;

/// The current metadata leader's fetches of an issuer's keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IssuerStatus {
    /// The last success, in ms since the epoch.
    pub fetched_at_ms: Option<u64>,
    /// Why the last fetch did not succeed.
    pub error: Option<String>,
}

/// The result of a refresh, and until when it is reused.
type Outcome = (Result<(), IssuerUnavailable>, Instant);

struct Refresh {
    outcome: Shared<BoxFuture<'static, Outcome>>,
    /// Ends a request that all its callers abandoned.
    deadline: Instant,
}

impl Refresh {
    fn is_current(&self) -> bool {
        Instant::now()
            < self
                .outcome
                .peek()
                .map_or(self.deadline, |(_, expiry)| *expiry)
    }
}

/// This process's access to the keys of issuers.
pub struct Issuers {
    pub fetcher: Arc<Fetcher>,
    pub unknown_keys: Arc<UnknownKeys>,
    /// By [`settings_version`].
    refreshes: Mutex<BTreeMap<(u128, u64), Refresh>>,
}

impl Issuers {
    pub fn new(fetcher: Fetcher) -> Self {
        Self {
            unknown_keys: Arc::new(UnknownKeys::new(Arc::clone(&fetcher.view))),
            fetcher: Arc::new(fetcher),
            refreshes: Mutex::default(),
        }
    }

    pub async fn refresh(&self, issuer: &IssuerRecord) -> Result<(), IssuerUnavailable> {
        if !is_fetched(issuer) {
            return Ok(());
        }
        self.shared_refresh(issuer).await.0
    }

    fn shared_refresh(&self, issuer: &IssuerRecord) -> Shared<BoxFuture<'static, Outcome>> {
        let mut refreshes = self.refreshes.lock();
        let key = settings_version(issuer);
        if let Some(refresh) = refreshes.get(&key).filter(|refresh| refresh.is_current()) {
            return refresh.outcome.clone();
        }
        refreshes.retain(|_, refresh| refresh.is_current());
        let request = wire::IssuerKeysRequest {
            refresh: true,
            ..status_request(issuer)
        };
        let outcome = refresh_at_leader(Arc::clone(&self.fetcher), request)
            .boxed()
            .shared();
        let refresh = Refresh {
            outcome: outcome.clone(),
            deadline: Instant::now() + WAIT_MAX,
        };
        refreshes.insert(key, refresh);
        outcome
    }

    pub async fn kubernetes_issuer_url(&self) -> Result<String, String> {
        let view = &self.fetcher.view;
        let route = view.control.route();
        let response = loop {
            let leader = route.leader().node.ok_or("no known metadata leader")?;
            if leader == view.node {
                break self.fetcher.own_issuer().await;
            }
            let limit = FETCH_TIMEOUT + WAIT_MAX;
            let call = view
                .peers
                .own_issuer(leader, wire::OwnIssuerRequest {}, limit);
            if let Some(response) = route.unless_replaced(leader, call).await {
                break response
                    .map_err(|error| format!("request to the metadata leader failed: {error}"))?;
            }
        };
        response.error.map_or(Ok(response.url), Err)
    }

    pub async fn status(&self, issuer: &IssuerRecord) -> Option<IssuerStatus> {
        if !is_fetched(issuer) {
            return None;
        }
        let response = call_leader(&self.fetcher, status_request(issuer)).await?;
        let unfinished = response
            .is_pending
            .then(|| "the issuer has not responded yet".to_owned());
        Some(IssuerStatus {
            fetched_at_ms: response.fetched_at_ms,
            error: response.error.or(unfinished),
        })
    }
}

fn status_request(issuer: &IssuerRecord) -> wire::IssuerKeysRequest {
    wire::IssuerKeysRequest {
        issuer: issuer.name.clone(),
        refresh: false,
        revision: issuer.revision,
    }
}

async fn refresh_at_leader(fetcher: Arc<Fetcher>, request: wire::IssuerKeysRequest) -> Outcome {
    let response = call_leader(&fetcher, request).await;
    // A client's retry may wait again for an issuer that is only slow.
    let Some(response) =
        response.filter(|response| !response.is_pending || response.error.is_some())
    else {
        return (Err(IssuerUnavailable), Instant::now());
    };
    let result = response.error.map_or(Ok(()), |_| Err(IssuerUnavailable));
    (
        result,
        Instant::now() + Duration::from_millis(response.next_refresh_ms),
    )
}

/// Returns the leader's response once the local catalogue has the keys that it reports on; `None` after [`WAIT_MAX`].
async fn call_leader(
    fetcher: &Fetcher,
    request: wire::IssuerKeysRequest,
) -> Option<wire::IssuerKeysResponse> {
    let view = &fetcher.view;
    let mut backoff = BACKOFF;
    let attempts = async {
        loop {
            let route = view.control.route();
            let response = match route.leader().node {
                Some(leader) if leader == view.node => Some(fetcher.respond(request.clone()).await),
                Some(leader) => {
                    let call = view.peers.issuer_keys(leader, request.clone(), WAIT_MAX);
                    route
                        .unless_replaced(leader, call)
                        .await
                        .and_then(Result::ok)
                }
                None => None,
            };
            if let Some(response) = response.filter(|response| response.is_ready) {
                let mut synced = view.catalogue.watch_synced();
                synced.wait_for(|index| *index >= response.index).await.ok();
                return response;
            }
            sleep(backoff.next_pause()).await;
        }
    };
    timeout(WAIT_MAX, attempts).await.ok()
}
