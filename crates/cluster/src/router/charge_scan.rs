//! Sums the stored bytes in the partitions that this node leads.
//!
//! Every process may ask every leader each second, and a scan visits every queue. So a scan serves all requests for a time
//! that grows with its size, and the leader's work does not grow with the number of processes.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use hikyaku_metadata::TenantId;
use hikyaku_queue::{PartitionId, QueueId};
use hikyaku_tasks::Mutex;
use tokio::time::Instant;

use crate::metadata::catalogue::Catalogue;
use crate::partition::{PartitionHandle, StorageCharge};

/// How long a scan is reused for each queue that it has visited: about a hundred times as long as the visit takes.
const REUSE_PER_QUEUE: Duration = Duration::from_micros(50);

/// A tenant can exceed its limit by what it sends in this time.
const REUSE_MAX: Duration = Duration::from_millis(500);

/// Charges by owner and queue.
pub type Charges = BTreeMap<(TenantId, QueueId), StorageCharge>;

/// The result of a scan.
#[derive(Default)]
pub struct Scan {
    pub charges: Charges,
    /// Empty queues count too.
    queues_visited: u32,
}

/// Scans the charges of one tenant by queue, or those of all tenants with the queue 0.
pub fn scan(led: &[PartitionHandle], only: Option<TenantId>, catalogue: &Catalogue) -> Scan {
    let queues: usize = led.iter().map(PartitionHandle::queue_count).sum();
    let mut scan = Scan {
        charges: Charges::new(),
        queues_visited: u32::try_from(queues).unwrap_or(u32::MAX),
    };
    for (queue, charge) in led.iter().flat_map(|handle| handle.charges(catalogue)) {
        // A queue without a record was deleted, and its messages are removed soon.
        if let Some(record) = catalogue.get(queue)
            && record.tenant != TenantId::SYSTEM
            && only.is_none_or(|tenant| tenant == record.tenant)
        {
            let queue = only.map_or(QueueId(0), |_| queue);
            *scan.charges.entry((record.tenant, queue)).or_default() += charge;
        }
    }
    scan
}

/// The latest scan of all tenants.
#[derive(Default)]
pub struct RecentScan(Mutex<Option<Kept>>);

struct Kept {
    partitions: Vec<PartitionId>,
    until: Instant,
    charges: Arc<Charges>,
}

impl RecentScan {
    /// The charges of a recent scan of exactly these partitions, or else those of a new scan.
    pub fn recent_or(
        &self,
        partitions: Vec<PartitionId>,
        now: Instant,
        scan: impl FnOnce() -> Scan,
    ) -> Arc<Charges> {
        if let Some(kept) = &*self.0.lock()
            && kept.partitions == partitions
            && now < kept.until
        {
            return Arc::clone(&kept.charges);
        }
        let scan = scan();
        let charges = Arc::new(scan.charges);
        *self.0.lock() = Some(Kept {
            partitions,
            until: now + (REUSE_PER_QUEUE * scan.queues_visited).min(REUSE_MAX),
            charges: Arc::clone(&charges),
        });
        charges
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// How many scans serve so many evenly spaced requests in one second.
    fn scans(queues_visited: u32, requests: u32, partition_of: fn(u32) -> u32) -> u32 {
        let recent = RecentScan::default();
        let start = Instant::now();
        let mut scans = 0;
        for request in 0..requests {
            let now = start + Duration::from_secs(1) * request / requests;
            recent.recent_or(vec![PartitionId(partition_of(request))], now, || {
                scans += 1;
                Scan {
                    queues_visited,
                    ..Scan::default()
                }
            });
        }
        scans
    }

    #[test]
    fn more_processes_cause_no_more_scans_of_many_queues() {
        assert_eq!(scans(30_000, 10, |_| 0), 2);
        assert_eq!(scans(30_000, 130, |_| 0), 2);
    }

    #[test]
    fn a_scan_of_few_queues_or_of_other_partitions_is_not_reused() {
        assert_eq!(scans(10, 130, |_| 0), 130);
        assert_eq!(scans(30_000, 130, |request| request % 2), 130);
    }
}
