//! Which plan a tenant had at which time, so that usage is billed under the plan of its period.

use std::collections::BTreeMap;
use std::ops::Range;

use crate::coded::fields;

/// As long as any usage is stored.
const RETENTION_MS: u64 = 92 * 24 * 60 * 60 * 1_000;

/// The most changes, which then take up to 76 kB of a record that is sent whole with every change.
const CHANGES_MAX: usize = 1_000;

/// The plans of a tenant since [`hikyaku_queue::Feature::PlanHistory`]. Times are in ms since the epoch.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PlanHistory {
    /// The plan from each time on. None is known before the first.
    changes: BTreeMap<u64, Option<String>>,
}

impl PlanHistory {
    /// The parts of a period in which the tenant had a plan, in order.
    pub fn during(&self, period: Range<u64>) -> impl Iterator<Item = (Range<u64>, &str)> {
        let ends = self.changes.keys().skip(1).chain([&u64::MAX]);
        let spans = self.changes.iter().zip(ends);
        spans.filter_map(move |((start, plan), end)| {
            let part = period.start.max(*start)..period.end.min(*end);
            let plan = plan.as_deref().filter(|_| !part.is_empty())?;
            Some((part, plan))
        })
    }

    /// Records the current plan, unless it is unchanged.
    pub(crate) fn record(&mut self, plan: Option<&str>, now_ms: u64) {
        let last = self.changes.last_key_value();
        if last.and_then(|(_, plan)| plan.as_deref()) == plan {
            return;
        }
        // The clock may have been set back.
        let at_ms = last.map_or(now_ms, |(last_ms, _)| now_ms.max(last_ms.saturating_add(1)));
        self.changes.insert(at_ms, plan.map(str::to_owned));
        let has_expired = |end_ms: &u64| now_ms.saturating_sub(*end_ms) > RETENTION_MS;
        while self.changes.len() > CHANGES_MAX
            || self.changes.keys().nth(1).is_some_and(has_expired)
        {
            self.changes.pop_first();
        }
    }

    /// Adds the changes of a backup that precede all of its own.
    pub(crate) fn prepend(&mut self, mut saved: Self) {
        if let Some(first_ms) = self.changes.keys().next() {
            saved.changes.retain(|at_ms, _| at_ms < first_ms);
        }
        self.changes.append(&mut saved.changes);
    }
}

fields! { PlanHistory { changes } }

#[cfg(test)]
mod tests {
    use super::*;

    fn history(changes: &[(u64, Option<&str>)]) -> PlanHistory {
        let mut history = PlanHistory::default();
        for (at_ms, plan) in changes {
            history.record(*plan, *at_ms);
        }
        history
    }

    #[test]
    fn a_period_has_the_plans_of_its_time() {
        let (free, pro) = (Some("free"), Some("pro"));
        let history = history(&[
            (10, free),
            (15, free),
            (20, pro),
            (30, None),
            (40, free),
            (5, pro),
        ]);
        for (period, expected) in [
            (0..10, vec![]),
            (0..20, vec![(10..20, "free")]),
            (12..35, vec![(12..20, "free"), (20..30, "pro")]),
            (30..50, vec![(40..41, "free"), (41..50, "pro")]),
        ] {
            assert_eq!(Vec::from_iter(history.during(period)), expected);
        }
    }

    #[test]
    fn a_plan_is_kept_as_long_as_its_usage() {
        let changes = [(1, Some("a")), (2, Some("b")), (RETENTION_MS + 3, None)];
        assert_eq!(history(&changes), history(&changes[1..]));
        assert_eq!(history(&changes).changes.len(), 2);
        let flapping = (0..2_000).zip([Some("a"), None].into_iter().cycle());
        assert_eq!(
            history(&Vec::from_iter(flapping)).changes.len(),
            CHANGES_MAX
        );
    }

    #[test]
    fn a_backup_adds_only_earlier_plans() {
        let mut own = history(&[(20, Some("b"))]);
        own.prepend(history(&[(10, Some("a")), (30, Some("c"))]));
        assert_eq!(own, history(&[(10, Some("a")), (20, Some("b"))]));
    }
}
