//! File permissions of a volume. It has the messages of all tenants and the key of receipt handles, so no other user of the
//! machine may read it.
//!
//! A group keeps permissions that it was given on purpose, for example by Kubernetes with `fsGroup`: if the directory's group
//! has a permission that others do not have, only the others lose theirs. Permissions that cannot be changed cause a
//! warning, and the node starts.

use rustix::fs::Mode;
use rustix::process::{geteuid, umask};
use std::ffi::OsString;
use std::fs::{DirBuilder, Permissions};
use std::io;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

/// What a volume has at its top. `lost+found` is the file system's.
const OWN: [&str; 12] = [
    "catalogue.sled",
    "ckpt",
    "cluster",
    "confirmed",
    "copy",
    "extent",
    "lock",
    "log",
    "lost+found",
    "node",
    "time",
    "time-series",
];

/// The permission bits of others, and those of the group.
const OTHERS: u32 = 0o007;
const GROUP: u32 = 0o070;

/// Creates the directory of a volume if there is none, and makes its files private, those to come as well.
///
/// # Errors
/// When the directory cannot be made, or has files of something else and is no volume yet: a home directory, for example,
/// whose files would become private too.
pub(crate) fn create_private(root: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(root)?;
    check_is_volume(root)?;
    let (revoked, mask) = if is_shared(std::fs::metadata(root)?.mode()) {
        (OTHERS, Mode::RWXO)
    } else {
        (OTHERS | GROUP, Mode::RWXO | Mode::RWXG)
    };
    // The process's umask is extended, never relaxed.
    let before = umask(mask);
    umask(before | mask);
    let Refused { count, first } = revoke(root, revoked);
    if let Some((path, error)) = first {
        let path = path.display();
        tracing::warn!(
            count, %path, %error,
            "failed to restrict permissions; some files in the volume may be readable by other users"
        );
    }
    Ok(())
}

/// Checks that the directory is a volume, or empty and can become one.
///
/// # Errors
/// When it has files of something else.
pub(crate) fn check_is_volume(root: &Path) -> io::Result<()> {
    if !root.join("node").exists()
        && let Some(other) = foreign_file(root)?
    {
        let other = other.to_string_lossy();
        let text =
            format!("it contains unrelated files, such as {other:?}; use an empty directory");
        return Err(io::Error::new(io::ErrorKind::DirectoryNotEmpty, text));
    }
    Ok(())
}

/// The name of a file in the directory that is none of a volume's. Hidden ones are of the file system or its tools.
fn foreign_file(root: &Path) -> io::Result<Option<OsString>> {
    for entry in std::fs::read_dir(root)? {
        let name = entry?.file_name();
        let text = name.to_string_lossy();
        let is_own = OWN
            .iter()
            .any(|own| text == *own || text.starts_with(&format!("{own}.")));
        if !is_own && !text.starts_with('.') {
            return Ok(Some(name));
        }
    }
    Ok(None)
}

/// Whether the group has a permission that others do not have.
fn is_shared(mode: u32) -> bool {
    let others = mode & OTHERS;
    let group = (mode & GROUP) >> 3;
    group & !others != 0
}

/// The number of files whose permissions could not be changed, and the first of them.
#[derive(Default)]
struct Refused {
    count: usize,
    first: Option<(PathBuf, io::Error)>,
}

impl Refused {
    fn note(&mut self, path: &Path, error: io::Error) {
        self.count += 1;
        self.first.get_or_insert_with(|| (path.to_owned(), error));
    }
}

/// Removes permissions from a directory and everything in it that this process's user owns.
fn revoke(root: &Path, revoked: u32) -> Refused {
    let own = geteuid().as_raw();
    let mut refused = Refused::default();
    let mut left = vec![root.to_owned()];
    while let Some(path) = left.pop() {
        // Skips files that were deleted meanwhile, and links, whose targets are not part of the volume.
        let metadata = match std::fs::symlink_metadata(&path) {
            Ok(metadata) if !metadata.is_symlink() => metadata,
            Ok(_) | Err(_) => continue,
        };
        if metadata.uid() == own && metadata.mode() & revoked != 0 {
            let mode = metadata.mode() & 0o7777 & !revoked;
            let changed = std::fs::set_permissions(&path, Permissions::from_mode(mode));
            if let Err(error) = changed {
                refused.note(&path, error);
            }
        }
        // A directory that this process cannot read has none of its files.
        if metadata.is_dir()
            && let Ok(entries) = std::fs::read_dir(&path)
        {
            left.extend(entries.filter_map(|it| Some(it.ok()?.path())));
        }
    }
    refused
}

#[cfg(test)]
mod tests {
    use super::{OTHERS, create_private, is_shared, revoke};
    use std::fs::{self, Permissions};
    use std::os::unix::fs::{PermissionsExt, symlink};
    use std::path::Path;

    fn mode(path: &Path) -> u32 {
        fs::metadata(path).unwrap().permissions().mode() & 0o7777
    }

    fn set(path: &Path, mode: u32) {
        fs::set_permissions(path, Permissions::from_mode(mode)).unwrap();
    }

    #[test]
    fn a_new_volume_is_for_its_owner_alone() {
        let directory = tempfile::tempdir().unwrap();
        let root = directory.path().join("a/volume");
        create_private(&root).unwrap();
        let (file, inside) = (root.join("file"), root.join("inside"));
        fs::write(&file, "").unwrap();
        fs::create_dir(&inside).unwrap();
        assert_eq!(
            [&root, &file, &inside].map(|it| mode(it)),
            [0o700, 0o600, 0o700]
        );
    }

    #[test]
    fn an_old_volume_becomes_private_and_what_it_links_to_does_not() {
        let directory = tempfile::tempdir().unwrap();
        let (root, elsewhere) = (
            directory.path().join("volume"),
            directory.path().join("else"),
        );
        let inside = root.join("segments");
        fs::create_dir_all(&inside).unwrap();
        let file = inside.join("1");
        fs::write(&file, "").unwrap();
        fs::write(&elsewhere, "").unwrap();
        fs::write(root.join("node"), "").unwrap();
        symlink(&elsewhere, root.join("link")).unwrap();
        for (path, mode) in [
            (&root, 0o755),
            (&inside, 0o755),
            (&file, 0o644),
            (&elsewhere, 0o644),
        ] {
            set(path, mode);
        }
        create_private(&root).unwrap();
        let modes = [&root, &inside, &file, &elsewhere].map(|it| mode(it));
        assert_eq!(modes, [0o700, 0o700, 0o600, 0o644]);
    }

    #[test]
    fn a_group_keeps_permissions_that_others_do_not_have() {
        let directory = tempfile::tempdir().unwrap();
        let root = directory.path().join("volume");
        let file = root.join("file");
        fs::create_dir(&root).unwrap();
        fs::write(&file, "").unwrap();
        fs::write(root.join("node"), "").unwrap();
        set(&root, 0o2775);
        set(&file, 0o664);
        create_private(&root).unwrap();
        assert_eq!((mode(&root), mode(&file)), (0o2770, 0o660));
        for (mode, shared) in [
            (0o750, true),
            (0o2775, true),
            (0o755, false),
            (0o700, false),
        ] {
            assert_eq!(is_shared(mode), shared, "{mode:o}");
        }
    }

    #[test]
    fn a_directory_with_other_files_is_no_new_volume() {
        let directory = tempfile::tempdir().unwrap();
        let root = directory.path();
        for own in ["lost+found", ".snapshot", "cluster.tmp", "log"] {
            fs::create_dir(root.join(own)).unwrap();
        }
        create_private(root).unwrap();
        fs::write(root.join("letter.txt"), "").unwrap();
        let refused = create_private(root).unwrap_err().to_string();
        assert!(refused.contains("letter.txt"), "{refused}");
        // A volume opens with whatever is beside its files.
        fs::write(root.join("node"), "").unwrap();
        create_private(root).unwrap();
    }

    #[test]
    fn a_deleted_file_is_no_error() {
        let refused = revoke(Path::new("/nowhere/at/all"), OTHERS);
        assert_eq!(refused.count, 0);
    }
}
