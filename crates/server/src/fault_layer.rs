//! Faults of the disk and the wall clock, for the nodes that `hikyaku chaos` starts. Other nodes use both directly.
//!
//! Each line of standard input replaces the current fault: `slow-disk MS`, `full-disk`, `clock-jump MS` or `none`. The
//! first operation that a fault changes is logged, as evidence for the report.

use hikyaku_cluster::Clock;
use hikyaku_storage::{Disk, DiskFile};
use hikyaku_tasks::Mutex;
use std::io::{self, IoSlice};
use std::sync::{Arc, MutexGuard, OnceLock};
use std::thread;
use std::time::Duration;
use tracing::warn;

/// Belongs to the process, like the standard input that controls it.
static SWITCH: OnceLock<Switch> = OnceLock::new();

/// Lets standard input inject faults into the node that this process starts next.
pub fn read_faults_from_stdin() {
    let switch = SWITCH.get_or_init(Switch::default);
    thread::spawn(move || {
        for line in io::stdin().lines().map_while(Result::ok) {
            match Fault::parse(&line) {
                Some(fault) => switch.set(fault),
                None => warn!(line, "ignoring an unknown fault"),
            }
        }
    });
}

pub(crate) fn wrap_disk(disk: Arc<dyn Disk>) -> Arc<dyn Disk> {
    match SWITCH.get() {
        Some(switch) => switch.wrap(disk),
        None => disk,
    }
}

pub(crate) fn wrap_clock(clock: Arc<dyn Clock>) -> Arc<dyn Clock> {
    match SWITCH.get() {
        Some(switch) => switch.wrap(clock),
        None => clock,
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Fault {
    #[default]
    None,
    /// Each flush takes this much longer.
    SlowDisk(Duration),
    /// No file can grow, as if another program took all space that becomes free.
    FullDisk,
    /// The offset of the wall clock, in ms.
    ClockJump(i64),
}

impl Fault {
    fn parse(line: &str) -> Option<Self> {
        Some(match line.split_once(' ').unwrap_or((line, "")) {
            ("none", "") => Self::None,
            ("slow-disk", ms) => Self::SlowDisk(Duration::from_millis(ms.parse().ok()?)),
            ("full-disk", "") => Self::FullDisk,
            ("clock-jump", ms) => Self::ClockJump(ms.parse().ok()?),
            _ => return None,
        })
    }
}

#[derive(Clone, Default)]
struct Switch(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    fault: Fault,
    is_logged: bool,
}

impl Switch {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock()
    }

    fn set(&self, fault: Fault) {
        *self.lock() = State {
            fault,
            is_logged: false,
        };
    }

    fn fault(&self) -> Fault {
        self.lock().fault
    }

    fn log_effect(&self) {
        let mut state = self.lock();
        if !std::mem::replace(&mut state.is_logged, true) {
            warn!(fault = ?state.fault, "an injected fault took effect");
        }
    }

    fn wrap<T: ?Sized>(&self, inner: Arc<T>) -> Arc<Faulty<T>> {
        let switch = self.clone();
        Arc::new(Faulty { inner, switch })
    }

    fn delay_flush(&self) {
        if let Fault::SlowDisk(delay) = self.fault() {
            self.log_effect();
            thread::sleep(delay);
        }
    }

    fn check_growth(&self, file: &dyn DiskFile, len: u64) -> io::Result<()> {
        if self.fault() == Fault::FullDisk && len > file.len()? {
            self.log_effect();
            return Err(io::ErrorKind::StorageFull.into());
        }
        Ok(())
    }
}

struct Faulty<T: ?Sized> {
    inner: Arc<T>,
    switch: Switch,
}

impl Clock for Faulty<dyn Clock> {
    fn elapsed(&self) -> Duration {
        self.inner.elapsed()
    }

    fn wall_ms(&self) -> u64 {
        let Fault::ClockJump(offset_ms) = self.switch.fault() else {
            return self.inner.wall_ms();
        };
        self.switch.log_effect();
        self.inner.wall_ms().saturating_add_signed(offset_ms)
    }
}

impl Disk for Faulty<dyn Disk> {
    fn create_dir(&self, path: &str) -> io::Result<()> {
        self.inner.create_dir(path)
    }

    fn create(&self, path: &str) -> io::Result<Arc<dyn DiskFile>> {
        let file = self.inner.create(path)?;
        Ok(self.switch.wrap(file))
    }

    fn open(&self, path: &str) -> io::Result<Arc<dyn DiskFile>> {
        let file = self.inner.open(path)?;
        Ok(self.switch.wrap(file))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.inner.rename(from, to)
    }

    fn remove(&self, path: &str) -> io::Result<()> {
        self.inner.remove(path)
    }

    fn remove_dir(&self, path: &str) -> io::Result<()> {
        self.inner.remove_dir(path)
    }

    fn list(&self, dir: &str) -> io::Result<Vec<String>> {
        self.inner.list(dir)
    }

    fn sync_dir(&self, dir: &str) -> io::Result<()> {
        self.switch.delay_flush();
        self.inner.sync_dir(dir)
    }

    fn free_bytes(&self) -> io::Result<u64> {
        if self.switch.fault() == Fault::FullDisk {
            self.switch.log_effect();
            return Ok(0);
        }
        self.inner.free_bytes()
    }

    fn abort(&self, reason: &str) {
        self.inner.abort(reason);
    }
}

impl DiskFile for Faulty<dyn DiskFile> {
    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
        self.inner.read_at(buffer, offset)
    }

    fn write_vectored_at(&self, slices: &[IoSlice<'_>], offset: u64) -> io::Result<usize> {
        let bytes: u64 = slices.iter().map(|slice| slice.len() as u64).sum();
        self.switch.check_growth(&*self.inner, offset + bytes)?;
        self.inner.write_vectored_at(slices, offset)
    }

    fn sync_data(&self) -> io::Result<()> {
        self.switch.delay_flush();
        self.inner.sync_data()
    }

    fn allocate(&self, len: u64) -> io::Result<()> {
        self.switch.check_growth(&*self.inner, len)?;
        self.inner.allocate(len)
    }

    fn truncate(&self, len: u64) -> io::Result<()> {
        self.inner.truncate(len)
    }

    fn len(&self) -> io::Result<u64> {
        self.inner.len()
    }

    fn is_copy_on_write(&self) -> io::Result<bool> {
        self.inner.is_copy_on_write()
    }

    fn is_unlinked(&self) -> bool {
        self.inner.is_unlinked()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use hikyaku_storage::{SimDisk, is_full};

    #[test]
    fn a_full_disk_allows_only_overwrites() {
        let switch = Switch::default();
        let disk = switch.wrap::<dyn Disk>(Arc::new(SimDisk::new(1)));
        let file = disk.create("file").unwrap();
        let write_at = |offset| file.write_vectored_at(&[IoSlice::new(b"ab")], offset);
        file.allocate(4).unwrap();
        switch.set(Fault::FullDisk);
        assert_eq!((write_at(2).unwrap(), switch.lock().is_logged), (2, false));
        assert!(is_full(&write_at(3).unwrap_err()) && is_full(&file.allocate(5).unwrap_err()));
        assert_eq!(disk.free_bytes().unwrap(), 0);
        switch.set(Fault::None);
        assert_eq!(write_at(3).unwrap(), 2);
    }
}
