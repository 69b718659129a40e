//! Decides which of the entries that the replicas list belong to one log.
//!
//! As in an election, the entry with the highest term and index ends the log. All entries of one term come from one leader,
//! so they agree. The log is therefore assembled backwards, term by term. An entry of an earlier term was truncated if it
//! does not lie before all entries of the later terms.

use hikyaku_proto::node::EntryRun;

use crate::consensus::state_machine::AppliedPoint;

/// The entries that continue a log after `applied`, ascending. Each of `replicas` lists its entries above that index.
pub fn lineage(applied: AppliedPoint, replicas: &[&[EntryRun]]) -> Vec<EntryRun> {
    let all = || replicas.iter().copied().flatten();
    let mut chosen: Vec<EntryRun> = Vec::new();
    let mut next_term = all().map(|run| run.term).max();
    let mut end = u64::MAX;
    while let Some(term) = next_term.filter(|term| *term >= applied.term) {
        let last_index = end - 1;
        for run in all().filter(|run| run.term == term && run.first_index <= last_index) {
            end = end.min(run.first_index);
            chosen.push(EntryRun {
                last_index: run.last_index.min(last_index),
                ..*run
            });
        }
        next_term = term_before(replicas, applied.term..term, end);
    }
    chosen.sort_by_key(|run| run.first_index);
    join_runs(chosen)
}

/// The term that precedes `terms.end`, whose first known entry has the index `first_index`.
fn term_before(
    replicas: &[&[EntryRun]],
    terms: std::ops::Range<u64>,
    first_index: u64,
) -> Option<u64> {
    let is_earlier = |run: &&EntryRun| terms.contains(&run.term) && run.first_index < first_index;
    let mut term_min = 0;
    let mut candidates = Vec::new();
    for runs in replicas {
        let Some(nearest) = runs.iter().rfind(is_earlier) else {
            continue;
        };
        // A replica accepts an entry only if its log matches the leader's up to there.
        let has_matched = runs.iter().any(|run| run.term == terms.end);
        if has_matched {
            term_min = nearest.term.max(term_min);
        }
        candidates.push((
            nearest.last_index.min(first_index - 1),
            has_matched,
            nearest.term,
        ));
    }
    candidates.retain(|(_, _, term)| *term >= term_min);
    candidates.into_iter().max().map(|(_, _, term)| term)
}

/// Joins the runs of one term that touch or overlap. `ascending` is sorted by first index.
pub fn join_runs(ascending: impl IntoIterator<Item = EntryRun>) -> Vec<EntryRun> {
    let mut joined: Vec<EntryRun> = Vec::new();
    for run in ascending {
        match joined.last_mut() {
            Some(last) if last.term == run.term && run.first_index <= last.last_index + 1 => {
                last.last_index = last.last_index.max(run.last_index);
            }
            _ => joined.push(run),
        }
    }
    joined
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A log from index 1 on: the term of each entry, or `-` for a lost entry.
    fn runs(log: &str) -> Vec<EntryRun> {
        join_runs((1..).zip(log.chars()).filter_map(|(index, term)| {
            Some(EntryRun {
                term: term.to_digit(10)?.into(),
                first_index: index,
                last_index: index,
            })
        }))
    }

    #[test]
    fn replicas_fill_each_others_gaps_and_truncated_entries_stay_out() {
        let applied = AppliedPoint { index: 0, term: 2 };
        for (first, second, expected) in [
            ("2-22", "22", "2222"),
            ("2-2-2", "2--2", "2-222"),
            ("-233", "222222", "2233"),
            ("23-3", "2222", "23-3"),
            ("23-4", "222", "23-4"),
            ("2--4", "233", "2334"),
            // The leader of term 4 has kept entries that the leader of term 3 lacked.
            ("2224", "233", "2224"),
            ("2", "1111", "2"),
            ("", "1111", ""),
        ] {
            let merged = lineage(applied, &[runs(first).as_slice(), runs(second).as_slice()]);
            assert_eq!(merged, runs(expected), "{first} and {second}");
        }
    }
}
