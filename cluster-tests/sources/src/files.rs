//! Finds the files of the repository.

use std::fs;
use std::path::{Path, PathBuf};

/// The top directory of the repository.
pub fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .ancestors()
        .nth(2)
        .expect("the package is two levels below the root")
        .into()
}

/// Calls `visit` with each of our own files: neither built nor git's.
pub fn walk(folder: &Path, visit: &mut impl FnMut(&Path)) {
    for entry in fs::read_dir(folder).expect("our folders can be read") {
        let path = entry.expect("our folders can be read").path();
        let name = path
            .file_name()
            .and_then(|n| n.to_str())
            .unwrap_or_default();
        let is_cache = || name == "target" || path.join("CACHEDIR.TAG").exists();
        if path.is_dir() && !is_cache() && name != ".git" {
            walk(&path, visit);
        } else if path.is_file() {
            visit(&path);
        }
    }
}
