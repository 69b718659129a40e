//! Seeded randomness for tests, so that a failure can be replayed.
//!
//! `#[tokio::test(crate = "seeded")]` seeds tokio's `select!` and the thread's `fastrand` generator, from which our crates
//! draw their jitter. [`fill_bytes`] replaces a node's entropy. The seed is `HIKYAKU_SEED`, or 1. It is written to the test's
//! captured output, which a failure shows.
//!
//! A test with a paused clock then repeats exactly. With real time, threads or sockets, the operating system still decides
//! the order of events.

use std::cell::Cell;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::{env, thread};

pub use tokio::pin;

const SEED_VARIABLE: &str = "HIKYAKU_SEED";
const DEFAULT_SEED: u64 = 1;

thread_local! {
    static IS_SEEDED: Cell<bool> = const { Cell::new(false) };
}

/// The seed of this run.
pub fn seed() -> u64 {
    env::var(SEED_VARIABLE).map_or(DEFAULT_SEED, |text| {
        text.parse()
            .unwrap_or_else(|_| panic!("{SEED_VARIABLE}={text} is not an unsigned number"))
    })
}

/// Fills `bytes` from this thread's seeded generator.
pub fn fill_bytes(bytes: &mut [u8]) {
    seed_test_thread();
    fastrand::fill(bytes);
}

/// Seeds this thread's generator, unless that was done before.
#[expect(clippy::print_stdout, reason = "the test harness captures it")]
fn seed_test_thread() {
    if IS_SEEDED.get() {
        return;
    }
    let seed = seed();
    println!("to repeat this run, set {SEED_VARIABLE}={seed}");
    // The harness names the thread after its test. Tests that run side by side must not draw the same ids.
    let hasher = BuildHasherDefault::<DefaultHasher>::default();
    seed_thread(hasher.hash_one((seed, thread::current().name())));
}

fn seed_thread(seed: u64) {
    fastrand::seed(seed);
    IS_SEEDED.set(true);
}

/// Takes the place of `tokio::runtime` in the expansion of `#[tokio::test]`.
pub mod runtime {
    use std::sync::Mutex;

    use tokio::runtime::{self, RngSeed};

    /// Creates tokio's builders, seeded.
    pub struct Builder;

    impl Builder {
        /// A builder of a runtime on the test's own thread.
        pub fn new_current_thread() -> runtime::Builder {
            with_seed(runtime::Builder::new_current_thread())
        }

        /// A builder of a runtime with worker threads.
        pub fn new_multi_thread() -> runtime::Builder {
            with_seed(runtime::Builder::new_multi_thread())
        }
    }

    fn with_seed(mut builder: runtime::Builder) -> runtime::Builder {
        super::seed_test_thread();
        builder.rng_seed(RngSeed::from_bytes(&fastrand::u64(..).to_le_bytes()));
        let thread_seeds = Mutex::new(fastrand::Rng::with_seed(fastrand::u64(..)));
        builder.on_thread_start(move || {
            let mut thread_seeds = thread_seeds.lock().expect("drawing does not panic");
            super::seed_thread(thread_seeds.u64(..));
        });
        builder
    }
}

#[cfg(test)]
mod tests {
    use std::future::ready;

    use super::*;

    /// What a test of this name draws: from `select!`, as entropy, and on another thread of its runtime.
    fn draws_of(test: &str) -> (Vec<bool>, [u8; 16], u64) {
        let draw = async {
            let mut branches = Vec::new();
            for _ in 0..64 {
                branches.push(tokio::select! {
                    () = ready(()) => true,
                    () = ready(()) => false,
                });
            }
            let mut bytes = [0; 16];
            fill_bytes(&mut bytes);
            let on_other_thread = tokio::task::spawn_blocking(|| fastrand::u64(..));
            (branches, bytes, on_other_thread.await.unwrap())
        };
        let run = || {
            let runtime = runtime::Builder::new_current_thread().build();
            runtime.unwrap().block_on(draw)
        };
        let thread = thread::Builder::new().name(test.to_owned()).spawn(run);
        thread.unwrap().join().unwrap()
    }

    #[test]
    fn a_test_draws_the_same_in_every_run() {
        assert_eq!(draws_of("one"), draws_of("one"));
    }

    #[test]
    fn two_tests_draw_differently() {
        let (one, other) = (draws_of("one"), draws_of("other"));
        assert_ne!(one.0, other.0);
        assert_ne!(one.1, other.1);
        assert_ne!(one.2, other.2);
    }
}
