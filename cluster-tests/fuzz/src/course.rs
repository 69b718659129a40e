//! One target in one process: input after input until the budget is spent, or one fails and ends the process.

use std::collections::HashSet;
use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::Context as _;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};

use crate::memory::peak_of;
use crate::mutate::mutate;
use crate::target::{Judge, Seen, Target};

/// How many inputs are kept to be mutated further: the target's own, and those with a new outcome.
const MOST_KEPT: usize = 4_096;

/// An input that takes this long does not come to an end.
const TIMEOUT: Duration = Duration::from_secs(60);

/// When a run ends.
#[derive(Debug, Clone, Copy)]
pub enum Budget {
    /// After this time.
    Time(Duration),
    /// After this many mutated inputs.
    Inputs(usize),
}

/// Tries inputs until the budget is spent and says how it went. Each is in the file while it is tried, after its length,
/// so that it is there whatever it does to the process: see [`last_input`].
///
/// # Panics
/// When an input fails.
pub fn run(target: &Target, budget: Budget, seed: u64, file: &Path) -> anyhow::Result<()> {
    let file = File::create(file)?;
    let started_inputs = Arc::new(AtomicUsize::new(0));
    abort_when_stuck(Arc::clone(&started_inputs));
    let mut judge = (target.judge)();
    let mut random = StdRng::seed_from_u64(seed);
    let mut kept = (target.seeds)();
    let seeds = kept.len();
    let (mut kinds, mut accepted) = (HashSet::new(), 0);
    let start = Instant::now();
    for executions in 0.. {
        started_inputs.fetch_add(1, Ordering::Relaxed);
        let is_spent = match budget {
            Budget::Time(time) => start.elapsed() >= time,
            Budget::Inputs(inputs) => executions >= seeds + inputs,
        };
        if executions >= seeds && is_spent {
            let (name, kinds) = (target.name, kinds.len());
            println!(
                "{name:20} {executions:>11} executions, {accepted:>10} accepted, {seeds:>3} seeds, \
                 {kinds:>5} kinds of outcome"
            );
            break;
        }
        let is_seed = executions < seeds;
        let input = if is_seed {
            kept[executions].clone()
        } else {
            next(&mut random, &kept, seeds, target.words)
        };
        file.write_all_at(&[&input.len().to_le_bytes(), &*input].concat(), 0)?;
        let (seen, _) = attempt(target, &mut judge, &input);
        // A seed that is refused tests nothing.
        assert!(seen.accepted || !is_seed, "it must be accepted");
        accepted += u64::from(seen.accepted);
        if kinds.insert((seen.accepted, seen.kind)) && !is_seed && kept.len() < MOST_KEPT {
            kept.push(input);
        }
    }
    Ok(())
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

/// The next input: a change of one that had an outcome of its own, one time in three of a seed.
fn next(random: &mut StdRng, kept: &[Vec<u8>], seeds: usize, words: &[&str]) -> Vec<u8> {
    let mut choose = || {
        let is_seed = random.random_ratio(1, 3);
        let chosen = if is_seed { &kept[..seeds] } else { kept }.choose(random);
        chosen.expect("a target has seeds")
    };
    let (mut input, other) = (choose().clone(), choose());
    mutate(random, &mut input, other, words);
    input
}
