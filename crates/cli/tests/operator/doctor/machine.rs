//! Faults of the machine that a node is to run on.

use super::{assert_problem, problems};
use crate::server::free_address;
use std::fs;
use std::path::Path;
use tempfile::TempDir;

/// A configuration file with these lines, for a node that does not run.
fn configuration(folder: &TempDir, lines: &str) -> String {
    let file = folder.path().join("hikyaku.toml");
    let (listen, volume) = (free_address(), folder.path().join("volume"));
    let text = format!(
        "listen = {listen:?}\ndata_dir = {volume:?}\nauth.accept_any_credentials = true\n{lines}\n"
    );
    fs::write(&file, text).unwrap();
    file.to_str().unwrap().to_owned()
}

/// The problems beside that no node runs.
fn problems_of(lines: &str, prepare: impl FnOnce(&Path)) -> Vec<String> {
    let folder = tempfile::tempdir().unwrap();
    prepare(folder.path());
    let file = configuration(&folder, lines);
    let mut problems = problems(&["--config", &file], &[]);
    problems.retain(|problem| !problem.starts_with("node: cannot reach"));
    problems
}

#[test]
fn a_misspelt_key() {
    let found = problems_of("regoin = \"eu-west-1\"", |_| {});
    assert_problem(
        &found,
        "configuration: unknown key regoin",
        "did you mean region?",
    );
}

#[test]
fn a_volume_with_other_files() {
    let found = problems_of("", |folder| {
        fs::create_dir(folder.join("volume")).unwrap();
        fs::write(folder.join("volume/letter.txt"), "").unwrap();
    });
    assert_problem(
        &found,
        "volume: cannot use",
        "\"letter.txt\"; use an empty directory",
    );
}

#[test]
fn a_full_disk_below_the_volume() {
    let found = problems_of("storage.min_free_bytes = 9000000000000000000", |_| {});
    assert_problem(&found, "volume: cannot use", "bytes free, less than");
}

#[test]
fn a_file_that_is_missing() {
    let found = problems_of("admin.token_file = \"/nonexistent/token\"", |_| {});
    assert_problem(
        &found,
        "files: cannot read the admin token from",
        "/nonexistent/token",
    );
}

#[test]
fn a_node_that_does_not_run() {
    let folder = tempfile::tempdir().unwrap();
    let file = configuration(&folder, "");
    let found = problems(&["--config", &file], &[]);
    assert_problem(&found, "node: cannot reach 127.0.0.1:", "start the node");
}
