//! Volumes that hold only a few segments. A KiB here stands for a MiB of the defaults.

use crate::common::{GROUP, Sim, checkpoint, entry, id};
use hikyaku_storage::{Checkpoint, LogConfig, SimDisk};

fn scaled_defaults() -> LogConfig {
    LogConfig {
        min_free_bytes: 256 << 10,
        reserve_segments: LogConfig::default().reserve_segments,
        reclaim_interval_ms: 3_600_000,
        ..LogConfig::small()
    }
}

fn volume(kibibytes: u64, config: LogConfig) -> Sim {
    let disk = SimDisk::new(1);
    disk.set_capacity(Some(kibibytes << 10));
    let sim = Sim::open(disk, config);
    sim.log.reclaim();
    sim
}

/// Appends entries of about 4 KiB until sends are rejected, and returns the next index.
fn fill(sim: &Sim, mut index: u64) -> u64 {
    while sim.log.has_room() {
        assert!(sim.append(GROUP, vec![entry(1, index, &[3_800])]));
        sim.log.reclaim();
        index += 1;
    }
    index
}

#[test]
fn a_drained_volume_accepts_sends_without_a_restart() {
    for kibibytes in (650..900).step_by(25) {
        let sim = volume(kibibytes, scaled_defaults());
        let mut next = 0;
        for round in 0..3 {
            next = fill(&sim, next);
            let last = id(1, next - 1);
            sim.group().write_checkpoint(checkpoint(last, &[])).unwrap();
            assert!(sim.purge(GROUP, last));
            sim.log.reclaim();
            assert!(sim.log.has_room(), "{kibibytes} KiB, round {round}");
        }
    }
}

#[test]
fn capped_segments_leave_most_of_a_volume_to_messages() {
    let config = LogConfig {
        segment_cap_bytes: Some(16 << 10),
        min_free_bytes: 87 << 10,
        ..scaled_defaults()
    };
    let entries = fill(&volume(700, config), 0);
    assert!(entries * 4 > 350, "{entries}");
}

/// Only a new checkpoint frees the bodies of deleted messages, so a disk without room for one would stay full.
#[test]
fn a_full_volume_has_room_for_a_checkpoint_that_is_larger_than_the_minimum() {
    let config = LogConfig {
        min_free_bytes: 64 << 10,
        ..scaled_defaults()
    };
    let sim = volume(2_500, config);
    // The state takes 1 KiB for each message.
    let write_checkpoint = |index: u64| {
        let checkpoint = Checkpoint {
            state: vec![0; (index as usize) << 10].into(),
            ..checkpoint(id(1, index), &[])
        };
        let written = sim.group().write_checkpoint(checkpoint);
        sim.log.reclaim();
        written
    };
    let mut next = 0;
    // A full disk drops the older checkpoint, and may then accept sends again.
    for _ in 0..5 {
        while sim.log.has_room() {
            assert!(sim.append(GROUP, vec![entry(1, next, &[3_800])]));
            sim.log.reclaim();
            if next % 10 == 0 {
                write_checkpoint(next).ok();
            }
            next += 1;
        }
        sim.log.reclaim();
    }
    assert!(next > 256, "only {next} messages fit");
    write_checkpoint(next - 1).unwrap();
}
