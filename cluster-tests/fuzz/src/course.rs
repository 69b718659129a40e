//! One target in one process: input after input until the budget is spent, or one fails and ends the process.

use std::collections::HashSet;
use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;
use std::time::Duration;

use anyhow::Context as _;
use rand::SeedableRng;
use rand::rngs::StdRng;
use rustix::time::{ClockId, clock_gettime};

use crate::corpus::Corpus;
use crate::coverage::{self, Coverage};
use crate::memory::peak_of;
use crate::target::{Judge, Seen, Target};

/// How many inputs share one pass over all coverage counters, and one reading of the CPU time.
const BATCH_SIZE: usize = 100;

/// How many outcomes count as new. There is no end to them, because errors repeat parts of the input.
const OUTCOMES_MAX: usize = 4_096;

/// An input that takes this long does not come to an end.
const TIMEOUT: Duration = Duration::from_secs(60);

/// When a run ends.
#[derive(Debug, Clone, Copy)]
pub enum Budget {
    /// After this much CPU time of the process.
    Time(Duration),
    /// After this many mutated inputs.
    Inputs(usize),
}

/// Executes the inputs of a target, and tells which of them do something new.
struct Executor<'a> {
    target: &'a Target,
    judge: Judge,
    /// Holds the current input.
    file: File,
    coverage: Coverage<'static>,
    /// The feedback of an executable without instrumentation.
    outcomes: HashSet<(bool, u64)>,
    executions: Arc<AtomicUsize>,
    accepted: usize,
}

/// Tries inputs until the budget is spent and says how it went. Each is in the file while it is tried, after its length,
/// so that it is there whatever it does to the process: see [`last_input`].
///
/// # Panics
/// When an input fails.
pub fn run(
    target: &Target,
    mut corpus: Corpus,
    budget: Budget,
    seed: u64,
    file: &Path,
) -> anyhow::Result<()> {
    let mut executor = Executor {
        target,
        judge: (target.judge)(),
        file: File::create(file)?,
        coverage: Coverage::new(coverage::counters()),
        outcomes: HashSet::new(),
        executions: Arc::default(),
        accepted: 0,
    };
    abort_when_stuck(Arc::clone(&executor.executions));
    for input in corpus.seeds() {
        executor.select(vec![input.clone()])?;
        // A seed that is refused tests nothing.
        assert_eq!(
            executor.accepted,
            executor.executions(),
            "it must be accepted"
        );
    }
    for input in executor.select(corpus.saved()?)? {
        corpus.add(input)?;
    }
    let mut random = StdRng::seed_from_u64(seed);
    let mut mutated = 0;
    loop {
        let size = match budget {
            Budget::Time(time) if cpu_time()? < time => BATCH_SIZE,
            Budget::Inputs(inputs) if mutated < inputs => BATCH_SIZE.min(inputs - mutated),
            Budget::Time(_) | Budget::Inputs(_) => break,
        };
        mutated += size;
        let batch = (0..size).map(|_| corpus.mutation(&mut random, target.words));
        for input in executor.select(batch.collect())? {
            corpus.add(input)?;
        }
    }
    executor.report(corpus.size());
    Ok(())
}

impl Executor<'_> {
    /// Executes a batch, again while it reaches unwatched counters, and returns the inputs that did something new.
    fn select(&mut self, batch: Vec<Vec<u8>>) -> anyhow::Result<Vec<Vec<u8>>> {
        let mut novelties = vec![false; batch.len()];
        loop {
            for (input, is_new) in batch.iter().zip(&mut novelties) {
                *is_new |= self.execute(input)?;
            }
            if !self.coverage.watch_reached() {
                break;
            }
        }
        let selected = batch
            .into_iter()
            .zip(novelties)
            .filter(|(_, is_new)| *is_new);
        Ok(selected.map(|(input, _)| input).collect())
    }

    /// Whether the input has new coverage or, without instrumentation, a new outcome.
    fn execute(&mut self, input: &[u8]) -> anyhow::Result<bool> {
        self.executions.fetch_add(1, Ordering::Relaxed);
        let record = [&input.len().to_le_bytes()[..], input].concat();
        self.file.write_all_at(&record, 0)?;
        self.coverage.reset();
        let (seen, _) = attempt(self.target, &mut self.judge, input);
        self.accepted += usize::from(seen.accepted);
        if self.coverage.is_instrumented() {
            return Ok(self.coverage.collect());
        }
        Ok(self.outcomes.len() < OUTCOMES_MAX && self.outcomes.insert((seen.accepted, seen.kind)))
    }

    fn executions(&self) -> usize {
        self.executions.load(Ordering::Relaxed)
    }

    fn report(&self, corpus_size: usize) {
        let (name, executions, accepted) = (self.target.name, self.executions(), self.accepted);
        let coverage = if self.coverage.is_instrumented() {
            format!("{:>5} edges covered", self.coverage.edges())
        } else {
            "no coverage instrumentation".to_owned()
        };
        println!(
            "{name:24} {executions:>11} executions, {accepted:>10} accepted, corpus of {corpus_size:>5}, {coverage}"
        );
    }
}

fn cpu_time() -> anyhow::Result<Duration> {
    Ok(Duration::try_from(clock_gettime(ClockId::ProcessCPUTime))?)
}

/// Ends the process once the count has not changed for [`TIMEOUT`].
fn abort_when_stuck(started_inputs: Arc<AtomicUsize>) {
    thread::spawn(move || {
        loop {
            let before = started_inputs.load(Ordering::Relaxed);
            thread::sleep(TIMEOUT);
            if started_inputs.load(Ordering::Relaxed) == before {
                println!("an input does not come to an end");
                std::process::abort();
            }
        }
    });
}

/// The input that was tried last. Its length comes first in the file because cutting the file to it each
/// time would take longer than most inputs.
pub fn last_input(file: &Path) -> anyhow::Result<Vec<u8>> {
    let bytes = fs::read(file)?;
    let (length, rest) = bytes.split_first_chunk().context("no input was tried")?;
    Ok(rest[..usize::from_le_bytes(*length)].to_vec())
}

/// Tries one input: what the target saw, and the bytes of memory that it took.
///
/// # Panics
/// When the input fails.
pub fn attempt(target: &Target, judge: &mut Judge, input: &[u8]) -> (Seen, usize) {
    let (seen, bytes) = peak_of(|| judge(input));
    let (length, bound) = (input.len(), target.memory.of(input.len()));
    assert!(
        bytes <= bound,
        "{bytes} bytes of memory for {length} bytes, more than {bound}"
    );
    (seen, bytes)
}
