//! Damages the files of a simulated disk: flips a bit, or takes away a file's end or all of it.

use hikyaku_storage::{Disk, SimDisk};
use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;

/// How the paths of each kind of file end. Checkpoints count twice, because many are replaced before they are read.
const KINDS: [&str; 7] = [
    ".seg",
    ".idx",
    ".ckpt",
    ".ckpt",
    ".cold",
    "extent",
    "confirmed",
];

/// How a file loses its latest writes.
#[derive(Clone, Copy, Debug)]
pub enum Loss {
    Truncated,
    Zeroed,
    Missing,
    RolledBack,
}

impl Loss {
    pub const ALL: [Self; 4] = [
        Self::Truncated,
        Self::Zeroed,
        Self::Missing,
        Self::RolledBack,
    ];

    /// Takes from a file what was written since it had the content `older`. No process may be using the disk.
    pub fn apply(self, disk: &SimDisk, path: &str, older: &[u8]) {
        let mut content = disk.content(path).expect("the file exists");
        let kept = content
            .iter()
            .zip(older)
            .take_while(|(now, then)| now == then)
            .count();
        match self {
            Self::Truncated => content.truncate(kept),
            Self::Zeroed => content[kept..].fill(0),
            Self::RolledBack => content = older.to_vec(),
            Self::Missing => return disk.remove(path).expect("the file is removed"),
        }
        disk.replace(path, &content);
    }
}

/// Copies the file `extent` to an earlier image of the disk, whose log then lacks writes that `extent` records. Returns
/// whether the image has changed.
pub fn copy_extent(disk: &SimDisk, image: &SimDisk) -> bool {
    match (disk.content("extent"), image.content("extent")) {
        (Some(latest), Some(earlier)) if latest != earlier => {
            image.replace("extent", &latest);
            true
        }
        _ => false,
    }
}

/// The segment that is being written.
pub fn newest_segment(disk: &SimDisk) -> Option<String> {
    let is_segment = |path: &String| path.starts_with("log/") && path.ends_with(".seg");
    disk.files().into_iter().filter(is_segment).max()
}

/// Flips a bit of something that is written on the disk; says which, or nothing if there is nothing yet.
pub fn flip(disk: &SimDisk, rng: &mut StdRng) -> Option<String> {
    let path = &choose_file(disk, rng)?;
    let content = disk.content(path)?;
    let written: Vec<usize> = (0..content.len()).filter(|at| content[*at] != 0).collect();
    if written.is_empty() {
        return None;
    }
    let (at, bit) = (
        written[rng.random_range(0..written.len())],
        rng.random_range(0..8),
    );
    disk.flip_bit(path, at as u64, bit);
    Some(format!("bit {bit} of byte {at} of {path}"))
}

/// A file of a random kind, or the newest segment if the disk has none of that kind.
pub fn choose_file(disk: &SimDisk, rng: &mut StdRng) -> Option<String> {
    let kind = KINDS.choose(rng)?;
    let mut files = disk.files();
    files.retain(|path| path.ends_with(kind) && !path.contains(".damaged"));
    files.choose(rng).cloned().or_else(|| newest_segment(disk))
}
