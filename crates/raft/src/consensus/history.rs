//! The recent terms of a replica's applied entries, for detecting divergence.
//!
//! Applied entries are committed, so of two histories of a group one is a prefix of the other. If they conflict, a
//! majority has lost committed entries and reused their indexes.

use hikyaku_proto::node as wire;
use hikyaku_storage::LeaderId;

/// Number of terms kept. Histories that are further apart cannot be compared.
const TERMS_MAX: usize = 64;

/// The terms of the applied entries, independent of log purges.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct History {
    /// First index and term, ascending.
    starts: Vec<(u64, u64)>,
    last_index: u64,
}

/// How two histories relate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Comparison {
    /// One is a prefix of the other.
    Consistent,
    /// They have different entries at the same index.
    Conflicting,
    /// They have no index in common.
    Unknown,
}

impl History {
    /// The history of a checkpoint.
    pub fn new(starts: &[(u64, LeaderId)], last_index: u64) -> Self {
        let starts = starts.iter().map(|(first, leader)| (*first, leader.term));
        Self::from_starts(starts, last_index)
    }

    fn from_starts(starts: impl Iterator<Item = (u64, u64)>, last_index: u64) -> Self {
        let mut history = Self::default();
        starts.for_each(|(first, term)| history.push(first, term));
        history.last_index = last_index;
        history
    }

    /// Records an applied entry.
    pub fn push(&mut self, index: u64, term: u64) {
        self.last_index = index;
        if self.starts.last().is_none_or(|(_, last)| *last != term) {
            if self.starts.len() == TERMS_MAX {
                self.starts.remove(0);
            }
            self.starts.push((index, term));
        }
    }

    /// The oldest index whose term is known.
    pub fn first_index(&self) -> u64 {
        self.starts.first().map_or(0, |(first, _)| *first)
    }

    /// Whether no log can contain both this history and the given entry.
    pub fn contradicts(&self, index: u64, term: u64) -> bool {
        match self.starts.iter().rfind(|(first, _)| *first <= index) {
            Some((_, last)) if index > self.last_index => term < *last,
            Some((_, known)) => term != *known,
            None => self.starts.first().is_some_and(|(_, first)| term > *first),
        }
    }

    /// Compares with the history of another replica of the group.
    pub fn compare(&self, other: &Self) -> Comparison {
        let (Some((_, term)), Some((_, other_term))) = (self.starts.last(), other.starts.last())
        else {
            return Comparison::Unknown;
        };
        if self.contradicts(other.last_index, *other_term)
            || other.contradicts(self.last_index, *term)
        {
            Comparison::Conflicting
        } else if self.first_index() <= other.last_index && other.first_index() <= self.last_index {
            Comparison::Consistent
        } else {
            Comparison::Unknown
        }
    }

    pub fn to_wire(&self) -> wire::TermHistory {
        let start = |&(first_index, term)| wire::TermStart { first_index, term };
        wire::TermHistory {
            starts: self.starts.iter().map(start).collect(),
            last_index: self.last_index,
        }
    }

    pub fn from_wire(history: &wire::TermHistory) -> Self {
        let starts = history.starts.iter().map(|it| (it.first_index, it.term));
        Self::from_starts(starts, history.last_index)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn history(terms: &[u64]) -> History {
        let mut history = History::default();
        for (index, term) in (0..).zip(terms) {
            history.push(index, *term);
        }
        assert_eq!(History::from_wire(&history.to_wire()), history);
        history
    }

    #[test]
    fn two_branches_conflict_once_both_are_past_the_fork() {
        let (one, other) = ([0, 1, 1, 1, 3, 3, 9], [0, 1, 1, 2, 2, 7, 8]);
        for (left, right) in (1..=7).flat_map(|left| (1..=7).map(move |right| (left, right))) {
            let expected = if left.min(right) > 3 {
                Comparison::Conflicting
            } else {
                Comparison::Consistent
            };
            let compared = history(&one[..left]).compare(&history(&other[..right]));
            assert_eq!(compared, expected, "{left} and {right} entries");
        }
    }

    #[test]
    fn forgotten_terms_are_no_conflict() {
        let terms: Vec<u64> = (0..200).collect();
        let long = history(&terms);
        assert_eq!(long.starts.len(), TERMS_MAX);
        for length in [0, 5] {
            let short = history(&terms[..length]);
            assert_eq!(long.compare(&short), Comparison::Unknown);
        }
    }
}
