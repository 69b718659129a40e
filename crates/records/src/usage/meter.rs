//! Counts the requests of this process until they are reported.

use std::collections::BTreeMap;
use std::sync::{Arc, MutexGuard};

use hikyaku_metadata::{QueueRecord, TenantId};
use hikyaku_tasks::Mutex;

use super::counts::{Quantities, Rows, Usage, UsageKey};

/// The payload of one request unit, as SQS bills it.
const UNIT_BYTES: u64 = 64 << 10;

/// The most unreported rows of queues, about 50 MiB. Further queues count in their tenant's row without a queue.
const QUEUE_ROWS_MAX: usize = 200_000;

/// The most tenants with totals of their own: twice as many as can exist at a time.
const TOTALS_MAX: usize = 200_000;

/// From this many totals on, those of deleted tenants are merged. Not earlier: the sum of the other tenants then jumps.
const MERGE_FROM: usize = TOTALS_MAX / 4 * 3;

/// The usage of one billed request.
#[derive(Clone, Debug)]
pub struct Charge {
    /// The tenant that pays.
    pub tenant: TenantId,
    /// The queue, if it exists and the request was authorised for it.
    pub queue: Option<Arc<QueueRecord>>,
    /// The name of the action.
    pub action: &'static str,
    /// How many more requests its messages would take in SQS.
    pub extra_requests: u64,
    /// Its messages and their bytes. The meter derives the units.
    pub quantities: Quantities,
}

/// A tenant's usage on this process since its start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct UsageTotals {
    /// Billed requests.
    pub requests: u64,
    /// Everything else.
    pub quantities: Quantities,
}

/// The counters of this process.
#[derive(Default)]
pub struct Meter {
    unreported: Mutex<Unreported>,
    /// What was taken from `unreported`. Locked first, and never by a request.
    taken: Mutex<BTreeMap<TenantId, UsageTotals>>,
}

#[derive(Default)]
struct Unreported {
    tenants: BTreeMap<TenantId, BTreeMap<String, Usage>>,
    rows: usize,
}

impl Meter {
    /// Counts a request whose action has ended. Allocates only for the first request of a queue and action in a report.
    pub fn record(&self, charge: &Charge) {
        let mut quantities = charge.quantities;
        let payload = quantities.bytes_in + quantities.bytes_out;
        let units = payload.div_ceil(UNIT_BYTES).max(1 + charge.extra_requests);
        match &charge.queue {
            Some(queue) if queue.is_fifo() => quantities.fifo_units = units,
            Some(_) | None => quantities.standard_units = units,
        }
        let queue = charge.queue.as_ref().map_or("", |queue| &queue.name);
        lock(&self.unreported).add(charge.tenant, queue, Some(charge.action), quantities);
    }

    /// Counts delivered copies, and their bytes, for a topic or queue.
    pub fn record_deliveries(&self, payer: &QueueRecord, deliveries: u64, delivery_bytes: u64) {
        let quantities = Quantities {
            deliveries,
            delivery_bytes,
            ..Quantities::default()
        };
        lock(&self.unreported).add(payer.tenant, &payer.name, None, quantities);
    }

    /// The totals of each tenant. Those of too many tenants are summed under [`TenantId::NONE`].
    pub fn totals(&self) -> BTreeMap<TenantId, UsageTotals> {
        let taken = lock(&self.taken);
        let mut totals = taken.clone();
        add_to_totals(&mut totals, &lock(&self.unreported));
        totals
    }

    /// Moves the totals of deleted tenants to [`TenantId::NONE`], if new tenants would soon have no room.
    pub(super) fn merge_deleted(&self, is_deleted: impl Fn(TenantId) -> bool) {
        let mut taken = lock(&self.taken);
        if taken.len() < MERGE_FROM {
            return;
        }
        let mut merged = taken.remove(&TenantId::NONE).unwrap_or_default();
        for (_, totals) in taken.extract_if(.., |tenant, _| is_deleted(*tenant)) {
            merged.requests += totals.requests;
            merged.quantities.add(totals.quantities);
        }
        taken.insert(TenantId::NONE, merged);
    }

    /// Removes and returns what was counted since the last call.
    pub(super) fn take(&self) -> Rows {
        let mut taken = lock(&self.taken);
        let unreported = std::mem::take(&mut *lock(&self.unreported));
        add_to_totals(&mut taken, &unreported);
        let rows = unreported.tenants.into_iter().flat_map(|(tenant, queues)| {
            let queues = queues.into_iter();
            queues.map(move |(queue, usage)| (UsageKey { tenant, queue }, usage))
        });
        rows.collect()
    }
}

impl Unreported {
    fn add(
        &mut self,
        tenant: TenantId,
        queue: &str,
        action: Option<&'static str>,
        more: Quantities,
    ) {
        let queues = self.tenants.entry(tenant).or_default();
        let usage = match queues.get_mut(queue) {
            Some(usage) => usage,
            None => {
                self.rows += 1;
                let has_room = self.rows <= QUEUE_ROWS_MAX;
                let queue = if has_room { queue } else { "" };
                queues.entry(queue.to_owned()).or_default()
            }
        };
        if let Some(action) = action {
            usage.add_requests(action.into(), 1);
        }
        usage.quantities.add(more);
    }
}

fn add_to_totals(totals: &mut BTreeMap<TenantId, UsageTotals>, more: &Unreported) {
    for (tenant, queues) in &more.tenants {
        let has_room = totals.len() < TOTALS_MAX || totals.contains_key(tenant);
        let tenant = if has_room { *tenant } else { TenantId::NONE };
        let total = totals.entry(tenant).or_default();
        for usage in queues.values() {
            total.requests += usage.request_count();
            total.quantities.add(usage.quantities);
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn send(bytes_in: u64) -> Charge {
        Charge {
            tenant: TenantId::DEFAULT,
            queue: None,
            action: "SendMessage",
            extra_requests: 0,
            quantities: Quantities {
                bytes_in,
                ..Quantities::default()
            },
        }
    }

    #[test]
    fn a_request_has_one_unit_per_started_64_kib() {
        let meter = Meter::default();
        for (bytes, units) in [(0, 1), (65_536, 1), (65_537, 2), (1 << 20, 16)] {
            meter.record(&send(bytes));
            let row = &meter.take()[&UsageKey::of_tenant(TenantId::DEFAULT)];
            assert_eq!(row.quantities.standard_units, units, "{bytes}");
        }
    }

    #[test]
    fn totals_include_reported_and_unreported_requests() {
        let meter = Meter::default();
        meter.record(&send(5));
        meter.take();
        meter.record(&send(7));

        let total = meter.totals()[&TenantId::DEFAULT];

        assert_eq!((total.requests, total.quantities.bytes_in), (2, 12));
    }

    #[test]
    fn deleted_tenants_make_room_for_new_ones() {
        let tenant = |number| TenantId::from_number(number as u64).unwrap();
        let is_deleted = |tenant| tenant != TenantId::DEFAULT;
        let meter = Meter::default();
        for numbers in [0..2, 2..MERGE_FROM] {
            meter.merge_deleted(is_deleted);
            for tenant in numbers.map(tenant) {
                meter.record(&Charge { tenant, ..send(1) });
            }
            meter.take();
        }

        meter.merge_deleted(is_deleted);

        let totals = meter.totals().into_iter();
        let requests: Vec<_> = totals.map(|(id, totals)| (id, totals.requests)).collect();
        let merged = (TenantId::NONE, MERGE_FROM as u64 - 1);
        assert_eq!(requests, [(TenantId::DEFAULT, 1), merged]);
    }

    #[test]
    fn queues_beyond_the_limit_count_without_their_names() {
        let mut unreported = Unreported {
            rows: QUEUE_ROWS_MAX - 1,
            ..Unreported::default()
        };

        for queue in ["a", "b", "c", "a"] {
            unreported.add(TenantId::DEFAULT, queue, Some("A"), Quantities::default());
        }

        let rows = unreported.tenants[&TenantId::DEFAULT].iter();
        let rows = rows.map(|(queue, usage)| (queue.as_str(), usage.request_count()));
        assert_eq!(rows.collect::<Vec<_>>(), [("", 2), ("a", 2)]);
    }
}
