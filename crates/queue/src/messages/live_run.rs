//! Where the bodies of existing messages are in the log: storage keeps them.

use crate::ids::PackedName;
use crate::messages::untouched::NameRange;

/// Messages that exist: the same ordinals of consecutive entries.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct LiveRun {
    /// Index of the first entry.
    pub first_index: u64,
    /// First ordinal in each entry.
    pub ordinal: u32,
    /// How many entries.
    pub entries: u64,
    /// How many messages in each entry.
    pub count: u32,
}

impl LiveRun {
    /// Index of the last entry.
    pub(crate) fn last_index(&self) -> u64 {
        self.first_index + self.entries - 1
    }
}

impl From<NameRange> for LiveRun {
    fn from(range: NameRange) -> Self {
        let first = range.first();
        Self {
            first_index: first.index(),
            ordinal: first.ordinal(),
            entries: range.entries(),
            count: range.count() as u32,
        }
    }
}

impl From<PackedName> for LiveRun {
    fn from(name: PackedName) -> Self {
        Self {
            first_index: name.index(),
            ordinal: name.ordinal(),
            entries: 1,
            count: 1,
        }
    }
}

/// Adds names that are sorted and distinct, neighbours within an entry as one run.
pub(crate) fn collect_sorted(names: impl Iterator<Item = PackedName>, live: &mut Vec<LiveRun>) {
    let start = live.len();
    for name in names {
        match live[start..].last_mut() {
            Some(run)
                if (run.first_index, run.ordinal + run.count) == (name.index(), name.ordinal()) =>
            {
                run.count += 1;
            }
            _ => live.push(name.into()),
        }
    }
}

/// The bodies of runs that may overlap, each once. Both lists are ordered by first index and ordinal.
pub(crate) fn union(runs: Vec<LiveRun>) -> Vec<LiveRun> {
    let mut disjoint: Vec<LiveRun> = Vec::new();
    let mut ahead = runs.into_iter().peekable();
    // The runs that include the entry `index`.
    let mut open: Vec<LiveRun> = Vec::new();
    let mut index = 0;
    loop {
        open.retain(|run| run.last_index() >= index);
        match ahead.peek() {
            Some(next) if open.is_empty() => index = next.first_index,
            None if open.is_empty() => return disjoint,
            _ => {}
        }
        open.extend(std::iter::from_fn(|| {
            ahead.next_if(|it| it.first_index == index)
        }));
        open.sort_unstable_by_key(|run| run.ordinal);
        let ends = open.iter().map(|run| run.last_index() + 1);
        let end = ends.chain(ahead.peek().map(|it| it.first_index)).min();
        let entries = end.expect("a run is open") - index;
        for run in &open {
            match disjoint.last_mut() {
                Some(last)
                    if last.first_index == index && run.ordinal <= last.ordinal + last.count =>
                {
                    last.count = last.count.max(run.ordinal + run.count - last.ordinal);
                }
                _ => disjoint.push(LiveRun {
                    first_index: index,
                    entries,
                    ..*run
                }),
            }
        }
        index += entries;
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    fn bodies(runs: &[LiveRun]) -> Vec<(u64, u32)> {
        let of_run = |run: LiveRun| {
            let ordinals = run.ordinal..run.ordinal + run.count;
            (run.first_index..=run.last_index())
                .flat_map(move |index| ordinals.clone().map(move |it| (index, it)))
        };
        runs.iter().copied().flat_map(of_run).collect()
    }

    proptest! {
        #[test]
        fn a_union_has_each_body_once(shapes in prop::collection::vec((1..30_u64, 0..8_u32, 1..9_u64, 1..5_u32), 0..12)) {
            let runs = shapes.into_iter().map(|(first_index, ordinal, entries, count)| LiveRun { first_index, ordinal, entries, count });
            let mut runs: Vec<LiveRun> = runs.collect();
            runs.sort_unstable();

            let disjoint = union(runs.clone());

            prop_assert!(disjoint.is_sorted());
            let mut found = bodies(&disjoint);
            found.sort_unstable();
            prop_assert_eq!(found, Vec::from_iter(BTreeSet::from_iter(bodies(&runs))));
        }
    }
}
