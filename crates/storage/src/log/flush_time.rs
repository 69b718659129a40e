//! Estimates how long the disk takes for a flush, apart from the time that load adds. It has no clock and does no I/O.
//!
//! Any flush can lower the estimate. Only a period of mostly small flushes can raise the estimate, because large flushes
//! also slow the small flushes between them.

use std::time::Duration;

use tokio::time::Instant;

/// How often the estimate may rise.
const PERIOD: Duration = Duration::from_secs(1);

/// A disk with 125 MB/s writes so many bytes in 2 ms.
const SMALL_FLUSH_BYTES: u64 = 256 << 10;

/// The shortest duration among recent flushes.
#[derive(Default)]
pub(crate) struct FlushTime {
    estimate: Option<Duration>,
    period: Option<Period>,
}

struct Period {
    began_at: Instant,
    least: Duration,
    flushes: u64,
    small_flushes: u64,
}

impl FlushTime {
    /// `None` before the first period of mostly small flushes has ended.
    pub(crate) fn estimate(&self) -> Option<Duration> {
        self.estimate
    }

    /// Records a flush that has just completed.
    pub(crate) fn record(&mut self, bytes: u64, duration: Duration, now: Instant) {
        self.estimate = self.estimate.map(|estimate| estimate.min(duration));
        let period = self.period.get_or_insert(Period {
            began_at: now,
            least: duration,
            flushes: 0,
            small_flushes: 0,
        });
        period.least = period.least.min(duration);
        period.flushes += 1;
        period.small_flushes += u64::from(bytes <= SMALL_FLUSH_BYTES);
        if now < period.began_at + PERIOD {
            return;
        }
        if 2 * period.small_flushes > period.flushes {
            self.estimate = Some(period.least);
        }
        self.period = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SMALL: u64 = SMALL_FLUSH_BYTES;
    const LARGE: u64 = SMALL_FLUSH_BYTES + 1;

    #[test]
    fn the_estimate_follows_the_disk_but_not_the_load() {
        let mut flush_time = FlushTime::default();
        let mut now = Instant::now();
        for (sizes, duration_ms, expected_ms) in [
            ([SMALL, SMALL, SMALL], 10, 10),
            ([LARGE, LARGE, SMALL], 50, 10),
            ([SMALL, SMALL, LARGE], 50, 50),
            ([LARGE, LARGE, LARGE], 20, 20),
        ] {
            let duration = Duration::from_millis(duration_ms);
            for bytes in sizes.repeat(50) {
                now += duration;
                flush_time.record(bytes, duration, now);
            }
            let expected = Duration::from_millis(expected_ms);
            assert_eq!(flush_time.estimate(), Some(expected), "{sizes:?}");
        }
    }
}
