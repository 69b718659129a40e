//! The secrets that a development server generates. Their files are hidden, because a new volume must have no others.

use anyhow::{Context, ensure};
use hikyaku_server::Config;
use std::fs;
use std::io::{Read, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::Path;

pub const ANY_CREDENTIALS: &str = "auth.accept_any_credentials";

const SEALING_KEY_FILE: &str = ".sealing-key";
const SEALING_KEY_BYTES: usize = 64;

const ADMIN_TOKEN_FILE: &str = ".admin-token";
const ADMIN_TOKEN_BYTES: usize = 20;

/// Gives the server a sealing key, which is generated on the first start.
pub fn enable_stored_keys(config: &mut Config) -> anyhow::Result<()> {
    ensure!(
        !config.auth.accept_any_credentials,
        "--multi-tenant cannot be combined with {ANY_CREDENTIALS}"
    );
    if config.auth.sealing_key_file.is_some() {
        return Ok(());
    }
    let path = config.data_dir.join(SEALING_KEY_FILE);
    ensure_generated(&config.data_dir, &path, SEALING_KEY_BYTES)?;
    config.auth.sealing_key_file = Some(path);
    Ok(())
}

/// Gives the admin port a token, which is generated on the first start. Returns it, unless it is the user's own.
pub fn require_admin_token(config: &mut Config) -> anyhow::Result<Option<String>> {
    let generated = config.data_dir.join(ADMIN_TOKEN_FILE);
    let path = config
        .admin
        .token_file
        .get_or_insert_with(|| generated.clone());
    if *path != generated {
        return Ok(None);
    }
    ensure_generated(&config.data_dir, path, ADMIN_TOKEN_BYTES)?;
    let token =
        fs::read_to_string(&path).with_context(|| format!("cannot read {}", path.display()))?;
    Ok(Some(token))
}

fn ensure_generated(directory: &Path, path: &Path, bytes: usize) -> anyhow::Result<()> {
    if path.exists() {
        return Ok(());
    }
    generate(directory, path, bytes).with_context(|| format!("cannot create {}", path.display()))
}

/// Writes random bytes as hexadecimal digits.
fn generate(directory: &Path, path: &Path, bytes: usize) -> std::io::Result<()> {
    let mut key = vec![0; bytes];
    fs::File::open("/dev/urandom")?.read_exact(&mut key)?;
    let digits: String = key.iter().map(|byte| format!("{byte:02x}")).collect();
    fs::DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(directory)?;
    let mut file = fs::File::options()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(path)?;
    file.write_all(digits.as_bytes())?;
    file.sync_all()
}
