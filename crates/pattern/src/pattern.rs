//! A compiled pattern, and matching.

use crate::condition::Condition;
use crate::event::Event;

/// A valid pattern.
#[derive(Debug)]
pub struct Pattern {
    /// The distinct parts of keys between dots.
    pub(crate) names: Vec<String>,
    pub(crate) leaves: Vec<Leaf>,
    /// All must hold for the outermost object.
    pub(crate) tests: Vec<Test>,
    pub(crate) conditions: usize,
    pub(crate) is_absence_per_element: bool,
}

/// A key with its conditions.
#[derive(Debug)]
pub(crate) struct Leaf {
    /// Indexes of the names that lead to its object.
    pub(crate) parents: Vec<usize>,
    /// The index of its last name.
    pub(crate) name: usize,
    pub(crate) conditions: Vec<Condition>,
    pub(crate) matches_absent: bool,
}

/// A test of an object of the event.
#[derive(Debug)]
pub(crate) enum Test {
    /// The leaf with this index matches.
    Leaf(usize),
    /// All tests hold for one of the objects that the first `depth` parents of `leaf` lead to.
    Within {
        leaf: usize,
        depth: usize,
        tests: Vec<Test>,
    },
    /// All tests of one branch hold.
    Or(Vec<Vec<Test>>),
}

impl Pattern {
    /// The most conditions that one value of an event is tested against.
    #[must_use]
    pub fn conditions(&self) -> usize {
        self.conditions
    }

    /// The sum of the depths of its keys. Each key stores its whole path.
    #[must_use]
    pub fn total_depth(&self) -> usize {
        self.leaves.iter().map(|leaf| leaf.parents.len() + 1).sum()
    }

    /// Whether the event satisfies the pattern.
    #[must_use]
    pub fn matches(&self, event: &Event) -> bool {
        self.all_hold(&self.tests, event, Some(Event::ROOT), 0)
    }

    /// Tests an object at the depth `from`, or its absence.
    fn all_hold(&self, tests: &[Test], event: &Event, object: Option<usize>, from: usize) -> bool {
        tests.iter().all(|test| match test {
            Test::Leaf(leaf) => self.matches_leaf(&self.leaves[*leaf], event, object, from),
            Test::Within { leaf, depth, tests } => {
                let path = &self.leaves[*leaf].parents[from..*depth];
                self.any_object(event, object, path, &mut |inner| {
                    self.all_hold(tests, event, inner, *depth)
                })
            }
            Test::Or(branches) => branches
                .iter()
                .any(|branch| self.all_hold(branch, event, object, from)),
        })
    }

    fn matches_leaf(&self, leaf: &Leaf, event: &Event, object: Option<usize>, from: usize) -> bool {
        let mut has_value = false;
        let is_matched = self.any_object(event, object, &leaf.parents[from..], &mut |parent| {
            let mut values = event.scalars(parent, &self.names[leaf.name]);
            if values.len() == 0 {
                return leaf.matches_absent && self.is_absence_per_element;
            }
            has_value = true;
            values.any(|value| {
                leaf.conditions
                    .iter()
                    .any(|condition| condition.matches(value))
            })
        });
        is_matched || (leaf.matches_absent && !has_value)
    }

    /// Whether `holds` for any object that `path` leads to. It gets `None` wherever the path ends early.
    pub(crate) fn any_object(
        &self,
        event: &Event,
        object: Option<usize>,
        path: &[usize],
        holds: &mut impl FnMut(Option<usize>) -> bool,
    ) -> bool {
        let (Some(parent), [name, rest @ ..]) = (object, path) else {
            return holds(object);
        };
        let mut children = event.objects(parent, &self.names[*name]);
        if children.is_empty() {
            return holds(None);
        }
        children.any(|child| self.any_object(event, Some(child), rest, holds))
    }
}
