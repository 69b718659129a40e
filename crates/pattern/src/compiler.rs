//! Arranges the keys of a pattern as tests.
//!
//! Keys under an array of the event must match in the same element, even if `$or` or dots separate them in the pattern.
//! So keys with a common parent are tested together, and all others independently. A `$or` is not multiplied out. Only if
//! some of its keys share a parent with keys outside it are those repeated in its branches, up to [`Rules::max_key_tests`].

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use crate::condition::Condition;
use crate::error::PatternError;
use crate::json::Document;
use crate::pattern::{Leaf, Pattern, Test};
use crate::rules::Rules;
use crate::syntax::{self, Term};

/// A leaf, or a `$or`.
struct Clause {
    /// The indexes of all its leaves.
    leaves: Range<usize>,
    /// Empty for a leaf.
    branches: Vec<Vec<Clause>>,
}

#[derive(Default)]
struct Compiler<'a> {
    names: Vec<String>,
    name_indexes: BTreeMap<&'a str, usize>,
    leaves: Vec<Leaf>,
    key_tests_left: usize,
    conditions: usize,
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
        compile(syntax::parse(&document, rules)?, rules)
    }
}

fn compile(terms: Vec<Term<'_>>, rules: &Rules) -> Result<Pattern, PatternError> {
    let mut compiler = Compiler {
        key_tests_left: rules.max_key_tests,
        ..Compiler::default()
    };
    let clauses = compiler.flatten(terms, &[]);
    Ok(Pattern {
        tests: compiler.arrange(clauses.iter().collect(), 0)?,
        names: compiler.names,
        leaves: compiler.leaves,
        conditions: compiler.conditions,
        is_absence_per_element: rules.is_absence_per_element,
    })
}

impl<'a> Compiler<'a> {
    fn flatten(&mut self, terms: Vec<Term<'a>>, path: &[usize]) -> Vec<Clause> {
        let mut clauses = Vec::with_capacity(terms.len());
        for term in terms {
            let (first, mut branches) = (self.leaves.len(), Vec::new());
            match term {
                Term::Nested(key, terms) => {
                    let path = self.extend_path(path, key);
                    clauses.extend(self.flatten(terms, &path));
                    continue;
                }
                Term::Leaf(key, conditions) => {
                    let mut parents = self.extend_path(path, key);
                    self.leaves.push(Leaf {
                        name: parents.pop().expect("a key has a name"),
                        parents,
                        matches_absent: conditions
                            .iter()
                            .any(|condition| matches!(condition, Condition::Absent)),
                        conditions,
                    });
                }
                Term::Or(objects) => {
                    for terms in objects {
                        branches.push(self.flatten(terms, path));
                    }
                }
            }
            let leaves = first..self.leaves.len();
            clauses.push(Clause { leaves, branches });
        }
        clauses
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

    /// The tests for clauses whose leaves have their first `depth` parents in common.
    fn arrange(&mut self, clauses: Vec<&Clause>, depth: usize) -> Result<Vec<Test>, PatternError> {
        let groups = self.independent_groups(clauses, depth);
        let mut tests = Vec::with_capacity(groups.len());
        for group in groups {
            tests.push(self.arrange_group(group, depth)?);
        }
        Ok(tests)
    }

    fn arrange_group(
        &mut self,
        mut group: Vec<&Clause>,
        from: usize,
    ) -> Result<Test, PatternError> {
        let leaf = group[0].leaves.start;
        let depth = self.common_depth(&group, from);
        if group.len() > 1 && depth > from {
            let tests = self.arrange(group, depth)?;
            return Ok(Test::Within { leaf, depth, tests });
        }
        // Several clauses without a common parent are connected by a `$or` that has none itself.
        let connecting = group
            .iter()
            .position(|clause| self.common_depth(&[clause], from) == from);
        let clause = group.remove(connecting.unwrap_or(0));
        if clause.branches.is_empty() {
            self.key_tests_left = self
                .key_tests_left
                .checked_sub(1)
                .ok_or(PatternError::TooComplex)?;
            self.conditions += self.leaves[leaf]
                .conditions
                .iter()
                .map(Condition::tests)
                .sum::<usize>();
            return Ok(Test::Leaf(leaf));
        }
        let mut branches = Vec::with_capacity(clause.branches.len());
        for branch in &clause.branches {
            branches
                .push(self.arrange(branch.iter().chain(group.iter().copied()).collect(), from)?);
        }
        Ok(Test::Or(branches))
    }

    /// Splits clauses into the smallest groups of which no two share a parent at `depth`.
    fn independent_groups<'c>(
        &self,
        clauses: Vec<&'c Clause>,
        depth: usize,
    ) -> Vec<Vec<&'c Clause>> {
        let mut groups: Vec<(BTreeSet<usize>, Vec<&Clause>)> = Vec::new();
        for clause in clauses {
            let leaves = self.leaves[clause.leaves.clone()].iter();
            let own: BTreeSet<usize> = leaves
                .filter_map(|leaf| leaf.parents.get(depth).copied())
                .collect();
            let (mut parents, mut members) = (own.clone(), Vec::new());
            for (more_parents, more_members) in
                groups.extract_if(.., |(others, _)| !others.is_disjoint(&own))
            {
                parents.extend(more_parents);
                members.extend(more_members);
            }
            members.push(clause);
            groups.push((parents, members));
        }
        groups.into_iter().map(|(_, members)| members).collect()
    }

    /// How many parents all leaves of these clauses have in common, given that it is at least `from`.
    fn common_depth(&self, clauses: &[&Clause], from: usize) -> usize {
        let first = &self.leaves[clauses[0].leaves.start].parents;
        let differs = |depth: &usize| {
            let mut leaves = clauses
                .iter()
                .flat_map(|clause| &self.leaves[clause.leaves.clone()]);
            leaves.any(|leaf| leaf.parents.get(*depth) != first.get(*depth))
        };
        (from..first.len()).find(differs).unwrap_or(first.len())
    }
}
