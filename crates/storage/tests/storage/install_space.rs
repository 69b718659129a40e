//! The disk space that the install of a snapshot takes, and gives back.

use crate::common::{GROUP, Sim, body, checkpoint, entry, id, ignore};
use bytes::Bytes;
use hikyaku_storage::{
    Checkpoint, CheckpointError, CrashKind, Fault, Install, LogConfig, Operation, SimDisk,
};
use std::ops::Range;

const BODY_BYTES: usize = 7_000;

/// The entries of the replica, each with two bodies.
const LOCAL: Range<u64> = 0..20;

fn open(disk: SimDisk) -> Sim {
    let config = LogConfig {
        reclaim_interval_ms: 3_600_000,
        ..LogConfig::small()
    };
    Sim::open(disk, config)
}

fn names(indexes: Range<u64>) -> Vec<(u64, u32)> {
    indexes.flat_map(|index| [(index, 0), (index, 1)]).collect()
}

fn snapshot(indexes: Range<u64>) -> Checkpoint {
    checkpoint(id(1, indexes.end - 1), &names(indexes))
}

/// A restarted replica with a purged backlog.
fn with_backlog() -> Sim {
    let sim = open(SimDisk::new(1));
    for index in LOCAL {
        assert!(sim.append(GROUP, vec![entry(1, index, &[BODY_BYTES; 2])]));
    }
    sim.group().write_checkpoint(snapshot(LOCAL)).unwrap();
    assert!(sim.purge(GROUP, snapshot(LOCAL).id));
    let sim = open(sim.close());
    sim.log.reclaim();
    sim
}

fn leave_little_space(sim: &Sim) {
    sim.disk
        .set_capacity(Some(sim.disk.used_bytes() + (80 << 10)));
}

fn add(install: &mut Install, indexes: Range<u64>) -> Result<(), CheckpointError> {
    for (index, ordinal) in names(indexes) {
        install.add(id(1, index), ordinal, body(index, ordinal, BODY_BYTES))?;
    }
    Ok(())
}

#[track_caller]
fn assert_bodies(sim: &Sim, indexes: Range<u64>) {
    for (index, ordinal) in names(indexes) {
        let read = sim.group().read_body(id(1, index), ordinal).unwrap();
        assert!(
            read == body(index, ordinal, BODY_BYTES),
            "{index}/{ordinal}"
        );
    }
}

/// Corrupts the first body of entry 0.
fn corrupt_first_body(sim: &Sim) {
    let files = sim.disk.files().into_iter();
    let path = files.filter(|path| path.ends_with(".seg")).min().unwrap();
    let content = sim.disk.content(&path).unwrap();
    let first = body(0, 0, BODY_BYTES);
    let offset = content.windows(BODY_BYTES).position(|bytes| bytes == first);
    sim.disk.flip_bit(&path, offset.unwrap() as u64 + 9, 0);
}

#[test]
fn bodies_that_the_replica_has_take_no_space() {
    let sim = with_backlog();
    leave_little_space(&sim);
    let mut install = sim.group().begin_install();
    add(&mut install, 0..22).unwrap();
    install.finish(snapshot(0..22)).unwrap();
    let sim = open(sim.disk.crash(CrashKind::PowerCut));
    sim.log.reclaim();
    assert_bodies(&sim, 0..22);
}

#[test]
fn bodies_take_no_space_after_newer_checkpoints_have_replaced_the_oldest() {
    let sim = with_backlog();
    let mut install = sim.group().begin_install();
    for index in LOCAL.end..LOCAL.end + 2 {
        assert!(sim.append(GROUP, vec![entry(1, index, &[])]));
        let newer = checkpoint(id(1, index), &names(LOCAL));
        sim.group().write_checkpoint(newer).unwrap();
    }
    assert!(sim.purge(GROUP, id(1, LOCAL.end)));
    sim.log.reclaim();
    leave_little_space(&sim);
    add(&mut install, LOCAL).unwrap();
    let received = checkpoint(id(1, 30), &names(LOCAL));
    install.finish(received).unwrap();
    let sim = open(sim.disk.crash(CrashKind::PowerCut));
    sim.log.reclaim();
    assert_bodies(&sim, LOCAL);
}

#[test]
fn bodies_take_no_space_after_a_read_error_of_the_checkpoint() {
    let sim = with_backlog();
    leave_little_space(&sim);
    let mut install = sim.group().begin_install();
    sim.disk.inject(Fault {
        operation: Operation::Read,
        after: 0,
        error: std::io::ErrorKind::Other,
    });
    add(&mut install, 0..22).unwrap();
    install.finish(snapshot(0..22)).unwrap();
    sim.log.reclaim();
    assert_bodies(&sim, 0..22);
}

#[test]
fn a_newer_checkpoint_stands_in_for_an_unreadable_one() {
    let bytes_after_install = |has_read_error: bool| {
        let sim = with_backlog();
        assert!(sim.append(GROUP, vec![entry(1, LOCAL.end, &[])]));
        let newer = checkpoint(id(1, LOCAL.end), &names(LOCAL));
        sim.group().write_checkpoint(newer).unwrap();
        let mut install = sim.group().begin_install();
        if has_read_error {
            sim.disk.inject(Fault {
                operation: Operation::Read,
                after: 0,
                error: std::io::ErrorKind::Other,
            });
        }
        add(&mut install, 0..1).unwrap();
        install
            .prepare(&checkpoint(id(1, 30), &names(0..1)))
            .unwrap();
        sim.disk.used_bytes()
    };
    assert_eq!(bytes_after_install(true), bytes_after_install(false));
}

#[test]
fn corrupted_and_different_bodies_are_replaced() {
    let sim = with_backlog();
    corrupt_first_body(&sim);
    let different = Bytes::from(vec![7; BODY_BYTES]);
    let mut install = sim.group().begin_install();
    add(&mut install, 0..9).unwrap();
    install.add(id(1, 9), 0, different.clone()).unwrap();
    let live = [names(0..9), vec![(9, 0)]].concat();
    install.finish(checkpoint(id(1, 30), &live)).unwrap();
    sim.log.reclaim();
    assert_eq!(sim.group().read_body(id(1, 9), 0).unwrap(), different);
    assert_bodies(&sim, 0..9);
}

#[test]
fn a_body_that_the_sender_has_lost_does_not_replace_an_intact_copy() {
    let sim = with_backlog();
    let mut install = sim.group().begin_install();
    install.add(id(1, 0), 0, Bytes::new()).unwrap();
    install.add(id(1, 0), 1, Bytes::new()).unwrap();
    install.finish(checkpoint(id(1, 30), &names(0..1))).unwrap();
    assert_bodies(&sim, 0..1);
}

#[test]
fn a_body_that_the_sender_has_lost_does_not_hide_a_copy_in_the_active_segment() {
    let sim = with_backlog();
    assert!(sim.append(GROUP, vec![entry(1, 20, &[BODY_BYTES; 2])]));
    let mut install = sim.group().begin_install();
    install.add(id(1, 20), 0, Bytes::new()).unwrap();
    install.add(id(1, 20), 1, Bytes::new()).unwrap();
    install
        .finish(checkpoint(id(1, 30), &names(20..21)))
        .unwrap();
    let sim = open(sim.close());
    sim.log.reclaim();
    assert_bodies(&sim, 20..21);
}

#[test]
fn a_body_that_the_sender_has_lost_does_not_hide_a_copy_with_a_read_error() {
    let sim = with_backlog();
    let mut install = sim.group().begin_install();
    // This loads the segment's footer, so that only the read of the next body fails.
    install.add(id(1, 0), 0, Bytes::new()).unwrap();
    sim.disk.inject(Fault {
        operation: Operation::Read,
        after: 0,
        error: std::io::ErrorKind::Other,
    });
    assert!(install.add(id(1, 0), 1, Bytes::new()).is_err());
    drop(install);
    assert_bodies(&sim, 0..1);
}

#[test]
fn an_install_gets_the_space_of_segments_that_are_mostly_live() {
    let sim = open(SimDisk::new(1));
    let mut install = sim.group().begin_install();
    add(&mut install, 0..80).unwrap();
    install.finish(snapshot(0..80)).unwrap();
    let sim = open(sim.close());
    sim.log.reclaim();
    leave_little_space(&sim);

    // Each segment has eight bodies, and one of them was deleted.
    let mut live = names(0..96);
    live.retain(|(index, ordinal)| *index >= 80 || (index % 4, *ordinal) != (0, 0));
    let denser = checkpoint(id(1, 95), &live);
    let mut install = sim.group().begin_install();
    let mut has_waited = false;
    for &(index, ordinal) in &live {
        let bytes = body(index, ordinal, BODY_BYTES);
        if install.add(id(1, index), ordinal, bytes.clone()).is_err() {
            has_waited = true;
            // This run only notices that the disk is full.
            sim.log.reclaim();
            install.release_obsolete_bodies(&denser);
            sim.log.reclaim();
            install.add(id(1, index), ordinal, bytes).unwrap();
        }
    }
    assert!(has_waited);
    install.finish(denser).unwrap();
    let sim = open(sim.disk.crash(CrashKind::PowerCut));
    for (index, ordinal) in live {
        let read = sim.group().read_body(id(1, index), ordinal).unwrap();
        assert!(
            read == body(index, ordinal, BODY_BYTES),
            "{index}/{ordinal}"
        );
    }
}

#[test]
fn a_body_survives_the_truncation_of_its_entry_before_the_install_ends() {
    let sim = with_backlog();
    assert!(sim.append(GROUP, vec![entry(1, 20, &[BODY_BYTES; 2])]));
    let mut install = sim.group().begin_install();
    add(&mut install, 0..22).unwrap();
    sim.group().truncate_after(Some(id(1, 19)), ignore());
    install.finish(snapshot(0..22)).unwrap();
    assert_bodies(&sim, 0..22);
}

#[test]
fn compaction_during_an_install_keeps_the_intact_body_of_a_corrupted_entry() {
    let sim = with_backlog();
    corrupt_first_body(&sim);
    let _install = sim.group().begin_install();
    sim.log.scrub();
    let freed = sim.log.stats().segments_freed;
    sim.log.reclaim();
    assert!(sim.log.stats().segments_freed > freed);
    let read = sim.group().read_body(id(1, 0), 1).unwrap();
    assert_eq!(read, body(0, 1, BODY_BYTES));
}

#[test]
fn compaction_of_a_corrupted_entry_keeps_a_body_with_a_read_error() {
    // The error hits each of the compaction's first reads in turn.
    for after in 0..12 {
        let sim = with_backlog();
        corrupt_first_body(&sim);
        let _install = sim.group().begin_install();
        sim.log.scrub();
        sim.disk.inject(Fault {
            operation: Operation::Read,
            after,
            error: std::io::ErrorKind::Other,
        });
        sim.log.reclaim();
        // The error may still be pending.
        let read = (0..2).find_map(|_| sim.group().read_body(id(1, 0), 1).ok());
        assert!(read == Some(body(0, 1, BODY_BYTES)), "read {after}");
    }
}

#[test]
fn a_failed_install_frees_its_space() {
    for crashes in [false, true] {
        let mut sim = with_backlog();
        leave_little_space(&sim);
        let mut install = sim.group().begin_install();
        assert!(add(&mut install, 20..60).unwrap_err().is_disk_full());
        if crashes {
            sim = open(sim.disk.crash(CrashKind::PowerCut));
        }
        drop(install);
        sim.log.reclaim();
        assert!(sim.log.has_room(), "{crashes}: {:?}", sim.log.stats());
        assert_bodies(&sim, LOCAL);
    }
}

#[test]
fn a_prepared_install_finishes_on_a_full_disk() {
    let sim = with_backlog();
    let mut install = sim.group().begin_install();
    add(&mut install, 0..22).unwrap();
    install.prepare(&snapshot(0..22)).unwrap();
    sim.disk.set_capacity(Some(0));
    install.finish(snapshot(0..22)).unwrap();
    assert_eq!(sim.group().checkpoint_ids(), [id(1, 21)]);
}

#[test]
fn an_install_that_has_lost_bodies_never_finishes() {
    let sim = with_backlog();
    let mut install = sim.group().begin_install();
    add(&mut install, 20..22).unwrap();
    sim.disk.set_capacity(Some(0));
    assert!(
        install
            .prepare(&snapshot(20..22))
            .unwrap_err()
            .is_disk_full()
    );
    sim.disk.set_capacity(None);
    assert!(install.finish(snapshot(20..22)).is_err());
}

/// Installs a snapshot that fits only into the space of the obsolete bodies.
fn replace_backlog(sim: &Sim) -> Result<(), CheckpointError> {
    let mut install = sim.group().begin_install();
    for (index, ordinal) in names(17..35) {
        let bytes = body(index, ordinal, BODY_BYTES);
        if install.add(id(1, index), ordinal, bytes.clone()).is_err() {
            install.release_obsolete_bodies(&snapshot(17..35));
            sim.log.reclaim();
            install.add(id(1, index), ordinal, bytes)?;
        }
    }
    install.finish(snapshot(17..35))
}

#[test]
fn a_crash_at_every_step_of_a_release_keeps_live_bodies_and_reports_no_damage() {
    let sim = with_backlog();
    leave_little_space(&sim);
    let first_step = sim.disk.mutations() + 1;
    replace_backlog(&sim).unwrap();
    assert!(sim.group().read_body(id(1, 0), 0).is_err());
    for step in first_step..=sim.disk.mutations() {
        let sim = with_backlog();
        leave_little_space(&sim);
        sim.disk.cut_power_at(step);
        assert!(replace_backlog(&sim).is_err(), "step {step}");
        let sim = open(sim.disk.crash(CrashKind::PowerCut));
        sim.log.reclaim();
        sim.log.scrub();
        assert!(sim.log.damages().bodies.is_empty(), "step {step}");
        let last = sim.group().state().last.unwrap();
        assert!([19, 34].contains(&last.index), "step {step}");
        assert_bodies(&sim, 17..last.index + 1);
        replace_backlog(&sim).unwrap();
        assert_bodies(&sim, 17..35);
        let files = sim.disk.files();
        let checkpoint_files = files.iter().filter(|path| path.starts_with("ckpt/"));
        let leftovers = checkpoint_files.filter(|path| !path.ends_with(".ckpt"));
        assert_eq!(leftovers.count(), 0, "step {step}: {files:?}");
    }
}
