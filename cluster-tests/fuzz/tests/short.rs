//! The fuzzer itself: it runs all targets, continues from a saved corpus, and repeats a single input.

#![expect(
    clippy::print_stdout,
    reason = "what the fuzzer said is shown when it fails"
)]

use std::fs;
use std::path::PathBuf;
use std::process::{Command, Output};

fn fuzz(arguments: &[&str]) -> Output {
    let mut fuzz = Command::new(env!("CARGO_BIN_EXE_hikyaku-fuzz"));
    let output = fuzz.args(arguments).output().expect("the fuzzer starts");
    println!("{}", String::from_utf8_lossy(&output.stdout));
    println!("{}", String::from_utf8_lossy(&output.stderr));
    output
}

/// With the same inputs in every run, unless `HIKYAKU_SEED` selects others.
#[test]
fn every_target_survives() {
    let keep = tempfile::tempdir().expect("a scratch directory");
    let keep = keep.path().display().to_string();
    let seed = seeded::seed().to_string();
    let output = fuzz(&["--keep", &keep, "--seed", &seed, "--inputs", "2000"]);
    assert!(output.status.success());
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    let listed = fuzz(&["--list"]).stdout;
    for target in String::from_utf8_lossy(&listed).lines() {
        assert!(text.contains(&format!("{target} ")), "{target} did not run");
    }
}

#[test]
fn a_run_continues_from_the_saved_corpus() {
    let scratch = tempfile::tempdir().expect("a scratch directory");
    let directory = scratch.path().display().to_string();
    let executions = |inputs: &str| {
        let flags = ["--keep", &directory, "--corpus", &directory, "--seed", "1"];
        let output = fuzz(&[&flags[..], &["--inputs", inputs, "names"]].concat());
        assert!(output.status.success());
        let text = String::from_utf8_lossy(&output.stdout).into_owned();
        assert!(text.contains("no coverage instrumentation"));
        let (start, _) = text.split_once(" executions").expect("a report");
        let count = start.rsplit(' ').next().expect("a last word");
        count.parse::<usize>().expect("a number")
    };
    let seeds = executions("0");
    assert_eq!(executions("250"), seeds + 250);
    let saved = fs::read_dir(scratch.path().join("names")).expect("the target's corpus");
    let saved = saved.count();
    assert!(saved > 0);
    assert_eq!(executions("0"), seeds + saved);
}

/// The target's own bound cannot show this, because it has to allow for lists whose items are all there.
#[test]
fn a_wrong_length_reserves_little_memory() {
    let input = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/tests/regressions/queue_values/list-longer-than-its-items"
    );
    let output = fuzz(&["--replay", input, "queue_values"]);
    let text = String::from_utf8_lossy(&output.stdout);
    let mut numbers = text.split(' ').filter_map(|word| word.parse().ok());
    let memory_bytes: u64 = numbers.next().expect("the report has the memory");
    let input_bytes = fs::metadata(input).expect("the input exists").len();
    assert!(memory_bytes < 64 * input_bytes, "{memory_bytes}");
}

/// `regressions` has a directory for each target.
#[test]
fn inputs_that_once_failed_pass() {
    let entries = |directory: PathBuf| {
        let entries = fs::read_dir(directory).expect("a directory");
        entries.map(|entry| entry.expect("an entry"))
    };
    for target in entries(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/regressions").into()) {
        let name = target.file_name().display().to_string();
        for input in entries(target.path()) {
            let file = input.path().display().to_string();
            assert!(fuzz(&["--replay", &file, &name]).status.success(), "{file}");
        }
    }
}

#[test]
fn one_input_is_tried_again() {
    let scratch = tempfile::tempdir().expect("a scratch directory");
    let file = scratch.path().join("input");
    fs::write(&file, "orders.fifo").expect("a file can be written");
    let output = fuzz(&["--replay", &file.display().to_string(), "names"]);
    assert!(output.status.success());
    assert!(String::from_utf8_lossy(&output.stdout).starts_with("names: accepted"));
}
