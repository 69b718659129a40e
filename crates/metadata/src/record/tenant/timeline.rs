//! Which plan and labels a tenant had at which time, so that a usage record shows those of its period.

use std::collections::BTreeMap;
use std::ops::Range;

use crate::codec::{DecodeError, Reader, Writer};
use crate::coded::Coded;

const HOUR_MS: u64 = 60 * 60 * 1_000;

/// As long as any usage is stored.
const RETENTION_MS: u64 = 92 * 24 * HOUR_MS;

/// The most changes, and their most bytes in a record that is sent whole with every change. Plans take up to 76 kB.
const CHANGES_MAX: usize = 1_000;
const BYTES_MAX: usize = 80_000;

/// The plans of a tenant since [`hikyaku_queue::Feature::PlanHistory`].
pub type PlanHistory = Timeline<String>;

/// The labels of a tenant. It has none, not even empty ones, while it does not exist.
pub type LabelHistory = Timeline<BTreeMap<String, String>>;

/// The past values of a setting, and the current one. Times are in ms since the epoch.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Timeline<T> {
    /// The value from each time on. None is known before the first.
    changes: BTreeMap<u64, Option<T>>,
}

impl<T> Timeline<T> {
    /// Whether nothing is recorded.
    pub fn is_empty(&self) -> bool {
        self.changes.is_empty()
    }

    /// The parts of a period that have a value, in order.
    pub fn during(&self, period: Range<u64>) -> impl Iterator<Item = (Range<u64>, &T)> {
        let ends = self.changes.keys().skip(1).chain([&u64::MAX]);
        let spans = self.changes.iter().zip(ends);
        spans.filter_map(move |((start, value), end)| {
            let part = period.start.max(*start)..period.end.min(*end);
            let value = value.as_ref().filter(|_| !part.is_empty())?;
            Some((part, value))
        })
    }

    /// Since when values are known.
    pub fn start_ms(&self) -> u64 {
        self.changes.keys().next().copied().unwrap_or_default()
    }

    /// Like [`Self::record`], but replaces a value of the same hour. Usage shows only the last, and many would evict older ones.
    pub(crate) fn record_hourly(&mut self, value: Option<&T>, mut now_ms: u64)
    where
        T: Clone + Coded + PartialEq,
    {
        if let Some(last) = self.changes.last_entry()
            && last.key() / HOUR_MS == now_ms / HOUR_MS
            && last.get().is_some()
            && value.is_some()
        {
            now_ms = last.remove_entry().0;
        }
        self.record(value, now_ms);
    }

    pub(crate) fn values_mut(&mut self) -> impl Iterator<Item = &mut T> {
        self.changes.values_mut().flatten()
    }

    /// Records the current value, unless it is unchanged.
    pub(crate) fn record(&mut self, value: Option<&T>, now_ms: u64)
    where
        T: Clone + Coded + PartialEq,
    {
        let last = self.changes.last_key_value();
        if last.and_then(|(_, value)| value.as_ref()) == value {
            return;
        }
        // The clock may have been set back.
        let at_ms = last.map_or(now_ms, |(last_ms, _)| now_ms.max(last_ms.saturating_add(1)));
        self.changes.insert(at_ms, value.cloned());
        let has_expired = |end_ms: &u64| now_ms.saturating_sub(*end_ms) > RETENTION_MS;
        while self.changes.len() > CHANGES_MAX
            || self.changes.keys().nth(1).is_some_and(has_expired)
            || encoded_bytes(self) > BYTES_MAX
        {
            self.changes.pop_first();
        }
    }

    pub(crate) fn changes_after(&self, at_ms: u64) -> bool {
        self.changes
            .last_key_value()
            .is_some_and(|(last_ms, _)| *last_ms > at_ms)
    }

    /// Replaces the changes from `now_ms` on with one change at that time, to the latest value.
    pub(crate) fn move_back_to(&mut self, now_ms: u64) {
        if let Some((_, value)) = self.changes.split_off(&now_ms).pop_last() {
            self.changes.insert(now_ms, value);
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

fn encoded_bytes(value: &impl Coded) -> usize {
    let mut writer = Writer::versioned(0);
    value.write(&mut writer);
    writer.finish().len()
}

impl<T: Coded> Coded for Timeline<T> {
    fn write(&self, writer: &mut Writer) {
        self.changes.write(writer);
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Coded::read(reader).map(|changes| Self { changes })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn history(changes: &[(u64, Option<&str>)]) -> PlanHistory {
        let mut history = PlanHistory::default();
        for (at_ms, plan) in changes {
            history.record(plan.map(str::to_owned).as_ref(), *at_ms);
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
            let parts = history.during(period).map(|(part, plan)| (part, &**plan));
            assert_eq!(Vec::from_iter(parts), expected);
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
        let large = "x".repeat(BYTES_MAX / 2);
        let changes = [(1, Some(&*large)), (2, None), (3, Some(&*large))];
        assert_eq!(history(&changes).changes.len(), 2);
    }

    #[test]
    fn a_backup_adds_only_earlier_plans() {
        let mut own = history(&[(20, Some("b"))]);
        own.prepend(history(&[(10, Some("a")), (30, Some("c"))]));
        assert_eq!(own, history(&[(10, Some("a")), (20, Some("b"))]));
    }
}
