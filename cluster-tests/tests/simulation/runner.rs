//! Runs cases, one process for each seed, and prints what libtest would.
//!
//! Not libtest itself: in a run the clocks of the process stand still but for the simulation, and
//! its random numbers follow the seed, which would stop any test harness around it.

use std::collections::BTreeMap;
use std::process::{Command, ExitCode, Output, Stdio};
use std::sync::{Mutex, PoisonError};
use std::{env, fmt, thread};

use clap::Parser;
use hikyaku_chaos::history::{History, lines};
use hikyaku_chaos::history_checker::{self, Rule};
use rand::SeedableRng;
use rand::rngs::StdRng;
use rustix::time::{ClockId, clock_gettime};
use tracing_subscriber::filter::Targets;
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::FormatTime;
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;
use tracing_subscriber::{Layer, Registry};

use crate::arguments::Arguments;
use crate::{rare_paths, reverted_logs};

/// Set for a child: the case and its seed, `name 17`.
const CHILD: &str = "HIKYAKU_SIMULATED";

/// What the nodes of a single seed log, as tracing's filters say it: `info`, `hikyaku_raft=debug`.
const LOG: &str = "HIKYAKU_LOG";

/// When set, the history of a single seed is kept, whether a promise is broken or not.
const KEEP: &str = "HIKYAKU_KEEP";

/// Seeds of each case without `HIKYAKU_SEEDS`.
const DEFAULT_SEEDS: u64 = 1;

/// A fault must show within so many seeds.
const SEEDS_FOR_A_FAULT: u64 = 20;

/// In so many seeds each fault must befall some run of a case; fewer may miss one.
const SEEDS_FOR_EVERY_FAULT: u64 = 20;

/// Begins the line on which a child says how its run went: equal for equal runs.
const COURSE: &str = "course ";

/// Begins a line that says how often something befell a run: `fired PowerCut 2`.
pub const FIRED: &str = "fired ";

/// Begins a line for each broken promise.
const BROKEN: &str = "broken ";

/// Something to simulate.
pub struct Case {
    /// A sentence.
    pub name: &'static str,
    /// One run; panics when clients could not do their work.
    pub run: fn(u64) -> Outcome,
    /// What the history checker must report.
    pub expected: Expected,
    /// What must occur with the default seed, so that a check cannot pass because it never ran.
    pub fires: &'static [&'static str],
}

/// The result of one run.
pub enum Outcome {
    /// What clients saw, for the history checker.
    History(History),
    /// The run made its own checks. Equal runs have equal digests.
    Checked { digest: u64 },
}

/// What a case is to show.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Expected {
    /// No seed breaks a promise.
    Kept,
    /// Some seed breaks this one.
    Broken(Rule),
}

/// Runs the cases that the arguments name, or one run of one case in a child process.
pub fn main(cases: &[Case]) -> ExitCode {
    if let Ok(child) = env::var(CHILD) {
        return child_main(cases, &child);
    }
    let arguments = Arguments::parse();
    let is_selected = |case: &&Case| arguments.select(case.name);
    let chosen: Vec<&Case> = cases.iter().filter(is_selected).collect();
    if arguments.list {
        chosen
            .iter()
            .for_each(|case| println!("{}: test", case.name));
        return ExitCode::SUCCESS;
    }
    println!("\nrunning {} tests", chosen.len());
    let failures = run_cases(&chosen);
    for (name, why) in &failures {
        println!("\n---- {name} ----\n{why}");
    }
    let (word, failed) = (
        if failures.is_empty() { "ok" } else { "FAILED" },
        failures.len(),
    );
    println!(
        "\ntest result: {word}. {} passed; {failed} failed; 0 ignored; 0 measured; {} filtered out\n",
        chosen.len() - failed,
        cases.len() - chosen.len(),
    );
    if failures.is_empty() {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    }
}

/// Runs each case and returns the failures. With one seed per case, the cases share the processors, and only the
/// first case repeats its seed to check determinism. With more seeds, the seeds share them, and every case repeats one.
fn run_cases(cases: &[&Case]) -> Vec<(&'static str, String)> {
    let one_seed = number("HIKYAKU_SEEDS").unwrap_or(DEFAULT_SEEDS) == 1;
    let workers = if one_seed { processors() } else { 1 };
    let pending = Mutex::new(cases.iter().enumerate());
    let next = || pending.lock().expect("counting does not panic").next();
    let work = || {
        let mut failures = Vec::new();
        while let Some((place, case)) = next() {
            let start = real_seconds();
            let verdict = run_seeds(case, place == 0 || !one_seed);
            let word = if verdict.is_ok() { "ok" } else { "FAILED" };
            let seconds = real_seconds() - start;
            println!("test {} ... {word} <{seconds:.3}s>", case.name);
            failures.extend(verdict.err().map(|why| (case.name, why)));
        }
        failures
    };
    thread::scope(|scope| {
        let workers: Vec<_> = (0..workers).map(|_| scope.spawn(work)).collect();
        let results = workers.into_iter().map(|worker| worker.join());
        results
            .flat_map(|failures| failures.expect("a case does not panic"))
            .collect()
    })
}

/// The monotonic clock, bypassing the C library: in this executable, that one reports simulated time.
fn real_seconds() -> f64 {
    let now = clock_gettime(ClockId::Monotonic);
    now.tv_sec as f64 + now.tv_nsec as f64 / 1e9
}

fn processors() -> usize {
    thread::available_parallelism().map_or(1, |n| n.get())
}

/// One run: its course and what it broke, on standard output.
fn child_main(cases: &[Case], child: &str) -> ExitCode {
    let parsed = child.split_once(' ').and_then(|(name, seed)| {
        Some((
            cases.iter().find(|case| case.name == name)?,
            seed.parse().ok()?,
        ))
    });
    let Some((case, seed)) = parsed else {
        println!("no such run: {child}");
        return ExitCode::FAILURE;
    };
    mad_turmoil::rand::set_rng(StdRng::seed_from_u64(seed));
    fastrand::seed(seed);
    let _clocks = mad_turmoil::time::SimClocksGuard::init();
    let filter: Targets = env::var(LOG)
        .map(|filter| filter.parse().expect("HIKYAKU_LOG has levels by module"))
        .unwrap_or_default();
    let log = tracing_subscriber::fmt::layer().with_timer(SimulatedTime);
    let log = log.with_writer(std::io::stderr).with_ansi(false);
    let subscriber = Registry::default()
        .with(rare_paths::layer())
        .with(reverted_logs::layer());
    subscriber.with(log.with_filter(filter)).init();
    let outcome = (case.run)(seed);
    reverted_logs::check();
    rare_paths::print_counts();
    let history = match outcome {
        Outcome::History(history) => history,
        Outcome::Checked { digest } => {
            println!("{COURSE}{digest:016x}");
            return ExitCode::SUCCESS;
        }
    };
    let verdict = history_checker::check(&history);
    println!("{}", history.summary());
    for violation in &verdict.violations {
        println!("{BROKEN}{violation}");
    }
    println!("not exercised {:?}", verdict.not_exercised());
    let failed = case.expected == Expected::Kept && !verdict.violations.is_empty();
    if failed || env::var_os(KEEP).is_some() {
        println!("{}", lines::kept(&history));
    }
    println!("{COURSE}{:016x}", history.digest());
    ExitCode::SUCCESS
}

/// Runs a case's seeds; with `repeat`, the first of them twice.
fn run_seeds(case: &Case, repeat: bool) -> Result<(), String> {
    if let Some(seed) = number("HIKYAKU_SEED") {
        let run = run(case, seed)?;
        println!("{}", run.text);
        return kept(case, seed, &run);
    }
    let courses = Courses::default();
    match case.expected {
        Expected::Kept => {
            let seeds = number("HIKYAKU_SEEDS").unwrap_or(DEFAULT_SEEDS);
            let fired = Mutex::new(BTreeMap::new());
            let first = number("HIKYAKU_FIRST_SEED").unwrap_or(1);
            let repeated = repeat.then_some(first).into_iter();
            in_parallel(repeated.chain(first..first + seeds), |seed| {
                let run = run(case, seed)?;
                courses.compare(seed, &run)?;
                let mut fired = fired.lock().unwrap_or_else(PoisonError::into_inner);
                run.add_fired(&mut fired);
                kept(case, seed, &run)
            })?;
            let fired = fired.into_inner().unwrap_or_else(PoisonError::into_inner);
            let is_missing = |event: &&&str| fired.get(**event).is_none_or(|times| *times == 0);
            if let Some(event) = case.fires.iter().find(is_missing).filter(|_| first == 1) {
                return Err(format!("the default seed has no {event}"));
            }
            if seeds < SEEDS_FOR_EVERY_FAULT {
                return Ok(());
            }
            everything_fired(&fired)
        }
        Expected::Broken(rule) => {
            if repeat {
                courses.compare(1, &run(case, 1)?)?;
            }
            let mut seen = String::new();
            for seed in 1..=SEEDS_FOR_A_FAULT {
                let run = run(case, seed)?;
                courses.compare(seed, &run)?;
                if run.broke(rule) {
                    return Ok(());
                }
                seen.push_str(&run.text);
            }
            Err(format!(
                "{rule:?} was not broken in {SEEDS_FOR_A_FAULT} seeds:\n{seen}"
            ))
        }
    }
}

fn kept(case: &Case, seed: u64, run: &Run) -> Result<(), String> {
    let may_break = matches!(case.expected, Expected::Broken(_));
    let as_expected = may_break || !run.text.contains(BROKEN);
    if as_expected {
        Ok(())
    } else {
        Err(format!("{}\n{}", again(case, seed), run.text))
    }
}

/// The command that runs a seed once more.
fn again(case: &Case, seed: u64) -> String {
    let name = case.name;
    format!(
        "seed {seed}; again: HIKYAKU_SEED={seed} cargo test -p hikyaku-cluster-tests --test simulation {name}"
    )
}

/// What nothing tested is not kept: each fault befell some run of a case.
fn everything_fired(fired: &BTreeMap<String, u64>) -> Result<(), String> {
    let never = fired.iter().filter(|(_, times)| **times == 0);
    let never: Vec<&str> = never.map(|(what, _)| what.as_str()).collect();
    if never.is_empty() {
        Ok(())
    } else {
        Err(format!("in no seed there was {never:?}: take more of them"))
    }
}

/// The courses of a case's runs.
#[derive(Default)]
struct Courses(Mutex<BTreeMap<u64, String>>);

impl Courses {
    /// The same seed has the same course, and another seed another one.
    fn compare(&self, seed: u64, run: &Run) -> Result<(), String> {
        let course = run.course().unwrap_or_default().to_owned();
        let mut known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(before) = known.get(&seed)
            && *before != course
        {
            let text = &run.text;
            return Err(format!(
                "seed {seed} has two courses, {before} and this:\n{text}"
            ));
        }
        let twin = known.iter().find(|it| *it.0 != seed && *it.1 == course);
        if let Some((other, _)) = twin {
            return Err(format!(
                "seeds {other} and {seed} have one course: the seed is not used"
            ));
        }
        known.insert(seed, course);
        Ok(())
    }
}

/// As many seeds at a time as there are processors; the failure of the one that began first. After a
/// failure none begins.
fn in_parallel(
    seeds: impl Iterator<Item = u64> + Send,
    run: impl Fn(u64) -> Result<(), String> + Sync,
) -> Result<(), String> {
    let workers = processors();
    let (seeds, failed) = (Mutex::new(seeds.enumerate()), Mutex::new(BTreeMap::new()));
    // Functions of their own, so that no lock is held while a seed runs.
    let next = || seeds.lock().expect("counting does not panic").next();
    let failures = || failed.lock().unwrap_or_else(PoisonError::into_inner);
    let work = || {
        while failures().is_empty()
            && let Some((place, seed)) = next()
        {
            if let Err(why) = run(seed) {
                // The other seeds and cases may take hours.
                println!("{why}");
                failures().insert(place, why);
            }
        }
    };
    thread::scope(|scope| (0..workers).for_each(|_| drop(scope.spawn(work))));
    let failed = failed.into_inner().unwrap_or_else(PoisonError::into_inner);
    failed.into_values().next().map_or(Ok(()), Err)
}

/// Log lines show the time of the simulation and the host that they come from.
struct SimulatedTime;

impl FormatTime for SimulatedTime {
    fn format_time(&self, writer: &mut Writer<'_>) -> fmt::Result {
        let now = turmoil::sim_elapsed().unwrap_or_default();
        write!(writer, "{:9.3}", now.as_secs_f64())
    }
}

/// What a child printed.
struct Run {
    text: String,
}

impl Run {
    fn course(&self) -> Option<&str> {
        self.text.lines().find_map(|line| line.strip_prefix(COURSE))
    }

    fn add_fired(&self, sum: &mut BTreeMap<String, u64>) {
        for line in self.text.lines() {
            let counted = line.strip_prefix(FIRED).and_then(|it| it.split_once(' '));
            if let Some((what, times)) = counted {
                *sum.entry(what.to_owned()).or_default() += times.parse().unwrap_or(0);
            }
        }
    }

    fn broke(&self, rule: Rule) -> bool {
        let word = format!("{BROKEN}{rule}:");
        self.text.lines().any(|line| line.starts_with(&word))
    }
}

fn run(case: &Case, seed: u64) -> Result<Run, String> {
    let program = env::current_exe().map_err(|error| error.to_string())?;
    let mut child = Command::new(program);
    child.env(CHILD, format!("{} {seed}", case.name));
    if env::var_os(LOG).is_some() {
        child.stderr(Stdio::inherit());
    }
    let child = child.output();
    let Output {
        status,
        stdout,
        stderr,
    } = child.map_err(|error| error.to_string())?;
    let text = String::from_utf8_lossy(&stdout).into_owned();
    if status.success() {
        Ok(Run { text })
    } else {
        let errors = String::from_utf8_lossy(&stderr);
        let again = again(case, seed);
        Err(format!("{again}\nended with {status}\n{text}\n{errors}"))
    }
}

fn number(variable: &str) -> Option<u64> {
    let text = env::var(variable).ok()?;
    Some(
        text.parse()
            .unwrap_or_else(|_| panic!("{variable}={text} is not a number")),
    )
}
