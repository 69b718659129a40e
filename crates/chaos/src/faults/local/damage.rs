//! Takes acknowledged writes from the newest segment of a node's log.

use std::fs::{self, OpenOptions};
use std::path::{Path, PathBuf};

use anyhow::Context;

/// What happens to the segment.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Damage {
    Truncated,
    Zeroed,
    Deleted,
    RolledBack,
}

/// The content that a segment had.
pub struct SegmentCopy {
    path: PathBuf,
    content: Vec<u8>,
}

impl SegmentCopy {
    /// Reads the newest segment of a volume.
    pub fn take(volume: &Path) -> anyhow::Result<Self> {
        let path = newest_segment(volume)?;
        let content = fs::read(&path)?;
        Ok(Self { path, content })
    }
}

impl Damage {
    pub const ALL: [Self; 4] = [
        Self::Truncated,
        Self::Zeroed,
        Self::Deleted,
        Self::RolledBack,
    ];

    pub fn describe(self) -> &'static str {
        match self {
            Self::Truncated => "segment truncated",
            Self::Zeroed => "end of the segment zeroed",
            Self::Deleted => "segment deleted",
            Self::RolledBack => "segment rolled back",
        }
    }

    /// Damages the volume of a stopped node, which loses what was written since `earlier` was taken. Returns whether that
    /// was anything.
    pub fn apply(self, volume: &Path, earlier: &SegmentCopy) -> anyhow::Result<bool> {
        let SegmentCopy { path, content } = SegmentCopy::take(volume)?;
        let older = if path == earlier.path {
            &earlier.content[..]
        } else {
            &[]
        };
        let kept = content
            .iter()
            .zip(older)
            .take_while(|(now, then)| now == then)
            .count();
        match self {
            Self::Deleted => fs::remove_file(&path)?,
            Self::RolledBack => fs::write(&path, older)?,
            Self::Truncated | Self::Zeroed => {
                let file = OpenOptions::new().write(true).open(&path)?;
                file.set_len(kept as u64)?;
                if self == Self::Zeroed {
                    file.set_len(content.len() as u64)?;
                }
            }
        }
        Ok(kept < content.len() || self == Self::Deleted)
    }
}

fn newest_segment(volume: &Path) -> anyhow::Result<PathBuf> {
    let paths = fs::read_dir(volume.join("log"))?
        .flatten()
        .map(|entry| entry.path());
    let segments = paths.filter(|path| path.extension().is_some_and(|kind| kind == "seg"));
    segments.max().context("the volume has no log")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_damage_takes_the_latest_writes_from_the_newest_segment() -> anyhow::Result<()> {
        let results = [
            Some(&b"one "[..]),
            Some(b"one \0\0\0"),
            None,
            Some(b"one ..."),
        ];
        for (damage, expected) in Damage::ALL.into_iter().zip(results) {
            let volume = tempfile::tempdir()?;
            let log = volume.path().join("log");
            fs::create_dir(&log)?;
            for name in ["01.seg", "02.seg", "03.cold"] {
                fs::write(log.join(name), "one ...")?;
            }
            let earlier = SegmentCopy::take(volume.path())?;
            fs::write(log.join("02.seg"), "one two")?;
            assert!(damage.apply(volume.path(), &earlier)?);
            assert_eq!(fs::read(log.join("02.seg")).ok().as_deref(), expected);
        }
        Ok(())
    }
}
