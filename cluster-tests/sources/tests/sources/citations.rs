//! Comments and pages cite only what is in the repository.

use std::fs;
use std::path::{Path, PathBuf};

use hikyaku_sources::{root, walk};

/// Documents that were never in the repository.
const ABSENT: &[&str] = &["DESIGN", "SQS-CONTRACT", "RELIABILITY"];

/// How the names of files end that are cited as ours. Files of users have other endings.
const ENDINGS: &[&str] = &[".rs", ".md", ".proto", ".py", ".sh"];

/// What a line says to its reader: all of it on a page, the comment in code.
fn prose<'a>(file: &Path, line: &'a str) -> &'a str {
    let mark = match file.extension().and_then(|extension| extension.to_str()) {
        Some("md") => return line,
        Some("rs" | "proto" | "go" | "java" | "js" | "mjs") => "//",
        _ => "#",
    };
    line.split_once(mark).map_or("", |(_, comment)| comment)
}

/// What `text` cites and `files` do not hold. A file may be named by the end of its path.
fn absent<'a>(text: &'a str, files: &[PathBuf]) -> Vec<&'a str> {
    let words = text.split(|c: char| !c.is_alphanumeric() && c != '-');
    let documents = words.filter(|word| ABSENT.contains(word));
    let paths = text.split('`').skip(1).step_by(2).filter(|quoted| {
        let ours = ENDINGS
            .iter()
            .any(|end| quoted.len() > end.len() && quoted.ends_with(end));
        let plain = |c: char| c.is_ascii_alphanumeric() || "._-/".contains(c);
        ours && quoted.chars().all(plain) && !files.iter().any(|file| file.ends_with(quoted))
    });
    documents.chain(paths).collect()
}

#[test]
fn what_is_cited_is_there() {
    let mut files = Vec::new();
    walk(&root(), &mut |path| {
        files.push(
            path.strip_prefix(root())
                .expect("below the root")
                .to_owned(),
        );
    });
    let mut wrong = Vec::new();
    for file in &files {
        // Archives and pictures are no text.
        let text = fs::read_to_string(root().join(file)).unwrap_or_default();
        for (number, line) in text.lines().enumerate() {
            let cited = absent(prose(file, line), &files).into_iter();
            wrong.extend(cited.map(|it| format!("{}:{}: {it}", file.display(), number + 1)));
        }
    }
    assert!(
        wrong.is_empty(),
        "cited, but not in the repository:\n{}",
        wrong.join("\n")
    );
}

#[test]
fn a_missing_file_and_a_missing_document_are_seen() {
    let files = [PathBuf::from("crates/queue/src/lib.rs")];
    let absent = |text| absent(text, &files);
    assert_eq!(
        absent("`queue/src/lib.rs`, `lib.rs` and `orders.toml`"),
        [""; 0]
    );
    assert_eq!(absent("as `queue/lib.rs` says"), ["queue/lib.rs"]);
    assert_eq!(absent("(DESIGN section 5), by design"), ["DESIGN"]);
}
