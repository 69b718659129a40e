//! More files than descriptors.

use hikyaku_storage::{Disk, DiskFile, RealDisk};
use std::io::{self, IoSlice};
use std::path::Path;
use std::sync::Arc;

/// Writes files in `log` that contain their number, and opens them.
fn numbered_files(root: &Path) -> (RealDisk, Vec<Arc<dyn DiskFile>>) {
    let disk = RealDisk::open(root).unwrap();
    disk.create_dir("log").unwrap();
    let files = (0..500_u32).map(|number| {
        let path = format!("log/{number}");
        std::fs::write(root.join(&path), number.to_le_bytes()).unwrap();
        disk.open(&path).unwrap()
    });
    let files = files.collect();
    (disk, files)
}

fn number_in(file: &Arc<dyn DiskFile>) -> io::Result<u32> {
    let mut bytes = [0; 4];
    file.read_at(&mut bytes, 0)?;
    Ok(u32::from_le_bytes(bytes))
}

fn descriptors_in(directory: &Path) -> usize {
    let directory = directory.canonicalize().unwrap();
    let open = std::fs::read_dir("/proc/self/fd").unwrap();
    let targets = open.filter_map(|entry| std::fs::read_link(entry.ok()?.path()).ok());
    targets.filter(|path| path.starts_with(&directory)).count()
}

#[test]
fn descriptors_do_not_grow_with_the_number_of_segments() {
    let root = tempfile::tempdir().unwrap();
    let (_disk, files) = numbered_files(root.path());
    files[0]
        .write_vectored_at(&[IoSlice::new(&[7])], 0)
        .unwrap();
    for (file, number) in files.iter().zip(0..).skip(1) {
        assert_eq!(number_in(file).unwrap(), number);
    }
    files[0].sync_data().unwrap();
    assert_eq!(number_in(&files[0]).unwrap(), 7);
    assert_eq!(descriptors_in(&root.path().join("log")), 128);
    drop(files);
    assert_eq!(descriptors_in(&root.path().join("log")), 0);
}

#[test]
fn a_reopened_handle_follows_renames_and_never_reads_another_file() {
    let root = tempfile::tempdir().unwrap();
    let (disk, files) = numbered_files(root.path());
    disk.rename("log/1", "log/2").unwrap();
    disk.remove("log/3").unwrap();
    disk.create("log/3").unwrap();
    disk.rename("log", "quarantine").unwrap();
    assert_eq!(number_in(&files[1]).unwrap(), 1);
    assert_eq!(number_in(&files[10]).unwrap(), 10);
    assert!(number_in(&files[2]).is_err());
    assert!(number_in(&files[3]).is_err());
}
