//! The model's record of messages in flight: each change is written down and added up when asked.

use hikyaku_queue::Name;

pub(super) const MINUTE: u64 = 60_000;

/// What is in flight from some time on: at which times how many more, or fewer.
#[derive(Debug, Clone, Default)]
pub(super) struct Flights {
    since: u64,
    pub changes: Vec<(u64, i64)>,
}

#[derive(Debug, Clone)]
pub(super) struct Group {
    pub key: String,
    pub sent_at: u64,
    pub noisy_since: Option<u64>,
    pub flights: Flights,
}

#[derive(Debug, Clone, Default)]
pub(super) struct Fair {
    pub groups: Vec<Group>,
    pub flights: Flights,
    /// What was in flight when somebody looked last.
    pub flying: Vec<(Name, String)>,
}

impl Flights {
    pub fn from(since: u64, in_flight: usize) -> Self {
        Self {
            since,
            changes: vec![(since, in_flight as i64)],
        }
    }

    fn between(&self, from: u64, to: u64) -> i64 {
        let time = |(at, change): &(u64, i64)| change * (to - (*at).clamp(from, to)) as i64;
        self.changes.iter().map(time).sum()
    }

    /// The time in flight, halved at the end of each minute.
    pub fn recent(&self, now: u64) -> i64 {
        let mut recent = 0;
        // The minutes before the first change add nothing.
        let first_change = self.changes.iter().map(|(at, _)| *at).min();
        let mut from = first_change.unwrap_or(now).min(now).max(self.since);
        while from / MINUTE < now / MINUTE {
            let to = (from / MINUTE + 1) * MINUTE;
            recent = (recent + self.between(from, to)) / 2;
            from = to;
        }
        recent + self.between(from, now)
    }
}

impl Group {
    pub fn until(&self) -> Option<u64> {
        Some(self.noisy_since?.max(self.sent_at) + 5 * MINUTE)
    }
}
