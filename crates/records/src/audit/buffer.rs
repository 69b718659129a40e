//! The audit records of this node that are not stored yet.

use std::collections::BTreeMap;
use std::sync::MutexGuard;
use std::time::Duration;

use bytes::Bytes;
use hikyaku_tasks::Mutex;
use tokio::sync::{Notify, watch};
use tokio::time::Instant;

use super::account::Account;
use super::counters::{Counters, Kept};
use super::quota::{Quota, Quotas};
use super::rate_limits::RateLimits;
use super::record::{AuditRecord, encode_entry};

/// The most bytes in the buffer.
const BYTES_MAX: usize = 32 << 20;

/// Tenants add records only below this size, which leaves room for operators.
const TENANTS_BYTES_MAX: usize = 24 << 20;

/// The most bytes of one account.
const ACCOUNT_BYTES_MAX: usize = 4 << 20;

/// Above this size, counts wait for the writer, so that they leave room for requests.
const COUNTS_BYTES_MAX: usize = ACCOUNT_BYTES_MAX / 2;

/// The size at which an entry is closed, in bytes.
const ENTRY_BYTES: usize = 128 << 10;

/// How long appends may take before requests stop waiting for them. Longer than most failovers.
pub(super) const STALLED_AFTER: Duration = Duration::from_secs(2);

/// The least time between two warnings of dropped records, which come in floods.
const WARNING_INTERVAL: Duration = Duration::from_mins(1);

/// Identifies a record in the buffer. Records are stored in this order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Ticket(u64);

/// The state of a node's audit buffer, for metrics.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct AuditStats {
    /// Records that are not stored yet.
    pub pending: usize,
    /// Requests that ran before their intent was stored.
    pub delayed: u64,
    /// Records that were dropped, or counted without their names or policy, because the buffer was full.
    pub dropped_buffer_full: u64,
    /// Changes beyond their quota that were counted without their names or policy.
    pub dropped_quota: u64,
    /// Records of rejections that were dropped by their caller's rate limit or quota.
    pub dropped_rate_limit: u64,
}

/// Why a request has no record of its own.
#[derive(Clone, Copy, Debug)]
pub(super) enum Shortage {
    BufferFull,
    /// A change exceeds its share of the quota.
    Quota,
    /// A rejection exceeds its rate limit or its share of the quota.
    RateLimit,
}

/// The records, and the progress of the writer.
#[derive(Default)]
pub(crate) struct AuditBuffer {
    state: Mutex<State>,
    added: Notify,
    /// The last record that was stored. Earlier ones are stored too, or were withdrawn.
    stored: watch::Sender<Ticket>,
}

#[derive(Default)]
pub(super) struct State {
    records: BTreeMap<Ticket, Pending>,
    last: Ticket,
    bytes: usize,
    bytes_by_account: BTreeMap<Account, usize>,
    /// Since when the writer has tried to append without success.
    appending_since: Option<Instant>,
    pub(super) limits: RateLimits,
    pub(super) quotas: Quotas,
    pub(super) counters: Counters,
    pub(super) stats: AuditStats,
    /// When the log last reported a dropped record.
    warned_at: Option<Instant>,
}

struct Pending {
    account: Account,
    line: Bytes,
    added_at: Instant,
}

impl State {
    /// Counts a dropped record, and logs it at most once per [`WARNING_INTERVAL`].
    pub(super) fn report_drop(&mut self, shortage: Shortage, now: Instant) {
        let (dropped, reason) = match shortage {
            Shortage::BufferFull => (&mut self.stats.dropped_buffer_full, "buffer_full"),
            Shortage::Quota => (&mut self.stats.dropped_quota, "quota"),
            Shortage::RateLimit => (&mut self.stats.dropped_rate_limit, "rate_limit"),
        };
        *dropped += 1;
        if self.warned_at.is_none_or(|at| now >= at + WARNING_INTERVAL) {
            self.warned_at = Some(now);
            tracing::warn!(
                reason,
                "dropping audit records; hikyaku_audit_records_dropped_total counts them"
            );
        }
    }

    pub(super) fn has_room(&self, account: &Account) -> bool {
        let own = self.bytes_by_account.get(account).copied().unwrap_or(0);
        let all_max = match account {
            Account::Tenant(_) | Account::Anonymous => TENANTS_BYTES_MAX,
            Account::Operator(..) => BYTES_MAX,
        };
        own < ACCOUNT_BYTES_MAX && self.bytes < all_max
    }

    fn push(&mut self, account: Account, line: Bytes) -> Ticket {
        self.last = Ticket(self.last.0 + 1);
        self.bytes += line.len();
        *self.bytes_by_account.entry(account.clone()).or_default() += line.len();
        let pending = Pending {
            account,
            line,
            added_at: Instant::now(),
        };
        self.records.insert(self.last, pending);
        self.last
    }

    /// Adds the counts that are due until the buffer has `bytes_max`, and returns the last one.
    fn push_counts(&mut self, bytes_max: usize) -> Option<Ticket> {
        let mut last = None;
        while self.bytes < bytes_max
            && let Some(record) = self.counters.take_due()
        {
            last = Some(self.push(Account::of(&record.actor), record.encode()));
        }
        last
    }

    fn remove(&mut self, ticket: Ticket) {
        let Some(Pending { account, line, .. }) = self.records.remove(&ticket) else {
            return;
        };
        self.bytes -= line.len();
        let own = self.bytes_by_account.remove(&account).unwrap_or(0) - line.len();
        if own > 0 {
            self.bytes_by_account.insert(account, own);
        }
    }

    fn remove_while(&mut self, is_done: impl Fn(Ticket, &Pending) -> bool) {
        while let Some((&ticket, pending)) = self.records.first_key_value()
            && is_done(ticket, pending)
        {
            self.remove(ticket);
        }
    }
}

impl AuditBuffer {
    /// Adds an encoded record; `None` if there is no room. The outcome of an `intent` always has room, and replaces the
    /// intent if that is still in the buffer.
    pub(super) fn add(
        &self,
        account: &Account,
        line: Bytes,
        intent: Option<Ticket>,
    ) -> Option<Ticket> {
        let mut state = self.lock();
        match intent {
            Some(ticket) => state.remove(ticket),
            None if state.has_room(account) => {}
            None => return None,
        }
        self.added.notify_one();
        Some(state.push(account.clone(), line))
    }

    /// Counts a request that cannot have its own record. Returns a ticket if that has added a record.
    pub(super) fn count(
        &self,
        record: AuditRecord,
        quota: Option<&Quota>,
        shortage: Shortage,
    ) -> Option<Ticket> {
        let mut state = self.lock();
        let quota_bytes = quota.map_or(u64::MAX, |quota| state.quotas.bytes(quota));
        let has_policy = record.has_policy();
        let kept = state.counters.count(record, quota_bytes);
        if kept == Kept::Action || (kept == Kept::Names && has_policy) {
            state.report_drop(shortage, Instant::now());
        }
        self.added.notify_one();
        state.push_counts(COUNTS_BYTES_MAX)
    }

    /// Refills the quotas, and adds the counts.
    pub(super) fn end_period(&self) {
        let mut state = self.lock();
        state.quotas.refill();
        state.counters.end_period();
        state.push_counts(COUNTS_BYTES_MAX);
        self.added.notify_one();
    }

    /// Waits at most `limit` until a record is stored, and returns whether it is.
    pub(super) async fn wait_stored(&self, ticket: Ticket, limit: Duration) -> bool {
        let mut stored = self.stored.subscribe();
        let waiting = tokio::time::timeout(limit, stored.wait_for(|last| *last >= ticket));
        waiting.await.is_ok()
    }

    /// How much longer a request waits for the writer. Zero while it is stalled.
    pub(super) fn patience(&self) -> Duration {
        let since = self.lock().appending_since;
        STALLED_AFTER.saturating_sub(since.map_or(Duration::ZERO, |at| at.elapsed()))
    }

    /// Waits until the records that are here now are stored, unless the writer stalls.
    pub(super) async fn flush(&self) {
        let last = self.lock().records.keys().next_back().copied();
        if let Some(last) = last {
            self.wait_stored(last, self.patience()).await;
        }
    }

    /// Waits until all records and due counts are stored, for at most [`Self::patience`].
    pub(super) async fn drain(&self) {
        let mut stored = self.stored.subscribe();
        let draining =
            async { while self.stats().pending > 0 && stored.changed().await.is_ok() {} };
        let _ = tokio::time::timeout(self.patience(), draining).await;
    }

    /// Waits until there is a record.
    pub(super) async fn wait_pending(&self) {
        while self.lock().records.is_empty() {
            self.added.notified().await;
        }
    }

    /// An entry of the oldest records, and the last of them. They stay in the buffer until [`Self::acknowledge`].
    pub(super) fn next_entry(&self) -> Option<(Bytes, Ticket)> {
        let mut state = self.lock();
        let (mut lines, mut bytes, mut last) = (Vec::new(), 0, None);
        for (ticket, pending) in &state.records {
            if bytes >= ENTRY_BYTES {
                break;
            }
            bytes += pending.line.len();
            lines.push(pending.line.clone());
            last = Some(*ticket);
        }
        let last = last?;
        state.appending_since.get_or_insert_with(Instant::now);
        drop(state);
        Some((encode_entry(lines.iter()), last))
    }

    /// Removes the records up to `last`, which are stored.
    pub(super) fn acknowledge(&self, last: Ticket) {
        let mut state = self.lock();
        let bytes_before = state.bytes;
        state.remove_while(|ticket, _| ticket <= last);
        state.appending_since = None;
        // Counts get half of the freed room, even if a flood keeps the buffer full.
        let bytes_max = COUNTS_BYTES_MAX.max(state.bytes.midpoint(bytes_before));
        state.push_counts(bytes_max);
        self.stored.send_replace(last);
    }

    /// Drops the records that have waited for longer than `age`.
    pub(super) fn expire(&self, age: Duration) {
        self.lock()
            .remove_while(|_, it| it.added_at.elapsed() > age);
    }

    pub(super) fn stats(&self) -> AuditStats {
        let state = self.lock();
        AuditStats {
            pending: state.records.len() + state.counters.due(),
            ..state.stats
        }
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dropped_records_are_logged_once_per_interval() {
        let (mut state, start) = (State::default(), Instant::now());
        let later = start + WARNING_INTERVAL;
        for (now, warned_at) in [
            (start, start),
            (start + STALLED_AFTER, start),
            (later, later),
        ] {
            state.report_drop(Shortage::RateLimit, now);
            assert_eq!(state.warned_at, Some(warned_at));
        }
    }

    #[test]
    fn an_omitted_policy_counts_as_a_dropped_record() {
        for (detail, is_reported) in [("label", false), ("policy", true)] {
            let buffer = AuditBuffer::default();
            for number in 0..150 {
                let mut record = AuditRecord::default();
                record.set_detail(detail, format!("{number:08000}"));
                buffer.count(record, None, Shortage::Quota);
            }
            assert_eq!(buffer.stats().dropped_quota > 0, is_reported);
        }
    }

    /// Adds records of one MiB until there is no room, and returns their tickets.
    fn fill(buffer: &AuditBuffer, account: &Account) -> Vec<Ticket> {
        let line = Bytes::from(vec![0; 1 << 20]);
        std::iter::from_fn(|| buffer.add(account, line.clone(), None)).collect()
    }

    #[test]
    fn tenants_leave_room_for_each_other_and_for_operators() {
        let buffer = AuditBuffer::default();
        let tenant = |number: u8| Account::Tenant(number.to_string());
        let first = fill(&buffer, &tenant(0));
        let others: Vec<usize> = (1..7).map(|it| fill(&buffer, &tenant(it)).len()).collect();
        assert_eq!((first.len(), others), (4, vec![4, 4, 4, 4, 4, 0]));
        let operator = Account::Operator(None, "admin".to_owned());
        assert_eq!(fill(&buffer, &operator).len(), 4);

        let outcome = buffer.add(&tenant(0), Bytes::from_static(b"a"), Some(first[0]));
        buffer.acknowledge(outcome.expect("an outcome replaces its intent"));
        assert_eq!(buffer.stats().pending, 0);
        assert_eq!(fill(&buffer, &tenant(6)).len(), 4);
    }
}
