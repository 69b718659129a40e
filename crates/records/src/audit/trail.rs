//! The audit record of a request in progress: its intent before it acts, and its outcome afterwards.

use std::sync::Arc;
use std::time::Duration;

use hikyaku_metadata::{Limit, TenantId};
use tokio::time::Instant;

use super::account::Account;
use super::buffer::{Shortage, Ticket};
use super::quota::{Holder, Quota, Share};
use super::rate_limits::Bucket;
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

/// The actions on another tenant's resource that only take access away, and therefore always run.
const REVOCATIONS: [&str; 2] = ["RemoveTopicPermission", "Unsubscribe"];

/// The request must not run, because its intent could not be recorded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AuditError {
    /// The journal is unavailable.
    #[error("the audit log is unavailable, so the request was not run")]
    Unavailable,
    /// The action has exhausted its share of the caller's quota.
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
    /// Whether its rule demands a stored intent.
    needs_journal: bool,
    /// The affected tenant when the request began. The outcome may name another.
    intent_tenant: Option<String>,
    /// The size of its intent. It is charged at the end, because the outcome selects the share.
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
    Stored(Ticket),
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
            needs_journal: false,
            intent_tenant: None,
            intent_bytes: 0,
        }
    }

    /// Records the intent. The request may act once this has succeeded. A second call does nothing.
    pub async fn begin(&mut self, rule: AuditRule) -> Result<(), AuditError> {
        if self.stage != Stage::Checking {
            return Ok(());
        }
        self.intent_tenant.clone_from(&self.record.tenant);
        if let Some(quota) = self.exhausted_quota(&self.action_share()) {
            if !is_throttled(rule, &quota) && !self.would_hide_details_from_owner(&quota) {
                return self.begin_without_intent(rule);
            }
            let rejections = self.records.node.limit_rejections();
            rejections.count(quota.holder.tenant, Limit::StoredBytes);
            return Err(AuditError::OverQuota);
        }
        self.needs_journal = rule.needs_journal();
        // The intents of a caller whose requests keep being rejected would bypass the limits on those.
        if !self.needs_journal && self.drops_rejections(true) {
            return self.begin_without_intent(rule);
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
            AuditRule::Stored | AuditRule::StoredOrCounted => STORED_LIMIT,
            AuditRule::Buffered | AuditRule::Always => buffer.patience(),
        };
        if buffer.wait_stored(ticket, limit).await {
            self.stage = Stage::Stored(ticket);
        } else if self.needs_journal {
            return Err(AuditError::Unavailable);
        } else {
            buffer.lock().stats.delayed += 1;
        }
        Ok(())
    }

    /// Whether the request changes another tenant's resource, and its counted record would lack details.
    fn would_hide_details_from_owner(&self, quota: &Quota) -> bool {
        let record = &self.record;
        // The admin port makes a queue's owner the affected tenant only in the outcome.
        let Some(owner) = record.other_tenant().or(record.details.get("queue_owner")) else {
            return false;
        };
        let state = self.records.audit_buffer.lock();
        let quota_bytes = state.quotas.bytes(quota);
        !REVOCATIONS.contains(&record.action.as_str())
            && !state.counters.has_detailed_room(record, owner, quota_bytes)
    }

    /// Lets a request run that is recorded only afterwards.
    fn begin_without_intent(&mut self, rule: AuditRule) -> Result<(), AuditError> {
        let buffer = &self.records.audit_buffer;
        let may_run = match rule {
            AuditRule::Stored | AuditRule::StoredOrCounted => !buffer.patience().is_zero(),
            AuditRule::Buffered => buffer.lock().has_room(&self.account()),
            AuditRule::Always => true,
        };
        if !may_run && self.records.has_audit_log() {
            return Err(AuditError::Unavailable);
        }
        self.stage = Stage::Unrecorded;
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
        // A reader that selects the outcome's tenant does not find an intent that names another.
        let is_moved = self.intent_tenant.is_some() && self.intent_tenant != self.record.tenant;
        self.record.follows_intent = matches!(stage, Stage::Stored(_)) && !is_moved;
        let has_begun = stage != Stage::Checking;
        let is_rejected = outcome != AUDIT_OK && !(has_begun && UNCERTAIN.contains(&outcome));
        let intent = match stage {
            Stage::Buffered(ticket) | Stage::Stored(ticket) => Some(ticket),
            Stage::Checking | Stage::Unrecorded | Stage::Finished => None,
        };
        if is_rejected {
            self.add_rejection(intent, has_begun)
        } else {
            self.add_change(intent)
        }
    }

    /// Records or counts a request that may have taken effect.
    fn add_change(&self, intent: Option<Ticket>) -> Option<Ticket> {
        let share = self.action_share();
        let shortage = if intent.is_none() && self.exhausted_quota(&share).is_some() {
            Shortage::Quota
        } else if let Some(ticket) = self.add(intent, &share) {
            return Some(ticket);
        } else {
            Shortage::BufferFull
        };
        if !self.records.has_audit_log() {
            return None;
        }
        let buffer = &self.records.audit_buffer;
        buffer.count(self.record.clone(), self.quota(&share).as_ref(), shortage)
    }

    /// Records or drops a request that had no effect. An intent always gets its outcome.
    fn add_rejection(&self, intent: Option<Ticket>, has_begun: bool) -> Option<Ticket> {
        let buffer = &self.records.audit_buffer;
        let now = Instant::now();
        if intent.is_none() && self.drops_rejections(has_begun) {
            buffer.lock().report_drop(Shortage::RateLimit, now);
            return None;
        }
        let bytes = self.record.encode().len();
        buffer
            .lock()
            .limits
            .charge(self.bucket(has_begun), bytes, now);
        // Such a request stores its intent despite the limits on rejections, so its action's share must bound it.
        let share = if self.needs_journal {
            self.action_share()
        } else {
            Share::Rejections { has_begun }
        };
        let ticket = self.add(intent, &share);
        if ticket.is_none() && self.records.has_audit_log() {
            buffer.lock().report_drop(Shortage::BufferFull, now);
        }
        ticket
    }

    fn add(&self, intent: Option<Ticket>, share: &Share) -> Option<Ticket> {
        let line = self.record.encode();
        let bytes = line.len();
        let ticket = self
            .records
            .audit_buffer
            .add(&self.account(), line, intent)?;
        self.charge_quota(share, bytes);
        Some(ticket)
    }

    fn drops_rejections(&self, has_begun: bool) -> bool {
        if self
            .exhausted_quota(&Share::Rejections { has_begun })
            .is_some()
        {
            return true;
        }
        let state = self.records.audit_buffer.lock();
        state
            .limits
            .is_exhausted(&self.bucket(has_begun), Instant::now())
    }

    fn bucket(&self, has_begun: bool) -> Bucket {
        let account = self.account();
        Bucket { account, has_begun }
    }

    fn action_share(&self) -> Share {
        Share::Action {
            name: self.record.action.clone(),
            tenant: self
                .intent_tenant
                .clone()
                .or_else(|| self.record.tenant.clone()),
        }
    }

    /// Operators have no quota.
    fn quota(&self, share: &Share) -> Option<Quota> {
        let with_limit = |tenant: &str| {
            let tenant = TenantId::parse(tenant).ok()?;
            let limits = self.records.node.catalogue().limits_of(tenant);
            Some((tenant, limits.get(Limit::StoredBytes)))
        };
        let account = self.account();
        let (tenant, storage_limit) = match (&account, share) {
            (Account::Tenant(tenant), _)
            | (
                Account::Anonymous,
                Share::Action {
                    tenant: Some(tenant),
                    ..
                },
            ) => with_limit(tenant)?,
            (Account::Anonymous, _) => (TenantId::NONE, Some(0)),
            (Account::Operator(..), _) => return None,
        };
        Some(Quota {
            holder: Holder { account, tenant },
            storage_limit,
        })
    }

    fn exhausted_quota(&self, share: &Share) -> Option<Quota> {
        let quota = self.quota(share)?;
        let mut state = self.records.audit_buffer.lock();
        state.quotas.is_exhausted(&quota, share).then_some(quota)
    }

    fn charge_quota(&self, share: &Share, outcome_bytes: usize) {
        if let Some(quota) = self.quota(share) {
            let mut state = self.records.audit_buffer.lock();
            state
                .quotas
                .charge(&quota, share.clone(), self.intent_bytes + outcome_bytes);
        }
    }

    fn account(&self) -> Account {
        Account::of(&self.record.actor)
    }
}

impl Drop for AuditTrail {
    fn drop(&mut self) {
        match self.stage {
            Stage::Unrecorded => {
                self.add_change(None);
            }
            Stage::Buffered(_) | Stage::Stored(_) => self.charge_quota(&self.action_share(), 0),
            Stage::Checking | Stage::Finished => {}
        }
    }
}

/// Whether a request beyond its share of this quota is throttled. Otherwise it runs, and is counted.
fn is_throttled(rule: AuditRule, quota: &Quota) -> bool {
    match rule {
        AuditRule::Stored => true,
        // Unsigned requests run, or one subscriber could block the confirmation links of all others.
        AuditRule::Buffered => {
            quota.storage_limit.is_some() && quota.holder.account != Account::Anonymous
        }
        AuditRule::StoredOrCounted | AuditRule::Always => false,
    }
}
