//! The manual describes the current release. Only the pages about upgrades name earlier ones.

use super::{Page, manual};

const ABOUT_UPGRADES: [&str; 3] = [
    "docs/upgrading.md",
    "docs/upgrade-notes.md",
    "docs/formats.md",
];

/// The runs of digits and dots, without a sentence's full stop. An address is one run, so it matches no version.
fn numbers(line: &str) -> impl Iterator<Item = &str> {
    line.split(|c: char| !c.is_ascii_digit() && c != '.')
        .map(|number| number.trim_matches('.'))
}

#[test]
fn only_pages_about_upgrades_name_earlier_releases() {
    let changelog = Page::read("CHANGELOG.md");
    let releases = changelog
        .prose()
        .filter_map(|line| line.strip_prefix("## ")?.split_whitespace().next());
    let earlier: Vec<&str> = releases.skip(1).collect();
    assert!(earlier.contains(&"0.1.0"), "releases: {earlier:?}");

    let mut pages = manual();
    pages.extend(super::links::OTHERS.map(Page::read));
    pages.extend(["CONTRIBUTING.md", "SECURITY.md"].map(Page::read));
    pages.retain(|page| !ABOUT_UPGRADES.iter().any(|path| page.path.ends_with(path)));
    let mut findings = Vec::new();
    for Page { path, text } in &pages {
        for (index, line) in text.lines().enumerate() {
            for release in numbers(line).filter(|number| earlier.contains(number)) {
                findings.push(format!("{}:{}: {release}", path.display(), index + 1));
            }
        }
    }
    assert!(
        findings.is_empty(),
        "move these remarks to docs/upgrade-notes.md:\n{}",
        findings.join("\n")
    );
}
