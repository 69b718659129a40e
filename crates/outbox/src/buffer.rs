//! The rows of one destination between the read and the delete, and the order in which they may be sent.
//!
//! A group is *busy* from the read of its oldest rows until their outcomes are taken to be written. Reads skip busy
//! groups, so no row is buffered twice. A row without a group is treated as a group of its own.

use std::collections::{HashSet, VecDeque};
use std::mem;

use crate::row::{Attempt, Outcome, Row};

/// The size of a batch of several rows, in bytes: below SNS's default limit, with room for the id attributes.
const BATCH_BYTES_MAX: usize = 240 << 10;

/// Buffered rows and unwritten outcomes.
#[derive(Debug, Default)]
pub(crate) struct Buffer {
    /// Groups without a send in progress, in the order of their turns.
    ready: VecDeque<Group>,
    busy: HashSet<Key>,
    /// Busy groups that have no more rows to send.
    finished: Vec<Key>,
    attempts: Vec<Attempt>,
    rows: usize,
    bytes: usize,
}

/// Consecutive rows of a group; never empty.
#[derive(Debug)]
pub(crate) struct Group(VecDeque<Row>);

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Key {
    Group(String),
    Row(i64),
}

/// What a read must skip.
#[derive(Debug, Default)]
pub(crate) struct Busy {
    pub(crate) groups: Vec<String>,
    pub(crate) ungrouped_rows: Vec<i64>,
}

impl Group {
    /// The row to send next.
    pub(crate) fn head(&self) -> &Row {
        self.0.front().expect("a group has rows")
    }
}

impl Key {
    fn of(row: &Row) -> Self {
        row.group.clone().map_or(Self::Row(row.seq), Self::Group)
    }
}

impl Buffer {
    /// Adds the result of a read, in which the rows of each group are adjacent and in order.
    pub(crate) fn add(&mut self, rows: Vec<Row>) {
        let mut rows = rows.into_iter().peekable();
        while let Some(head) = rows.next() {
            let is_new = self.busy.insert(Key::of(&head));
            let mut group = VecDeque::from([head]);
            while let Some(row) =
                rows.next_if(|it| it.group.is_some() && it.group == group[0].group)
            {
                group.push_back(row);
            }
            // A collation can equate different texts, and a view can repeat a `seq`. Such rows are read again later.
            if is_new {
                self.rows += group.len();
                self.bytes += group.iter().map(|row| row.bytes).sum::<usize>();
                self.ready.push_back(Group(group));
            }
        }
    }

    /// The groups whose heads make the next batch. A batch has one row per group, because its entries can fail
    /// independently.
    pub(crate) fn take_batch(&mut self, rows_max: usize) -> Option<Vec<Group>> {
        let mut batch = Vec::new();
        let mut bytes = 0;
        while let Some(group) = self.ready.front() {
            bytes += group.head().bytes;
            if batch.len() == rows_max || (bytes > BATCH_BYTES_MAX && !batch.is_empty()) {
                break;
            }
            batch.extend(self.ready.pop_front());
        }
        (!batch.is_empty()).then_some(batch)
    }

    /// Records the outcome of a group's head. Unless it was sent, the rows behind it are dropped.
    pub(crate) fn complete(&mut self, Group(mut rows): Group, outcome: Outcome) {
        let head = rows.pop_front().expect("a group has rows");
        self.forget(&head);
        if outcome == Outcome::Sent && !rows.is_empty() {
            self.ready.push_back(Group(rows));
        } else {
            rows.iter().for_each(|row| self.forget(row));
            self.finished.push(Key::of(&head));
        }
        self.attempts.push(Attempt {
            seq: head.seq,
            fingerprint: Some(head.fingerprint),
            group: head.group,
            outcome,
        });
    }

    fn forget(&mut self, row: &Row) {
        self.rows -= 1;
        self.bytes -= row.bytes;
    }

    /// Takes the outcomes and releases the finished groups. The outcomes must be written before the next read.
    pub(crate) fn take_attempts(&mut self) -> Vec<Attempt> {
        for key in self.finished.drain(..) {
            self.busy.remove(&key);
        }
        mem::take(&mut self.attempts)
    }

    pub(crate) fn busy(&self) -> Busy {
        let mut busy = Busy::default();
        for key in &self.busy {
            match key {
                Key::Group(group) => busy.groups.push(group.clone()),
                Key::Row(seq) => busy.ungrouped_rows.push(*seq),
            }
        }
        busy
    }

    /// Whether there is nothing to send, while a finished group may have more rows in the table.
    pub(crate) fn is_starved(&self) -> bool {
        self.ready.is_empty() && !self.finished.is_empty()
    }

    /// The number of unwritten outcomes.
    pub(crate) fn attempts(&self) -> usize {
        self.attempts.len()
    }

    /// The number of rows without an outcome, including those in flight.
    pub(crate) fn rows(&self) -> usize {
        self.rows
    }

    /// The size of those rows.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }
}

#[cfg(test)]
mod tests;
