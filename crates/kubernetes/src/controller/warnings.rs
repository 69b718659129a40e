//! Reports lasting failures in the log and as events of the StatefulSet.

use crate::{ApiError, Release};
use std::time::Duration;
use tokio::time::Instant;

/// Shorter failures, such as a failover or a write conflict, are not reported.
const FIRST_AFTER: Duration = Duration::from_secs(5);
const REPEAT_AFTER: Duration = Duration::from_secs(60);

pub const SCALE_IN_BLOCKED: &str = "ScaleInBlocked";

/// The warnings of one repeated task.
pub struct Warnings<'a> {
    release: &'a Release,
    reason: &'static str,
    due: Option<Instant>,
    /// Whether an event was rejected because the namespace is being deleted.
    pub namespace_is_terminating: bool,
}

impl<'a> Warnings<'a> {
    pub fn new(release: &'a Release, reason: &'static str) -> Self {
        Self {
            release,
            reason,
            due: None,
            namespace_is_terminating: false,
        }
    }

    /// Records the result of an attempt, and returns its value.
    pub async fn check<T>(&mut self, result: anyhow::Result<T>) -> Option<T> {
        let now = Instant::now();
        match &result {
            Ok(_) => self.due = None,
            Err(_) if now < *self.due.get_or_insert(now + FIRST_AFTER) => {}
            Err(error) => {
                self.due = Some(now + REPEAT_AFTER);
                let message = format!("{error:#}");
                self.release.log(&format!("{}: {message}", self.reason));
                let sent = self.release.warn(self.reason, &message).await;
                self.namespace_is_terminating = matches!(sent, Err(ApiError::NamespaceTerminating));
            }
        }
        result.ok()
    }
}
