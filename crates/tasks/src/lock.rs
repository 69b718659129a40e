//! The blocking locks of the server.
//!
//! A panic under a lock *poisons* the lock, and may leave its value half changed. A restarted task would find the same
//! value, so the next use of a poisoned lock stops the process, and other nodes take over.
//!
//! A value that is valid after any panic, such as a cache, opts out through the methods that ignore poison.

use std::panic::Location;
use std::sync::{self, LockResult, MutexGuard, PoisonError, RwLockReadGuard, RwLockWriteGuard};

/// The exit code of a server that has failed.
const EXIT_FAILURE: i32 = 1;

/// A [`std::sync::Mutex`] whose poison stops the process.
#[derive(Debug, Default)]
pub struct Mutex<T>(sync::Mutex<T>);

impl<T> Mutex<T> {
    /// Creates an unlocked mutex.
    pub const fn new(value: T) -> Self {
        Self(sync::Mutex::new(value))
    }

    /// Waits for the lock. Stops the process if the lock is poisoned.
    #[track_caller]
    pub fn lock(&self) -> MutexGuard<'_, T> {
        unwrap_or_stop(self.0.lock())
    }

    /// Waits for the lock of a value that is valid after any panic.
    pub fn lock_ignoring_poison(&self) -> MutexGuard<'_, T> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the value. Stops the process if the lock is poisoned.
    #[track_caller]
    pub fn into_inner(self) -> T {
        unwrap_or_stop(self.0.into_inner())
    }

    /// Whether a thread holds the lock. For tests.
    pub fn is_locked(&self) -> bool {
        matches!(self.0.try_lock(), Err(sync::TryLockError::WouldBlock))
    }
}

/// A [`std::sync::RwLock`] whose poison stops the process. Only the panic of a writer poisons the lock.
#[derive(Debug, Default)]
pub struct RwLock<T>(sync::RwLock<T>);

impl<T> RwLock<T> {
    /// Creates an unlocked lock.
    pub const fn new(value: T) -> Self {
        Self(sync::RwLock::new(value))
    }

    /// Waits for shared access. Stops the process if the lock is poisoned.
    #[track_caller]
    pub fn read(&self) -> RwLockReadGuard<'_, T> {
        unwrap_or_stop(self.0.read())
    }

    /// Waits for exclusive access. Stops the process if the lock is poisoned.
    #[track_caller]
    pub fn write(&self) -> RwLockWriteGuard<'_, T> {
        unwrap_or_stop(self.0.write())
    }

    /// Waits for shared access to a value that is valid after any panic.
    pub fn read_ignoring_poison(&self) -> RwLockReadGuard<'_, T> {
        self.0.read().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits for exclusive access to a value that is valid after any panic.
    pub fn write_ignoring_poison(&self) -> RwLockWriteGuard<'_, T> {
        self.0.write().unwrap_or_else(PoisonError::into_inner)
    }
}

// Development builds would otherwise pay a call for each lock.
#[inline(always)]
#[track_caller]
fn unwrap_or_stop<T>(locked: LockResult<T>) -> T {
    match locked {
        Ok(value) => value,
        Err(_) => stop(Location::caller()),
    }
}

/// Exits without unwinding, because destructors take locks too.
#[cold]
fn stop(location: &Location<'_>) -> ! {
    tracing::error!(%location, "an earlier panic poisoned a lock; exiting");
    std::process::exit(EXIT_FAILURE)
}

#[cfg(test)]
mod tests {
    use std::panic::{UnwindSafe, catch_unwind};
    use std::process::Command;

    use super::*;

    /// Tells the child process which method to call.
    const METHOD_VARIABLE: &str = "POISONED_LOCK_METHOD";

    fn panic_while_holding<Guard>(lock: impl FnOnce() -> Guard + UnwindSafe) {
        let outcome = catch_unwind(|| {
            let _guard = lock();
            panic!("injected");
        });
        assert!(outcome.is_err());
    }

    fn poisoned_locks() -> (Mutex<u8>, RwLock<u8>) {
        let mutex = Mutex::new(7);
        let rw_lock = RwLock::new(7);
        panic_while_holding(|| mutex.lock());
        panic_while_holding(|| rw_lock.write());
        (mutex, rw_lock)
    }

    #[test]
    fn a_poisoned_lock_stops_the_process() {
        if let Ok(method) = std::env::var(METHOD_VARIABLE) {
            let (mutex, rw_lock) = poisoned_locks();
            // A supervisor would catch a panic in the same way.
            drop(catch_unwind(|| match method.as_str() {
                "lock" => *mutex.lock(),
                "read" => *rw_lock.read(),
                _ => *rw_lock.write(),
            }));
            return;
        }
        for method in ["lock", "read", "write"] {
            let child = Command::new(std::env::current_exe().unwrap())
                .arg("a_poisoned_lock_stops_the_process")
                .env(METHOD_VARIABLE, method)
                .output()
                .unwrap();
            assert_eq!(child.status.code(), Some(EXIT_FAILURE), "{method}");
        }
    }

    #[test]
    fn a_cache_can_ignore_poison() {
        let (mutex, rw_lock) = poisoned_locks();
        assert_eq!(*mutex.lock_ignoring_poison(), 7);
        assert_eq!(*rw_lock.read_ignoring_poison(), 7);
        assert_eq!(*rw_lock.write_ignoring_poison(), 7);
    }
}
