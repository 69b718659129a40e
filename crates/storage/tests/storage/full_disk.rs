//! What a full disk keeps, and what it gives up.

use crate::common::{GROUP, Sim, body, checkpoint, entry, id};
use hikyaku_storage::{LogConfig, SimDisk};

const MESSAGES: u64 = 60;

/// A log of bodies that its older checkpoint names and its newer one does not, on a disk without free space.
fn full_of_what_was_deleted() -> Sim {
    let config = LogConfig {
        reclaim_interval_ms: 3_600_000,
        ..LogConfig::small()
    };
    let sim = Sim::open(SimDisk::new(1), config);
    sim.log.reclaim();
    for index in 0..MESSAGES {
        assert!(sim.append(GROUP, vec![entry(1, index, &[8_000])]));
    }
    let all: Vec<(u64, u32)> = (0..MESSAGES).map(|index| (index, 0)).collect();
    let before = checkpoint(id(1, MESSAGES - 1), &all);
    sim.group().write_checkpoint(before).unwrap();
    assert!(sim.purge(GROUP, id(1, MESSAGES - 1)));
    assert!(sim.append(GROUP, vec![entry(1, MESSAGES, &[])]));
    let after = checkpoint(id(1, MESSAGES), &[]);
    sim.group().write_checkpoint(after).unwrap();
    sim.log.reclaim();
    let read = sim.group().read_body(id(1, 0), 0);
    assert_eq!(read.unwrap(), body(0, 0, 8_000), "both are kept");
    sim.disk.set_capacity(Some(sim.disk.used_bytes()));
    sim
}

#[test]
fn a_full_disk_frees_what_only_an_older_checkpoint_names() {
    let sim = full_of_what_was_deleted();
    // The first run notices that the disk is full.
    sim.log.reclaim();
    sim.log.reclaim();
    assert_eq!(sim.group().checkpoint_ids(), [id(1, MESSAGES)]);
    assert!(sim.log.has_room(), "{:?}", sim.log.stats());
}

#[test]
fn an_older_checkpoint_stays_where_the_newest_is_damaged() {
    let sim = full_of_what_was_deleted();
    let mut checkpoints = sim.disk.files();
    checkpoints.retain(|path| path.ends_with(".ckpt"));
    sim.disk.flip_bit(&checkpoints[1], 120, 0);
    sim.log.reclaim();
    sim.log.reclaim();
    assert_eq!(sim.group().checkpoint_ids(), [id(1, MESSAGES - 1)]);
    let read = sim.group().read_body(id(1, 0), 0);
    assert_eq!(read.unwrap(), body(0, 0, 8_000));
}

#[test]
fn the_reserve_exists_as_soon_as_the_log_is_open() {
    let config = LogConfig::small();
    let entries = config.segment_bytes / 8_000 + 1;
    let sim = Sim::open(SimDisk::new(1), config);
    sim.disk.set_capacity(Some(sim.disk.used_bytes()));
    for index in 0..entries {
        assert!(sim.append(GROUP, vec![entry(1, index, &[8_000])]));
    }
}
