//! The data directory of a development server.

use anyhow::Context;
use std::io::{Write, stderr};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::{env, fs, process};

/// `$XDG_DATA_HOME/hikyaku/dev` or its default; without a home directory, one in the current directory.
pub fn default_data_dir() -> PathBuf {
    let absolute = |path: PathBuf| path.is_absolute().then_some(path);
    let data_home = env::var_os("XDG_DATA_HOME")
        .map(PathBuf::from)
        .and_then(absolute);
    let home = || {
        env::home_dir()
            .and_then(absolute)
            .map(|home| home.join(".local/share"))
    };
    match data_home.or_else(home) {
        Some(directory) => directory.join("hikyaku/dev"),
        None => PathBuf::from("hikyaku-dev"),
    }
}

/// A directory of this process, which is removed on drop. A killed process leaves it behind.
pub struct Temporary {
    pub path: PathBuf,
}

impl Temporary {
    pub fn create() -> anyhow::Result<Self> {
        // Process ids repeat, in containers and after a killed server.
        let name = format!("hikyaku-dev-{}-{:08x}", process::id(), fastrand::u32(..));
        let path = env::temp_dir().join(name);
        create_private(&path).with_context(|| format!("cannot create {}", path.display()))?;
        Ok(Self { path })
    }
}

/// Creates a directory that only this user can read. Fails if it exists: another user may have created it.
fn create_private(path: &Path) -> std::io::Result<()> {
    fs::DirBuilder::new().mode(0o700).create(path)
}

impl Drop for Temporary {
    fn drop(&mut self) {
        if let Err(error) = fs::remove_dir_all(&self.path) {
            // The process is ending, so the error can only be printed.
            let _ = writeln!(stderr(), "cannot remove {}: {error}", self.path.display());
        }
    }
}
