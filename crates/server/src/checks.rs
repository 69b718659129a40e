//! Checks what a configuration names before a node starts with it: files and the volume. Changes nothing.

use crate::config::Config;
use crate::credentials::access_keys::AccessFiles;
use crate::credentials::operator_token;
use crate::credentials::sealing_keys::SealingFile;
use crate::credentials::tls::{Certificate, PeerCredentials};
use crate::credentials::transit::Transit;
use crate::error::RunError;
use crate::volume::permissions;
use hikyaku_cluster::{Clock, SystemClock};
use rustix::fs::{Access, access, statvfs};
use std::io;
use std::path::Path;
use std::sync::Arc;

/// Checks the files of certificates, keys, tokens and policies. Certificates have to be valid now.
///
/// # Errors
/// For the first one that a node could not use.
pub fn check_files(config: &Config) -> Result<(), RunError> {
    let clock: Arc<dyn Clock> = Arc::new(SystemClock::new());
    let sealing = config.auth.sealing_key_file.as_deref();
    let sealing = sealing.map(SealingFile::open).transpose()?;
    let access = AccessFiles {
        config: Arc::new(config.clone()),
        sealing: sealing.as_ref().map(SealingFile::keys),
        clock: Arc::clone(&clock),
    };
    access.read()?;
    Transit::open(&config.encryption.transit)?;
    if let Some(files) = config.tls.files() {
        Certificate::of_clients_port(files, Arc::clone(&clock))?.check_valid_now()?;
    }
    if let Some(files) = config.admin.files() {
        Certificate::of_admin_port(files, Arc::clone(&clock))?.check_valid_now()?;
    }
    if let (Some(files), Some(name)) = (config.cluster.tls.files(), &config.cluster.tls.name) {
        let names = [Some(name.clone()), config.certificate_name()];
        PeerCredentials::open(files, names.into_iter().flatten().collect(), clock)?;
    }
    let (admin, metrics) = (&config.admin.token_file, &config.admin.metrics_token_file);
    for token in admin.iter().chain(metrics) {
        operator_token::read(token)?;
    }
    Ok(())
}

/// Checks that this user can write the volume, or create it, and that its disk has space for new messages.
///
/// # Errors
/// When a node could not start with it, or would refuse messages.
pub fn check_volume(config: &Config) -> Result<(), RunError> {
    let path = &config.data_dir;
    let checked = check_directory(path, config.storage.min_free_bytes);
    checked.map_err(|source| RunError::Volume {
        path: path.clone(),
        source,
    })
}

fn check_directory(path: &Path, min_free_bytes: u64) -> io::Result<()> {
    // A directory that is not there yet is created in the nearest one that is.
    let present = path.ancestors().find(|it| it.exists());
    let present = present.unwrap_or(Path::new("."));
    if !present.is_dir() {
        let text = format!("{} is not a directory", present.display());
        return Err(io::Error::new(io::ErrorKind::NotADirectory, text));
    }
    access(present, Access::WRITE_OK | Access::EXEC_OK).map_err(|_| {
        let text = format!(
            "the current user has no write permission for {}",
            present.display()
        );
        io::Error::new(io::ErrorKind::PermissionDenied, text)
    })?;
    if present == path {
        permissions::check_is_volume(path)?;
    }
    let space = statvfs(present)?;
    let free_bytes = space.f_bavail.saturating_mul(space.f_frsize);
    if free_bytes < min_free_bytes {
        let text = format!(
            "its disk has {free_bytes} bytes free, less than storage.min_free_bytes ({min_free_bytes})"
        );
        return Err(io::Error::new(io::ErrorKind::StorageFull, text));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::check_directory;

    #[test]
    fn a_volume_is_new_or_has_its_own_files() {
        let folder = tempfile::tempdir().unwrap();
        let (path, volume) = (folder.path(), folder.path().join("below/volume"));
        assert!(check_directory(path, 0).is_ok());
        assert!(check_directory(&volume, 0).is_ok());
        assert!(!volume.exists(), "nothing was created");
        std::fs::write(path.join("letter.txt"), "").unwrap();
        let error = check_directory(path, 0).unwrap_err().to_string();
        assert!(error.contains("\"letter.txt\""), "{error}");
        let error = check_directory(&path.join("letter.txt/volume"), 0).unwrap_err();
        assert!(error.to_string().ends_with("is not a directory"), "{error}");
    }

    #[test]
    fn a_full_disk_is_no_place_for_messages() {
        let folder = tempfile::tempdir().unwrap();
        let error = check_directory(folder.path(), u64::MAX).unwrap_err();
        assert!(error.to_string().contains("bytes free"), "{error}");
    }
}
