//! The workspace, the image and the chart have one version, and the changelog describes it.

use std::fs;

use hikyaku_sources::{root, walk};

const VERSION: &str = env!("CARGO_PKG_VERSION");

fn read(path: &str) -> String {
    fs::read_to_string(root().join(path)).unwrap_or_else(|error| panic!("{path}: {error}"))
}

#[test]
fn the_chart_has_the_workspace_version() {
    let chart = read("helm/hikyaku/Chart.yaml");
    for key in ["version: ", "appVersion: "] {
        let value = chart.lines().find_map(|line| line.strip_prefix(key));
        assert_eq!(value, Some(VERSION), "{key}in Chart.yaml");
    }
}

#[test]
fn image_tags_have_the_workspace_version() {
    let mut files = vec![root().join("README.md")];
    for folder in ["docs", "helm"] {
        walk(&root().join(folder), &mut |path| files.push(path.into()));
    }
    let mut checked = 0;
    for file in files {
        // Images are not text.
        let text = fs::read_to_string(&file).unwrap_or_default();
        for rest in text.split("hikyaku:").skip(1) {
            let tag = rest.split(|c: char| !c.is_ascii_digit() && c != '.').next();
            let tag = tag.unwrap_or_default().trim_end_matches('.');
            // A number without dots is a port.
            if tag.contains('.') {
                assert_eq!(tag, VERSION, "an image tag in {}", file.display());
                checked += 1;
            }
        }
    }
    assert!(checked > 0, "no file names the image");
}

#[test]
fn the_changelog_begins_with_the_workspace_version() {
    let changelog = read("CHANGELOG.md");
    let heading = changelog.lines().find_map(|line| line.strip_prefix("## "));
    let newest = heading.and_then(|heading| heading.split_whitespace().next());
    assert_eq!(newest, Some(VERSION), "the first release in CHANGELOG.md");
}

#[test]
fn upgrades_are_tested_from_the_previous_release() {
    let changelog = read("CHANGELOG.md");
    let previous = changelog
        .lines()
        .filter_map(|line| line.strip_prefix("## ")?.split_whitespace().next())
        .nth(1)
        .expect("the changelog has an earlier release");
    let releases = read("cluster-tests/releases.txt");
    let last_listed = releases
        .lines()
        .filter_map(|line| line.split_whitespace().next())
        .rfind(|word| !word.starts_with('#'));
    assert_eq!(
        last_listed,
        Some(previous),
        "the last release in cluster-tests/releases.txt"
    );
}
