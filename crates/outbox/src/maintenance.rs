//! The periodic work of a connected relay, active or not.

use std::future::pending;
use std::time::Duration;

use tokio::time::sleep;
use tracing::{error, warn};

use crate::database::DatabaseError;
use crate::session::Session;

/// The pause between the rounds of each task.
const INTERVAL: Duration = Duration::from_secs(1);

/// A lasting problem is logged again after this many rounds.
const ROUNDS_PER_LOG: u64 = 60;

/// Runs until the database fails.
pub(crate) async fn maintain(session: &Session) -> DatabaseError {
    let Err(error) = tokio::select! {
        result = inspect(session) => result,
        result = measure(session) => result,
        result = rewrite(session) => result,
        result = mark_unreadable(session) => result,
    };
    error
}

/// Reports row-level security, with which a full table looks like an empty one.
async fn inspect(session: &Session) -> Result<!, DatabaseError> {
    let mut rounds: u64 = 0;
    loop {
        let hidden = session.store.inspect().await?;
        session.shared.metrics.set_visible(hidden.is_none());
        if let Some(of) = hidden
            .as_deref()
            .filter(|_| rounds.is_multiple_of(ROUNDS_PER_LOG))
        {
            error!(
                of,
                "row-level security can hide rows, which are then not sent; give the role BYPASSRLS or a policy USING (true)"
            );
        }
        rounds = if hidden.is_some() { rounds + 1 } else { 0 };
        sleep(INTERVAL).await;
    }
}

/// Updates the table's metrics, if they are served.
async fn measure(session: &Session) -> Result<!, DatabaseError> {
    if session.shared.settings.metrics_listen.is_none() {
        return pending().await;
    }
    loop {
        let pause = match session.store.backlog().await {
            Ok((backlog, pause)) => {
                session.shared.metrics.set_backlog(backlog);
                pause
            }
            Err(error) if error.is_caused_by_row() => {
                warn!(
                    error = error.to_string(),
                    "cannot read the age of the oldest row"
                );
                session.shared.metrics.assume_backlog();
                INTERVAL
            }
            Err(error) => return Err(error),
        };
        sleep(INTERVAL.max(pause)).await;
    }
}

async fn rewrite(session: &Session) -> Result<!, DatabaseError> {
    loop {
        sleep(INTERVAL).await;
        session.shared.unwritten.write(&session.store).await?;
    }
}

/// Searches the table after a failed read, and marks the unreadable rows as failed.
async fn mark_unreadable(session: &Session) -> Result<!, DatabaseError> {
    let (store, unwritten) = (&session.store, &session.shared.unwritten);
    loop {
        let error = store.read_failure().await;
        error!(error, "a read failed; searching for the row");
        let mut cursor = Some(i64::MIN);
        while let Some(after) = cursor {
            let found = store.find_unreadable(after).await?;
            cursor = found.cursor;
            for (destination, attempt) in found.rows {
                if !unwritten.contains(&destination, attempt.seq) {
                    unwritten
                        .write_or_keep(store, &destination, vec![attempt], None)
                        .await?;
                }
            }
        }
        sleep(INTERVAL).await;
    }
}
