//! The cache of recent entries after a burst, in simulated time.

use crate::common::{GROUP, body, entries_in, id, ignore};
use hikyaku_storage::{Hang, Log, LogConfig, SimDisk, Work};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;

#[tokio::test(crate = "seeded", start_paused = true)]
async fn old_entries_leave_the_cache_and_stay_readable() {
    let log = Log::open(Arc::new(SimDisk::new(1)), LogConfig::small(), Work::Task).unwrap();
    let group = log.group(GROUP);
    group.append(entries_in(1, 0..10, &[100]), ignore());
    sleep(Duration::from_secs(40)).await;
    group.append(entries_in(1, 10..20, &[100]), ignore());

    sleep(Duration::from_secs(25)).await;
    assert!(!group.body_cached(9) && group.body_cached(10));

    sleep(Duration::from_secs(40)).await;
    assert_eq!(log.stats().cache_bytes, 0);
    assert_eq!(group.read_body(id(1, 19), 0).unwrap(), body(19, 0, 100));
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn the_log_is_backlogged_until_the_disk_has_caught_up() {
    let disk = Arc::new(SimDisk::new(1));
    let log = Log::open(disk.clone(), LogConfig::small(), Work::Task).unwrap();
    let group = log.group(GROUP);
    let shared_body = body(0, 0, 8 << 10);
    disk.set_hang(Some(Hang::Flushes));
    for (indexes, is_backlogged) in [(0..4_000, false), (4_000..8_300, true)] {
        let mut entries = entries_in(1, indexes, &[]);
        for entry in &mut entries {
            entry.bodies.push(shared_body.clone());
        }
        group.append(entries, ignore());
        assert_eq!(log.is_backlogged(), is_backlogged);
    }

    disk.set_hang(None);
    disk.set_flush_time(Duration::from_millis(1));
    sleep(Duration::from_millis(600)).await;
    assert!(!log.is_backlogged());
}
