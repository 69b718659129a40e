//! How much memory the state machines of this node hold, and whose sends are throttled for it.
//!
//! Each replica reports its total periodically, and a leader also after each entry. Above half of the budget they also
//! report it by tenant. A tenant with more than 1/128 of the budget is *large*. Sends are throttled:
//!
//! - above 3/4 of the budget, for large tenants over their weighted share of 7/8 of it;
//! - above 15/16, for all large tenants;
//! - above the budget, for all tenants, if the small ones have used their reserve of 1/16.
//!
//! Large tenants are exempt while they fit into that reserve too.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, MutexGuard};

use hikyaku_metadata::TenantId;
use hikyaku_tasks::Mutex;

/// A tenant is large with more than one in this many parts of the budget, which also bounds the number of large tenants.
const LARGE_PARTS: usize = 128;

/// A leader sums its state by tenant again whenever it has changed by one in this many parts of the budget.
const RECOUNT_PARTS: usize = 512;

/// State that counts for no tenant is mostly responses, which expire within seconds. Only more than this uses up the reserve.
const UNCHARGED_BYTES_MAX: usize = 16 << 20;

/// Bytes of state by tenant.
pub type TenantBytes = BTreeMap<TenantId, usize>;

/// The sum of all partitions of the node.
#[derive(Clone)]
pub struct MemoryBudget {
    total: Arc<AtomicUsize>,
    budget_bytes: usize,
    tenants: Arc<Mutex<Tenants>>,
    /// Whether the log last reported throttling.
    logged_throttling: Arc<AtomicBool>,
}

#[derive(Default)]
struct Tenants {
    bytes: TenantBytes,
    /// Their sum.
    charged: usize,
    large: BTreeSet<TenantId>,
    throttled: BTreeSet<TenantId>,
}

impl MemoryBudget {
    /// For all state machines of the node.
    pub fn new(budget_bytes: usize) -> Self {
        Self {
            total: Arc::default(),
            budget_bytes,
            tenants: Arc::default(),
            logged_throttling: Arc::default(),
        }
    }

    /// The share of one partition.
    pub fn share(&self) -> MemoryShare {
        MemoryShare {
            budget: self.clone(),
            reported: 0,
            tenants: TenantBytes::new(),
            counted_at: None,
        }
    }

    /// Bytes that all machines may hold.
    pub fn budget_bytes(&self) -> usize {
        self.budget_bytes
    }

    /// Bytes held by all machines, as last reported.
    pub fn total_bytes(&self) -> usize {
        self.total.load(Ordering::Relaxed)
    }

    /// Whether the node holds more than its budget, and not only because large tenants have overshot their shares.
    pub fn is_exceeded(&self) -> bool {
        let total = self.total_bytes();
        total > self.budget_bytes && {
            let tenants = self.lock();
            let large: usize = tenants
                .large
                .iter()
                .map(|tenant| tenants.bytes[tenant])
                .sum();
            let uncharged = total.saturating_sub(tenants.charged + UNCHARGED_BYTES_MAX);
            tenants.charged - large + uncharged > self.budget_bytes / 16
        }
    }

    /// Whether only the reserve of small tenants is left.
    fn is_at_reserve(&self) -> bool {
        self.total_bytes() > self.budget_bytes / 16 * 15
    }

    /// How many bytes make a tenant large.
    pub fn large_bytes(&self) -> usize {
        self.budget_bytes / LARGE_PARTS
    }

    /// Whether the node holds so much that tenants over their share are throttled.
    pub fn is_contended(&self) -> bool {
        self.total_bytes() > self.budget_bytes / 4 * 3
    }

    /// Whether the sends of any tenant are throttled.
    pub fn is_throttling(&self) -> bool {
        self.is_exceeded() || !self.lock().throttled.is_empty()
    }

    /// Whether this tenant's sends are throttled.
    pub fn throttles(&self, tenant: TenantId) -> bool {
        self.is_exceeded() || self.lock().throttled.contains(&tenant)
    }

    /// The large tenants that are throttled.
    pub fn throttled_tenants(&self) -> BTreeSet<TenantId> {
        self.lock().throttled.clone()
    }

    /// Decides from the latest reports which tenants are throttled, and logs when throttling begins and ends.
    pub fn update_throttled(&self, weight_of: impl Fn(TenantId) -> u32) {
        let mut tenants = self.lock();
        tenants.throttled = match self.is_contended() {
            true => &self.over_their_share(&tenants, weight_of) - &self.within_reserve(&tenants),
            false => BTreeSet::new(),
        };
        drop(tenants);
        let (held_bytes, limit_bytes) = (self.total_bytes(), self.budget_bytes);
        match self.change() {
            Some(true) => tracing::warn!(
                held_bytes,
                limit_bytes,
                tenants = ?self.throttled_tenants(),
                "limits.memory_bytes is exhausted; throttling sends until messages are deleted"
            ),
            Some(false) => tracing::info!(
                held_bytes,
                limit_bytes,
                "memory use is below limits.memory_bytes again; accepting sends"
            ),
            None => {}
        }
    }

    /// The large tenants that fit into the reserve together with all small ones.
    fn within_reserve(&self, tenants: &Tenants) -> BTreeSet<TenantId> {
        let reserve = self.budget_bytes / 16;
        let (modest, others): (BTreeSet<_>, BTreeSet<_>) = tenants
            .large
            .iter()
            .partition(|tenant| tenants.bytes[tenant] <= reserve);
        let of_others: usize = others.iter().map(|tenant| tenants.bytes[tenant]).sum();
        if tenants.charged - of_others <= reserve {
            modest
        } else {
            BTreeSet::new()
        }
    }

    fn over_their_share(
        &self,
        tenants: &Tenants,
        weight_of: impl Fn(TenantId) -> u32,
    ) -> BTreeSet<TenantId> {
        let total = self.total_bytes();
        if self.is_at_reserve() {
            return tenants.large.clone();
        }
        let large = tenants.large.iter();
        let large: Vec<_> = large
            .map(|it| (*it, tenants.bytes[it], u128::from(weight_of(*it))))
            .collect();
        // Small tenants, and the responses that are kept for retries, take what they need first.
        let others = total.saturating_sub(large.iter().map(|(_, bytes, _)| bytes).sum());
        let shared = (self.budget_bytes / 8 * 7).saturating_sub(others) as u128;
        let weights: u128 = large.iter().map(|(_, _, weight)| weight).sum();
        let over = large
            .into_iter()
            .filter(|(_, bytes, weight)| *bytes as u128 * weights > shared * weight);
        over.map(|(tenant, _, _)| tenant).collect()
    }

    /// Whether sends are throttled, if the log has not reported that yet. The end is reported only when the budget is
    /// no longer contended, because a tenant hovers around its share.
    fn change(&self) -> Option<bool> {
        let throttling = self.is_throttling();
        if throttling || !self.is_contended() {
            let logged = self.logged_throttling.swap(throttling, Ordering::Relaxed);
            return (logged != throttling).then_some(throttling);
        }
        None
    }

    fn replace(&self, before: &TenantBytes, after: &TenantBytes) {
        let mut tenants = self.lock();
        for (tenant, bytes) in after {
            *tenants.bytes.entry(*tenant).or_default() += bytes;
            tenants.charged += bytes;
        }
        for (tenant, bytes) in before {
            *tenants.bytes.entry(*tenant).or_default() -= bytes;
            tenants.charged -= bytes;
        }
        for tenant in before.keys().chain(after.keys()) {
            let bytes = tenants.bytes.get(tenant).copied().unwrap_or(0);
            if bytes > self.large_bytes() {
                tenants.large.insert(*tenant);
            } else {
                tenants.large.remove(tenant);
            }
            if bytes == 0 {
                tenants.bytes.remove(tenant);
            }
        }
    }

    fn lock(&self) -> MutexGuard<'_, Tenants> {
        self.tenants.lock()
    }
}

/// What one partition holds.
pub struct MemoryShare {
    budget: MemoryBudget,
    reported: usize,
    tenants: TenantBytes,
    /// The value of `reported` when `tenants` was summed.
    counted_at: Option<usize>,
}

impl MemoryShare {
    /// The budget that this is a part of.
    pub fn budget(&self) -> &MemoryBudget {
        &self.budget
    }

    /// Sets what the partition holds now.
    pub fn report(&mut self, bytes: usize) {
        // In one step, so that no other partition sees this share counted twice.
        let growth = bytes.wrapping_sub(self.reported);
        self.budget.total.fetch_add(growth, Ordering::Relaxed);
        self.reported = bytes;
        if !self.is_counted_by_tenant() && self.counted_at.take().is_some() {
            self.replace_tenants(TenantBytes::new());
        }
    }

    /// Whether `bytes` is so far from the last report that the next periodic one may come too late.
    pub fn is_changing_fast(&self, bytes: usize) -> bool {
        self.reported.abs_diff(bytes) > self.budget.budget_bytes / RECOUNT_PARTS
    }

    /// Whether [`MemoryShare::report_tenants`] is needed and the partition has changed since the last one.
    pub fn is_recount_due(&self) -> bool {
        self.has_changed_by(1)
    }

    /// The same, for a change that is too large to wait for the next periodic report.
    pub fn is_recount_urgent(&self) -> bool {
        self.has_changed_by(self.budget.budget_bytes / RECOUNT_PARTS)
    }

    /// Sets what each tenant holds in the partition now.
    pub fn report_tenants(&mut self, tenants: TenantBytes) {
        self.counted_at = Some(self.reported);
        self.replace_tenants(tenants);
    }

    fn has_changed_by(&self, bytes: usize) -> bool {
        let has_changed = |counted: usize| counted.abs_diff(self.reported) >= bytes;
        self.is_counted_by_tenant() && self.counted_at.is_none_or(has_changed)
    }

    fn is_counted_by_tenant(&self) -> bool {
        self.budget.total_bytes() > self.budget.budget_bytes / 2
    }

    fn replace_tenants(&mut self, tenants: TenantBytes) {
        self.budget.replace(&self.tenants, &tenants);
        self.tenants = tenants;
    }
}

impl Drop for MemoryShare {
    fn drop(&mut self) {
        self.report(0);
        self.replace_tenants(TenantBytes::new());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tenant(number: usize) -> TenantId {
        TenantId::parse(&format!("{number:012}")).expect("twelve digits")
    }

    /// Which tenants are throttled, given the bytes and the weight of each, under a budget of 1,600 bytes.
    fn throttled(tenants: &[(usize, u32)]) -> Vec<usize> {
        let budget = MemoryBudget::new(1_600);
        let mut share = budget.share();
        let numbers = || 0..tenants.len();
        share.report(tenants.iter().map(|(bytes, _)| bytes).sum());
        share.report_tenants(numbers().map(|it| (tenant(it), tenants[it].0)).collect());
        let weights: BTreeMap<_, _> = numbers().map(|it| (tenant(it), tenants[it].1)).collect();
        budget.update_throttled(|tenant| weights[&tenant]);
        let throttled = numbers().filter(|it| budget.throttles(tenant(*it)));
        throttled.collect()
    }

    #[test]
    fn the_total_follows_the_shares() {
        let budget = MemoryBudget::new(100);
        let (mut first, mut second) = (budget.share(), budget.share());
        first.report(60);
        second.report(30);
        second.report(50);
        assert_eq!(budget.total_bytes(), 110);
        drop(second);
        assert_eq!(budget.total_bytes(), 60);
    }

    #[test]
    fn a_single_large_tenant_may_use_all_but_the_reserve() {
        assert!(throttled(&[(1_390, 1), (10, 1_000)]).is_empty());
        assert_eq!(throttled(&[(1_391, 1), (10, 1_000)]), [0]);
    }

    #[test]
    fn large_tenants_share_a_contended_budget_by_weight() {
        assert!(throttled(&[(1_100, 1), (100, 1)]).is_empty());
        assert_eq!(throttled(&[(1_100, 1), (101, 1)]), [0]);
        assert_eq!(throttled(&[(900, 3), (400, 1)]), [1]);
        assert!(throttled(&[(1_050, 3), (350, 1)]).is_empty());
    }

    #[test]
    fn the_last_sixteenth_is_for_small_tenants() {
        assert_eq!(throttled(&[(1_400, 1), (88, 1), (12, 1)]), [0]);
        assert_eq!(throttled(&[(1_400, 1), (89, 1), (12, 1)]), [0, 1]);
    }

    #[test]
    fn small_tenants_keep_their_reserve_although_a_large_one_has_exceeded_the_budget() {
        let with_small = |count| throttled(&[vec![(2_000, 1)], vec![(10, 1); count]].concat());
        assert_eq!(with_small(10), [0]);
        assert_eq!(with_small(11).len(), 12);
        assert_eq!(throttled(&[(2_000, 1), (90, 1), (10, 1)]), [0]);
    }

    #[test]
    fn a_tenant_is_summed_over_partitions_until_they_are_dropped() {
        let budget = MemoryBudget::new(1_600);
        let mut shares = [budget.share(), budget.share(), budget.share()];
        for (share, (owner, bytes)) in shares.iter_mut().zip([(1, 400), (1, 400), (2, 500)]) {
            share.report(bytes);
            share.report_tenants([(tenant(owner), bytes)].into());
        }
        budget.update_throttled(|_| 1);
        assert_eq!(budget.throttled_tenants(), [tenant(1)].into());
        drop(shares);
        budget.update_throttled(|_| 1);
        assert!(!budget.is_throttling() && budget.lock().bytes.is_empty());
    }

    #[test]
    fn only_a_changed_partition_of_a_half_full_node_is_summed_by_tenant() {
        let mut share = MemoryBudget::new(5_120).share();
        share.report(2_560);
        assert!(!share.is_recount_due());
        share.report(2_561);
        assert!(share.is_recount_urgent());
        share.report_tenants(TenantBytes::new());
        assert!(!share.is_recount_due());
        share.report(2_570);
        assert!(share.is_recount_due() && !share.is_recount_urgent());
        share.report(2_571);
        assert!(share.is_recount_urgent());
    }

    #[test]
    fn the_operator_is_told_once_when_the_budget_is_used_up_and_once_when_it_is_not() {
        const UNIT: usize = 1 << 20;
        let budget = MemoryBudget::new(160 * UNIT);
        let change = |bytes| {
            budget.total.store(bytes * UNIT, Ordering::Relaxed);
            budget.change()
        };
        assert_eq!(change(160), None);
        assert_eq!(change(161), Some(true));
        assert_eq!(change(155), None);
        assert_eq!(change(170), None);
        assert_eq!(change(120), Some(false));
        assert_eq!(change(10), None);
    }
}
