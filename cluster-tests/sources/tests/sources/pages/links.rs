//! Links between pages lead to files and headings that exist.

use std::path::{Component, Path, PathBuf};

use super::{Page, docs, manual};
use hikyaku_sources::root;

/// Pages beside the manual that it links to, and that link to it.
pub(super) const OTHERS: [&str; 4] = [
    "crates/README.md",
    "crates/bench/README.md",
    "docs/examples/orders/README.md",
    "helm/hikyaku/README.md",
];

/// Where the links of a page lead, apart from other sites.
fn links(page: &Page) -> impl Iterator<Item = &str> {
    let targets = page.prose().flat_map(|line| line.split("](").skip(1));
    let targets = targets.filter_map(|rest| Some(rest.split_once(')')?.0));
    targets.filter(|target| !target.contains("://"))
}

/// The path without `..`, from the root.
fn resolved(page: &Path, target: &str) -> PathBuf {
    let mut path = page.parent().unwrap_or(Path::new("")).to_owned();
    for part in Path::new(target).components() {
        match part {
            Component::ParentDir => drop(path.pop()),
            part => path.push(part),
        }
    }
    path
}

/// The anchor of a heading, as GitHub makes it.
fn anchor(heading: &str) -> String {
    let kept = |c: &char| c.is_alphanumeric() || matches!(c, ' ' | '-' | '_');
    let text: String = heading.trim().chars().filter(kept).collect();
    text.to_lowercase().replace(' ', "-")
}

fn has_anchor(page: &Page, wanted: &str) -> bool {
    let headings = page.prose().filter(|line| line.starts_with('#'));
    headings
        .map(|line| anchor(line.trim_start_matches('#')))
        .any(|it| it == wanted)
}

#[test]
fn links_lead_to_files_and_headings() {
    let mut pages = manual();
    pages.extend(OTHERS.map(Page::read));
    pages.extend(["CHANGELOG.md", "CONTRIBUTING.md", "SECURITY.md"].map(Page::read));
    let mut checked = 0;
    for page in &pages {
        for link in links(page) {
            let (file, heading) = link.split_once('#').unwrap_or((link, ""));
            let path = match file {
                "" => page.path.clone(),
                file => resolved(&page.path, file),
            };
            let from = page.path.display();
            assert!(root().join(&path).exists(), "{from} links to {link}");
            let there = heading.is_empty() || has_anchor(&Page::read(&path), heading);
            assert!(there, "{from} links to {link}: there is no such heading");
            checked += 1;
        }
    }
    assert!(checked > 0, "no page has a link");
}

#[test]
fn the_index_lists_every_page() {
    let index = Page::read("docs/README.md");
    let listed: Vec<PathBuf> = links(&index)
        .map(|link| resolved(&index.path, link))
        .collect();
    for page in docs() {
        assert!(
            page.path == index.path || listed.contains(&page.path),
            "docs/README.md does not list {}",
            page.path.display()
        );
    }
}

#[test]
fn anchors_are_those_of_github() {
    assert_eq!(anchor("The operator's port"), "the-operators-port");
    assert_eq!(
        anchor("Defaults of `hikyaku dev`"),
        "defaults-of-hikyaku-dev"
    );
}
