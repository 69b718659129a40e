use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::{ProptestConfig, any, prop, proptest};

use super::{BATCH_BYTES_MAX, Buffer, Group};
use crate::row::{Outcome, Row};

const BATCH_ROWS_MAX: usize = 10;

/// A buffer between a table and a destination.
#[derive(Default)]
struct Model {
    buffer: Buffer,
    table: BTreeMap<i64, Row>,
    in_flight: Vec<Vec<Group>>,
    acknowledged: Vec<Row>,
}

impl Model {
    /// Deletes the acknowledged rows, and reads up to three rows of each group that is not busy.
    fn write_and_read(&mut self) {
        for attempt in self.buffer.take_attempts() {
            if attempt.outcome == Outcome::Sent {
                assert!(self.table.remove(&attempt.seq).is_some());
            }
        }
        let busy = self.buffer.busy();
        let mut groups: BTreeMap<_, Vec<Row>> = BTreeMap::new();
        for row in self.table.values() {
            let is_busy = match &row.group {
                Some(group) => busy.groups.contains(group),
                None => busy.ungrouped_rows.contains(&row.seq),
            };
            let rows = groups.entry(&row.group).or_default();
            if !is_busy && rows.len() < 3 {
                rows.push(row.clone());
            }
        }
        self.buffer.add(groups.into_values().flatten().collect());
    }

    fn send(&mut self) {
        let Some(batch) = self.buffer.take_batch(BATCH_ROWS_MAX) else {
            return;
        };
        let bytes: usize = batch.iter().map(|group| group.head().bytes).sum();
        assert!(batch.len() <= BATCH_ROWS_MAX);
        assert!(batch.len() == 1 || bytes <= BATCH_BYTES_MAX);
        self.in_flight.push(batch);
        let mut groups = BTreeSet::new();
        for group in self.in_flight.iter().flatten() {
            let group = group.head().group.as_ref();
            assert!(group.is_none_or(|it| groups.insert(it)), "two in flight");
        }
    }

    /// Completes one of the batches; each set bit of `failures` fails an entry.
    fn respond(&mut self, choice: usize, failures: u16) {
        if self.in_flight.is_empty() {
            return;
        }
        let batch = self.in_flight.swap_remove(choice % self.in_flight.len());
        for (position, group) in batch.into_iter().enumerate() {
            if (failures >> position) & 1 == 1 {
                self.buffer.complete(group, Outcome::Retry(String::new()));
            } else {
                self.acknowledged.push(group.head().clone());
                self.buffer.complete(group, Outcome::Sent);
            }
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn each_row_is_acknowledged_once_and_in_the_order_of_its_group(
        rows in prop::collection::vec((prop::option::of(0..15_u8), 0..20_usize), 0..80),
        steps in prop::collection::vec((0..3, any::<usize>(), any::<u16>()), 0..150),
    ) {
        let mut model = Model::default();
        for (seq, (group, size)) in (0_i64..).zip(&rows) {
            let group = group.as_ref().map(u8::to_string);
            let bytes = if *size == 0 { BATCH_BYTES_MAX + 1 } else { size << 11 };
            model.table.insert(seq, Row { seq, group, bytes, ..Row::default() });
        }
        for (step, choice, failures) in steps {
            match step {
                0 => model.write_and_read(),
                1 => model.send(),
                _ => model.respond(choice, failures),
            }
        }
        for _ in 0..=rows.len() * 2 {
            model.respond(0, 0);
            model.write_and_read();
            model.send();
        }
        assert!(model.table.is_empty());
        assert_eq!(model.acknowledged.len(), rows.len());
        assert_eq!((model.buffer.rows(), model.buffer.bytes()), (0, 0));
        let mut latest = BTreeMap::new();
        for row in model.acknowledged.iter().filter(|row| row.group.is_some()) {
            assert!(latest.insert(&row.group, row.seq) < Some(row.seq));
        }
    }
}
