//! A real file system on a loop device. Needs root.

use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context, ensure};
use tempfile::TempDir;

/// `EXT4_IOC_SHUTDOWN`, with the flag that says: do not write the journal.
const SHUT_DOWN: &str = "import fcntl, os, struct, sys
folder = os.open(sys.argv[1], os.O_RDONLY)
fcntl.ioctl(folder, 0x8004587D, struct.pack('I', 2))";

/// A file system that can lose its power. Unmounted with this value.
pub struct Volume {
    folder: TempDir,
}

impl Volume {
    pub fn new(file_system: &str, bytes: u64) -> anyhow::Result<Self> {
        let folder = tempfile::tempdir()?;
        let volume = Self { folder };
        std::fs::File::create(volume.image())?.set_len(bytes)?;
        std::fs::create_dir(volume.mounted())?;
        run(Command::new(format!("mkfs.{file_system}"))
            .arg("-q")
            .arg(volume.image()))?;
        volume.mount()?;
        Ok(volume)
    }

    fn image(&self) -> PathBuf {
        self.folder.path().join("image")
    }

    pub fn mounted(&self) -> PathBuf {
        self.folder.path().join("mounted")
    }

    pub fn mount(&self) -> anyhow::Result<()> {
        let mut mount = Command::new("mount");
        run(mount
            .args(["-o", "loop"])
            .arg(self.image())
            .arg(self.mounted()))
    }

    pub fn unmount(&self) -> anyhow::Result<()> {
        run(Command::new("umount").arg(self.mounted()))
    }

    pub fn shut_down(&self) -> anyhow::Result<()> {
        run(Command::new("python3")
            .args(["-c", SHUT_DOWN])
            .arg(self.mounted()))
    }
}

impl Drop for Volume {
    fn drop(&mut self) {
        let _ = self.unmount();
    }
}

fn run(command: &mut Command) -> anyhow::Result<()> {
    let status = command.status().with_context(|| format!("{command:?}"))?;
    ensure!(status.success(), "{command:?} ended with {status}");
    Ok(())
}
