//! What the clients did with each message of a queue, and so which messages a backup must and must not have.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

/// The group of a message is its number modulo this.
pub const GROUPS: usize = 5;

#[derive(Default, Hash)]
pub struct Ledger {
    pub is_fifo: bool,
    /// By the number of the message.
    pub sends: BTreeMap<usize, Request>,
    pub deletes: BTreeMap<usize, Request>,
}

/// All attempts to send one message, or to delete it.
#[derive(Clone, Copy, Debug, Hash)]
pub struct Request {
    pub began: Duration,
    /// `None` if its outcome is unknown.
    pub acknowledged: Option<Duration>,
}

#[derive(Debug, PartialEq, Eq)]
pub enum Violation {
    Lost(usize),
    DeletedBefore(usize),
    NotYetSent(usize),
    Duplicated(usize),
    Reordered(usize),
}

impl Request {
    fn precedes(&self, backup: &Range<Duration>) -> bool {
        self.acknowledged.is_some_and(|at| at < backup.start)
    }

    fn follows(&self, backup: &Range<Duration>) -> bool {
        self.began > backup.end
    }
}

impl Ledger {
    /// The messages that were acknowledged before a backup began, and not deleted before it ended.
    pub fn required(&self, backup: &Range<Duration>) -> BTreeSet<usize> {
        let required = self.sends.iter().filter(|(number, send)| {
            let delete = self.deletes.get(*number);
            send.precedes(backup) && delete.is_none_or(|delete| delete.follows(backup))
        });
        required.map(|(number, _)| *number).collect()
    }

    /// The messages that were deleted before a backup began.
    pub fn forbidden(&self, backup: &Range<Duration>) -> BTreeSet<usize> {
        let deletes = self
            .deletes
            .iter()
            .filter(|(_, delete)| delete.precedes(backup));
        deletes.map(|(number, _)| *number).collect()
    }

    /// Checks the messages that were restored from a backup, in the order of their delivery.
    pub fn violations(&self, backup: &Range<Duration>, restored: &[usize]) -> Vec<Violation> {
        let (mut violations, mut seen, mut highest) = (Vec::new(), BTreeSet::new(), [0; GROUPS]);
        for &number in restored {
            let highest = &mut highest[number % GROUPS];
            if !seen.insert(number) {
                violations.push(Violation::Duplicated(number));
            } else if self
                .sends
                .get(&number)
                .is_none_or(|send| send.follows(backup))
            {
                violations.push(Violation::NotYetSent(number));
            } else if self.is_fifo && number < *highest {
                violations.push(Violation::Reordered(number));
            }
            *highest = number.max(*highest);
        }
        violations.extend(
            (&self.required(backup) - &seen)
                .into_iter()
                .map(Violation::Lost),
        );
        violations.extend(
            (&self.forbidden(backup) & &seen)
                .into_iter()
                .map(Violation::DeletedBefore),
        );
        violations
    }
}

/// The ledger finds each kind of violation. This harness runs no `#[test]`.
pub fn check_violations_are_found() {
    let at = |second| Request {
        began: Duration::from_secs(second),
        acknowledged: Some(Duration::from_secs(second)),
    };
    let ledger = Ledger {
        is_fifo: true,
        sends: [(0, at(1)), (1, at(1)), (GROUPS, at(2)), (9, at(7))].into(),
        deletes: [(1, at(3)), (0, at(8))].into(),
    };
    let backup = Duration::from_secs(4)..Duration::from_secs(6);
    for (restored, violation) in [
        (vec![GROUPS], Violation::Lost(0)),
        (vec![0, 1, GROUPS], Violation::DeletedBefore(1)),
        (vec![0, GROUPS, 9], Violation::NotYetSent(9)),
        (vec![0, GROUPS, 0], Violation::Duplicated(0)),
        (vec![GROUPS, 0], Violation::Reordered(0)),
    ] {
        assert_eq!(ledger.violations(&backup, &restored), [violation]);
    }
}
