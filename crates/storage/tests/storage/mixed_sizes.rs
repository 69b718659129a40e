//! Compaction frees deleted bodies whatever the sizes of the live bodies beside them.

use crate::common::{GROUP, OTHER, Sim, body, checkpoint, entry, id, ignore, outcome};
use hikyaku_storage::{GroupId, LogConfig, SimDisk};
use std::collections::BTreeMap;

const SEGMENT_BYTES: usize = 64 << 10;
const LARGE: usize = 15_000;
const SMALL: usize = 1;

/// So many large bodies fill a segment.
const LARGE_PER_SEGMENT: u64 = 4;

/// The segments that each test fills.
const SEGMENTS: u64 = 24;

/// The entries of each group.
const ENTRIES: u64 = SEGMENTS * LARGE_PER_SEGMENT;

/// The active segment, the segment before it, and the copies of all small bodies.
const SEGMENTS_LEFT: u64 = 4;

/// A log in which all entries of a group have bodies of the same sizes.
struct MixedLog {
    sim: Sim,
    sizes: BTreeMap<GroupId, Vec<usize>>,
}

impl MixedLog {
    fn write(sizes: impl Into<BTreeMap<GroupId, Vec<usize>>>) -> MixedLog {
        let config = LogConfig {
            segment_cap_bytes: Some(SEGMENT_BYTES as u64),
            idle_mark_ms: 3_600_000,
            reclaim_interval_ms: 3_600_000,
            ..LogConfig::small()
        };
        let sim = Sim::open(SimDisk::new(1), config);
        let sizes = sizes.into();
        for index in 0..ENTRIES {
            // The groups share one write, so that no padding separates their entries.
            for (group, sizes) in &sizes {
                let entries = vec![entry(1, index, sizes)];
                sim.log.group(*group).append(entries, ignore());
            }
            let (done, receiver) = outcome();
            sim.group().when_durable(done);
            sim.wait(&receiver).unwrap().unwrap();
            sim.log.reclaim();
        }
        MixedLog { sim, sizes }
    }

    /// Deletes all bodies of a group but those with these ordinals, and lets the reclaimer finish.
    fn keep(&self, group: GroupId, ordinals: &[u32]) {
        let names = |index| ordinals.iter().map(move |ordinal| (index, *ordinal));
        self.keep_names(group, Vec::from_iter((0..ENTRIES).flat_map(names)));
    }

    /// The same for bodies that are given by index and ordinal.
    fn keep_names(&self, group: GroupId, live: Vec<(u64, u32)>) {
        let group_log = self.sim.log.group(group);
        let first = group_log.state().last.unwrap().index + 1;
        for index in first..first + 2 {
            assert!(self.sim.append(group, vec![entry(1, index, &[])]));
            let checkpoint = checkpoint(id(1, index), &live);
            group_log.write_checkpoint(checkpoint).unwrap();
        }
        assert!(self.sim.purge(group, id(1, first)));
        self.reclaim();
        for (index, ordinal) in live {
            let expected = body(index, ordinal, self.sizes[&group][ordinal as usize]);
            assert_eq!(
                group_log.read_body(id(1, index), ordinal).unwrap(),
                expected
            );
        }
    }

    fn reclaim(&self) {
        for _ in 0..SEGMENTS {
            self.sim.log.reclaim();
        }
    }

    fn segments(&self) -> u64 {
        let stats = self.sim.log.stats();
        stats.segments_hot + stats.segments_cold
    }

    #[track_caller]
    fn assert_is_compacted(&self) {
        let segments = self.segments();
        assert!(segments <= SEGMENTS_LEFT, "{segments} segments");
    }
}

/// One large body, and so many small bodies that the average size is far below the large body's.
fn large_and_many_small() -> Vec<usize> {
    [[LARGE].as_slice(), &[SMALL; 40]].concat()
}

#[test]
fn small_live_bodies_do_not_retain_large_deleted_bodies() {
    let log = MixedLog::write([(GROUP, vec![SMALL, LARGE])]);

    log.keep(GROUP, &[0]);

    log.assert_is_compacted();
}

#[test]
fn large_bodies_are_freed_if_they_are_deleted_after_a_compaction() {
    let log = MixedLog::write([(GROUP, vec![SMALL, 4_000, 2_700, 2_700, 2_700, 2_700])]);
    log.keep(GROUP, &[0, 1]);
    assert!(log.sim.log.stats().segments_cold > SEGMENTS_LEFT);

    log.keep(GROUP, &[0]);

    log.assert_is_compacted();
}

#[test]
fn a_segment_that_was_too_full_to_copy_is_compacted_once_it_is_sparse() {
    let log = MixedLog::write([(GROUP, large_and_many_small())]);
    log.keep(GROUP, &[0, 1]);
    assert!(log.segments() >= SEGMENTS);

    log.keep(GROUP, &[1]);

    log.assert_is_compacted();
}

#[test]
fn the_large_bodies_of_a_dropped_group_are_freed() {
    let log = MixedLog::write([(GROUP, vec![SMALL]), (OTHER, large_and_many_small())]);
    log.keep(GROUP, &[0]);
    log.keep(OTHER, &[0, 1]);
    assert!(log.sim.log.stats().segments_hot >= SEGMENTS);

    log.sim.log.group(OTHER).forget().unwrap();
    log.reclaim();

    log.assert_is_compacted();
}

#[test]
fn large_bodies_are_freed_if_they_are_deleted_one_after_another() {
    let log = MixedLog::write([(GROUP, vec![SMALL, 3_700, 3_700, 3_700, 3_700])]);

    for last in (0..4).rev() {
        log.keep(GROUP, &Vec::from_iter(0..=last));
    }

    log.assert_is_compacted();
}

#[test]
fn an_empty_cold_segment_is_freed_although_its_range_has_live_bodies() {
    let log = MixedLog::write([(GROUP, vec![SMALL, LARGE])]);
    let second_segment = LARGE_PER_SEGMENT..2 * LARGE_PER_SEGMENT;
    let large = Vec::from_iter(second_segment.map(|index| (index, 1)));
    let small_around = vec![(0, 0), (3 * LARGE_PER_SEGMENT, 0)];
    log.keep_names(GROUP, [large.clone(), small_around].concat());
    assert_eq!(log.sim.log.stats().segments_cold, 1);

    log.keep_names(GROUP, large);

    assert_eq!(log.sim.log.stats().segments_cold, 0);
}
