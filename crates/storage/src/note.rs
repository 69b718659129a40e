//! One small file beside the log that its user replaces as a whole.
//!
//! For what is worth a write now and then, and not worth a record in the log. After a crash it holds
//! the text before or the text after; one that is damaged counts as absent.

use crate::disk::{Disk, read_exact_at, write_at};
use bytes::Bytes;
use std::io;

/// The file, in the root of the volume.
const FILE: &str = "confirmed";

/// Where the next one is written.
const DRAFT: &str = "confirmed.new";

/// The checksum before the content.
const HEAD: usize = 4;

/// What was kept last; `None` when nothing was, or it is damaged.
pub(crate) fn read(disk: &dyn Disk) -> io::Result<Option<Bytes>> {
    if !disk.list("")?.iter().any(|name| name == FILE) {
        return Ok(None);
    }
    let file = disk.open(FILE)?;
    let length = usize::try_from(file.len()?).map_err(io::Error::other)?;
    let bytes = Bytes::from(read_exact_at(&*file, length, 0)?);
    let whole = bytes.len() >= HEAD && bytes[..HEAD] == sum(&bytes[HEAD..]);
    if !whole {
        tracing::warn!(file = FILE, "ignoring a corrupted replica progress file");
    }
    Ok(whole.then(|| bytes.slice(HEAD..)))
}

/// Replaces what was kept. Durable on return.
pub(crate) fn replace(disk: &dyn Disk, content: &[u8]) -> io::Result<()> {
    let file = disk.create(DRAFT)?;
    write_at(&*file, &[&sum(content)[..], content].concat(), 0)?;
    file.sync_data()?;
    disk.rename(DRAFT, FILE)?;
    disk.sync_dir("")
}

fn sum(content: &[u8]) -> [u8; HEAD] {
    crc32c::crc32c(content).to_le_bytes()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::sim::{CrashKind, SimDisk};

    #[test]
    fn a_power_cut_leaves_the_note_before_or_the_one_after() {
        for mutation in 1..10 {
            let disk = SimDisk::new(mutation);
            assert_eq!(read(&disk).expect("reads"), None);
            replace(&disk, b"before").expect("is kept");
            let disk = disk.crash(CrashKind::PowerCut);
            disk.cut_power_at(mutation);
            let kept = replace(&disk, b"after").is_ok();
            let disk = disk.crash(CrashKind::PowerCut);
            let note = read(&disk).expect("reads").expect("there is one");
            assert!(note == "after" || (!kept && note == "before"), "{note:?}");
        }
    }

    #[test]
    fn a_damaged_note_counts_as_absent() {
        let disk = SimDisk::new(1);
        replace(&disk, b"text").expect("is kept");
        disk.flip_bit(FILE, 6, 3);
        assert_eq!(read(&disk).expect("reads"), None);
    }
}
