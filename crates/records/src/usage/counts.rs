//! What is counted, and the rows in which it is summed.

use std::borrow::Cow;
use std::collections::BTreeMap;

use hikyaku_metadata::TenantId;

/// The length of an hour, in ms. An hour is named by the number of hours since the epoch.
pub const HOUR_MS: u64 = 3_600_000;

/// How long usage can be queried, in hours.
pub const RETENTION_HOURS: u64 = 90 * 24;

/// Usage by tenant and queue.
pub type Rows = BTreeMap<UsageKey, Usage>;

/// Whose usage a row has.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct UsageKey {
    /// The tenant that pays.
    pub tenant: TenantId,
    /// The queue's name; empty for requests without an existing queue.
    pub queue: String,
}

/// The usage of a queue or a tenant.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Usage {
    /// Requests by action, sorted by its name.
    pub requests: Vec<(Cow<'static, str>, u64)>,
    /// Everything else.
    pub quantities: Quantities,
}

/// The counters that do not depend on the action.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Quantities {
    /// Request units on standard queues or without a queue.
    pub standard_units: u64,
    /// Request units on FIFO queues.
    pub fifo_units: u64,
    /// Accepted messages.
    pub messages_sent: u64,
    /// Delivered messages.
    pub messages_received: u64,
    /// Successful deletes.
    pub messages_deleted: u64,
    /// Bytes of the bodies and attributes of accepted messages.
    pub bytes_in: u64,
    /// Bytes of the bodies and attributes of delivered messages.
    pub bytes_out: u64,
    /// Stored bytes multiplied by minutes, from samples.
    pub byte_minutes: u64,
    /// Copies that topics and replays have put into queues and the buffers of HTTP subscriptions.
    pub deliveries: u64,
    /// Bytes of those copies, with their envelopes.
    pub delivery_bytes: u64,
}

impl UsageKey {
    /// The first key of a tenant: that of its requests without a queue.
    pub fn of_tenant(tenant: TenantId) -> Self {
        let queue = String::new();
        Self { tenant, queue }
    }
}

impl Usage {
    /// The requests of all actions.
    pub fn request_count(&self) -> u64 {
        let counts = self.requests.iter().map(|(_, count)| *count);
        counts.fold(0, u64::saturating_add)
    }

    pub(super) fn add(&mut self, more: &Self) {
        for (action, count) in &more.requests {
            self.add_requests(action.clone(), *count);
        }
        self.quantities.add(more.quantities);
    }

    pub(super) fn add_requests(&mut self, action: Cow<'static, str>, count: u64) {
        match self.requests.binary_search_by(|(it, _)| it.cmp(&action)) {
            Ok(at) => self.requests[at].1 = self.requests[at].1.saturating_add(count),
            Err(at) => self.requests.insert(at, (action, count)),
        }
    }
}

impl Quantities {
    /// The fields of a main row, in the order in which they are stored.
    pub(super) fn fields(&mut self) -> [&mut u64; 8] {
        [
            &mut self.standard_units,
            &mut self.fifo_units,
            &mut self.messages_sent,
            &mut self.messages_received,
            &mut self.messages_deleted,
            &mut self.bytes_in,
            &mut self.bytes_out,
            &mut self.byte_minutes,
        ]
    }

    pub(super) fn add(&mut self, mut more: Self) {
        for (sum, more) in self.fields().into_iter().zip(more.fields()) {
            *sum = sum.saturating_add(*more);
        }
        self.deliveries = self.deliveries.saturating_add(more.deliveries);
        self.delivery_bytes = self.delivery_bytes.saturating_add(more.delivery_bytes);
    }
}
