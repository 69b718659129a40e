//! The node's id: drawn at random for a new volume and stored there. It is never reused, and does not depend on a host name
//! or an ordinal, so a node with an empty volume is a new node.

use crate::volume::small_file;
use hikyaku_metadata::FormatLevel;
use hikyaku_storage::Disk;
use std::io;

/// The file, in the root of the volume.
const FILE: &str = "node";

/// First line of the file; the id follows in 16 hexadecimal digits.
const FORM: &str = "hikyaku node 1\n";

/// First line of version 2, which adds a line with the format level.
const FORM_WITH_LEVEL: &str = "hikyaku node 2\n";

/// Why the id cannot be read or created.
#[derive(Debug, thiserror::Error)]
pub enum IdentityError {
    /// The volume cannot be read or written.
    #[error("cannot access the node id in the volume: {0}")]
    Io(#[from] io::Error),
    /// The file is not what this program writes.
    #[error("the file `{FILE}` in the volume does not contain a valid node id: {0:?}")]
    Malformed(String),
    /// The cluster was finalized by a newer release.
    #[error(
        "the cluster uses format level {0}, which this release does not support: upgrade this node"
    )]
    NewerLevel(FormatLevel),
}

/// Reads the node id of a volume; a new volume gets one.
pub fn of_volume(disk: &dyn Disk, new_id: impl FnOnce() -> u64) -> Result<u64, IdentityError> {
    if let Some(text) = small_file::read(disk, FILE)? {
        return match parse(&text) {
            Some((_, level)) if level > FormatLevel::LATEST => {
                Err(IdentityError::NewerLevel(level))
            }
            Some((node, _)) => Ok(node),
            None => Err(IdentityError::Malformed(text)),
        };
    }
    let node = new_id();
    small_file::replace(disk, FILE, &format!("{FORM}{node:016x}\n"))?;
    tracing::info!(
        node = format_args!("{node:016x}"),
        "initialized an empty volume with a new node id"
    );
    Ok(node)
}

/// Prevents releases below this level from opening the volume. Never lowers the recorded level.
pub fn require_level(disk: &dyn Disk, level: FormatLevel) -> Result<(), IdentityError> {
    let text = small_file::read(disk, FILE)?.unwrap_or_default();
    let (node, recorded) = parse(&text).ok_or(IdentityError::Malformed(text))?;
    if recorded >= level {
        return Ok(());
    }
    // Version 0.1.0 quotes the file in its error, so the text tells the operator what to do.
    let version = level.first_version().unwrap_or("of that level");
    let advice = format!("the cluster is finalized; run hikyaku {version} or later");
    let text = format!("{FORM_WITH_LEVEL}{node:016x}\nformat level {level}: {advice}\n");
    Ok(small_file::replace(disk, FILE, &text)?)
}

fn parse(text: &str) -> Option<(u64, FormatLevel)> {
    let text = text.strip_suffix('\n')?;
    let (id, level) = match text.strip_prefix(FORM_WITH_LEVEL) {
        Some(rest) => {
            let (id, rest) = rest.split_once("\nformat level ")?;
            (id, FormatLevel(rest.split_once(':')?.0.parse().ok()?))
        }
        None => (text.strip_prefix(FORM)?, FormatLevel::FIRST),
    };
    Some((u64::from_str_radix(id, 16).ok()?, level))
}

#[cfg(test)]
mod tests {
    use super::*;
    use hikyaku_storage::{CrashKind, SimDisk};

    fn new_id() -> u64 {
        hikyaku_cluster::Entropy::draw_nonzero_u64(&seeded::fill_bytes)
    }

    #[test]
    fn an_id_survives_a_power_cut() {
        let disk = SimDisk::new(1);
        let minted = of_volume(&disk, new_id).unwrap();
        let disk = disk.crash(CrashKind::PowerCut);
        assert_eq!(of_volume(&disk, new_id).unwrap(), minted);
    }

    #[test]
    fn a_volume_opens_only_up_to_the_latest_level() {
        let disk = SimDisk::new(1);
        let id = of_volume(&disk, new_id).unwrap();
        require_level(&disk, FormatLevel::LATEST).unwrap();
        assert_eq!(of_volume(&disk, new_id).unwrap(), id);
        let text = small_file::read(&disk, FILE).unwrap().unwrap();
        assert!((0..text.len()).all(|length| parse(&text[..length]).is_none()));

        require_level(&disk, FormatLevel(FormatLevel::LATEST.0 + 1)).unwrap();
        require_level(&disk, FormatLevel::LATEST).unwrap();
        let error = of_volume(&disk, new_id).unwrap_err();
        assert!(matches!(error, IdentityError::NewerLevel(_)), "{error}");
    }

    #[test]
    fn a_file_without_an_id_is_refused() {
        let disk = SimDisk::new(1);
        small_file::replace(&disk, FILE, "hikyaku node 2\n07\n").unwrap();
        let refused = of_volume(&disk, new_id).unwrap_err();
        assert!(matches!(refused, IdentityError::Malformed(_)), "{refused}");
    }
}
