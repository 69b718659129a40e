//! Edge coverage from LLVM's SanitizerCoverage, which counts the hits of each edge in one byte.
//!
//! As in AFL, an execution has new coverage if it puts an edge's count into a bucket that the edge never had. The
//! counters belong to the process, so a process runs one target.
//!
//! A target reaches few of the executable's counters, and a scan of all would take longer than most inputs. So an
//! execution resets and scans only the *watched* ones. After a batch, [`Coverage::watch_reached`] looks at the others;
//! if it finds any, the caller repeats the batch to learn which input reached them.

#![expect(
    unsafe_code,
    reason = "the instrumentation hands over its counters through a C function"
)]

use std::slice;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU8, AtomicU64, Ordering};

static COUNTERS: OnceLock<&'static [AtomicU64]> = OnceLock::new();

/// What the executions so far have covered. Counters are handled in words of eight.
pub struct Coverage<'a> {
    /// Each word with the buckets that its counters have had, as one bit per bucket in the counter's byte.
    watched: Vec<(&'a AtomicU64, u64)>,
    unwatched: Vec<&'a AtomicU64>,
}

impl<'a> Coverage<'a> {
    /// Zeroes the counters, and watches none of them.
    pub fn new(counters: &'a [AtomicU64]) -> Self {
        for word in counters {
            word.store(0, Ordering::Relaxed);
        }
        Self {
            watched: Vec::new(),
            unwatched: counters.iter().collect(),
        }
    }

    /// Whether there are counters.
    pub fn is_instrumented(&self) -> bool {
        !self.watched.is_empty() || !self.unwatched.is_empty()
    }

    /// Zeroes the watched counters before an execution.
    pub fn reset(&self) {
        for (word, _) in &self.watched {
            word.store(0, Ordering::Relaxed);
        }
    }

    /// Records the watched counters after an execution; whether they show new coverage.
    pub fn collect(&mut self) -> bool {
        let mut new_buckets = 0;
        for (word, seen) in &mut self.watched {
            let counts = word.load(Ordering::Relaxed);
            if counts != 0 {
                let buckets = u64::from_ne_bytes(counts.to_ne_bytes().map(bucket));
                new_buckets |= buckets & !*seen;
                *seen |= buckets;
            }
        }
        new_buckets != 0
    }

    /// Starts to watch the other counters that have been hit; whether there were any.
    pub fn watch_reached(&mut self) -> bool {
        let before = self.watched.len();
        let reached = self
            .unwatched
            .extract_if(.., |word| word.load(Ordering::Relaxed) != 0);
        self.watched.extend(reached.map(|word| (word, 0)));
        self.watched.len() > before
    }

    /// The number of edges that executions have hit.
    pub fn edges(&self) -> usize {
        let edges = self.watched.iter().flat_map(|(_, seen)| seen.to_ne_bytes());
        edges.filter(|buckets| *buckets != 0).count()
    }
}

/// The highest bit of a count: 1, 2 to 3, 4 to 7 and so on are a bucket each.
fn bucket(count: u8) -> u8 {
    0x80_u8.unbounded_shr(count.leading_zeros())
}

/// The counters of this executable; none if it has no instrumentation.
pub fn counters() -> &'static [AtomicU64] {
    COUNTERS.get().copied().unwrap_or_default()
}

/// Instrumented code calls this before `main`, each time with the bounds of the one section that has all counters.
#[unsafe(no_mangle)]
unsafe extern "C" fn __sanitizer_cov_8bit_counters_init(
    start: *const AtomicU8,
    end: *const AtomicU8,
) {
    // SAFETY: the section is writable and lives as long as the process, and any eight bytes are a valid `AtomicU64`.
    // The alignment leaves out at most seven counters at each end.
    let (_, words, _) =
        unsafe { slice::from_raw_parts(start, end.addr() - start.addr()).align_to::<AtomicU64>() };
    COUNTERS.get_or_init(|| words);
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU64, Ordering};

    use super::Coverage;

    /// Hits each edge so many times, as instrumented code would; whether that is new coverage.
    fn execute(coverage: &mut Coverage<'_>, counters: &[AtomicU64], hits: &[(usize, u8)]) -> bool {
        coverage.reset();
        for &(edge, count) in hits {
            counters[edge / 8].fetch_add(u64::from(count) << (edge % 8 * 8), Ordering::Relaxed);
        }
        coverage.collect()
    }

    #[test]
    fn an_edge_is_new_once_in_each_bucket() {
        let counters = [AtomicU64::new(0)];
        let mut coverage = Coverage::new(&counters);
        execute(&mut coverage, &counters, &[(3, 1)]);
        assert!(coverage.watch_reached());
        let new_counts: Vec<u8> = (0..=u8::MAX)
            .filter(|&count| execute(&mut coverage, &counters, &[(3, count)]))
            .collect();
        assert_eq!(new_counts, [1, 2, 4, 8, 16, 32, 64, 128]);
        assert!(execute(&mut coverage, &counters, &[(3, 1), (4, 1)]));
        assert_eq!(coverage.edges(), 2);
    }

    #[test]
    fn repeating_a_batch_finds_the_input_that_reached_an_unwatched_edge() {
        // The last word was hit before the first execution.
        let counters = [0, 0, 1].map(AtomicU64::new);
        let mut coverage = Coverage::new(&counters);
        assert!(!coverage.watch_reached());
        let batch = [(0, 1), (0, 1), (9, 1), (0, 1)];
        let novelties = batch.map(|hit| execute(&mut coverage, &counters, &[hit]));
        assert_eq!(novelties, [false; 4]);
        assert!(coverage.watch_reached());
        let novelties = batch.map(|hit| execute(&mut coverage, &counters, &[hit]));
        assert_eq!(novelties, [true, false, true, false]);
        assert!(!coverage.watch_reached());
        assert_eq!(coverage.edges(), 2);
    }
}
