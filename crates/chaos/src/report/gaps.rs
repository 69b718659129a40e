//! The faults of a run, and the failover gaps by kind of fault.

use std::collections::BTreeSet;

use serde::Serialize;

use crate::plan::Fault;

/// One fault.
#[derive(Clone, Debug, Serialize)]
pub struct FaultRecord {
    /// Its kind.
    pub fault: Fault,
    /// What it hit.
    pub victims: String,
    /// When it was injected, since the start of the run.
    pub began_ms: u64,
    /// When it was undone.
    pub ended_ms: u64,
    /// Whether it had an effect.
    pub took_effect: bool,
    /// The longest wait of a producer for an acknowledgement, from this fault until the next.
    pub gap_ms: u64,
}

/// What the fault schedule saw.
#[derive(Debug, Default)]
pub struct FaultLog {
    pub records: Vec<FaultRecord>,
    /// The longest wait that belongs to no record.
    pub longest_other_wait_ms: u64,
    /// Why faults were not injected as planned.
    pub doubts: Vec<String>,
    /// How the cluster failed to recover.
    pub unrecovered: Option<String>,
}

/// The gaps of one kind of fault.
#[derive(Clone, Debug, Serialize)]
pub struct Gaps {
    /// The kind.
    pub fault: Fault,
    /// How often it was injected.
    pub injected: usize,
    /// How often it took effect.
    pub effective: usize,
    /// Over those that took effect; `None` if none did.
    pub gap_ms: Option<Percentiles>,
}

/// A distribution, by the nearest-rank method.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Percentiles {
    /// The median.
    pub p50: u64,
    /// The 99th percentile.
    pub p99: u64,
    /// The maximum.
    pub max: u64,
}

impl Percentiles {
    pub(super) fn of(mut values: Vec<u64>) -> Option<Self> {
        values.sort_unstable();
        let max = *values.last()?;
        let at = |percent: usize| values[(values.len() * percent).div_ceil(100) - 1];
        Some(Self {
            p50: at(50),
            p99: at(99),
            max,
        })
    }
}

impl Gaps {
    /// One entry for each kind that was planned or recorded.
    pub(super) fn of(planned: &[Fault], records: &[FaultRecord]) -> Vec<Self> {
        let kinds: BTreeSet<Fault> = records
            .iter()
            .map(|it| it.fault)
            .chain(planned.iter().copied())
            .collect();
        let of_kind = |fault| {
            let all = records.iter().filter(move |it| it.fault == fault);
            let gaps: Vec<u64> = all
                .clone()
                .filter(|it| it.took_effect)
                .map(|it| it.gap_ms)
                .collect();
            Self {
                fault,
                injected: all.count(),
                effective: gaps.len(),
                gap_ms: Percentiles::of(gaps),
            }
        };
        kinds.into_iter().map(of_kind).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::Percentiles;

    #[test]
    fn percentiles_are_values_of_the_sample() {
        let of = |values: Vec<u64>| Percentiles::of(values).map(|it| (it.p50, it.p99, it.max));
        assert_eq!(of(Vec::new()), None);
        assert_eq!(of(vec![7]), Some((7, 7, 7)));
        assert_eq!(of((1..=200).rev().collect()), Some((100, 198, 200)));
    }
}
