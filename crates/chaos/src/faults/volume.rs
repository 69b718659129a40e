//! An ext4 file system on a loop device, whose power can be cut.
//!
//! It is mounted only in the mount namespace of a shell, which exits when its standard input closes. So the kernel releases
//! the mount and the loop device however the command ends. Other processes reach the files through `/proc`.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, ensure};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::process::{Child, Command};
use tokio::time::timeout;

use super::process::{self, tail};

/// Prints a line after each mount, and cuts the power for each line that it reads. The ioctl is `EXT4_IOC_SHUTDOWN` with
/// `EXT4_GOING_FLAGS_NOLOGFLUSH`, which Rust cannot call without `unsafe`. It must never reach the host's file system.
const SCRIPT: &str = r#"set -e
PATH=$PATH:/usr/sbin:/sbin
mkfs.ext4 -q -T largefile -E lazy_journal_init=1 image >&2
mkdir root
while mount -o loop,discard,noinit_itable,commit=600 image root; do
    echo
    read -r _
    perl -e 'open(my $root, "<", "root") or die "cannot open the volume: $!\n";
        (stat $root)[0] != (stat ".")[0] or die "the volume is not mounted\n";
        ioctl($root, 0x8004587D, my $flags = pack("I", 2)) or die "cannot shut the volume down: $!\n"'
    umount root
done"#;

/// The image is sparse.
const BYTES_PER_NODE: u64 = 16 << 30;

/// How long a mount or a copy may take.
const STEP_LIMIT: Duration = Duration::from_mins(2);

/// The name and the content of a file that is never flushed.
const CANARY: &str = "canary";

pub struct Volume {
    shell: Child,
    /// A symbolic link to the root of the file system.
    link: PathBuf,
    is_mounted: bool,
    cuts: u64,
    directory: TempDir,
}

/// Cuts the power of an empty volume.
///
/// # Errors
/// If that is impossible on this machine or for this user.
pub async fn probe_power_cut() -> anyhow::Result<()> {
    let directory = tempfile::tempdir()?;
    let cut = async {
        let mut volume = Volume::create(&directory.path().join("volume"), 1).await?;
        volume.cut_power().await
    };
    cut.await
        .context("power-cut needs Linux, root, a loop device, unshare, mkfs.ext4 and perl")
}

impl Volume {
    /// Creates a file system that is reachable at `link`.
    pub async fn create(link: &Path, nodes: usize) -> anyhow::Result<Self> {
        let directory = TempDir::with_prefix("hikyaku-chaos-volume-")?;
        File::create(directory.path().join("image"))?.set_len(BYTES_PER_NODE * nodes as u64)?;
        let shell = Command::new("unshare")
            .args(["--mount", "--propagation", "slave", "sh", "-c", SCRIPT])
            .current_dir(&directory)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(File::create(directory.path().join("errors"))?)
            .process_group(0)
            .spawn()
            .context("cannot run unshare")?;
        let pid = shell.id().context("unshare has exited")?;
        std::os::unix::fs::symlink(format!("/proc/{pid}/cwd/root"), link)?;
        let mut volume = Self {
            shell,
            link: link.to_owned(),
            is_mounted: false,
            cuts: 0,
            directory,
        };
        volume.wait_until_mounted().await?;
        Ok(volume)
    }

    /// Drops all unflushed data and mounts the file system again. No process may have a file open in it.
    pub async fn cut_power(&mut self) -> anyhow::Result<()> {
        self.cuts += 1;
        fs::write(self.canary(), CANARY)?;
        let input = self.shell.stdin.as_mut().expect("it is piped");
        input.write_all(b"\n").await?;
        self.is_mounted = false;
        self.wait_until_mounted().await
    }

    /// Also completes a power cut that was cancelled.
    pub async fn wait_until_mounted(&mut self) -> anyhow::Result<()> {
        if !self.is_mounted {
            let output = self.shell.stdout.as_mut().expect("it is piped");
            let line = timeout(STEP_LIMIT, output.read_u8()).await;
            self.is_mounted = line.context("cannot mount the volume")?.is_ok();
            let errors = fs::read_to_string(self.directory.path().join("errors"))?;
            ensure!(self.is_mounted, "{}", tail(&errors));
        }
        Ok(())
    }

    /// Whether the last power cut dropped the write that preceded it.
    pub fn has_lost_canary(&self) -> anyhow::Result<bool> {
        Ok(!self.canary().try_exists()? || fs::read(self.canary())? != CANARY.as_bytes())
    }

    /// A new file for each cut, because ext4 flushes one that is overwritten.
    fn canary(&self) -> PathBuf {
        self.link.join(format!("{CANARY}-{}", self.cuts))
    }

    /// Replaces the link with a copy of the files.
    pub async fn keep(self) -> anyhow::Result<()> {
        let root = fs::read_link(&self.link)?;
        fs::remove_file(&self.link)?;
        let mut copy = Command::new("cp");
        copy.arg("-a").args([&root, &self.link]);
        process::run(&mut copy, "", STEP_LIMIT)
            .await?
            .success()
            .map(drop)
    }
}
