//! Read-ahead: entries taken from a segment before a receive asks for them.
//!
//! A deep backlog is received in about the order in which it was sent. So a miss that comes close
//! behind the last one of its group is answered by one read of the whole entries that follow in the
//! segment, and the next receives find them in memory. A miss elsewhere reads its one body, since a
//! message that comes back late says nothing about its neighbours.
//!
//! Bounded in bytes for the whole node; what was read first goes first. An entry here was checked
//! as any other read is, and is named by its leader too, so that it can never stand in for another.

use crate::disk::read_exact_at;
use crate::error::ReadError;
use crate::log::shared::Shared;
use crate::read::copies::Copy;
use crate::segment::group_index::EntryAt;
use crate::segment::record::{Kind, RecordView, Tag};
use crate::types::{Entry, GroupId, LogId};
use bytes::Bytes;

/// One read takes at most so many bytes of a segment: enough to make the read's own cost small, and
/// little enough that some dozen groups can read ahead at once.
const RUN_BYTES: u64 = 256 << 10;

/// An entry with this many bodies is read whole even if it is larger than a run, or in the active segment, because
/// locating one body takes time in proportion to their number.
const MANY_BODIES: usize = 256;

/// Such an entry first needs one miss for every so many bodies, because a FIFO receive may take only one from each entry.
const BODIES_PER_MISS: usize = 32;

impl Shared {
    /// Reads the entry of a copy and the ones behind it, keeps them, and returns the body in a buffer of its own.
    ///
    /// `None` leaves the body to a read of its own: the copy cannot be read ahead from, or what was
    /// read does not check out, which that read will find and report.
    pub(crate) fn read_ahead(
        &self,
        group: GroupId,
        copy: &Copy,
        ordinal: u32,
    ) -> Result<Option<Bytes>, ReadError> {
        let run = self.run_from(group, copy)?;
        let (Some(first), Some(last)) = (run.first(), run.last()) else {
            return Ok(None);
        };
        let start = first.offset;
        let length = (last.offset + last.record_len() - start) as usize;
        let bytes = Bytes::from(read_exact_at(&*copy.file, length, start)?);
        let entries: Vec<Entry> = run
            .iter()
            .filter_map(|at| {
                let from = (at.offset - start) as usize;
                let record = bytes.slice(from..from + at.record_len() as usize);
                parse_entry(&record, copy.tag, group, at)
            })
            .collect();
        let body = entries
            .first()
            .filter(|entry| entry.id == copy.at.id)
            .and_then(|entry| entry.bodies.get(ordinal as usize))
            .map(|body| Bytes::copy_from_slice(body));
        self.state().ahead.put(group, entries);
        Ok(body)
    }

    /// The entries that are worth reading together with a body of this copy.
    fn run_from(&self, group: GroupId, copy: &Copy) -> Result<Vec<EntryAt>, ReadError> {
        let (entry, bytes_max) = (&*copy.at, self.config.read_ahead_bytes as u64 / 2);
        let (bytes, room) = (entry.record_len(), RUN_BYTES.min(bytes_max));
        if !entry.whole || bytes > bytes_max {
            return Ok(Vec::new());
        }
        let has_many_bodies = entry.bodies.len() >= MANY_BODIES;
        let (index, threshold) = (entry.id.index, entry.bodies.len() / BODIES_PER_MISS);
        if has_many_bodies && !self.state().ahead.count_miss(group, index, threshold) {
            return Ok(Vec::new());
        }
        match &copy.segment {
            Some(segment) if bytes <= room => {
                let section = self.section(segment, group)?;
                let block = section.and_then(|section| section.block_of(index));
                Ok(run(block.unwrap_or_default(), entry.id, room))
            }
            _ if has_many_bodies => Ok(vec![entry.clone()]),
            _ => Ok(Vec::new()),
        }
    }
}

/// The whole entries from `id` on that lie one behind the other within `room` bytes.
fn run(block: Vec<EntryAt>, id: LogId, room: u64) -> Vec<EntryAt> {
    let mut run: Vec<EntryAt> = Vec::new();
    for at in block.into_iter().skip_while(|at| at.id != id || !at.whole) {
        let end = at.offset + at.record_len();
        let fits = match (run.first(), run.last()) {
            (Some(first), Some(last)) => {
                at.offset >= last.offset + last.record_len() && end - first.offset <= room
            }
            _ => at.record_len() <= room,
        };
        if !at.whole || !fits {
            break;
        }
        run.push(at);
    }
    run
}

/// A whole entry out of its record's bytes; none if they are damaged, or another's.
fn parse_entry(bytes: &Bytes, tag: Tag, group: GroupId, at: &EntryAt) -> Option<Entry> {
    let view = RecordView::parse(bytes, tag)?;
    if view.kind != Kind::Entry || view.group != group || view.id != at.id {
        return None;
    }
    let head = bytes.slice(view.bodies_at - view.head.len()..view.bodies_at);
    Some(Entry {
        id: view.id,
        head,
        bodies: view.checked_bodies(bytes)?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::LogConfig;
    use crate::disk::sim::SimDisk;
    use crate::log::Log;
    use crate::types::{LeaderId, Work};
    use std::sync::Arc;

    const ONE: GroupId = GroupId(1);
    const TWO: GroupId = GroupId(2);

    fn id(index: u64) -> LogId {
        let leader = LeaderId { term: 1, node: 1 };
        LogId { leader, index }
    }

    fn entry(index: u64) -> Entry {
        Entry {
            id: id(index),
            head: Bytes::new(),
            bodies: vec![Bytes::from(vec![0; 100])],
        }
    }

    fn at(index: u64, offset: u64, head_len: u32) -> EntryAt {
        EntryAt {
            whole: true,
            id: id(index),
            offset,
            head_len,
            bodies: Vec::new(),
        }
    }

    #[test]
    fn a_run_ends_at_its_room_at_a_partial_copy_and_at_a_step_back() {
        let len = at(0, 0, 0).record_len();
        let block = || vec![at(1, 0, 0), at(2, 500, 0), at(3, 900, 0), at(4, 1400, 0)];
        let indexes = |run: Vec<EntryAt>| run.iter().map(|at| at.id.index).collect::<Vec<_>>();
        assert_eq!(indexes(run(block(), id(2), 900 + len)), [2, 3, 4]);
        assert_eq!(indexes(run(block(), id(2), 400 + len)), [2, 3]);
        assert!(run(block(), id(2), len - 1).is_empty(), "too large itself");
        let mut partial = block();
        partial[2].whole = false;
        assert_eq!(indexes(run(partial, id(1), 5000)), [1, 2]);
        let mut back = block();
        back[2].offset = 100;
        assert_eq!(indexes(run(back, id(1), 5000)), [1, 2]);
    }

    fn numbered_body(ordinal: u32) -> Bytes {
        Bytes::from(format!("{ordinal:500}"))
    }

    /// A log whose first `count` entries have `size` bodies each, and are only on disk.
    fn log_of_batches(count: u64, size: u32) -> Log {
        let config = LogConfig {
            cache_bytes: 0,
            ..LogConfig::default()
        };
        let log = Log::open(Arc::new(SimDisk::new(1)), config, Work::Thread).expect("opens");
        let (sender, written) = std::sync::mpsc::channel();
        let batches = (0..count).map(|index| Entry {
            bodies: (0..size).map(numbered_body).collect(),
            ..entry(index)
        });
        log.group(ONE).append(
            batches.chain([entry(count)]).collect::<Vec<_>>(),
            Box::new(move |done| drop(sender.send(done))),
        );
        written.recv().expect("answered").expect("written");
        log
    }

    #[test]
    fn a_large_batch_is_read_whole_and_no_body_retains_it() {
        let log = log_of_batches(1, 1000);
        let group = log.group(ONE);

        for ordinal in 0..1000 {
            let body = group.read_body(id(0), ordinal).expect("it is live");
            assert_eq!(body, numbered_body(ordinal));
            assert!(body.is_unique(), "{ordinal}");
        }

        assert_eq!(log.stats().cache_misses, 32);
    }

    #[test]
    fn one_body_from_each_large_batch_is_read_by_itself() {
        let log = log_of_batches(20, 256);
        let group = log.group(ONE);

        for ordinal in 0..10 {
            for index in 0..20 {
                let body = group.read_body(id(index), ordinal).expect("it is live");
                assert_eq!(body, numbered_body(ordinal));
            }
        }

        assert_eq!(log.stats().cache_misses, 200);
    }

    #[test]
    fn a_backlog_read_in_order_comes_from_memory() {
        let disk = Arc::new(SimDisk::new(1));
        let log = Log::open(disk, LogConfig::small(), Work::Thread).expect("opens");
        let (one, other) = (log.group(ONE), log.group(TWO));
        let body =
            |index: u64, ordinal: u32| Bytes::from(vec![(index + u64::from(ordinal)) as u8; 300]);
        let (sender, written) = std::sync::mpsc::channel();
        for index in 0..400 {
            let bodies = vec![body(index, 0), body(index, 1)];
            one.append(
                vec![Entry {
                    bodies,
                    ..entry(index)
                }],
                Box::new(drop),
            );
            let sender = sender.clone();
            other.append(
                vec![entry(index)],
                Box::new(move |done| drop(sender.send(done))),
            );
            written.recv().expect("answered").expect("written");
        }
        let read = |index, ordinal| {
            let found = one.read_body(id(index), ordinal).expect("it is live");
            assert_eq!(found, body(index, ordinal), "{index} {ordinal}");
        };
        (0..200).for_each(|index| (0..2).for_each(|ordinal| read(index, ordinal)));
        let in_order = log.stats();
        assert!(
            in_order.cache_hits > 8 * in_order.cache_misses,
            "{in_order:?}"
        );
        [100, 50, 0].iter().for_each(|index| read(*index, 1));
        let scattered = log.stats().cache_misses - in_order.cache_misses;
        assert_eq!(scattered, 3, "one read each");
    }
}
