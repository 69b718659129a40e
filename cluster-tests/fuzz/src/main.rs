//! A fuzzer for every reader of bytes from outside.
//!
//! A target is one such reader with some inputs that it must accept. Mutations of them are tried one
//! after the other; those with new coverage join the corpus of inputs to mutate. Only `cluster-tests/fuzz/build`
//! adds the instrumentation for that; in other builds, those with an outcome not seen before join it. An input fails
//! when its reader panics, does not come to an end, takes more memory than the input pays for, or
//! breaks what the target says of all inputs: that what is read comes back when it is written, that no
//! changed request has a valid signature.
//!
//! Each target runs in a process of its own, which ends with the first input that fails. Without instrumentation, the
//! same seed gives the same inputs in the same order; an input that failed is kept in a file, which is all that is
//! needed to see it fail again.
//!
//! ```sh
//! fuzzer=$(cluster-tests/fuzz/build)
//! "$fuzzer" --seconds 600 --corpus target/corpus sigv4  # ten CPU minutes for each target named so
//! "$fuzzer" --replay FILE sqs_json                      # one input again
//! ```

#![expect(clippy::print_stdout, reason = "a test tool: its output is its result")]

mod corpus;
mod course;
mod coverage;
mod memory;
mod mutate;
mod target;
mod targets;

use std::ffi::OsStr;
use std::path::PathBuf;
use std::process::{Command, ExitCode, Stdio};
use std::sync::Mutex;
use std::time::Duration;
use std::{env, fs, thread};

use anyhow::{Context as _, bail};
use clap::Parser;

use corpus::Corpus;
use course::Budget;
use target::Target;
use targets::TARGETS;

/// Fuzzes the readers of bytes from outside.
#[derive(Debug, Parser)]
struct Arguments {
    /// Parts of the names of the targets to run; all, if there is none.
    names: Vec<String>,
    /// How long each target runs, in seconds of its own CPU time.
    #[arg(long, env = "HIKYAKU_FUZZ_SECONDS", default_value_t = 1)]
    seconds: u64,
    /// Ends each target after this many mutated inputs instead, so that a run is the same on any machine.
    #[arg(long)]
    inputs: Option<usize>,
    /// What the inputs follow from; drawn if it is not given.
    #[arg(long, env = "HIKYAKU_FUZZ_SEED")]
    seed: Option<u64>,
    /// How many targets run at a time; as many as there are processors, if it is not given.
    #[arg(long, env = "HIKYAKU_FUZZ_JOBS")]
    jobs: Option<usize>,
    /// The directory where inputs that failed are kept.
    #[arg(long, default_value = "fuzz-failures")]
    keep: PathBuf,
    /// A directory in which each target saves its corpus, and from which the next run continues.
    #[arg(long, value_name = "DIRECTORY")]
    corpus: Option<PathBuf>,
    /// Tries the bytes of this file, and nothing else.
    #[arg(long)]
    replay: Option<PathBuf>,
    /// Lists the targets.
    #[arg(long)]
    list: bool,
    /// Runs one target in this process; `keep` is the file for the input that is tried.
    #[arg(long, hide = true)]
    alone: bool,
}

impl Arguments {
    fn budget(&self) -> Budget {
        let time = Budget::Time(Duration::from_secs(self.seconds));
        self.inputs.map_or(time, Budget::Inputs)
    }
}

fn main() -> anyhow::Result<ExitCode> {
    let arguments = Arguments::parse();
    let chosen = choose(&arguments.names)?;
    if arguments.list {
        chosen.iter().for_each(|target| println!("{}", target.name));
        return Ok(ExitCode::SUCCESS);
    }
    if let Some(file) = &arguments.replay {
        let input = fs::read(file).with_context(|| file.display().to_string())?;
        let target = only(&chosen)?;
        let (seen, bytes) = course::attempt(target, &mut (target.judge)(), &input);
        let read = if seen.accepted { "accepted" } else { "refused" };
        println!("{}: {read}, with {bytes} bytes of memory", target.name);
        return Ok(ExitCode::SUCCESS);
    }
    let seed = arguments.seed.unwrap_or_else(rand::random);
    if arguments.alone {
        let target = only(&chosen)?;
        let directory = arguments.corpus.as_ref().map(|root| root.join(target.name));
        let corpus = Corpus::new((target.seeds)(), directory);
        course::run(target, corpus, arguments.budget(), seed, &arguments.keep)?;
        return Ok(ExitCode::SUCCESS);
    }
    let failed = run_all(&arguments, &chosen, seed)?;
    println!("fuzz: {} passed, {failed} failed", chosen.len() - failed);
    Ok(ExitCode::from(u8::from(failed > 0)))
}

/// Runs each target in a process of its own, several at a time; how many failed.
fn run_all(arguments: &Arguments, targets: &[&Target], seed: u64) -> anyhow::Result<usize> {
    let budget = match arguments.budget() {
        Budget::Time(time) => format!("{} CPU seconds", time.as_secs()),
        Budget::Inputs(inputs) => format!("{inputs} inputs"),
    };
    println!("{} targets, {budget} each, seed {seed}", targets.len());
    for directory in arguments.corpus.iter().chain([&arguments.keep]) {
        fs::create_dir_all(directory)
            .with_context(|| format!("cannot create {}", directory.display()))?;
    }
    let jobs = match arguments.jobs {
        Some(jobs) => jobs.max(1),
        None => thread::available_parallelism()?.get(),
    };
    let waiting = Mutex::new(targets.iter());
    // A function of its own, so that the lock is not held while a target runs.
    let next = || waiting.lock().expect("counting does not panic").next();
    let work = || {
        let mut failed = 0;
        while let Some(target) = next() {
            failed += usize::from(!survives(target, arguments, seed)?);
        }
        anyhow::Ok(failed)
    };
    thread::scope(|scope| {
        let workers: Vec<_> = (0..jobs).map(|_| scope.spawn(work)).collect();
        let failed = workers.into_iter().map(|it| it.join().expect("no panic"));
        failed.sum()
    })
}

/// Runs a target; what it says is shown as it comes. The last input is kept if it fails.
fn survives(target: &Target, arguments: &Arguments, seed: u64) -> anyhow::Result<bool> {
    let name = target.name;
    let file = arguments.keep.join(format!("{name}-{seed}"));
    let program = env::current_exe()?;
    let corpus = arguments.corpus.iter();
    let status = Command::new(&program)
        .args(["--alone", "--seconds", &arguments.seconds.to_string()])
        .args(arguments.inputs.map(|inputs| format!("--inputs={inputs}")))
        .args(corpus.flat_map(|directory| [OsStr::new("--corpus"), directory.as_os_str()]))
        .args(["--seed", &seed.to_string(), "--keep"])
        .args([file.as_os_str(), name.as_ref()])
        .stdin(Stdio::null())
        .status()?;
    if status.success() {
        fs::remove_file(file)?;
        return Ok(true);
    }
    let bytes = course::last_input(&file)?;
    fs::write(&file, &bytes)?;
    let (program, file) = (program.display(), file.display());
    println!("FAILED {name}: {status}\n  bytes: {}", bytes.escape_ascii());
    println!("  again: {program} --replay {file} {name}");
    Ok(false)
}

/// The targets with one of these texts in their names.
fn choose(names: &[String]) -> anyhow::Result<Vec<&'static Target>> {
    let known = |name: &String| TARGETS.iter().any(|target| target.name.contains(&**name));
    if let Some(unknown) = names.iter().find(|name| !known(name)) {
        bail!("no target is called {unknown}");
    }
    let wanted =
        |target: &&Target| names.is_empty() || names.iter().any(|n| target.name.contains(&**n));
    Ok(TARGETS.iter().filter(wanted).collect())
}

fn only(chosen: &[&'static Target]) -> anyhow::Result<&'static Target> {
    match chosen {
        [target] => Ok(target),
        [] | [_, _, ..] => bail!("{} targets are called so, not one", chosen.len()),
    }
}
