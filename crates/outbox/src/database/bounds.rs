//! A lower bound of `seq` for each group, with which reads skip the deleted rows that an old snapshot keeps in the
//! indexes.
//!
//! Rows commit out of order, so the *floor* passes a `seq` only when every transaction that could have drawn it has
//! ended. Invariant: each row below the floor is at or above the bound of its group.

use std::collections::{BTreeMap, HashSet};
use std::ops::Bound::{Excluded, Unbounded};

/// The most groups that are tracked, which bounds memory.
pub(super) const GROUPS_MAX: usize = 100_000;

#[derive(Debug)]
pub(super) struct Bounds {
    floor: i64,
    /// Above every `seq` that was seen.
    ceiling: i64,
    /// The next floor, and the transactions that have to end first.
    candidate: Option<(i64, Vec<Writer>)>,
    /// By destination and group.
    groups: BTreeMap<String, BTreeMap<Option<String>, i64>>,
}

/// An open transaction that has drawn a `seq`. A prepared one has no id.
pub(super) type Writer = Option<String>;

/// The rows of a group that a scan found.
#[derive(Debug)]
pub(super) struct Span {
    pub(super) destination: String,
    pub(super) group: Option<String>,
    pub(super) first: i64,
    pub(super) last: i64,
}

impl Bounds {
    pub(super) fn new() -> Self {
        Self {
            floor: i64::MIN,
            ceiling: i64::MIN,
            candidate: None,
            groups: BTreeMap::new(),
        }
    }

    pub(super) fn floor(&self) -> i64 {
        self.floor
    }

    /// Adds a scan of all rows from the floor or below, and the writers that were listed just before it. Returns
    /// `false` if the bounds are of no further use: there are too many, or a row has appeared below its bound.
    pub(super) fn add_scan(&mut self, writers: Vec<Writer>, spans: Vec<Span>) -> bool {
        let drawn = self.ceiling;
        for span in spans {
            if span.first < self.of(&span.destination, &span.group) {
                return false;
            }
            self.observe(span.last);
            let groups = self.groups.entry(span.destination).or_default();
            let bound = groups.entry(span.group).or_insert(span.first);
            *bound = span.first.min(*bound);
        }
        let have_ended = |earlier: &[Writer]| {
            writers
                .iter()
                .all(|writer| writer.is_some() && !earlier.contains(writer))
        };
        if let Some((floor, _)) = self.candidate.take_if(|(_, earlier)| have_ended(earlier)) {
            self.floor = floor;
        }
        if writers.is_empty() {
            self.floor = drawn;
        }
        self.candidate.get_or_insert((drawn, writers));
        self.groups.values().map(BTreeMap::len).sum::<usize>() <= GROUPS_MAX
    }

    /// Whether the floor has risen, or is about to.
    pub(super) fn is_advancing(&self, earlier_floor: i64) -> bool {
        let has_no_writers = self
            .candidate
            .as_ref()
            .is_some_and(|(_, writers)| writers.is_empty());
        self.floor > earlier_floor || (self.ceiling > self.floor && has_no_writers)
    }

    /// Records that a `seq` has been drawn.
    pub(super) fn observe(&mut self, seq: i64) {
        self.ceiling = self.ceiling.max(seq.saturating_add(1));
    }

    /// Records the oldest row that a read found in a group, if any.
    pub(super) fn set(&mut self, destination: &str, group: Option<String>, oldest: Option<i64>) {
        let Some(groups) = self.groups.get_mut(destination) else {
            return;
        };
        match oldest {
            Some(seq) => groups.insert(group, seq),
            None => groups.remove(&group),
        };
        if groups.is_empty() {
            self.groups.remove(destination);
        }
    }

    /// Where a read of the group begins.
    pub(super) fn of(&self, destination: &str, group: &Option<String>) -> i64 {
        let bound = self
            .groups
            .get(destination)
            .and_then(|groups| groups.get(group));
        bound.map_or(self.floor, |bound| self.floor.min(*bound))
    }

    pub(super) fn lowest(&self) -> i64 {
        self.groups
            .values()
            .flat_map(BTreeMap::values)
            .copied()
            .fold(self.floor, i64::min)
    }

    pub(super) fn destinations(&self, after: Option<&str>, limit: usize) -> Vec<String> {
        let names = self
            .groups
            .keys()
            .skip_while(|name| Some(name.as_str()) <= after);
        names.take(limit).cloned().collect()
    }

    /// The next groups that are not busy, and where their reads begin.
    pub(super) fn groups(
        &self,
        destination: &str,
        after: &Option<String>,
        busy: &[String],
        limit: usize,
    ) -> (Vec<String>, Vec<i64>) {
        let busy: HashSet<_> = busy.iter().collect();
        let groups = self.groups.get(destination).into_iter();
        let groups = groups.flat_map(|groups| groups.range((Excluded(after.clone()), Unbounded)));
        let idle = groups.filter_map(|(group, bound)| {
            let name = group.as_ref().filter(|name| !busy.contains(name))?;
            Some((name.clone(), self.floor.min(*bound)))
        });
        idle.take(limit).unzip()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::{prop, proptest};

    use super::{Bounds, Span};

    fn group(seq: i64) -> Option<String> {
        Some((seq % 3).to_string())
    }

    fn span(seq: &i64) -> Span {
        Span {
            destination: "d".to_owned(),
            group: group(*seq),
            first: *seq,
            last: *seq,
        }
    }

    #[test]
    fn a_row_below_the_floor_invalidates_the_bounds() {
        let mut bounds = Bounds::new();
        bounds.observe(9);
        assert!(bounds.add_scan(Vec::new(), Vec::new()));
        assert_eq!(bounds.floor(), 10);
        assert!(!bounds.add_scan(Vec::new(), vec![span(&1)]));
    }

    proptest! {
        #[test]
        fn no_row_is_below_its_bound_in_any_order_of_commits(
            steps in prop::collection::vec((0..4, 0..9_usize), 0..120),
        ) {
            let (mut bounds, mut open, mut table) = (Bounds::new(), Vec::<i64>::new(), BTreeSet::<i64>::new());
            for (seq, (step, choice)) in (0_i64..).zip(steps) {
                match step {
                    0 => open.push(seq),
                    1 if !open.is_empty() => table.extend([open.swap_remove(choice % open.len())]),
                    2 => {
                        let writers = open.iter().map(|seq| Some(seq.to_string())).collect();
                        let spans = table.range(bounds.floor()..).map(span).collect();
                        assert!(bounds.add_scan(writers, spans));
                    }
                    _ => {
                        let oldest = table.iter().copied().find(|row| group(*row) == group(seq));
                        bounds.set("d", group(seq), oldest);
                        if let Some(row) = oldest {
                            bounds.observe(row);
                            table.remove(&row);
                        }
                    }
                }
                assert!(table.iter().all(|row| bounds.of("d", &group(*row)) <= *row));
            }
        }
    }
}
