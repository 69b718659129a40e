//! What a queue is known to hold, and what a backup of it must therefore have.

use std::collections::{BTreeMap, HashMap, HashSet};

use super::context::{body, parse};
use crate::client::{Incoming, Outgoing};
use crate::report::Tally;

/// The messages that are remembered. A backup may have or lack older ones.
const CAPACITY: usize = 4_096;

const GROUPS: u64 = 3;

#[derive(Clone, Default)]
pub struct Inventory {
    /// Names the tenant and the queue in each body.
    label: String,
    entries: BTreeMap<u64, Entry>,
    next: u64,
}

#[derive(Clone, Default)]
pub struct Entry {
    /// The message id, if the send was acknowledged.
    pub id: Option<String>,
    pub may_be_deleted: bool,
    pub is_deleted: bool,
}

impl Entry {
    fn is_stored(&self) -> bool {
        self.id.is_some() && !self.may_be_deleted
    }
}

impl Inventory {
    pub fn new(label: String) -> Self {
        Self {
            label,
            ..Self::default()
        }
    }

    /// The next message, to be sent once.
    pub fn begin(&mut self) -> Outgoing {
        if self.entries.len() == CAPACITY {
            self.entries.pop_first();
        }
        self.entries.insert(self.next, Entry::default());
        self.next += 1;
        self.message(self.next - 1)
    }

    fn message(&self, number: u64) -> Outgoing {
        let is_fifo = self.label.ends_with(".fifo");
        Outgoing {
            body: body(&self.label, number),
            message_group: is_fifo.then(|| (number % GROUPS).to_string()),
            deduplication_id: is_fifo.then(|| number.to_string()),
            delay_seconds: None,
        }
    }

    pub fn update(&mut self, body: &str, change: impl FnOnce(&mut Entry)) {
        if let Some((_, number)) = parse(body) {
            self.entries.entry(number).and_modify(change);
        }
    }

    pub fn stored(&self) -> usize {
        self.entries
            .values()
            .filter(|entry| entry.is_stored())
            .count()
    }

    /// Checks the messages of a backup that began at `before` and ended at `self`, in the order of their delivery.
    pub fn check(&self, before: &Self, restored: &[Incoming], tally: &mut Tally) {
        let (label, mut seen, mut last_of_group) = (&self.label, HashSet::new(), HashMap::new());
        for message in restored {
            let number = parse(&message.body).map_or(u64::MAX, |(_, number)| number);
            let (sent, group) = (self.message(number), &message.message_group);
            let id = self
                .entries
                .get(&number)
                .and_then(|entry| entry.id.as_ref());
            // A send without a response may take effect after later ones.
            let is_ordered = id.is_some() && group.is_some();
            let problem = if number >= self.next || message.body != sent.body {
                "was not sent to this queue"
            } else if !seen.insert(number) {
                "was restored twice"
            } else if *group != sent.message_group || id.is_some_and(|id| *id != message.message_id)
            {
                "has another id or group"
            } else if is_ordered && last_of_group.insert(group, number) > Some(number) {
                "follows a later message of its group"
            } else {
                continue;
            };
            tally.violate(format!("{label}: {:?} {problem}", message.body));
        }
        for (number, entry) in &before.entries {
            let (is_expected, problem) = if entry.is_deleted {
                (false, "was deleted before the backup, but restored")
            } else if entry.is_stored() && self.entries.get(number).is_some_and(Entry::is_stored) {
                (true, "was stored throughout the backup, but not restored")
            } else {
                continue;
            };
            tally.count_case();
            if seen.contains(number) != is_expected {
                tally.violate(format!("{label}: message {number} {problem}"));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_backup_may_differ_only_in_what_was_uncertain_or_changed_meanwhile() {
        // In one group: 0 is deleted before, 3 meanwhile, 6 has no response, and 9 and 12 stay.
        let mut before = Inventory::new("a.fifo".to_owned());
        let bodies: Vec<_> = (0..13).map(|_| before.begin().body).collect();
        for number in [0, 3, 9, 12] {
            before.update(&bodies[number], |entry| entry.id = Some("id".to_owned()));
        }
        before.update(&bodies[0], |entry| entry.is_deleted = true);
        let mut after = before.clone();
        after.update(&bodies[3], |entry| entry.may_be_deleted = true);
        for (label, id, numbers, violations) in [
            ("a.fifo", "id", vec![9, 12], 0),
            ("a.fifo", "id", vec![3, 9, 12, 6], 0),
            ("a.fifo", "id", vec![9], 1),
            ("a.fifo", "id", vec![0, 9, 12], 1),
            ("a.fifo", "id", vec![12, 9], 1),
            ("a.fifo", "id", vec![9, 9, 12], 1),
            ("a.fifo", "id", vec![9, 12, 15], 1),
            ("a.fifo", "other", vec![9, 12], 2),
            ("b.fifo", "id", vec![9, 12], 4),
        ] {
            let restored = numbers.iter().map(|number| Incoming {
                message_id: id.to_owned(),
                receipt_handle: String::new(),
                body: body(label, *number),
                receive_count: 1,
                sent_ms: None,
                message_group: Some("0".to_owned()),
                sequence: None,
            });
            let mut tally = Tally::new("backup", "");
            after.check(&before, &restored.collect::<Vec<_>>(), &mut tally);
            assert_eq!(tally.check.violations, violations, "{label} {numbers:?}");
        }
    }
}
