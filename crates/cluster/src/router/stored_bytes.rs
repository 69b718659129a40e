//! How many bytes each tenant has stored, and whether it may store more.
//!
//! The leader of a partition knows its sum. All leaders are asked about once a second, by a send of a
//! tenant with a limit. Between two answers this node adds what it admits itself. So a tenant may exceed its
//! limit by what all other nodes admit within that second and the time of an answer, and deleted messages
//! make room as late. A leader with many queues may answer from a recent scan (`charge_scan.rs`), which adds its age.
//! An early refresh gets a new scan: otherwise it would forget the same admissions again and again.
//!
//! For a leader that does not answer, its last answer counts, as long as it still leads all the partitions of
//! that answer. A partition that has moved to another leader is in that leader's sum, and none counts twice.
//! The partitions of a new leader may be missing for a moment, which admits too much rather than too little.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, MutexGuard};
use std::time::Duration;

use futures_util::future::join_all;
use hikyaku_metadata::TenantId;
use hikyaku_proto::node as wire;
use hikyaku_queue::{PartitionId, QueueId};
use hikyaku_tasks::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};

use super::Router;
use super::charge_scan::{Charges, scan};
use super::pages::{all_pages, page};
use crate::metadata::catalogue::Catalogue;
use crate::partition::{PartitionHandle, StorageCharge};

/// How long sums are used.
const GOOD_FOR: Duration = Duration::from_secs(1);

/// Sums are used for at least this long, and for so many times as long as they took, while a tenant is near its limit.
const GOOD_FOR_MIN: Duration = Duration::from_millis(50);
const PAUSE_FACTOR: u32 = 20;

/// The age from which sums are not used even while the leaders are being asked.
const OUTDATED_AFTER: Duration = Duration::from_secs(2);

/// How long a leader may take to answer.
const ANSWER_LIMIT: Duration = Duration::from_millis(500);

pub type TenantBytes = BTreeMap<TenantId, StorageCharge>;

/// The answer of a leader of these partitions.
pub struct LeaderAnswer {
    leads: BTreeSet<PartitionId>,
    /// `None` when it did not answer.
    pub bytes: Option<TenantBytes>,
}

/// The tenant would store more than it may.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("storage quota exceeded: the tenant uses {stored} bytes, and its limit is {limit}")]
pub struct TooManyBytes {
    /// Its limit.
    pub limit: u64,
    /// How much of the limit it uses.
    pub stored: u64,
}

/// The latest sums.
#[derive(Default)]
pub struct StoredBytes {
    sums: Mutex<Sums>,
    updated: Notify,
}

/// How old the sums of a leader may be.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Freshness {
    /// The leader scans its partitions.
    Current,
    /// Another node may answer from a recent scan.
    Recent,
}

/// What a caller does before it uses the sums.
enum Refresh {
    Skip,
    Ask(Freshness),
    WaitUntil(Instant),
}

#[derive(Default)]
struct Sums {
    asked_at: Option<Instant>,
    /// From when the sums may be replaced early, once they have arrived.
    expirable_at: Option<Instant>,
    is_expired: bool,
    /// Set while outdated sums are being replaced.
    wait_until: Option<Instant>,
    /// The last answer of each leader, and the partitions that it led then.
    by_node: BTreeMap<u64, (BTreeSet<PartitionId>, TenantBytes)>,
    /// All answers together.
    reported: TenantBytes,
    /// What this node has admitted since.
    admitted: BTreeMap<TenantId, u64>,
    /// What it is about to store, which no response of a leader includes yet.
    reserved: BTreeMap<TenantId, u64>,
}

/// Room for copies whose command is in progress. Dropped, they count as admitted.
pub struct Reservation<'a> {
    stored: &'a StoredBytes,
    bytes: BTreeMap<TenantId, u64>,
}

impl Sums {
    fn charge(&self, tenant: TenantId) -> StorageCharge {
        let mut charge = self.reported.get(&tenant).copied().unwrap_or_default();
        charge.messages += self.admitted.get(&tenant).unwrap_or(&0);
        charge.backlog += self.reserved.get(&tenant).unwrap_or(&0);
        charge
    }
}

impl Reservation<'_> {
    /// Whether a tenant with this limit has room for so many bytes of copies.
    pub fn fits(&self, tenant: TenantId, bytes: u64, limit: u64) -> bool {
        self.stored.lock().charge(tenant).room_for_copies(limit) >= bytes
    }

    /// Reserves them if they fit.
    pub fn add(&mut self, tenant: TenantId, bytes: u64, limit: u64) -> bool {
        let mut sums = self.stored.lock();
        let fits = sums.charge(tenant).room_for_copies(limit) >= bytes;
        if fits {
            *sums.reserved.entry(tenant).or_default() += bytes;
            *self.bytes.entry(tenant).or_default() += bytes;
        }
        fits
    }

    /// Frees the room, because the copies were rejected.
    pub fn cancel(&mut self) {
        self.keep_part(0, 1);
    }

    /// Counts a part of the bytes as admitted, and frees the rest.
    pub fn keep_part(&mut self, part: usize, whole: usize) {
        for (tenant, bytes) in std::mem::take(&mut self.bytes) {
            let mut sums = self.stored.lock();
            match sums.reserved.remove(&tenant) {
                Some(all) if all > bytes => _ = sums.reserved.insert(tenant, all - bytes),
                Some(_) | None => {}
            }
            *sums.admitted.entry(tenant).or_default() += bytes * part as u64 / whole.max(1) as u64;
        }
    }
}

impl Drop for Reservation<'_> {
    fn drop(&mut self) {
        self.keep_part(1, 1);
    }
}

impl StoredBytes {
    fn lock(&self) -> MutexGuard<'_, Sums> {
        self.sums.lock()
    }

    /// Makes the sums recent. One caller a second asks the leaders; the others wait for it only after an idle period.
    pub async fn refresh<F>(&self, ask: impl FnOnce(Freshness) -> F)
    where
        F: Future<Output = BTreeMap<u64, LeaderAnswer>>,
    {
        let updated = self.updated.notified();
        match self.next_step(Instant::now()) {
            Refresh::Skip => {}
            Refresh::Ask(freshness) => self.update(ask(freshness).await),
            // The caller that asks may be cancelled.
            Refresh::WaitUntil(deadline) => _ = timeout_at(deadline, updated).await,
        }
    }

    fn next_step(&self, now: Instant) -> Refresh {
        let mut sums = self.lock();
        let age = sums.asked_at.map_or(Duration::MAX, |at| now - at);
        if age < GOOD_FOR && !sums.is_expired {
            let deadline = sums.wait_until.filter(|deadline| now < *deadline);
            return deadline.map_or(Refresh::Skip, Refresh::WaitUntil);
        }
        let freshness = match sums.is_expired {
            true => Freshness::Current,
            false => Freshness::Recent,
        };
        (sums.asked_at, sums.expirable_at, sums.is_expired) = (Some(now), None, false);
        sums.wait_until = (age >= OUTDATED_AFTER).then(|| now + ANSWER_LIMIT);
        Refresh::Ask(freshness)
    }

    /// Takes in the answers of all leaders. One that did not answer keeps its last answer if it still leads
    /// those partitions.
    fn update(&self, answers: BTreeMap<u64, LeaderAnswer>) {
        let mut sums = self.lock();
        let mut before = std::mem::take(&mut sums.by_node);
        let by_node = answers.into_iter().filter_map(|(node, answer)| {
            let known = before.remove(&node);
            let unmoved = known.filter(|(led, _)| led.is_subset(&answer.leads));
            let bytes = answer.bytes.map(|bytes| (answer.leads, bytes)).or(unmoved);
            Some((node, bytes?))
        });
        sums.by_node = by_node.collect();
        let mut all = TenantBytes::new();
        for (tenant, bytes) in sums.by_node.values().flat_map(|(_, bytes)| bytes) {
            *all.entry(*tenant).or_default() += *bytes;
        }
        sums.reported = all;
        sums.admitted.clear();
        sums.expirable_at = sums
            .asked_at
            .map(|at| at + GOOD_FOR_MIN.max(at.elapsed() * PAUSE_FACTOR));
        sums.wait_until = None;
        self.updated.notify_waiters();
    }

    /// Whether this node has admitted a quarter of the limit of one of these tenants since the last sums.
    pub fn is_busy(&self, limits: impl IntoIterator<Item = (TenantId, u64)>) -> bool {
        let sums = self.lock();
        limits.into_iter().any(|(tenant, limit)| {
            sums.admitted
                .get(&tenant)
                .is_some_and(|bytes| *bytes > limit / 4)
        })
    }

    /// Lets the next refresh ask the leaders, unless that would take much of their time.
    pub fn expire_early(&self) {
        let mut sums = self.lock();
        sums.is_expired |= sums.expirable_at.is_some_and(|at| at <= Instant::now());
    }

    /// An empty reservation.
    pub fn reservation(&self) -> Reservation<'_> {
        Reservation {
            stored: self,
            bytes: BTreeMap::new(),
        }
    }

    /// Admits so many bytes, unless the tenant would exceed its limit.
    pub fn admit(&self, tenant: TenantId, bytes: u64, limit: u64) -> Result<(), TooManyBytes> {
        let fits = |charge: StorageCharge| {
            charge.total().saturating_add(bytes) <= limit && charge.limit_use() <= limit
        };
        self.admit_if(tenant, bytes, fits)
            .map_err(|charge| TooManyBytes {
                limit,
                stored: charge.limit_use(),
            })
    }

    /// Takes back admitted bytes that were not stored.
    pub fn release(&self, tenant: TenantId, bytes: u64) {
        if let Some(admitted) = self.lock().admitted.get_mut(&tenant) {
            *admitted = admitted.saturating_sub(bytes);
        }
    }

    /// Admits so many bytes of messages if the tenant's charge without them passes a test. The error is that charge.
    pub fn admit_if(
        &self,
        tenant: TenantId,
        bytes: u64,
        has_room: impl FnOnce(StorageCharge) -> bool,
    ) -> Result<(), StorageCharge> {
        let mut sums = self.lock();
        let charge = sums.charge(tenant);
        if !has_room(charge) {
            return Err(charge);
        }
        *sums.admitted.entry(tenant).or_default() += bytes;
        Ok(())
    }
}

impl Router {
    /// The charges in the partitions that are led here: those of one tenant by queue, or those of all with the queue 0.
    fn charges_here(
        &self,
        only: Option<TenantId>,
        freshness: Freshness,
        catalogue: &Catalogue,
    ) -> Arc<Charges> {
        let handles = self.routes().iter().filter_map(|route| route.replica());
        let led: Vec<_> = handles
            .filter(|handle| handle.leadership().serving)
            .collect();
        let scan = || scan(&led, only, catalogue);
        if only.is_some() || freshness == Freshness::Current {
            return Arc::new(scan().charges);
        }
        let partitions = led.iter().map(PartitionHandle::partition).collect();
        self.scans.recent_or(partitions, Instant::now(), scan)
    }

    async fn charges_at(
        &self,
        node: u64,
        only: Option<TenantId>,
        freshness: Freshness,
        catalogue: &Catalogue,
    ) -> Option<Arc<Charges>> {
        if node == self.node {
            return Some(self.charges_here(only, Freshness::Current, catalogue));
        }
        let rows = all_pages(|from| async move {
            let tenant = only.map(|tenant| tenant.to_string()).unwrap_or_default();
            let request = wire::StoredBytesRequest {
                from,
                tenant,
                accepts_recent: freshness == Freshness::Recent,
            };
            let page = self
                .peers
                .stored_bytes(node, request, ANSWER_LIMIT)
                .await
                .ok()?;
            Some((page.tenants, page.next))
        });
        let charges = rows.await?.iter().filter_map(charge_from_wire).collect();
        Some(Arc::new(charges))
    }

    /// A page of the response to another node.
    pub fn stored_bytes_page(
        &self,
        request: &wire::StoredBytesRequest,
        catalogue: &Catalogue,
    ) -> wire::StoredBytesResponse {
        let only = TenantId::parse(&request.tenant).ok();
        let freshness = match request.accepts_recent {
            true => Freshness::Recent,
            false => Freshness::Current,
        };
        let charges = self.charges_here(only, freshness, catalogue);
        let rows = charges
            .iter()
            .map(|(key, charge)| charge_to_wire((*key, *charge)));
        let key = |row: &wire::TenantBytes| match only {
            Some(_) => row.queue,
            None => row.tenant.parse().expect("a tenant id is twelve digits"),
        };
        let (tenants, next) = page(rows, key, request.from, self.peers.message_bytes_max());
        wire::StoredBytesResponse { tenants, next }
    }

    /// Asks every leader for the charges of one tenant.
    pub async fn storage_of(
        &self,
        tenant: TenantId,
        catalogue: &Catalogue,
    ) -> BTreeMap<QueueId, StorageCharge> {
        let leaders: BTreeSet<u64> = self
            .routes()
            .iter()
            .filter_map(|route| route.leader().node)
            .collect();
        let responses = leaders
            .into_iter()
            .map(|node| self.charges_at(node, Some(tenant), Freshness::Current, catalogue));
        let mut queues = BTreeMap::<QueueId, StorageCharge>::new();
        let responses = join_all(responses).await;
        for ((owner, queue), charge) in responses
            .iter()
            .flatten()
            .flat_map(|charges| charges.iter())
        {
            // An older release responds with all tenants.
            if *owner == tenant {
                *queues.entry(*queue).or_default() += *charge;
            }
        }
        queues
    }

    /// Asks every leader.
    pub async fn stored_bytes_everywhere(
        &self,
        freshness: Freshness,
        catalogue: &Catalogue,
    ) -> BTreeMap<u64, LeaderAnswer> {
        let mut leaders: BTreeMap<u64, BTreeSet<PartitionId>> = BTreeMap::new();
        for (route, number) in self.routes().iter().zip(0..) {
            if let Some(node) = route.leader().node {
                leaders.entry(node).or_default().insert(PartitionId(number));
            }
        }
        let answers = leaders.into_iter().map(|(node, leads)| async move {
            let charges = self.charges_at(node, None, freshness, catalogue).await;
            let bytes = charges.map(|charges| {
                let rows = charges.iter();
                rows.map(|((tenant, _), charge)| (*tenant, *charge))
                    .collect()
            });
            (node, LeaderAnswer { leads, bytes })
        });
        join_all(answers).await.into_iter().collect()
    }
}

fn charge_to_wire(
    ((tenant, queue), charge): ((TenantId, QueueId), StorageCharge),
) -> wire::TenantBytes {
    wire::TenantBytes {
        tenant: tenant.to_string(),
        bytes: charge.total(),
        queue: queue.0,
        history: charge.history,
        backlog: charge.backlog,
        inherited: 0,
        definitions: charge.definitions,
        message_count: charge.message_count,
    }
}

fn charge_from_wire(row: &wire::TenantBytes) -> Option<((TenantId, QueueId), StorageCharge)> {
    let parts = [row.history, row.backlog, row.inherited];
    let charge = StorageCharge {
        messages: parts.into_iter().try_fold(row.bytes, u64::checked_sub)?,
        history: row.history,
        backlog: row.backlog + row.inherited,
        definitions: row.definitions,
        message_count: row.message_count,
    };
    Some((
        (TenantId::parse(&row.tenant).ok()?, QueueId(row.queue)),
        charge,
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tenant(digit: u8) -> TenantId {
        TenantId::parse(&format!("{digit:012}")).expect("twelve digits")
    }

    /// The answer of a leader of these partitions.
    fn answer(leads: &[u32], bytes: &[(u8, u64)]) -> LeaderAnswer {
        let charge = |messages| StorageCharge {
            messages,
            ..StorageCharge::default()
        };
        let bytes = bytes
            .iter()
            .map(|(digit, bytes)| (tenant(*digit), charge(*bytes)));
        LeaderAnswer {
            bytes: Some(bytes.collect()),
            ..silent(leads)
        }
    }

    fn silent(leads: &[u32]) -> LeaderAnswer {
        LeaderAnswer {
            leads: leads.iter().copied().map(PartitionId).collect(),
            bytes: None,
        }
    }

    #[test]
    fn a_charge_keeps_its_parts_between_nodes_and_older_ones_read_its_total() {
        let charge = StorageCharge {
            messages: 1,
            history: 20,
            backlog: 4_300,
            definitions: 1,
            message_count: 2,
        };
        let row = ((tenant(1), QueueId(7)), charge);
        assert_eq!(charge_to_wire(row).bytes, 4_321);
        assert_eq!(charge_from_wire(&charge_to_wire(row)), Some(row));
    }

    /// Whether a byte is admitted under a limit of 100, while another caller learns that so many are stored.
    async fn admits_during_refresh(stored: &StoredBytes, bytes: u64) -> bool {
        let first = stored.refresh(|_| async {
            tokio::task::yield_now().await;
            BTreeMap::from([(1, answer(&[0], &[(1, bytes)]))])
        });
        let second = async {
            stored
                .refresh(|_| async { panic!("two callers ask") })
                .await;
            stored.admit(tenant(1), 1, 100).is_ok()
        };
        futures_util::future::join(first, second).await.1
    }

    #[tokio::test(crate = "seeded", start_paused = true)]
    async fn one_caller_asks_once_a_second_and_others_wait_only_after_an_idle_period() {
        let stored = StoredBytes::default();
        assert!(!admits_during_refresh(&stored, 100).await);
        tokio::time::advance(OUTDATED_AFTER).await;
        assert!(admits_during_refresh(&stored, 0).await);
        tokio::time::advance(GOOD_FOR).await;
        assert!(admits_during_refresh(&stored, 100).await);
        assert!(stored.admit(tenant(1), 1, 100).is_err());
    }

    #[tokio::test(crate = "seeded", start_paused = true)]
    async fn only_a_regular_refresh_accepts_a_recent_scan() {
        let stored = StoredBytes::default();
        let mut asked = Vec::new();
        for (pause, is_early) in [(GOOD_FOR, false), (GOOD_FOR_MIN, true), (GOOD_FOR, false)] {
            tokio::time::advance(pause).await;
            if is_early {
                stored.expire_early();
            }
            let ask = |freshness| {
                asked.push(freshness);
                async { BTreeMap::new() }
            };
            stored.refresh(ask).await;
        }
        assert_eq!(
            asked,
            [Freshness::Recent, Freshness::Current, Freshness::Recent]
        );
    }

    #[test]
    fn a_tenant_has_what_all_leaders_answer_and_what_was_admitted_since() {
        let stored = StoredBytes::default();
        stored.update(BTreeMap::from([
            (1, answer(&[0], &[(1, 40), (2, 900)])),
            (2, answer(&[1], &[(1, 50)])),
        ]));
        assert_eq!(stored.admit(tenant(1), 10, 100), Ok(()));
        let full = TooManyBytes {
            limit: 100,
            stored: 100,
        };
        assert_eq!(stored.admit(tenant(1), 1, 100), Err(full));
        assert_eq!(stored.admit(tenant(3), 100, 100), Ok(()));
        stored.update(BTreeMap::from([
            (1, answer(&[0], &[])),
            (2, answer(&[1], &[(1, 60)])),
        ]));
        assert_eq!(stored.admit(tenant(1), 40, 100), Ok(()));
        assert!(stored.admit(tenant(1), 1, 100).is_err());
    }

    #[test]
    fn a_silent_leader_keeps_its_last_answer_and_a_former_one_counts_nothing() {
        let stored = StoredBytes::default();
        stored.update(BTreeMap::from([
            (1, answer(&[0, 1], &[(1, 60)])),
            (2, silent(&[2])),
        ]));
        stored.update(BTreeMap::from([
            (1, silent(&[0, 1])),
            (2, answer(&[2], &[(1, 30)])),
        ]));
        assert!(stored.admit(tenant(1), 11, 100).is_err());
        stored.update(BTreeMap::from([(2, silent(&[2]))]));
        assert_eq!(stored.admit(tenant(1), 70, 100), Ok(()));
    }

    #[test]
    fn what_a_partition_has_is_not_counted_twice_while_its_leaders_change() {
        let stored = StoredBytes::default();
        stored.update(BTreeMap::from([
            (1, answer(&[0, 1], &[(1, 60)])),
            (2, answer(&[2], &[(1, 20)])),
        ]));
        // Node 1 died; node 2 leads one of its partitions already.
        stored.update(BTreeMap::from([
            (1, silent(&[0])),
            (2, answer(&[1, 2], &[(1, 50)])),
        ]));
        assert_eq!(stored.admit(tenant(1), 50, 100), Ok(()));
    }
}
