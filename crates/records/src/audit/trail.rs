//! The audit record of a request in progress: its intent before it acts, and its outcome afterwards.

use std::sync::Arc;
use std::time::Duration;

use hikyaku_metadata::{Limit, TenantId};
use tokio::time::Instant;

use super::account::Account;
use super::buffer::Ticket;
use super::rate_limits::{Bucket, Quota, RecordKind};
use super::record::{AUDIT_OK, AuditRecord};
use super::rule::AuditRule;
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

/// The request must not run, because its intent could not be recorded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AuditError {
    /// The journal is unavailable.
    #[error("the audit log is unavailable, so the request was not run")]
    Unavailable,
    /// The caller has exhausted its quota of records.
    #[error(
        "the tenant's audit records exceed their quota, which grows with its limit (stored_bytes); make fewer changes"
    )]
    OverQuota,
}

/// The record of a request in progress. If it is dropped unfinished, the outcome stays unknown.
pub struct AuditTrail {
    /// The record so far.
    pub record: AuditRecord,
    records: Arc<Records>,
    stage: Stage,
    /// Which quota it uses.
    kind: RecordKind,
    /// The size of its intent. It is charged at the end, because the outcome selects the quota.
    intent_bytes: usize,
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
            kind: RecordKind::Notice,
            intent_bytes: 0,
        }
    }

    /// Records the intent. The request may act once this has succeeded. A second call does nothing.
    pub async fn begin(&mut self, rule: AuditRule) -> Result<(), AuditError> {
        if self.stage != Stage::Checking {
            return Ok(());
        }
        if let Some(quota) = self.exhausted_quota(RecordKind::Change(rule)) {
            // Unsigned requests run too, or one subscriber could block the confirmation links of all others.
            if rule == AuditRule::Always || quota.account == Account::Anonymous {
                self.count_limited();
                self.stage = Stage::Finished;
                return Ok(());
            }
            let rejections = self.records.node.limit_rejections();
            rejections.count(quota.tenant, Limit::StoredBytes);
            return Err(AuditError::OverQuota);
        }
        self.kind = RecordKind::Change(rule);
        // The intents of a caller whose requests keep being rejected would bypass the limits on those.
        let rejection = RecordKind::Rejection { has_begun: true };
        if rule != AuditRule::Stored
            && (self.is_exhausted(&self.rejections(true))
                || self.exhausted_quota(rejection).is_some())
        {
            self.stage = Stage::Unrecorded;
            return Ok(());
        }
        let (buffer, intent) = (&self.records.audit_buffer, self.record.encode());
        let intent_bytes = intent.len();
        let Some(ticket) = buffer.add(&self.account(), intent, None) else {
            if rule != AuditRule::Always && self.records.has_audit_log() {
                return Err(AuditError::Unavailable);
            }
            self.stage = Stage::Unrecorded;
            return Ok(());
        };
        self.intent_bytes = intent_bytes;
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
            return Err(AuditError::Unavailable);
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
            // An intent that was recorded always gets its outcome.
            let bucket = self.rejections(has_begun);
            if self.intent_bytes == 0 && self.is_exhausted(&bucket) {
                self.count_limited();
                return None;
            }
            self.charge(bucket, self.record.encode().len());
            // A request that grants access always stores its intent, so its own quota must bound it even if it fails.
            if self.kind != RecordKind::Change(AuditRule::Stored) {
                self.kind = RecordKind::Rejection { has_begun };
            }
        }
        match stage {
            Stage::Buffered(intent) => self.add(Some(intent)),
            Stage::Checking | Stage::Unrecorded | Stage::Stored | Stage::Finished => self.add(None),
        }
    }

    fn add(&self, replaced: Option<Ticket>) -> Option<Ticket> {
        let is_optional = !matches!(self.kind, RecordKind::Change(_)) && self.intent_bytes == 0;
        if is_optional && self.exhausted_quota(self.kind).is_some() {
            self.count_limited();
            return None;
        }
        let (buffer, line) = (&self.records.audit_buffer, self.record.encode());
        self.charge_quota(line.len());
        let ticket = buffer.add(&self.account(), line, replaced);
        if ticket.is_none() && self.records.has_audit_log() {
            let mut state = buffer.lock();
            state.stats.dropped_buffer_full += 1;
            state.warn_of_drop("buffer_full", Instant::now());
        }
        ticket
    }

    fn count_limited(&self) {
        let mut state = self.records.audit_buffer.lock();
        state.stats.dropped_rate_limit += 1;
        state.warn_of_drop("rate_limit", Instant::now());
    }

    fn rejections(&self, has_begun: bool) -> Bucket {
        let account = self.account();
        Bucket::Rejections { account, has_begun }
    }

    /// Operators have no quota, and neither do tenants without a storage limit.
    fn quota(&self, kind: RecordKind) -> Option<Quota> {
        let limited = |tenant: &str| {
            let tenant = TenantId::parse(tenant).ok()?;
            let limits = self.records.node.catalogue().limits_of(tenant);
            Some((tenant, limits.get(Limit::StoredBytes)?))
        };
        let account = self.account();
        let (tenant, stored_bytes_limit) = match (&account, kind) {
            (Account::Tenant(tenant), _) => limited(tenant)?,
            (Account::Anonymous, RecordKind::Rejection { .. }) => (TenantId::NONE, 0),
            (Account::Anonymous, _) => limited(self.record.tenant.as_ref()?)?,
            (Account::Operator(..), _) => return None,
        };
        Some(Quota {
            account,
            tenant,
            stored_bytes_limit,
            kind,
        })
    }

    fn exhausted_quota(&self, kind: RecordKind) -> Option<Quota> {
        let quota = self.quota(kind);
        quota.filter(|quota| self.is_exhausted(&Bucket::Quota(quota.clone())))
    }

    fn charge_quota(&self, outcome_bytes: usize) {
        if let Some(quota) = self.quota(self.kind) {
            self.charge(Bucket::Quota(quota), self.intent_bytes + outcome_bytes);
        }
    }

    fn is_exhausted(&self, bucket: &Bucket) -> bool {
        let state = self.records.audit_buffer.lock();
        state.limits.is_exhausted(bucket, Instant::now())
    }

    fn charge(&self, bucket: Bucket, bytes: usize) {
        let mut state = self.records.audit_buffer.lock();
        state.limits.charge(bucket, bytes, Instant::now());
    }

    fn account(&self) -> Account {
        Account::of(&self.record.actor)
    }
}

impl Drop for AuditTrail {
    fn drop(&mut self) {
        match self.stage {
            Stage::Unrecorded => {
                self.add(None);
            }
            Stage::Buffered(_) | Stage::Stored => self.charge_quota(0),
            Stage::Checking | Stage::Finished => {}
        }
    }
}
