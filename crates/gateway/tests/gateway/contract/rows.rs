//! The rows and cases of a table: plain text, so that a row reads as the contract does.
//!
//! ```text
//! # a comment
//! == DelaySeconds                 a row of the contract, by its topic
//! -- why, or where it is tested   instead of cases
//! * more than 900 seconds         a case
//!   a step, which
//!       continues on lines that are indented further
//! ```

/// How far a line is indented at least that continues the one before.
const CONTINUED: usize = 6;

/// A case whose steps are not parsed yet.
pub struct CaseText {
    pub row: String,
    pub line: usize,
    pub title: String,
    /// Each with its line number.
    pub steps: Vec<(usize, String)>,
}

/// The cases of a table, which must have `rows` rows, each with either cases or a reason.
pub fn read(rows: usize, text: &str) -> Vec<CaseText> {
    let lines = logical_lines(text);
    let found = lines.chunk_by(|_, (_, next)| !next.starts_with("== "));
    let found: Vec<_> = found.collect();
    assert_eq!(found.len(), rows, "rows were lost or added");
    let mut cases = Vec::new();
    for lines in found {
        let row = marked(&lines[0], "== ");
        assert!(lines.len() > 1, "{row} has no cases");
        if lines.len() == 2 && lines[1].1.starts_with("-- ") {
            continue;
        }
        for lines in lines[1..].chunk_by(|_, (_, next)| !next.starts_with("* ")) {
            let title = marked(&lines[0], "* ");
            assert!(lines.len() > 1, "{title} has no steps");
            cases.push(CaseText {
                row: row.to_owned(),
                line: lines[0].0,
                title: title.to_owned(),
                steps: lines[1..].to_vec(),
            });
        }
    }
    cases
}

fn marked<'t>((line, text): &'t (usize, String), mark: &str) -> &'t str {
    let rest = text.strip_prefix(mark);
    rest.unwrap_or_else(|| panic!("line {line} must begin with `{mark}`: {text}"))
}

/// Trimmed lines with their continuations, without comments and empty ones.
fn logical_lines(text: &str) -> Vec<(usize, String)> {
    let mut lines: Vec<(usize, String)> = Vec::new();
    for (number, line) in (1..).zip(text.lines()) {
        let indent = line.len() - line.trim_start().len();
        match lines.last_mut() {
            _ if line.trim().is_empty() || line.starts_with('#') => {}
            Some((_, before)) if indent >= CONTINUED => {
                before.push(' ');
                before.push_str(line.trim());
            }
            _ => lines.push((number, line.trim().to_owned())),
        }
    }
    lines
}
