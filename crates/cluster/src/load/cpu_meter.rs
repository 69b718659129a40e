//! Measures this process's use of its CPUs. It takes a sample whenever it is asked, so it needs no task.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use hikyaku_proto::node::CpuUse;
use hikyaku_tasks::Mutex;
use tokio::time::Instant;

use crate::ports::Processor;

/// A measurement begins at the latest sample of at least this age. The metadata leader causes a sample every 5 s.
const WINDOW: Duration = Duration::from_secs(9);

/// The least time between two samples, and the shortest measurement.
const SAMPLE_INTERVAL: Duration = Duration::from_secs(1);

/// See the module.
pub struct CpuMeter {
    processor: Arc<dyn Processor>,
    /// The oldest first. Never empty.
    samples: Mutex<VecDeque<Sample>>,
}

#[derive(Clone, Copy)]
struct Sample {
    at: Instant,
    time_used: Duration,
}

impl Sample {
    fn of(processor: &dyn Processor) -> Self {
        Self {
            at: Instant::now(),
            time_used: processor.time_used(),
        }
    }
}

impl CpuMeter {
    /// Begins to measure.
    pub fn new(processor: Arc<dyn Processor>) -> Self {
        Self {
            samples: Mutex::new(VecDeque::from([Sample::of(&*processor)])),
            processor,
        }
    }

    /// The mean use over about the last ten seconds. `None` in the first second.
    pub fn recent_use(&self) -> Option<CpuUse> {
        let now = Sample::of(&*self.processor);
        let mut samples = self.samples.lock();
        while samples
            .get(1)
            .is_some_and(|next| next.at + WINDOW <= now.at)
        {
            samples.pop_front();
        }
        let first = *samples.front()?;
        if samples.back()?.at + SAMPLE_INTERVAL <= now.at {
            samples.push_back(now);
        }
        let elapsed = now.at - first.at;
        let used = now.time_used.saturating_sub(first.time_used);
        (elapsed >= SAMPLE_INTERVAL).then(|| CpuUse {
            used_millicores: millicores(used.div_duration_f64(elapsed)),
            limit_millicores: millicores(self.processor.cores()),
        })
    }
}

fn millicores(cores: f64) -> u64 {
    (cores * 1_000.0).round() as u64
}
