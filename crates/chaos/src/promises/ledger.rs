//! Checks that numbered messages arrive: not early, not twice, and in the end if they were acknowledged.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::report::Tally;

/// The messages that are remembered: at least 17 minutes of them, which is longer than a run tolerates an outage.
const CAPACITY: usize = 4_096;

pub struct Ledger {
    tally: Tally,
    entries: BTreeMap<u64, Entry>,
    next: u64,
}

#[derive(Default)]
struct Entry {
    due: Duration,
    is_acknowledged: bool,
    has_arrived: bool,
    /// The id of the first event that carried it.
    event_id: Option<String>,
    /// The message id and the receive count of its last delivery from a queue.
    delivery: Option<(String, u32)>,
}

impl Entry {
    fn is_missing(&self) -> bool {
        self.is_acknowledged && !self.has_arrived
    }
}

impl Ledger {
    pub fn new(rule: &'static str, guarantee: &'static str) -> Self {
        Self {
            tally: Tally::new(rule, guarantee),
            entries: BTreeMap::new(),
            next: 0,
        }
    }

    /// Numbers a message that is about to be sent once, and must not arrive before `due`.
    pub fn begin(&mut self, due: Duration) -> u64 {
        self.settle(CAPACITY - 1);
        self.entries.insert(
            self.next,
            Entry {
                due,
                ..Entry::default()
            },
        );
        self.next += 1;
        self.next - 1
    }

    pub fn acknowledge(&mut self, number: u64) {
        self.entries
            .entry(number)
            .and_modify(|entry| entry.is_acknowledged = true);
    }

    /// Records an arrival, which may repeat.
    pub fn arrive(&mut self, number: u64, now: Duration) {
        if let Some(entry) = self.entries.get_mut(&number)
            && !entry.has_arrived
        {
            entry.has_arrived = true;
            self.tally.count_case();
            let due = entry.due;
            if now < due {
                self.tally.violate(format!(
                    "message {number} arrived at {now:.3?}, before {due:.3?}"
                ));
            }
        }
    }

    /// Records a delivery to a queue's only consumer. A redelivery has the same id and a higher receive count.
    pub fn deliver(&mut self, number: u64, id: &str, count: u32, now: Duration) {
        self.arrive(number, now);
        if let Some(entry) = self.entries.get_mut(&number)
            && let Some((last_id, last_count)) = entry.delivery.replace((id.to_owned(), count))
            && (last_id != id || count <= last_count)
        {
            self.tally.violate(format!(
                "message {number} arrived as {last_id} (receive {last_count}), and at {now:.3?} as {id} (receive {count})"
            ));
        }
    }

    /// Whether another event has carried the message before: the CLI retries some failures, which makes a new event.
    pub fn is_resent(&mut self, number: u64, event_id: &str) -> bool {
        self.entries.get_mut(&number).is_some_and(|entry| {
            entry.event_id.get_or_insert_with(|| event_id.to_owned()) != event_id
        })
    }

    pub fn has_arrived(&self, number: u64) -> bool {
        self.entries
            .get(&number)
            .is_some_and(|entry| entry.has_arrived)
    }

    /// The acknowledged messages that have not arrived.
    pub fn missing(&self) -> impl Iterator<Item = u64> {
        let entries = self.entries.iter();
        entries.filter_map(|(number, entry)| entry.is_missing().then_some(*number))
    }

    /// Missing messages count as lost only after a drain.
    pub fn finish(mut self, is_drained: bool) -> Tally {
        if is_drained {
            self.settle(0);
        }
        self.tally
    }

    /// Forgets all but the last `kept` messages.
    fn settle(&mut self, kept: usize) {
        while self.entries.len() > kept
            && let Some((number, entry)) = self.entries.pop_first()
        {
            if entry.is_missing() {
                self.tally.count_case();
                self.tally.violate(format!(
                    "message {number} was acknowledged and due at {:.3?}, but never arrived",
                    entry.due
                ));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_early_duplicated_and_lost_messages_are_violations() {
        for (name, is_acknowledged, deliveries, expected) in [
            ("redelivered", true, vec![("a", 1, 3), ("a", 3, 5)], (1, 0)),
            ("unknown, absent", false, vec![], (0, 0)),
            ("unknown, present", false, vec![("a", 1, 9)], (1, 0)),
            ("early", true, vec![("a", 1, 2)], (1, 1)),
            ("two ids", false, vec![("a", 1, 3), ("b", 2, 3)], (1, 1)),
            ("two copies", true, vec![("a", 1, 3), ("a", 1, 3)], (1, 1)),
            ("lost", true, vec![], (1, 1)),
        ] {
            let mut ledger = Ledger::new("rule", "");
            let number = ledger.begin(Duration::from_secs(3));
            for (id, count, second) in deliveries {
                ledger.deliver(number, id, count, Duration::from_secs(second));
            }
            if is_acknowledged {
                ledger.acknowledge(number);
            }
            let check = ledger.finish(true).check;
            assert_eq!((check.checked, check.violations), expected, "{name}");
        }
    }

    #[test]
    fn only_another_event_id_counts_as_resent() {
        let mut ledger = Ledger::new("rule", "");
        let number = ledger.begin(Duration::ZERO);
        let resent = ["a", "b", "a"].map(|event_id| ledger.is_resent(number, event_id));
        assert_eq!(resent, [false, true, false]);
    }

    #[test]
    fn without_a_drain_only_forgotten_messages_are_lost() {
        let mut ledger = Ledger::new("rule", "");
        for _ in 0..CAPACITY + 2 {
            let number = ledger.begin(Duration::ZERO);
            ledger.acknowledge(number);
            ledger.arrive(0, Duration::ZERO);
        }
        assert_eq!(ledger.entries.len(), CAPACITY);
        assert_eq!(ledger.finish(false).check.violations, 1);
    }
}
