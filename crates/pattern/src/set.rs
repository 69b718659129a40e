//! Finds the few among many patterns that an event may match.
//!
//! Each pattern is indexed under the key whose conditions the fewest other patterns have, or under one such key for each
//! branch of a `$or`. The values of each key are read once. Exact values and prefixes are then looked up, and other
//! conditions tested in turn. A pattern that can match by `exists` and `anything-but` alone is a candidate for every event.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use crate::condition::Condition;
use crate::event::{BYTES_PER_TEST, Event, Scalar};
use crate::number::Number;
use crate::pattern::{Pattern, Test};

/// The most steps for one event. Beyond it all patterns are candidates, which the caller can match in several parts.
const STEPS_MAX: usize = 50_000;

/// Patterns with an index.
#[derive(Debug)]
pub struct PatternSet {
    patterns: Vec<Pattern>,
    keys: Vec<IndexedKey>,
    unindexed: Vec<usize>,
    /// The steps for an event with one short value under each key.
    steps: usize,
}

/// The positions of patterns by the value of one key.
#[derive(Debug, Default)]
struct IndexedKey {
    /// A pattern and its leaf, which has the key's path.
    example: (usize, usize),
    /// Whole strings and prefixes.
    strings: BTreeMap<String, Vec<usize>>,
    prefix_lengths: BTreeSet<usize>,
    numbers: BTreeMap<Number, Vec<usize>>,
    others: Vec<(Condition, usize)>,
}

/// Leaves of which one must match, and the number of conditions in the set that equal theirs.
#[derive(Default)]
struct Selector {
    leaves: BTreeSet<usize>,
    uses: usize,
}

impl PatternSet {
    /// Indexes patterns.
    #[must_use]
    pub fn new(patterns: Vec<Pattern>) -> Self {
        let mut uses = HashMap::new();
        let leaves = patterns.iter().flat_map(|pattern| &pattern.leaves);
        for condition in leaves.flat_map(|leaf| &leaf.conditions) {
            *uses.entry(condition).or_default() += 1;
        }
        let (mut keys, mut unindexed) = (BTreeMap::<_, IndexedKey>::new(), Vec::new());
        for (position, pattern) in patterns.iter().enumerate() {
            let Some(selector) = Selector::rarest(pattern, &pattern.tests, &uses) else {
                unindexed.push(position);
                continue;
            };
            for index in selector.leaves {
                let leaf = &pattern.leaves[index];
                let path: Vec<_> = leaf
                    .parents
                    .iter()
                    .chain([&leaf.name])
                    .map(|name| &pattern.names[*name])
                    .collect();
                let key = keys.entry(path).or_default();
                key.example = (position, index);
                for condition in &leaf.conditions {
                    key.insert(condition, position);
                }
            }
        }
        let steps_of =
            |(path, key): (&Vec<_>, &IndexedKey)| path.len() + key.steps_for(Scalar::Null);
        let steps = keys.iter().map(steps_of).sum();
        let keys = keys.into_values().collect();
        Self {
            steps,
            patterns,
            keys,
            unindexed,
        }
    }

    /// The patterns, in the given order.
    #[must_use]
    pub fn patterns(&self) -> &[Pattern] {
        &self.patterns
    }

    /// The most tests that [`Self::candidates`] takes for an event with so many [`Event::tests_per_condition`].
    #[must_use]
    pub fn steps_max(&self, tests_per_condition: usize) -> usize {
        self.patterns.len() + STEPS_MAX.min(self.steps.saturating_mul(tests_per_condition))
    }

    /// The ascending positions of some patterns, among which are all that match the event.
    #[must_use]
    pub fn candidates(&self, event: &Event) -> Vec<usize> {
        let (mut candidates, mut steps) = (self.unindexed.clone(), 0);
        for key in &self.keys {
            let pattern = &self.patterns[key.example.0];
            let leaf = &pattern.leaves[key.example.1];
            let mut exhausts = |parent| {
                steps += 1 + leaf.parents.len();
                for value in event.scalars(parent, &pattern.names[leaf.name]) {
                    steps += key.steps_for(value);
                    if steps + candidates.len() > STEPS_MAX {
                        return true;
                    }
                    key.collect(value, &mut candidates);
                }
                steps > STEPS_MAX
            };
            if pattern.any_object(event, Some(Event::ROOT), &leaf.parents, &mut exhausts) {
                return (0..self.patterns.len()).collect();
            }
        }
        candidates.sort_unstable();
        candidates.dedup();
        candidates
    }
}

impl Selector {
    /// The selector with the fewest uses for tests that must all hold.
    fn rarest(
        pattern: &Pattern,
        tests: &[Test],
        uses: &HashMap<&Condition, usize>,
    ) -> Option<Self> {
        let selectors = tests
            .iter()
            .filter_map(|test| Self::of(pattern, test, uses));
        selectors.min_by_key(|selector| selector.uses)
    }

    fn of(pattern: &Pattern, test: &Test, uses: &HashMap<&Condition, usize>) -> Option<Self> {
        let mut selector = Self::default();
        match test {
            Test::Within { tests, .. } => return Self::rarest(pattern, tests, uses),
            Test::Leaf(leaf) => {
                selector.leaves.insert(*leaf);
                for condition in &pattern.leaves[*leaf].conditions {
                    if matches!(
                        condition,
                        Condition::Absent | Condition::Exists { .. } | Condition::AnythingBut(_)
                    ) {
                        return None;
                    }
                    selector.uses += uses[condition];
                }
            }
            Test::Or(branches) => {
                for branch in branches {
                    let of_branch = Self::rarest(pattern, branch, uses)?;
                    selector.leaves.extend(of_branch.leaves);
                    selector.uses += of_branch.uses;
                }
            }
        }
        Some(selector)
    }
}

impl IndexedKey {
    fn insert(&mut self, condition: &Condition, position: usize) {
        match condition {
            Condition::Number(number) => self.numbers.entry(*number).or_default().push(position),
            Condition::String(text) => self.strings.entry(text.clone()).or_default().push(position),
            Condition::Prefix(text) => {
                self.prefix_lengths.insert(text.len());
                self.strings.entry(text.clone()).or_default().push(position);
            }
            _ => self.others.push((condition.clone(), position)),
        }
    }

    fn steps_for(&self, value: Scalar<&str>) -> usize {
        let bytes = if let Scalar::String(text) = value {
            text.len()
        } else {
            0
        };
        1 + self.prefix_lengths.len() + self.others.len() * (1 + bytes / BYTES_PER_TEST)
    }

    fn collect(&self, value: Scalar<&str>, candidates: &mut Vec<usize>) {
        match value {
            Scalar::Number(number) => {
                candidates.extend(self.numbers.get(&number).into_iter().flatten())
            }
            Scalar::String(text) => {
                let prefixes = self
                    .prefix_lengths
                    .range(..text.len())
                    .filter_map(|length| text.get(..*length));
                candidates.extend(
                    prefixes
                        .chain([text])
                        .filter_map(|start| self.strings.get(start))
                        .flatten(),
                );
            }
            Scalar::Null | Scalar::Bool(_) => {}
        }
        for (condition, position) in &self.others {
            if condition.matches(value) {
                candidates.push(*position);
            }
        }
    }
}
