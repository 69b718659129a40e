//! The log time of each Raft group, stored in the volume with the time of day at which it was read, both in milliseconds.
//!
//! The file is text, and its last line marks the end, so that a truncated file is not read as a shorter one.

use crate::volume::small_file;
use futures_util::future::BoxFuture;
use hikyaku_cluster::{TimeNote, TimeNotes};
use hikyaku_raft::DatedTime;
use hikyaku_storage::Disk;
use hikyaku_tasks::blocking;
use std::io;
use std::sync::Arc;

/// The file, in the root of the volume.
const FILE: &str = "time";

/// First and last line.
const FORM: &str = "hikyaku time 1";
const END: &str = "end";

/// The log times in one volume.
pub struct VolumeTime {
    disk: Arc<dyn Disk>,
}

impl VolumeTime {
    /// The log times in this volume.
    pub fn new(disk: Arc<dyn Disk>) -> Self {
        Self { disk }
    }
}

impl TimeNotes for VolumeTime {
    fn load(&self) -> io::Result<Option<TimeNote>> {
        let Some(text) = small_file::read(&*self.disk, FILE)? else {
            return Ok(None);
        };
        let note = parse(&text).ok_or_else(|| {
            let problem = format!("cannot parse the file `{FILE}` in the volume: {text:?}");
            io::Error::new(io::ErrorKind::InvalidData, problem)
        });
        note.map(Some)
    }

    fn store(&self, note: TimeNote) -> BoxFuture<'static, io::Result<()>> {
        let disk = Arc::clone(&self.disk);
        Box::pin(blocking(move || {
            small_file::replace(&*disk, FILE, &show(&note))
        }))
    }
}

fn show(note: &TimeNote) -> String {
    let line = |(group, time): (&u64, &DatedTime)| {
        format!("group {group} {} {}\n", time.time_ms, time.day_ms)
    };
    let groups: String = note.iter().map(line).collect();
    format!("{FORM}\n{groups}{END}\n")
}

fn parse(text: &str) -> Option<TimeNote> {
    let mut lines = text.strip_suffix('\n')?.lines();
    if lines.next()? != FORM || lines.next_back()? != END {
        return None;
    }
    let groups = lines.map(|line| {
        let mut numbers = line.strip_prefix("group ")?.split(' ').map(str::parse);
        let group = numbers.next()?.ok()?;
        let time = DatedTime {
            time_ms: numbers.next()?.ok()?,
            day_ms: numbers.next()?.ok()?,
        };
        numbers.next().is_none().then_some((group, time))
    });
    groups.collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use hikyaku_storage::{CrashKind, SimDisk};

    fn note() -> TimeNote {
        let time = |time_ms| DatedTime {
            time_ms,
            day_ms: 1_760_000_000_000,
        };
        TimeNote::from([(0, time(5)), (12, time(1_759_999_999_999))])
    }

    #[tokio::test(crate = "seeded")]
    async fn a_note_survives_a_power_cut() {
        let disk = Arc::new(SimDisk::new(1));
        let notes = VolumeTime::new(Arc::clone(&disk) as _);
        assert_eq!(notes.load().unwrap(), None);
        notes.store(note()).await.unwrap();
        let disk = Arc::new(disk.crash(CrashKind::PowerCut));
        assert_eq!(VolumeTime::new(disk).load().unwrap(), Some(note()));
    }

    /// Files of the first version must stay readable.
    #[test]
    fn reads_the_files_of_the_first_version() {
        let text = "hikyaku time 1\ngroup 0 5 1760000000000\n\
                    group 12 1759999999999 1760000000000\nend\n";
        assert_eq!(show(&note()), text);
        assert_eq!(parse(text), Some(note()));
        for end in 0..text.len() {
            assert_eq!(parse(&text[..end]), None, "{:?}", &text[..end]);
        }
    }
}
