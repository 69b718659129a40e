//! The messages that `docs/troubleshooting.md` explains are those of the program.

use std::fs;
use std::path::Path;

use super::Page;
use hikyaku_sources::{root, walk};

/// What stands on the page for a part that varies.
const VARIES: char = '…';

/// The source of the product without the breaks inside of texts, so that a long message is in one piece.
fn source() -> String {
    let mut source = String::new();
    let crates = fs::read_dir(root().join("crates")).expect("there is a folder crates");
    for member in crates {
        let sources = member.expect("crates can be read").path().join("src");
        if sources.is_dir() {
            walk(&sources, &mut |path| collect(path, &mut source));
        }
    }
    source
}

fn collect(path: &Path, source: &mut String) {
    if path.extension().is_some_and(|it| it == "rs") {
        let text = fs::read_to_string(path).expect("sources are text");
        let mut lines = text.split("\\\n");
        source.extend(lines.next());
        source.extend(lines.map(str::trim_start));
    }
}

/// The texts in backquotes in the first cells of a page's tables.
fn messages(page: &Page) -> impl Iterator<Item = &str> {
    let rows = page.prose().filter_map(|line| line.strip_prefix('|'));
    let first = rows.filter_map(|row| Some(row.split_once('|')?.0));
    first.flat_map(|cell| cell.split('`').skip(1).step_by(2))
}

#[test]
fn messages_are_those_of_the_program() {
    let page = Page::read("docs/troubleshooting.md");
    let source = source();
    let messages: Vec<&str> = messages(&page).collect();
    assert!(!messages.is_empty(), "the page has no messages");
    for message in messages {
        // The first word of an answer is put there by another line of code than the reason.
        let reason = message.strip_prefix("not ready: ").unwrap_or(message);
        for part in reason.split(VARIES).map(str::trim) {
            assert!(source.contains(part), "{message:?}: no {part:?} in crates");
        }
    }
}
