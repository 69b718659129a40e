//! Files that are shortened, zeroed, missing or replaced by an older copy: the log never opens as if nothing had been lost.

use crate::common::{GROUP, Sim, checkpoint, entry, id};
use hikyaku_storage::{CrashKind, Disk, LogConfig, OpenError, ReadError, SimDisk};
use std::time::Duration;

const ENTRIES: u64 = 100;

/// The bodies of the entries before this one are needed only by the checkpoint.
const PURGED: u64 = 60;

/// A log of several segments, and an image of its disk from before the last entries.
fn filled() -> (Sim, SimDisk) {
    let sim = Sim::open(SimDisk::new(seeded::seed()), LogConfig::small());
    let append = |index| assert!(sim.append(GROUP, vec![entry(1, index, &[2_000])]));
    (0..ENTRIES - 3).for_each(append);
    let live: Vec<(u64, u32)> = (0..PURGED).map(|index| (index, 0)).collect();
    let checkpoint = checkpoint(id(1, PURGED - 1), &live);
    sim.group().write_checkpoint(checkpoint).unwrap();
    assert!(sim.purge(GROUP, id(1, PURGED - 1)));
    sim.log.reclaim();
    let older = sim.disk.image();
    (ENTRIES - 3..ENTRIES).for_each(append);
    (sim, older)
}

fn newest_segment(disk: &SimDisk) -> String {
    let segments = disk
        .files()
        .into_iter()
        .filter(|path| path.ends_with(".seg"));
    segments.max().unwrap()
}

/// Whether the damage is reported. Otherwise, everything must be there.
fn is_detected(disk: SimDisk, what: &str) -> bool {
    let sim = match Sim::try_open(disk, LogConfig::small()) {
        Err(OpenError::Damaged { .. }) => return true,
        opened => opened.unwrap_or_else(|error| panic!("{what}: {error}")),
    };
    let group = sim.group();
    assert_eq!(group.state().last, Some(id(1, ENTRIES - 1)), "{what}");
    let mut is_whole = group.load_checkpoint().is_ok();
    is_whole &= group.read_entries(PURGED..ENTRIES, usize::MAX).is_ok();
    for index in 0..PURGED {
        match group.read_body(id(1, index), 0) {
            Ok(body) => assert_eq!(body, entry(1, index, &[2_000]).bodies[0], "{what}"),
            Err(ReadError::Gone { .. }) => assert!(!is_whole, "{what}: {index} seems deleted"),
            Err(_) => is_whole = false,
        }
    }
    assert!(is_whole || sim.log.stats().damage.open > 0, "{what}");
    !is_whole
}

#[test]
fn an_acknowledged_write_that_is_missing_from_the_newest_segment_is_detected() {
    let disk = filled().0.disk.crash(CrashKind::ProcessDeath);
    let path = newest_segment(&disk);
    let content = disk.content(&path).unwrap();
    let end = content.iter().rposition(|byte| *byte != 0).unwrap();
    for kept in (0..end).step_by(509) {
        let zeroed = [&content[..kept], &vec![0; content.len() - kept]].concat();
        for damaged in [&content[..kept], &zeroed] {
            let disk = disk.crash(CrashKind::ProcessDeath);
            disk.replace(&path, damaged);
            let what = format!("{kept} of {} bytes", damaged.len());
            assert!(is_detected(disk, &what), "{what}");
        }
    }
}

#[test]
fn no_file_is_lost_or_rolled_back_unnoticed() {
    let (sim, older) = filled();
    let disk = sim.disk.crash(CrashKind::ProcessDeath);
    for path in disk.files() {
        let content = disk.content(&path).unwrap();
        let damages = [
            ("shortened", Some(content[..content.len() / 8].to_vec())),
            ("emptied", Some(Vec::new())),
            ("zeroed", Some(vec![0; content.len()])),
            ("older", older.content(&path)),
            ("missing", None),
        ];
        for (name, damaged) in damages {
            let disk = disk.crash(CrashKind::ProcessDeath);
            match &damaged {
                Some(damaged) => disk.replace(&path, damaged),
                None => disk.remove(&path).unwrap(),
            }
            let what = format!("{path} {name}");
            let holds_data = [".seg", ".cold", ".ckpt"]
                .iter()
                .any(|kind| path.ends_with(kind));
            let is_detected = is_detected(disk, &what);
            assert!(holds_data || !is_detected, "{what}");
            assert!(is_detected || !holds_data || damaged.is_some(), "{what}");
        }
    }
}

#[test]
fn the_bodies_of_a_missing_segment_are_reported_by_the_scrub_and_repaired() {
    let disk = filled().0.close();
    let oldest = disk.files().into_iter().find(|path| path.ends_with(".seg"));
    disk.remove(&oldest.unwrap()).unwrap();
    let sim = Sim::open(disk, LogConfig::small());
    sim.log.scrub();
    let missing = sim.log.damages().bodies.remove(&GROUP).unwrap();
    assert!(missing.contains(&(id(1, 0), 0)));
    let whole = |index| entry(1, index, &[2_000]).bodies.remove(0);
    let bodies = missing.into_iter().map(|name| (name, whole(name.0.index)));
    sim.group().repair_bodies(bodies.collect()).unwrap();
    sim.log.scrub();
    assert!(sim.log.damages().bodies.is_empty());
    let unknown = sim.group().read_body(id(1, 0), 7);
    assert!(matches!(unknown, Err(ReadError::Gone { .. })));
    assert!(!is_detected(sim.close(), "repaired"));
}

#[test]
fn the_extent_survives_a_power_cut_after_one_reclaim_interval() {
    let (sim, older) = filled();
    let interval = Duration::from_millis(LogConfig::small().reclaim_interval_ms);
    sim.runtime.block_on(async {
        tokio::time::pause();
        tokio::time::sleep(2 * interval).await;
    });
    let path = newest_segment(&older);
    for _ in 0..10 {
        let disk = sim.disk.crash(CrashKind::PowerCut);
        let newest = newest_segment(&disk);
        match older.content(&newest) {
            Some(content) => disk.replace(&path, &content),
            None => disk.remove(&newest).unwrap(),
        }
        assert!(is_detected(disk, "rolled back"));
    }
}

#[test]
fn the_extent_of_a_log_that_an_earlier_release_has_quarantined_is_ignored() {
    let disk = filled().0.close();
    let extent = disk.content("extent").unwrap();
    for name in ["log", "ckpt", "extent"] {
        disk.rename(name, &format!("{name}.damaged-1")).unwrap();
    }
    let disk = Sim::open(disk, LogConfig::small()).close();
    disk.replace("extent", &extent);
    assert!(Sim::try_open(disk, LogConfig::small()).is_ok());
}
