//! Reports lasting failures in the log, as events of the StatefulSet, and as a health condition.

use super::admin::{Admin, AdminClient, REQUEST_TIMEOUT};
use crate::{ApiError, Release};
use std::time::Duration;
use tokio::time::{Instant, timeout};

/// Shorter failures, such as a failover or a write conflict, are not reported.
const FIRST_AFTER: Duration = Duration::from_secs(5);
const REPEAT_AFTER: Duration = Duration::from_secs(60);

/// A condition makes the cluster's status fail, so it waits for longer than an event.
const CONDITION_AFTER: Duration = Duration::from_secs(15);

pub const SCALE_IN_BLOCKED: &str = "ScaleInBlocked";
pub const ROLLOUT_BLOCKED: &str = "RolloutBlocked";

/// The warnings of one repeated task.
pub struct Warnings<'a> {
    release: &'a Release,
    reason: &'static str,
    due: Option<Instant>,
    failing_since: Option<Instant>,
    /// Whether an event was rejected because the namespace is being deleted.
    pub namespace_is_terminating: bool,
}

impl<'a> Warnings<'a> {
    pub fn new(release: &'a Release, reason: &'static str) -> Self {
        Self {
            release,
            reason,
            due: None,
            failing_since: None,
            namespace_is_terminating: false,
        }
    }

    /// Records the result of an attempt, and returns its value.
    pub async fn check<T>(&mut self, result: anyhow::Result<T>) -> Option<T> {
        let now = Instant::now();
        match &result {
            Ok(_) => {
                self.failing_since = None;
                self.release.failures().remove(self.reason);
            }
            Err(_) if now < *self.failing_since.get_or_insert(now) + CONDITION_AFTER => {}
            Err(error) => {
                let message = format!("{error:#}");
                self.release.failures().insert(self.reason, message);
            }
        }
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

/// The condition `controller_blocked`, which one node raises on behalf of the controller.
pub struct BlockedCondition<C: AdminClient> {
    /// The node that has raised it.
    connection: Option<C::Connection>,
    reasons: Vec<&'static str>,
    sent_at: Instant,
}

impl<C: AdminClient> BlockedCondition<C> {
    pub fn new() -> Self {
        Self {
            connection: None,
            reasons: Vec::new(),
            sent_at: Instant::now(),
        }
    }

    /// Notifies a node if other tasks fail than before, or if the condition needs renewal. Each report is audited.
    pub async fn update(&mut self, release: &Release, admin: &Admin<C>) {
        let failures = release.failures().clone();
        if failures.is_empty() {
            return self.clear().await;
        }
        if failures.keys().eq(&self.reasons) && self.sent_at.elapsed() < REPEAT_AFTER {
            return;
        }
        if self.connection.is_none() {
            let session = admin.connect_to_any(None).await;
            self.connection = session.map(|session| session.connection);
        }
        let lines = failures
            .iter()
            .map(|(reason, message)| format!("{reason}: {message}"));
        if self.send(lines.collect::<Vec<_>>().join("; ")).await {
            self.reasons = failures.into_keys().collect();
            self.sent_at = Instant::now();
        } else {
            self.connection = None;
        }
    }

    /// If the node is unreachable, the condition expires there.
    pub async fn clear(&mut self) {
        self.send(String::new()).await;
        self.connection = None;
        self.reasons.clear();
    }

    async fn send(&mut self, detail: String) -> bool {
        let Some(connection) = &mut self.connection else {
            return false;
        };
        let sent = timeout(REQUEST_TIMEOUT, C::set_blocked(connection, detail)).await;
        matches!(sent, Ok(Ok(())))
    }
}
