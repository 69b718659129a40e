//! Checks that the operator has a copy of the sealing key, without which a backup cannot be restored.

use sha2::{Digest, Sha256};

/// The sealing key file is not the one that was exported.
///
/// The message omits the right checksum: copying it from a log would pass the check without an export.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "backup.sealingKeyChecksum is not the SHA-256 of the current sealing key file, so a backup could not be restored \
     with the exported key: export the key again and update the value (docs/kubernetes-runbooks.md, Backups)"
)]
pub struct NotExported;

/// Compares a sealing key file with the hexadecimal SHA-256 of its exported copy.
pub fn check_export(file: &[u8], checksum: &str) -> Result<(), NotExported> {
    let matches = hex::encode(Sha256::digest(file)).eq_ignore_ascii_case(checksum);
    matches.then_some(()).ok_or(NotExported)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// From `printf abc | sha256sum`.
    const CHECKSUM: &str = "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad";

    #[test]
    fn accepts_the_checksum_of_the_file_in_either_case() {
        assert_eq!(check_export(b"abc", CHECKSUM), Ok(()));
        assert_eq!(check_export(b"abc", &CHECKSUM.to_uppercase()), Ok(()));
    }

    #[test]
    fn a_rotation_needs_a_new_export() {
        assert_eq!(check_export(b"def\nabc", CHECKSUM), Err(NotExported));
    }
}
