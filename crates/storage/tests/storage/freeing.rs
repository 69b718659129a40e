//! What a purge frees: reused, freed in steps, or freed at once on a full disk. A KiB here stands for a MiB of the defaults.

use crate::common::{GROUP, Sim, checkpoint, entry, id, ignore};
use hikyaku_storage::{CrashKind, Fault, Log, LogConfig, Operation, SimDisk, Work};
use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;

const SEGMENT: u64 = 64 << 10;
const STEP: u64 = SEGMENT / 2;
const BUDGET: u64 = 8 * SEGMENT;
/// The active segment, the reserve, two more, and those for the purge budget.
const KEPT: u64 = 5 * SEGMENT + BUDGET;
/// So many entries fill a segment.
const ENTRIES: u64 = 4;

fn config() -> LogConfig {
    LogConfig {
        purge_budget_bytes: BUDGET,
        idle_mark_ms: 3_600_000,
        reclaim_interval_ms: 3_600_000,
        ..LogConfig::small()
    }
}

fn numbered(index: u64) -> hikyaku_storage::Entry {
    entry(1, index, &[15_000])
}

/// Appends entries, and purges all but the last, without reclaiming them.
fn write_and_purge(sim: &Sim, indexes: Range<u64>) {
    let upto = id(1, indexes.end - 2);
    for index in indexes {
        assert!(sim.append(GROUP, vec![numbered(index)]));
        sim.log.reclaim();
    }
    for at in [id(1, upto.index - 1), upto] {
        sim.group().write_checkpoint(checkpoint(at, &[])).unwrap();
    }
    assert!(sim.purge(GROUP, id(1, upto.index - 1)));
}

fn log_bytes(disk: &SimDisk) -> u64 {
    let mut paths = disk.files();
    paths.retain(|path| path.starts_with("log/") && !path.ends_with(".idx"));
    let lengths = paths.iter().map(|path| disk.content(path).unwrap().len());
    lengths.sum::<usize>() as u64
}

#[test]
fn a_steady_load_neither_allocates_nor_frees_segments() {
    let sim = Sim::open(SimDisk::new(1), config());
    let cycle = BUDGET / SEGMENT * ENTRIES;
    write_and_purge(&sim, 0..cycle + ENTRIES);
    sim.disk.inject(Fault {
        operation: Operation::Allocate,
        after: 0,
        error: io::ErrorKind::Other,
    });
    let peak = log_bytes(&sim.disk);
    for start in [1, 2, 3].map(|round| round * cycle + ENTRIES) {
        write_and_purge(&sim, start..start + cycle);
        sim.log.reclaim();
        assert_eq!(log_bytes(&sim.disk), peak);
    }
    assert_eq!(sim.disk.aborted(), None);
    assert!(sim.log.stats().segments_freed >= 3 * BUDGET / SEGMENT);
}

/// A log in simulated time that has just purged 30 segments.
async fn purged(disk: &SimDisk) -> Log {
    let log = Log::open(Arc::new(disk.clone()), LogConfig::small(), Work::Task).unwrap();
    let (group, last) = (log.group(GROUP), id(1, 30 * ENTRIES));
    group.append((0..=last.index).map(numbered).collect(), ignore());
    group.write_checkpoint(checkpoint(last, &[])).unwrap();
    sleep(Duration::from_millis(1_500)).await;
    group.purge(last, ignore());
    log
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn spares_that_the_log_will_not_need_are_freed_in_steps() {
    let disk = SimDisk::new(1);
    let log = purged(&disk).await;
    let mut before = log_bytes(&disk);
    for _ in 0..200 {
        sleep(Duration::from_millis(25)).await;
        let now = log_bytes(&disk);
        assert!(before - now <= STEP, "{before} bytes, then {now}");
        assert!(log.stats().disk_bytes >= now);
        before = now;
    }
    assert_eq!((before, log.stats().disk_bytes), (KEPT, KEPT));
    assert!(!disk.files().iter().any(|path| path.ends_with(".idx")));
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn spares_are_freed_at_once_before_sends_would_be_rejected() {
    let disk = SimDisk::new(1);
    let log = purged(&disk).await;
    sleep(Duration::from_millis(625)).await;
    let space = log.watch_space();
    assert!(log.stats().segments_freed > 0 && log_bytes(&disk) > 2 * KEPT);

    disk.set_capacity(Some(disk.used_bytes()));
    sleep(Duration::from_millis(50)).await;

    assert_eq!(log_bytes(&disk), 4 * SEGMENT);
    assert!(!space.has_changed().unwrap());
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn files_that_cannot_be_reused_wait_only_up_to_the_purge_budget() {
    let disk = SimDisk::new(1);
    purged(&disk).await.close().await;
    let smaller = LogConfig {
        segment_cap_bytes: Some(16 << 10),
        first_segment_bytes: 16 << 10,
        ..config()
    };
    // Too large to be reused as segments of a quarter of their size, or less.
    for path in disk.files().iter().filter(|path| path.ends_with(".seg")) {
        let mut content = disk.content(path).unwrap();
        content.resize(content.len() + 4096, 0);
        disk.replace(path, &content);
    }
    let log = Log::open(Arc::new(disk.clone()), smaller, Work::Task).unwrap();
    sleep(Duration::from_millis(1)).await;

    assert!(log.stats().segments_freed >= 30);
    let left = log_bytes(&disk);
    assert!((BUDGET..BUDGET + 2 * SEGMENT).contains(&left), "{left}");
}

#[test]
fn a_crash_in_any_step_of_freeing_loses_nothing_and_leaks_nothing() {
    let config = LogConfig {
        purge_budget_bytes: SEGMENT,
        first_segment_bytes: SEGMENT,
        ..config()
    };
    let last = 6 * ENTRIES + 2;
    let sim = Sim::open(SimDisk::new(1), config.clone());
    write_and_purge(&sim, 0..last + 1);
    let purged = sim.close();
    for kind in [CrashKind::PowerCut, CrashKind::ProcessDeath] {
        for cut in 1.. {
            let sim = Sim::open(purged.image(), config.clone());
            let before = log_bytes(&sim.disk);
            sim.disk.cut_power_at(sim.disk.mutations() + cut);
            sim.log.reclaim();
            if !sim.disk.is_dead() {
                assert!(log_bytes(&sim.disk) < before, "nothing was freed");
                break;
            }
            let sim = Sim::open(sim.disk.crash(kind), config.clone());
            sim.log.reclaim();
            assert_eq!(sim.entries(GROUP), [numbered(last - 1), numbered(last)]);
            assert_eq!(sim.log.stats().damage.costly(), 0);
            assert_eq!(sim.log.stats().disk_bytes, log_bytes(&sim.disk));
            assert!(log_bytes(&sim.disk) < before, "cut {cut}");
        }
    }
}
