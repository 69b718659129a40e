//! What keeps development builds quick and tests repeatable: shared library features, checked invariants and seeds.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::process::Command;

use hikyaku_sources::{root, walk};

use crate::architecture::metadata;

/// Each library that a selection of packages compiles, with its features.
fn libraries(selection: &[&str], edges: &str) -> BTreeSet<String> {
    let mut tree = Command::new(env!("CARGO"));
    tree.current_dir(root()).arg("tree").args(selection);
    tree.args(["--edges", edges, "--format", "{p} [{f}]"]);
    tree.args(["--prefix", "none", "--locked"]);
    let output = tree.output().expect("cargo starts");
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{errors}");
    let text = String::from_utf8_lossy(&output.stdout);
    let lines = text.lines().filter(|line| !line.is_empty());
    lines.map(|line| line.replace(" (*)", "")).collect()
}

#[test]
fn the_first_command_and_each_crates_tests_use_the_workspaces_libraries() {
    let of_tests = "normal,build,dev";
    let of_workspace = libraries(&["--workspace"], of_tests);
    let mut used = libraries(&[], "normal,build");
    for package in metadata().workspace_packages() {
        // These checks come first, so they do not wait for the libraries of `workspace-hack`.
        if package.name != env!("CARGO_PKG_NAME") {
            used.extend(libraries(&["--package", &package.name], of_tests));
        }
    }
    let mut needed = BTreeSet::new();
    for variant in used.difference(&of_workspace) {
        let (name, _) = variant.split_once('[').expect("a list of features");
        needed.extend(of_workspace.iter().filter(|line| line.starts_with(name)));
    }
    assert!(
        needed.is_empty(),
        "these libraries are compiled twice. Add them with these features to crates/workspace-hack/Cargo.toml, and check \
         that every member has that package as a dev-dependency: {needed:#?}"
    );
}

#[test]
fn these_checks_build_no_other_member() {
    let mut members = libraries(&["--package", env!("CARGO_PKG_NAME")], "normal,build,dev");
    members.retain(|library| library.starts_with("hikyaku"));
    assert_eq!(members.len(), 1, "{members:#?}");
}

/// Calls `visit` with the text of each Rust file below `folder`, except this file.
fn each_source(folder: &Path, visit: &mut impl FnMut(&Path, &str)) {
    walk(folder, &mut |path| {
        if path.extension().is_some_and(|extension| extension == "rs") && !path.ends_with(file!()) {
            visit(path, &fs::read_to_string(path).expect("a source is text"));
        }
    });
}

#[test]
fn a_package_with_debug_assertions_is_built_with_them() {
    let manifest = fs::read_to_string(root().join("Cargo.toml")).unwrap();
    let manifest: toml::Table = manifest.parse().unwrap();
    let overrides = &manifest["profile"]["dev"]["package"];
    for package in metadata().workspace_packages() {
        let settings = overrides.get(package.name.as_str());
        let setting = settings.and_then(|settings| settings.get("debug-assertions"));
        if setting == Some(&toml::Value::Boolean(true)) {
            continue;
        }
        let folder = package.manifest_path.parent().unwrap();
        each_source(folder.as_std_path(), &mut |path, text| {
            let uses = ["debug_assert!", "debug_assert_", "debug_assertions"];
            assert!(
                !uses.iter().any(|word| text.contains(word)),
                "{} has debug assertions: turn them on for {} in Cargo.toml",
                path.display(),
                package.name
            );
        });
    }
}

#[test]
fn a_package_has_the_version_only_if_it_reports_it() {
    for package in metadata().workspace_packages() {
        // `cargo install` reports the version of the binary's package.
        let mut reports_version = package.name == "hikyaku";
        for target in &package.targets {
            let folder = target.src_path.parent().unwrap();
            each_source(folder.as_std_path(), &mut |_, text| {
                reports_version |= text.contains("CARGO_PKG_VERSION");
            });
        }
        let has_version = package.version.to_string() == env!("CARGO_PKG_VERSION");
        assert_eq!(
            has_version, reports_version,
            "{} needs `version.workspace = true` if it reads CARGO_PKG_VERSION, and no version otherwise",
            package.manifest_path
        );
    }
}

#[test]
fn every_asynchronous_test_is_seeded() {
    each_source(&root(), &mut |path, text| {
        let is_attribute = |line: &&str| line.trim_start().starts_with("#[tokio::test");
        for attribute in text.lines().filter(is_attribute) {
            assert!(
                attribute.contains("crate = \"seeded\""),
                "{}: write #[tokio::test(crate = \"seeded\")], so that a failure can be replayed",
                path.display()
            );
        }
    });
}
