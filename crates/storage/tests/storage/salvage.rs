//! A log that does not open is salvaged: it keeps what is intact, and never opens without the marks of its loss.

use crate::common::{GROUP, OTHER, Sim, checkpoint, entries_in, entry, id, outcome};
use hikyaku_storage::{
    CrashKind, Disk, LogConfig, OpenError, Salvage, SimDisk, restore_quarantined_log,
};
use std::ops::Range;
use std::sync::Arc;

const NOTE: &[u8] = b"all replicas are stale";
const BODIES: &[usize] = &[600];

fn open(disk: SimDisk) -> Sim {
    Sim::open(disk, LogConfig::small())
}

/// Appends entries of term 1 to `GROUP`, and of term 7 to `OTHER`.
fn append(sim: &Sim, indexes: Range<u64>) {
    for index in indexes {
        assert!(sim.append(GROUP, vec![entry(1, index, BODIES)]));
        assert!(sim.append(OTHER, vec![entry(7, index, BODIES)]));
    }
}

/// Entries 0 to 4 are in a sealed segment, and 5 to 9 in the newest one.
fn filled() -> Sim {
    let sim = open(SimDisk::new(seeded::seed()));
    append(&sim, 0..5);
    let sim = open(sim.close());
    append(&sim, 5..10);
    sim
}

fn newest_segment(disk: &SimDisk) -> String {
    let files = disk.files().into_iter();
    files.filter(|path| path.ends_with(".seg")).max().unwrap()
}

fn offset_of(disk: &SimDisk, head: &str) -> usize {
    let content = disk.content(&newest_segment(disk)).unwrap();
    let mut windows = content.windows(head.len());
    windows.position(|bytes| bytes == head.as_bytes()).unwrap()
}

fn corrupt(disk: &SimDisk, head: &str) {
    disk.flip_bit(&newest_segment(disk), offset_of(disk, head) as u64, 0);
}

/// Opens the log as a server does.
fn start(disk: &SimDisk) -> Result<Sim, OpenError> {
    let config = LogConfig::small();
    let shared: Arc<dyn Disk> = Arc::new(disk.clone());
    restore_quarantined_log(&shared, &config)?;
    match Sim::try_open(disk.clone(), config.clone()) {
        Err(OpenError::Damaged { .. }) => Salvage::read(shared, &config)?.write(NOTE)?,
        opened => return opened,
    }
    Sim::try_open(disk.clone(), config)
}

#[track_caller]
fn expect_salvaged(disk: &SimDisk, of_group: Range<u64>, of_other: Range<u64>) -> Sim {
    let sim = start(disk).unwrap();
    assert!(sim.log.lost_its_records());
    assert_eq!(sim.log.note().unwrap().unwrap(), NOTE);
    sim.log.scrub();
    sim.log.reclaim();
    assert_eq!(sim.entries(GROUP), entries_in(1, of_group, BODIES));
    assert_eq!(sim.entries(OTHER), entries_in(7, of_other, BODIES));
    sim
}

/// Cuts the power at each step of a start. The next start has to complete it.
fn expect_salvaged_after_any_power_cut(damaged: &SimDisk, of_group: Range<u64>) {
    for step in 1..200 {
        let disk = damaged.crash(CrashKind::ProcessDeath);
        disk.cut_power_at(step);
        let has_started = start(&disk).is_ok();
        expect_salvaged(&disk.crash(CrashKind::PowerCut), of_group.clone(), 0..10);
        if has_started {
            return;
        }
    }
    panic!("the start never completes");
}

#[test]
fn a_shortened_log_keeps_its_intact_entries_even_on_a_full_disk() {
    let disk = filled().close();
    let path = newest_segment(&disk);
    let inside_body = offset_of(&disk, "head 1 8") + 100;
    disk.replace(&path, &disk.content(&path).unwrap()[..inside_body]);
    disk.set_capacity(Some(disk.used_bytes()));
    let sim = expect_salvaged(&disk, 0..8, 0..8);
    assert!(sim.log.quarantined_files().is_empty());

    append(&sim, 8..9);
    sim.log.acknowledge_loss().unwrap();
    disk.set_capacity(None);
    assert!(!open(sim.close()).log.lost_its_records());
}

#[test]
fn a_corrupted_entry_costs_only_its_own_group_and_later_entries_are_quarantined() {
    let disk = filled().close();
    corrupt(&disk, "head 1 6");
    let content = disk.content(&newest_segment(&disk));
    let sim = expect_salvaged(&disk, 0..6, 0..10);
    let copy = &sim.log.quarantined_files()[0];
    assert_eq!(disk.content(copy), content);
    sim.log.delete_quarantined_files().unwrap();
    assert_eq!(disk.content(copy), None);
}

#[test]
fn stranded_entries_stay_readable_after_a_compaction_and_a_restart() {
    let disk = filled().close();
    corrupt(&disk, "head 1 6");
    let sim = open(expect_salvaged(&disk, 0..6, 0..10).close());
    let log = sim.log.group(GROUP);
    let ids = log.entry_ids_after(4).unwrap();
    assert_eq!(ids, [5, 7, 8, 9].map(|index| id(1, index)));
    for entry in entries_in(1, 7..10, BODIES) {
        assert_eq!(log.read_intact_parts(entry.id).unwrap(), Some(entry));
    }
}

#[test]
fn a_check_of_bodies_keeps_its_progress_until_the_log_grows() {
    let sim = filled();
    let check = || sim.log.group(GROUP).check_more_bodies().unwrap();
    assert!(check());
    assert!((0..10).any(|_| !check()));
    assert!(!check());
    append(&sim, 10..11);
    assert!(check());
}

#[test]
fn entries_behind_zeroed_sectors_are_reported_as_stranded() {
    let disk = filled().close();
    let path = newest_segment(&disk);
    let mut content = disk.content(&path).unwrap();
    content[offset_of(&disk, "head 1 6")..offset_of(&disk, "head 1 8")].fill(0);
    disk.replace(&path, &content);
    let salvage = Salvage::read(Arc::new(disk), &LogConfig::small()).unwrap();
    let mut replicas = salvage.replicas().unwrap().into_iter();
    let replica = replicas.find(|replica| replica.group == GROUP).unwrap();
    assert_eq!(replica.state.last, Some(id(1, 5)));
    assert_eq!(replica.stranded, Some(id(1, 9)));
}

#[test]
fn a_partly_lost_body_before_the_checkpoint_is_found_without_a_scrub() {
    let sim = filled();
    let at_7 = checkpoint(id(1, 7), &[(7, 0)]);
    sim.group().write_checkpoint(at_7).unwrap();
    let disk = sim.close();
    let path = newest_segment(&disk);
    let mut content = disk.content(&path).unwrap();
    content[offset_of(&disk, "head 1 7") + 100..].fill(0);
    disk.replace(&path, &content);
    let sim = start(&disk).unwrap();
    sim.group().check_newest_segment().unwrap();
    assert_eq!(sim.group().find_damaged_bodies(), [(id(1, 7), 0)]);
}

#[test]
fn a_checkpoint_bridges_a_corrupted_entry() {
    let sim = filled();
    let at_7 = checkpoint(id(1, 7), &[(7, 0)]);
    sim.group().write_checkpoint(at_7).unwrap();
    let disk = sim.close();
    corrupt(&disk, "head 1 6");
    let sim = expect_salvaged(&disk, 8..10, 0..10);
    assert!(sim.group().read_body(id(1, 7), 0).is_ok());
}

#[test]
fn an_entry_is_not_appended_to_one_that_a_lost_record_has_replaced() {
    let sim = filled();
    let (done, truncated) = outcome();
    sim.group().truncate_after(Some(id(1, 8)), done);
    sim.wait(&truncated).unwrap().unwrap();
    assert!(sim.append(GROUP, entries_in(2, 9..11, BODIES)));
    let disk = sim.close();
    let other_disk = disk.image();
    corrupt(&disk, "head 2 9");
    expect_salvaged(&disk, 0..10, 0..10);

    corrupt(&other_disk, "head 7 6");
    let expected = [entries_in(1, 0..9, BODIES), entries_in(2, 9..11, BODIES)];
    assert_eq!(
        start(&other_disk).unwrap().entries(GROUP),
        expected.concat()
    );
}

#[test]
fn the_previous_segment_replaces_a_lost_head_or_a_lost_segment() {
    let intact = filled().close();
    let path = newest_segment(&intact);
    let disk = intact.image();
    disk.overwrite(&path, 0, &[0; 1024]);
    expect_salvaged(&disk, 0..10, 0..10);

    let disk = intact.image();
    disk.replace(&path, &[]);
    expect_salvaged(&disk, 0..5, 0..5);

    intact.remove(&path).unwrap();
    expect_salvaged(&intact, 0..5, 0..5);
}

#[test]
fn an_interrupted_salvage_is_repeated() {
    let disk = filled().close();
    corrupt(&disk, "head 1 6");
    expect_salvaged_after_any_power_cut(&disk, 0..6);
}

#[test]
fn a_log_that_an_earlier_release_quarantined_returns_unless_it_has_a_successor() {
    let sim = filled();
    let at_2 = checkpoint(id(1, 2), &[]);
    sim.group().write_checkpoint(at_2).unwrap();
    let disk = sim.close();
    disk.create("lost-replicas").unwrap();
    for name in ["log", "ckpt", "extent"] {
        disk.rename(name, &format!("{name}.damaged-1")).unwrap();
    }
    let disk = open(disk).close();
    let successor = open(disk.image());
    expect_salvaged_after_any_power_cut(&disk, 3..10);

    append(&successor, 0..1);
    let sim = start(&successor.close()).unwrap();
    assert_eq!(sim.entries(GROUP).len(), 1);
    sim.log.delete_quarantined_files().unwrap();
    assert!(open(sim.close()).log.quarantined_files().is_empty());
}
