//! A compiled pattern, and matching.
//!
//! Keys under an array of the event must match in the same element, even if `$or` or dots separate
//! them in the pattern. A pattern is therefore expanded into its alternatives, each a set of leaves;
//! [`Rules::max_complexity`] bounds their number.

use std::collections::BTreeMap;

use crate::condition::Condition;
use crate::error::PatternError;
use crate::event::{Event, Field};
use crate::json::Document;
use crate::rules::Rules;
use crate::syntax::{self, Term};

/// A valid pattern.
#[derive(Debug)]
pub struct Pattern {
    /// The distinct parts of keys between dots.
    names: Vec<String>,
    leaves: Vec<Leaf>,
    /// Each is sorted by path, so leaves with a common prefix are adjacent and the shortest is first.
    alternatives: Vec<Alternative>,
}

/// Indexes of leaves that must all match.
type Alternative = Vec<usize>;

#[derive(Debug)]
struct Leaf {
    /// Indexes of names.
    path: Vec<usize>,
    conditions: Vec<Condition>,
    matches_absent: bool,
}

impl Pattern {
    /// Parses a pattern, which is a JSON object with at least one member.
    ///
    /// # Errors
    /// The first violation of the grammar or, if there is none, of `rules`.
    pub fn parse(text: &str, rules: &Rules) -> Result<Self, PatternError> {
        if text.len() > rules.max_bytes {
            return Err(PatternError::TooLarge(rules.max_bytes));
        }
        let document = Document::parse(text).ok_or(PatternError::NotJson)?;
        let mut compiler = Compiler::default();
        let mut alternatives = compiler.expand_object(syntax::parse(&document, rules)?, &[]);
        let Compiler { names, leaves, .. } = compiler;
        for alternative in &mut alternatives {
            alternative.sort_unstable_by_key(|&leaf| &leaves[leaf].path);
        }
        Ok(Self {
            names,
            leaves,
            alternatives,
        })
    }

    /// The most conditions that one value of an event is tested against.
    #[must_use]
    pub fn conditions(&self) -> usize {
        let leaves = self.alternatives.iter().flatten();
        leaves.map(|leaf| self.leaves[*leaf].conditions.len()).sum()
    }

    /// Whether the event satisfies the pattern.
    #[must_use]
    pub fn matches(&self, event: &Event) -> bool {
        let mut alternatives = self.alternatives.iter();
        alternatives.any(|leaves| self.matches_object(event, Event::ROOT, leaves, 0))
    }

    /// Matches leaves whose first `depth` names lead to `object`.
    fn matches_object(&self, event: &Event, object: usize, leaves: &[usize], depth: usize) -> bool {
        let name = |leaf: usize| self.leaves[leaf].path[depth];
        let mut groups = leaves.chunk_by(|&one, &other| name(one) == name(other));
        groups.all(
            |group| match event.field(object, &self.names[name(group[0])]) {
                Some(field) => self.matches_field(event, field, group, depth + 1),
                None => self.matches_absent(group),
            },
        )
    }

    /// Matches leaves whose first `depth` names lead to `field`.
    fn matches_field(&self, event: &Event, field: Field, leaves: &[usize], depth: usize) -> bool {
        let ending = leaves.partition_point(|&leaf| self.leaves[leaf].path.len() == depth);
        let (here, deeper) = leaves.split_at(ending);
        if !here
            .iter()
            .all(|&leaf| self.leaves[leaf].matches(event, field))
        {
            return false;
        }
        let mut objects = field.objects();
        if deeper.is_empty() || objects.is_empty() {
            return self.matches_absent(deeper);
        }
        objects.any(|object| self.matches_object(event, object, deeper, depth))
    }

    fn matches_absent(&self, leaves: &[usize]) -> bool {
        leaves.iter().all(|&leaf| self.leaves[leaf].matches_absent)
    }
}

impl Leaf {
    fn matches(&self, event: &Event, field: Field) -> bool {
        let mut values = event.scalars(field);
        if values.len() == 0 {
            return self.matches_absent;
        }
        values.any(|value| self.conditions.iter().any(|it| it.matches(value)))
    }
}

#[derive(Default)]
struct Compiler<'a> {
    names: Vec<String>,
    name_indexes: BTreeMap<&'a str, usize>,
    leaves: Vec<Leaf>,
}

impl<'a> Compiler<'a> {
    fn expand_object(&mut self, terms: Vec<Term<'a>>, path: &[usize]) -> Vec<Alternative> {
        let mut product = vec![Alternative::new()];
        for term in terms {
            let factor = self.expand_term(term, path);
            let pairs = product.iter().flat_map(|left| {
                factor
                    .iter()
                    .map(move |right| [left.as_slice(), right].concat())
            });
            product = pairs.collect();
        }
        product
    }

    fn expand_term(&mut self, term: Term<'a>, path: &[usize]) -> Vec<Alternative> {
        match term {
            Term::Leaf(key, conditions) => {
                let path = self.extend_path(path, key);
                self.leaves.push(Leaf {
                    path,
                    matches_absent: conditions.iter().any(|it| matches!(it, Condition::Absent)),
                    conditions,
                });
                vec![vec![self.leaves.len() - 1]]
            }
            Term::Nested(key, terms) => {
                let path = self.extend_path(path, key);
                self.expand_object(terms, &path)
            }
            Term::Or(branches) => {
                let branches = branches.into_iter();
                branches
                    .flat_map(|it| self.expand_object(it, path))
                    .collect()
            }
        }
    }

    fn extend_path(&mut self, path: &[usize], key: &'a str) -> Vec<usize> {
        let added = key.split('.').map(|name| {
            *self.name_indexes.entry(name).or_insert_with(|| {
                self.names.push(name.to_owned());
                self.names.len() - 1
            })
        });
        path.iter().copied().chain(added).collect()
    }
}
