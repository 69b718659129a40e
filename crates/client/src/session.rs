//! The session that all clients of a connector share, and its renewal.
//!
//! One task makes all exchanges, so no call waits for STS while there is a session. A session is used until it is
//! replaced or the server rejects it: only the server's clock decides when it expires.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use hikyaku_backoff::Backoff;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};
use tracing::warn;

use crate::credentials::Credentials;
use crate::error::{CallError, ExchangeError};
use crate::retry::jittered;
use crate::web_identity::WebIdentity;

/// The pauses between exchanges that fail, or whose sessions are rejected at once.
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(200), Duration::from_secs(5));

/// A session that lasts this long resets the backoff. None is renewed sooner, however wrong the local clock is.
const SESSION_AGE_MIN: Duration = Duration::from_secs(10);

/// The errors for a session that has expired or was revoked.
const SESSION_ENDED: [&str; 3] = [
    "ExpiredToken",
    "ExpiredTokenException",
    "InvalidClientTokenId",
];

/// Where a client gets the key that signs.
#[derive(Clone)]
pub enum CredentialSource {
    /// A fixed key.
    Key(Arc<Credentials>),
    /// The sessions of a role.
    WebIdentity(Arc<Sessions>),
}

/// The successive sessions of a web identity.
pub struct Sessions {
    identity: Arc<WebIdentity>,
    state: watch::Sender<State>,
    /// Starts with the first call, on its runtime, and is aborted on drop.
    renewal: OnceLock<JoinSet<()>>,
}

/// The session, or why there is none. `None` until the next exchange ends.
type State = Option<Result<Arc<Credentials>, ExchangeError>>;

impl From<Credentials> for CredentialSource {
    fn from(key: Credentials) -> Self {
        Self::Key(Arc::new(key))
    }
}

impl CredentialSource {
    pub(crate) fn web_identity(identity: WebIdentity) -> Self {
        Self::WebIdentity(Arc::new(Sessions {
            identity: Arc::new(identity),
            state: watch::Sender::new(None),
            renewal: OnceLock::new(),
        }))
    }

    pub(crate) async fn key(&self) -> Result<Arc<Credentials>, CallError> {
        let sessions = match self {
            Self::Key(key) => return Ok(key.clone()),
            Self::WebIdentity(sessions) => sessions,
        };
        sessions.renewal.get_or_init(|| start_renewal(sessions));
        let mut states = sessions.state.subscribe();
        let state = states.wait_for(Option::is_some).await;
        let state = state.expect("the sender is alive").clone();
        state.expect("it was awaited").map_err(CallError::NoSession)
    }

    /// Discards `key` if `error` says that its session has ended. Returns whether it says so.
    pub(crate) fn discard_if_ended(&self, key: &Arc<Credentials>, error: &CallError) -> bool {
        match self {
            Self::WebIdentity(sessions) if SESSION_ENDED.contains(&error.code()) => {
                sessions.state.send_modify(|state| {
                    state.take_if(|current| {
                        current
                            .as_ref()
                            .is_ok_and(|current| Arc::ptr_eq(current, key))
                    });
                });
                true
            }
            Self::WebIdentity(_) | Self::Key(_) => false,
        }
    }
}

/// Spawns the renewal. This function is not `async`, so the renewal is compiled only in this crate.
fn start_renewal(sessions: &Sessions) -> JoinSet<()> {
    let identity = sessions.identity.clone();
    let exchange = move || identity.clone().exchange();
    let mut task = JoinSet::new();
    task.spawn(renew(sessions.state.clone(), exchange));
    task
}

async fn renew<F>(state: watch::Sender<State>, mut exchange: impl FnMut() -> F)
where
    F: Future<Output = Result<(Credentials, Duration), ExchangeError>>,
{
    let (mut backoff, mut has_warned) = (BACKOFF, false);
    let mut states = state.subscribe();
    loop {
        match exchange().await {
            Ok((key, lifetime)) => {
                state.send_replace(Some(Ok(Arc::new(key))));
                has_warned = false;
                let began = Instant::now();
                let renewal_age = jittered(lifetime * 2 / 3).max(SESSION_AGE_MIN);
                drop(timeout(renewal_age, states.wait_for(Option::is_none)).await);
                if began.elapsed() >= SESSION_AGE_MIN {
                    backoff = BACKOFF;
                }
            }
            Err(error) if matches!(*state.borrow(), Some(Ok(_))) => {
                if !std::mem::replace(&mut has_warned, true) {
                    warn!(
                        error = error.to_string(),
                        "failed to renew the session; retrying"
                    );
                }
            }
            Err(error) => drop(state.send_replace(Some(Err(error)))),
        }
        sleep(jittered(backoff.next_pause())).await;
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU32, Ordering};

    use super::*;

    const MINUTE: Duration = Duration::from_secs(60);

    /// Renews sessions of an hour, whose key ids count the exchanges. Those for which `hangs` holds fail after a minute.
    fn start(hangs: fn(u32) -> bool) -> (watch::Sender<State>, Arc<AtomicU32>) {
        let (state, exchanges) = (watch::Sender::new(None), Arc::new(AtomicU32::new(0)));
        let counter = exchanges.clone();
        tokio::spawn(renew(state.clone(), move || {
            let number = counter.fetch_add(1, Ordering::Relaxed) + 1;
            async move {
                if hangs(number) {
                    sleep(MINUTE).await;
                    return Err(ExchangeError {
                        message: "hung".to_owned(),
                        cause: None,
                    });
                }
                let key = Credentials::new(
                    number.to_string(),
                    String::new().into(),
                    None,
                    "r".to_owned(),
                );
                Ok((key.unwrap(), 60 * MINUTE))
            }
        }));
        (state, exchanges)
    }

    async fn next(state: &watch::Sender<State>) -> String {
        timeout(50 * MINUTE, state.subscribe().changed())
            .await
            .unwrap()
            .unwrap();
        match state.borrow().as_ref().unwrap() {
            Ok(key) => key.access_key_id.clone(),
            Err(error) => error.to_string(),
        }
    }

    #[tokio::test(crate = "seeded", start_paused = true)]
    async fn a_session_is_renewed_before_it_expires_and_kept_while_sts_fails() {
        let (state, exchanges) = start(|number| !matches!(number, 2 | 7));
        assert_eq!(next(&state).await, "hung");
        assert_eq!(next(&state).await, "2");
        assert_eq!(next(&state).await, "7");
        sleep(19 * MINUTE).await;
        assert_eq!(exchanges.load(Ordering::Relaxed), 7);
        state.send_replace(None);
        assert_eq!(next(&state).await, "hung");
    }

    #[tokio::test(crate = "seeded", start_paused = true)]
    async fn sessions_that_are_rejected_at_once_are_replaced_with_backoff() {
        let (state, _) = start(|_| false);
        let began = Instant::now();
        for number in 1..=30 {
            assert_eq!(next(&state).await, number.to_string());
            state.send_replace(None);
        }
        assert!((MINUTE..3 * MINUTE).contains(&began.elapsed()));
    }
}
