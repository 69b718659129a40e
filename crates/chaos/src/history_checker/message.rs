//! All that a history tells of one message.

use std::collections::HashSet;

use super::actions::{Changed, Deleted, Seen};

/// One message id.
#[derive(Debug)]
pub(super) struct Message<'h> {
    pub id: &'h str,
    /// Where it was sent to; where it was seen first when no send of it is known.
    pub queue: usize,
    /// Its content, by its place in the index.
    pub content: usize,
    pub group: Option<&'h str>,
    pub sequence: Option<u128>,
    /// When it may have come into being at the earliest.
    pub born: u64,
    /// When the first send that was answered with this id returned.
    pub acknowledged: Option<u64>,
    /// The sends that were answered with this id, by their places in the index.
    pub sends: Vec<usize>,
    /// In the order of their invocation.
    pub seen: Vec<Seen<'h>>,
    /// In the order of their invocation.
    pub deletes: Vec<Deleted<'h>>,
    /// In the order of their invocation.
    pub changes: Vec<Changed<'h>>,
    /// For each change, the latest return of it and those before it.
    pub changes_returned: Vec<u64>,
}

impl<'h> Message<'h> {
    pub fn new(id: &'h str, queue: usize, content: usize) -> Self {
        Self {
            id,
            queue,
            content,
            group: None,
            sequence: None,
            born: u64::MAX,
            acknowledged: None,
            sends: Vec::new(),
            seen: Vec::new(),
            deletes: Vec::new(),
            changes: Vec::new(),
            changes_returned: Vec::new(),
        }
    }

    /// Once everything is there: puts it in order.
    pub fn settle(&mut self) {
        self.seen
            .sort_by_key(|seen| (seen.span.invoked, seen.span.returned));
        self.deletes.sort_by_key(|delete| delete.span.invoked);
        self.changes.sort_by_key(|change| change.span.invoked);
        let mut latest = 0;
        for change in &self.changes {
            let returned = if change.is_certain() {
                change.span.returned
            } else {
                u64::MAX
            };
            latest = returned.max(latest);
            self.changes_returned.push(latest);
        }
        // A message whose group is in doubt is kept out of the rules about groups.
        if self
            .seen
            .iter()
            .any(|seen| seen.delivery.group.as_deref() != self.group)
        {
            self.group = None;
        }
        let mut attempts = HashSet::new();
        for seen in &mut self.seen {
            if let Some(attempt) = seen.attempt {
                seen.repeated = !attempts.insert((attempt, seen.delivery.receipt));
            }
        }
    }

    /// The deliveries that counted.
    pub fn deliveries(&self) -> impl Iterator<Item = &Seen<'h>> {
        self.seen.iter().filter(|seen| !seen.repeated)
    }

    /// The acknowledged delete that returned first and ended the message for this queue: a delete from
    /// the source is granted, too, when the message is a dead letter already, and then does nothing.
    pub fn gone(&self, queue: usize) -> Option<&Deleted<'h>> {
        let counts = |d: &&Deleted<'_>| d.is_certain() && (queue == self.queue || d.queue == queue);
        let certain = self.deletes.iter().filter(counts);
        certain.min_by_key(|delete| delete.span.returned)
    }

    /// The changes that may take effect between the delivery's invocation and `until`.
    pub fn changes_between(&self, seen: &Seen<'_>, until: u64) -> &[Changed<'h>] {
        let from = self
            .changes_returned
            .partition_point(|r| *r < seen.span.invoked);
        let to = self
            .changes
            .partition_point(|change| change.span.invoked < until);
        self.changes.get(from..to).unwrap_or_default()
    }
}
