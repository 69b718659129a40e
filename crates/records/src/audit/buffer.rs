//! The audit records of this node that are not stored yet.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::{Notify, watch};
use tokio::time::Instant;

use super::account::Account;
use super::rate_limits::RateLimits;
use super::record::encode_entry;

/// The most bytes in the buffer.
const BYTES_MAX: usize = 32 << 20;

/// Tenants add records only below this size, which leaves room for operators.
const TENANTS_BYTES_MAX: usize = 24 << 20;

/// The most bytes of one account.
const ACCOUNT_BYTES_MAX: usize = 4 << 20;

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
    /// Records that were dropped because the buffer was full.
    pub dropped_buffer_full: u64,
    /// Records that were dropped by their caller's rate limit or quota.
    pub dropped_rate_limit: u64,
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
    /// Logs that a record was dropped, at most once per [`WARNING_INTERVAL`].
    pub(super) fn warn_of_drop(&mut self, reason: &'static str, now: Instant) {
        if self.warned_at.is_none_or(|at| now >= at + WARNING_INTERVAL) {
            self.warned_at = Some(now);
            tracing::warn!(
                reason,
                "dropping audit records; hikyaku_audit_records_dropped_total counts them"
            );
        }
    }

    fn has_room(&self, account: &Account) -> bool {
        let own = self.bytes_by_account.get(account).copied().unwrap_or(0);
        let all_max = match account {
            Account::Tenant(_) | Account::Anonymous => TENANTS_BYTES_MAX,
            Account::Operator(..) => BYTES_MAX,
        };
        own < ACCOUNT_BYTES_MAX && self.bytes < all_max
    }

    /// Returns whether the record was in the buffer.
    fn remove(&mut self, ticket: Ticket) -> bool {
        let Some(Pending { account, line, .. }) = self.records.remove(&ticket) else {
            return false;
        };
        self.bytes -= line.len();
        let own = self.bytes_by_account.remove(&account).unwrap_or(0) - line.len();
        if own > 0 {
            self.bytes_by_account.insert(account, own);
        }
        true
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
    /// Adds an encoded record, in place of `replaced` if that is still in the buffer. `None` if there is no room.
    pub(super) fn add(
        &self,
        account: &Account,
        line: Bytes,
        replaced: Option<Ticket>,
    ) -> Option<Ticket> {
        let mut state = self.lock();
        let takes_its_place = replaced.is_some_and(|ticket| state.remove(ticket));
        if !takes_its_place && !state.has_room(account) {
            return None;
        }
        let ticket = Ticket(state.last.0 + 1);
        state.last = ticket;
        state.bytes += line.len();
        *state.bytes_by_account.entry(account.clone()).or_default() += line.len();
        let pending = Pending {
            account: account.clone(),
            line,
            added_at: Instant::now(),
        };
        state.records.insert(ticket, pending);
        self.added.notify_one();
        Some(ticket)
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
        state.remove_while(|ticket, _| ticket <= last);
        state.appending_since = None;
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
            pending: state.records.len(),
            ..state.stats
        }
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no panic under this lock")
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
            state.warn_of_drop("rate_limit", now);
            assert_eq!(state.warned_at, Some(warned_at));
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
