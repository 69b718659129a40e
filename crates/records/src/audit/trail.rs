//! The audit record of a request in progress: its intent before it acts, and its outcome afterwards.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::buffer::{Account, Ticket};
use super::record::{AUDIT_OK, AuditRecord};
use crate::Records;

/// How long a request under [`AuditRule::Stored`] waits for the journal.
const STORED_LIMIT: Duration = Duration::from_secs(10);

/// The error codes, of gRPC and of SQS, after which a request may have taken effect.
const UNCERTAIN: [&str; 6] = [
    "Aborted",
    "Internal",
    "InternalError",
    "InternalFailure",
    "ServiceUnavailable",
    "Unavailable",
];

/// What a request needs in order to run while the journal is unavailable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AuditRule {
    /// Its intent is stored. For requests that grant access.
    Stored,
    /// Its intent fits into the node's buffer.
    Buffered,
    /// Nothing. For requests that repair the cluster, revoke access or free space.
    Always,
}

/// The request must not run, because its intent could not be recorded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the audit log is unavailable, so the request was not run")]
pub struct AuditUnavailable;

/// The record of a request in progress. If it is dropped unfinished, the outcome stays unknown.
pub struct AuditTrail {
    /// The record so far.
    pub record: AuditRecord,
    records: Arc<Records>,
    stage: Stage,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    /// The request has had no effect.
    Checking,
    /// The request acts, and its intent is not in the buffer.
    Unrecorded,
    /// The request acts, and its intent is in the buffer or was stored after the wait for it.
    Buffered(Ticket),
    /// The request acts, and its intent is stored.
    Stored,
    Finished,
}

impl AuditTrail {
    /// Starts the trail of a request that begins now.
    pub fn new(records: &Arc<Records>, record: AuditRecord) -> Self {
        let record = AuditRecord {
            id: format!("{:032x}", records.node.entropy().draw_u128()),
            time_ms: records.node.clock().wall_ms(),
            node: records.node.id(),
            ..record
        };
        Self {
            record,
            records: Arc::clone(records),
            stage: Stage::Checking,
        }
    }

    /// Records the intent. The request may act once this has succeeded. A second call does nothing.
    pub async fn begin(&mut self, rule: AuditRule) -> Result<(), AuditUnavailable> {
        if self.stage != Stage::Checking {
            return Ok(());
        }
        let (buffer, key) = (&self.records.audit_buffer, (self.account(), true));
        // The intents of a caller whose requests keep being rejected would bypass the rate limit.
        if rule != AuditRule::Stored && buffer.lock().rejections.is_exhausted(&key, Instant::now())
        {
            self.stage = Stage::Unrecorded;
            return Ok(());
        }
        let Some(ticket) = buffer.add(&key.0, self.record.encode(), None) else {
            if rule != AuditRule::Always && self.records.has_audit_log() {
                return Err(AuditUnavailable);
            }
            self.stage = Stage::Unrecorded;
            return Ok(());
        };
        self.stage = Stage::Buffered(ticket);
        if !self.records.has_audit_log() {
            return Ok(());
        }
        let limit = match rule {
            AuditRule::Stored => STORED_LIMIT,
            AuditRule::Buffered | AuditRule::Always => buffer.patience(),
        };
        if buffer.wait_stored(ticket, limit).await {
            self.stage = Stage::Stored;
        } else if rule == AuditRule::Stored {
            return Err(AuditUnavailable);
        } else {
            buffer.lock().stats.delayed += 1;
        }
        Ok(())
    }

    /// Records the outcome, [`AUDIT_OK`] or an error code, and waits until it is stored unless the journal stalls. A
    /// second call does nothing.
    pub async fn finish(&mut self, outcome: &str) {
        if let Some(ticket) = self.add_outcome(outcome)
            && self.records.has_audit_log()
        {
            let buffer = &self.records.audit_buffer;
            buffer.wait_stored(ticket, buffer.patience()).await;
        }
    }

    /// Like [`Self::finish`], without waiting.
    pub fn finish_now(&mut self, outcome: &str) {
        self.add_outcome(outcome);
    }

    fn add_outcome(&mut self, outcome: &str) -> Option<Ticket> {
        let stage = std::mem::replace(&mut self.stage, Stage::Finished);
        if stage == Stage::Finished {
            return None;
        }
        self.record.outcome = Some(outcome.to_owned());
        self.record.follows_intent = stage == Stage::Stored;
        let has_begun = stage != Stage::Checking;
        let is_rejected = outcome != AUDIT_OK && !(has_begun && UNCERTAIN.contains(&outcome));
        if is_rejected {
            let (key, now) = ((self.account(), has_begun), Instant::now());
            let bytes = self.record.encode().len();
            let mut state = self.records.audit_buffer.lock();
            // An intent that was recorded always gets its outcome.
            let has_intent = matches!(stage, Stage::Buffered(_) | Stage::Stored);
            if !has_intent && state.rejections.is_exhausted(&key, now) {
                state.stats.dropped_rate_limit += 1;
                state.warn_of_drop("rate_limit", now);
                return None;
            }
            state.rejections.charge(key, bytes, now);
        }
        match stage {
            Stage::Buffered(intent) => self.add(Some(intent)),
            Stage::Checking | Stage::Unrecorded | Stage::Stored | Stage::Finished => self.add(None),
        }
    }

    fn add(&self, replaced: Option<Ticket>) -> Option<Ticket> {
        let buffer = &self.records.audit_buffer;
        let ticket = buffer.add(&self.account(), self.record.encode(), replaced);
        if ticket.is_none() && self.records.has_audit_log() {
            let mut state = buffer.lock();
            state.stats.dropped_buffer_full += 1;
            state.warn_of_drop("buffer_full", Instant::now());
        }
        ticket
    }

    fn account(&self) -> Account {
        Account::of(&self.record.actor)
    }
}

impl Drop for AuditTrail {
    fn drop(&mut self) {
        if self.stage == Stage::Unrecorded {
            self.add(None);
        }
    }
}
