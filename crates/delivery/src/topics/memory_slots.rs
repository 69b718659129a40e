//! Bounds the memory that a small request can grow into: its parsed form, and its routes and payloads.

use hikyaku_cluster::{BodyPermit, Node};
use hikyaku_metadata::TenantId;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, SemaphorePermit};

use super::cpu_slots::TenantSlots;

/// The memory of parsed JSON for each of its bytes, at worst.
/// A job waits for that much before it parses.
pub const PARSED_BYTES: usize = 48;

/// Less memory than this is like that of the request's connection, and is not counted.
const UNCOUNTED_BYTES: usize = 64 << 10;

/// A job with less memory waits only for the jobs of its own tenant.
const SMALL_JOB_BYTES: usize = 1 << 20;

/// Limits the jobs that hold parsed JSON. A job waits before it parses, so waiting takes no memory.
pub struct MemorySlots {
    /// In KiB. A job takes at most half, so that another one can run beside it.
    shared: Semaphore,
    job_kib_max: u32,
    tenants: TenantSlots,
}

/// Held until the job has dropped what it has parsed.
pub type MemorySlot<'a> = Option<(OwnedSemaphorePermit, Option<SemaphorePermit<'a>>)>;

/// The routes and payloads of a request, which count towards its tenant's share of the memory for bodies until it is dropped.
#[derive(Debug, Default)]
pub struct BodyCharge {
    permits: Vec<BodyPermit>,
    bytes: usize,
}

/// The tenant's share of the memory for bodies is in use.
#[derive(Clone, Copy, Debug)]
pub struct NoMemory;

impl MemorySlots {
    pub(super) fn new(bytes: usize) -> Self {
        let job_kib_max = u32::try_from(bytes >> 11).unwrap_or(u32::MAX).max(1);
        Self {
            shared: Semaphore::new(2 * job_kib_max as usize),
            job_kib_max,
            tenants: TenantSlots::default(),
        }
    }

    /// Whether a large job is in progress.
    pub fn is_in_use(&self) -> bool {
        self.shared.available_permits() < 2 * self.job_kib_max as usize
    }

    /// Waits until a tenant may start a job that needs so many bytes.
    pub async fn enter(&self, tenant: TenantId, bytes: usize) -> MemorySlot<'_> {
        if bytes <= UNCOUNTED_BYTES {
            return None;
        }
        let own = self.tenants.of(tenant).acquire_owned().await.ok()?;
        if bytes <= SMALL_JOB_BYTES {
            return Some((own, None));
        }
        let kib = u32::try_from(bytes >> 10)
            .unwrap_or(u32::MAX)
            .min(self.job_kib_max);
        Some((own, self.shared.acquire_many(kib).await.ok()))
    }
}

impl BodyCharge {
    /// Raises the charge to a total of so many bytes.
    pub fn grow_to(&mut self, node: &Node, tenant: TenantId, bytes: usize) -> Result<(), NoMemory> {
        if bytes > self.bytes + UNCOUNTED_BYTES {
            let permit = node.body_memory_of(tenant).take(bytes - self.bytes);
            self.permits.push(permit.ok_or(NoMemory)?);
            self.bytes = bytes;
        }
        Ok(())
    }
}
