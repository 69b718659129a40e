//! Decides what is in force for one grant, from what several clusters, backups or copies of a catalogue know of it.
//!
//! Their order in time cannot tell: the latest backup may be that of a drill, which still has what production has since
//! revoked. A claim gives way to one that was made with knowledge of it, and where neither was, the safer one holds.

use super::GrantKind;
use crate::record::grant::{GrantRecord, GrantVersion, Standing};

/// What one source knows of a grant.
#[derive(Debug, Clone, Default)]
pub struct Claim {
    /// See [`super::Grant::terms`]; `None` if the grant was removed.
    pub terms: Option<u64>,
    /// The changes that led to these terms.
    pub version: GrantVersion,
    /// Further changes that the source had seen.
    pub seen: GrantVersion,
    /// The terms that the source began with, if it has changed them.
    pub base: Option<u64>,
    /// Whether the source has a restored copy that was never given terms.
    pub is_blank_copy: bool,
}

/// What is in force.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Verdict {
    /// The position of the claim that holds.
    pub claim: usize,
    /// Whether another one has other terms, and neither replaces the other. A removal is never in conflict.
    pub is_conflict: bool,
    /// The changes of all claims.
    pub version: GrantVersion,
}

impl Claim {
    /// That of a record. `held` has the terms of the grant, if its catalogue has it.
    pub fn of_record(record: &GrantRecord, held: Option<u64>) -> Option<Self> {
        Some(Self {
            terms: match record.standing {
                Standing::Held => Some(held?),
                Standing::Orphaned(terms) => Some(terms),
                Standing::Revoked => None,
            },
            version: record.version.clone(),
            base: Some(record.base),
            ..Self::default()
        })
    }

    fn has_seen(&self, other: &Self) -> bool {
        self.version
            .clone()
            .merged(&self.seen)
            .covers(&other.version)
    }

    /// Whether it allows nothing.
    fn is_off(&self, kind: GrantKind) -> bool {
        self.terms
            .is_none_or(|terms| kind.is_switch() && terms != 0)
    }

    /// Without a record, a version also rises with changes of other parts of the same catalogue record. Such a claim
    /// is taken to be unchanged if another began with its terms.
    fn seems_older_than(&self, other: &Self) -> bool {
        !self.version.is_recorded() && self.terms != other.terms && self.terms == other.base
    }
}

/// Whether the first claim gives way to the second.
type GivesWay<'a> = &'a dyn Fn(&Claim, &Claim) -> bool;

/// Decides between claims, of which the first is preferred among equals. `None` without any.
pub fn decide(kind: GrantKind, claims: &[Claim]) -> Option<Verdict> {
    let rules: [GivesWay<'_>; 3] = [
        &|older, newer| newer.has_seen(older) && !older.has_seen(newer),
        &|older, newer| !older.is_off(kind) && older.seems_older_than(newer),
        &|older, newer| older.is_blank_copy && older.terms != newer.terms,
    ];
    let mut remaining: Vec<(usize, &Claim)> = claims.iter().enumerate().collect();
    for gives_way in rules {
        let mut kept = remaining.clone();
        kept.retain(|(_, older)| !remaining.iter().any(|(_, newer)| gives_way(older, newer)));
        if !kept.is_empty() {
            remaining = kept;
        }
    }
    let (position, chosen) = *remaining
        .iter()
        .min_by_key(|(_, claim)| (claim.terms.is_some(), !claim.is_off(kind)))?;
    let differs = |other: &Claim| {
        other.terms != chosen.terms && !(other.has_seen(chosen) && chosen.has_seen(other))
    };
    Some(Verdict {
        claim: position,
        is_conflict: chosen.terms.is_some() && remaining.iter().any(|(_, other)| differs(other)),
        version: claims.iter().fold(GrantVersion::default(), |all, claim| {
            all.merged(&claim.version)
        }),
    })
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::{Just, proptest};
    use proptest::prop_oneof;

    use super::*;

    const CLUSTERS: usize = 4;

    #[derive(Debug, Clone)]
    enum Step {
        Set(Option<u64>),
        CopyFrom(usize),
    }

    /// A claim, and by their numbers the changes that led to it.
    type Source = (Claim, Vec<u64>);

    fn run(steps: Vec<(usize, Step)>) -> Vec<Source> {
        let created = Claim {
            terms: Some(0),
            ..Claim::default()
        };
        let mut sources = vec![(created, Vec::new()); CLUSTERS];
        // A restore makes a new cluster.
        let mut ids: Vec<u128> = (0..CLUSTERS as u128).collect();
        for (number, (cluster, step)) in (CLUSTERS as u64..).zip(steps) {
            match step {
                Step::CopyFrom(other) => {
                    (sources[cluster], ids[cluster]) = (sources[other].clone(), number.into())
                }
                Step::Set(terms) => {
                    let (claim, changes) = &mut sources[cluster];
                    claim.terms = terms;
                    claim.version.advance(ids[cluster], 0);
                    changes.push(number);
                }
            }
        }
        sources
    }

    proptest! {
        #[test]
        fn a_change_holds_unless_a_later_one_knew_of_it(
            steps in vec((0..CLUSTERS, prop_oneof![
                1 => Just(Step::Set(None)),
                6 => proptest::strategy::Strategy::prop_map(0..2_u64, |terms| Step::Set(Some(terms))),
                4 => proptest::strategy::Strategy::prop_map(0..CLUSTERS, Step::CopyFrom),
            ]), 0..12),
        ) {
            let sources = run(steps);
            let is_replaced = |changes: &[u64]| {
                sources.iter().any(|(_, other)| other.len() > changes.len() && other.starts_with(changes))
            };
            let latest: Vec<_> = sources.iter().filter(|(_, changes)| !is_replaced(changes)).map(|(claim, _)| claim.terms).collect();
            let claims: Vec<_> = sources.iter().map(|(claim, _)| claim.clone()).collect();
            let safest = [None, Some(1), Some(0)].into_iter().find(|terms| latest.contains(terms)).unwrap();

            let verdict = decide(GrantKind::TenantState, &claims).unwrap();
            assert_eq!(claims[verdict.claim].terms, safest);
            assert_eq!(verdict.is_conflict, safest.is_some() && latest.iter().any(|terms| *terms != safest));
        }
    }
}
