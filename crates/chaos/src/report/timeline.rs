//! Throughput and latency over time. The resolution halves as a run gets longer, which bounds the size.

use std::collections::{BTreeMap, HashSet};

use serde::Serialize;

use super::gaps::Percentiles;
use crate::history::{Action, History};

/// The most points.
const POINTS_MAX: usize = 900;

/// The traffic of a run, by the time at which requests returned.
#[derive(Clone, Debug, Serialize)]
pub struct Timeline {
    /// The seconds that each point covers.
    pub step_seconds: u64,
    /// From the start of the run.
    pub points: Vec<Point>,
}

/// The traffic of one step.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Point {
    /// Acknowledged messages, without deduplicated repeats.
    pub sent: u64,
    /// Acknowledged deletes.
    pub deleted: u64,
    /// Failed requests.
    pub failed_requests: u64,
    /// The highest median send latency of any second; 0 without sends.
    pub send_p50_us: u64,
    /// The highest 99th percentile of any second.
    pub send_p99_us: u64,
}

impl Default for Timeline {
    fn default() -> Self {
        Self {
            step_seconds: 1,
            points: Vec::new(),
        }
    }
}

impl Timeline {
    pub(super) fn add(&mut self, history: &History) {
        let mut seconds: BTreeMap<u64, (Point, Vec<u64>)> = BTreeMap::new();
        let mut sent = HashSet::new();
        for operation in &history.operations {
            let (point, latencies) = seconds
                .entry(operation.returned_us / 1_000_000)
                .or_default();
            let has_failed = has_failed(&operation.action);
            point.failed_requests += u64::from(has_failed);
            match &operation.action {
                Action::Send { entries } | Action::Publish { entries, .. } => {
                    let new = entries
                        .iter()
                        .filter(|it| it.outcome.ok().is_some() && sent.insert(it.content.digest));
                    point.sent += new.count() as u64;
                    latencies.extend(
                        (!has_failed).then_some(operation.returned_us - operation.invoked_us),
                    );
                }
                Action::Delete { entries } => {
                    point.deleted += entries
                        .iter()
                        .filter(|it| it.outcome.ok().is_some())
                        .count() as u64;
                }
                _ => {}
            }
        }
        for (second, (mut point, latencies)) in seconds {
            let latency = Percentiles::of(latencies).unwrap_or_default();
            (point.send_p50_us, point.send_p99_us) = (latency.p50, latency.p99);
            self.add_second(second, point);
        }
    }

    fn add_second(&mut self, second: u64, point: Point) {
        while second / self.step_seconds >= POINTS_MAX as u64 {
            let merged = |pair: &[Point]| pair.iter().copied().fold(Point::default(), Point::merge);
            self.points = self.points.chunks(2).map(merged).collect();
            self.step_seconds *= 2;
        }
        let index = (second / self.step_seconds) as usize;
        self.points
            .resize(self.points.len().max(index + 1), Point::default());
        self.points[index] = self.points[index].merge(point);
    }
}

impl Point {
    fn merge(self, other: Self) -> Self {
        Self {
            sent: self.sent + other.sent,
            deleted: self.deleted + other.deleted,
            failed_requests: self.failed_requests + other.failed_requests,
            send_p50_us: self.send_p50_us.max(other.send_p50_us),
            send_p99_us: self.send_p99_us.max(other.send_p99_us),
        }
    }
}

/// Whether a request of the load, or one of its entries, failed.
pub fn has_failed(action: &Action) -> bool {
    match action {
        Action::Send { entries } | Action::Publish { entries, .. } => {
            entries.iter().any(|it| it.outcome.ok().is_none())
        }
        Action::Delete { entries } => entries.iter().any(|it| it.outcome.ok().is_none()),
        Action::ChangeVisibility { entries } => entries.iter().any(|it| it.outcome.ok().is_none()),
        Action::Receive(receive) => receive.outcome.ok().is_none(),
        other => other.uncertain() > 0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_day_fits_into_the_limit_and_keeps_its_totals_and_peaks() {
        let mut timeline = Timeline::default();
        for second in 0..86_400 {
            let send_p99_us = if second == 3 { 9_000 } else { 10 };
            timeline.add_second(
                second,
                Point {
                    sent: 2,
                    send_p99_us,
                    ..Point::default()
                },
            );
        }
        assert!(timeline.points.len() <= POINTS_MAX);
        assert_eq!(
            timeline.points.iter().map(|it| it.sent).sum::<u64>(),
            2 * 86_400
        );
        assert_eq!(timeline.points[0].send_p99_us, 9_000);
    }
}
