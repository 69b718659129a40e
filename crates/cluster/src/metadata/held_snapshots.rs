//! Snapshots that a backup is reading page by page.

use std::collections::VecDeque;
use std::sync::MutexGuard;

use bytes::Bytes;
use hikyaku_tasks::Mutex;

/// The most snapshots in memory: those of two backups. An abandoned one stays until later ones displace it.
const HELD_MAX: usize = 2;

/// A Raft group and a version of its state.
type Key = (u64, u64);

/// A page of a snapshot. The default says that the snapshot is not held.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SnapshotPage {
    /// Identifies the state: equal versions of a group have equal bytes.
    pub version: u64,
    /// The size of the whole snapshot.
    pub size: u64,
    /// Its bytes from the requested offset on.
    pub data: Bytes,
}

/// See the module.
#[derive(Default)]
pub struct HeldSnapshots(Mutex<VecDeque<(Key, Bytes)>>);

impl HeldSnapshots {
    /// Returns the first page of a snapshot, and holds the rest.
    pub fn begin(&self, key: Key, snapshot: Bytes, page_bytes: usize) -> SnapshotPage {
        let page = page_of(key, &snapshot, 0, page_bytes);
        if page.data.len() < snapshot.len() {
            let mut held = self.held();
            held.retain(|(other, _)| *other != key);
            held.truncate(HELD_MAX - 1);
            held.push_front((key, snapshot));
        }
        page
    }

    /// Returns a later page. The last one releases the snapshot.
    pub fn resume(&self, key: Key, offset: u64, page_bytes: usize) -> SnapshotPage {
        let mut held = self.held();
        let Some(position) = held.iter().position(|(other, _)| *other == key) else {
            return SnapshotPage::default();
        };
        let page = page_of(key, &held[position].1, offset, page_bytes);
        if offset.saturating_add(page.data.len() as u64) >= page.size {
            held.remove(position);
        }
        page
    }

    fn held(&self) -> MutexGuard<'_, VecDeque<(Key, Bytes)>> {
        self.0.lock()
    }
}

fn page_of((_, version): Key, snapshot: &Bytes, offset: u64, page_bytes: usize) -> SnapshotPage {
    let start = usize::try_from(offset)
        .unwrap_or(usize::MAX)
        .min(snapshot.len());
    SnapshotPage {
        version,
        size: snapshot.len() as u64,
        data: snapshot.slice(start..snapshot.len().min(start + page_bytes)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pages_add_up_to_the_snapshot_and_the_last_releases_it() {
        let held = HeldSnapshots::default();
        assert_eq!(held.begin((1, 7), "abcde".into(), 2).data, "ab");
        assert_eq!(held.resume((1, 8), 2, 2), SnapshotPage::default());
        assert_eq!(held.resume((1, 7), 2, 2).data, "cd");
        assert_eq!(held.resume((1, 7), 4, 2).data, "e");
        assert_eq!(held.resume((1, 7), 4, 2), SnapshotPage::default());
    }

    #[test]
    fn later_snapshots_displace_an_abandoned_one() {
        let held = HeldSnapshots::default();
        for group in 0..=HELD_MAX as u64 {
            held.begin((group, 1), "abc".into(), 1);
        }
        assert_eq!(held.resume((0, 1), 1, 1), SnapshotPage::default());
        assert_eq!(held.resume((1, 1), 1, 1).data, "b");
    }
}
