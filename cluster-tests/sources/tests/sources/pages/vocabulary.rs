//! The manual, the chart and the console use the field's standard terms, not paraphrases of them.
//!
//! Code spans and identifiers are exempt, because they quote released names.

use std::path::Path;

use super::{Page, manual};
use hikyaku_sources::{root, walk};

/// Comma-separated paraphrases in lower case, and the terms to write instead. `*` matches any ending of a word.
const PARAPHRASES: &[(&str, &str)] = &[
    ("answer*", "response, respond, return"),
    ("refus*", "reject, deny, error"),
    (
        "founded, founder*, founding, founds, found a cluster, found the cluster",
        "bootstrap",
    ),
    ("damage*", "corruption"),
    ("ask, asks, asked, asking", "request, query, prompt"),
    ("tell*, told", "report, show"),
    ("hear, hears, heard", "receive"),
    (
        "operator's port, operators' port, port for operators",
        "admin port",
    ),
    ("is away, are away, was away, silent", "down, unreachable"),
    ("go on, goes on, going on, went on", "continue, resume"),
    ("for good, for ever", "permanently"),
    ("anew", "rebuilt"),
    ("under way", "in progress"),
    ("hand* out, hand* nothing out", "deliver"),
    ("stop* in order, orderly", "graceful shutdown"),
    ("stand* still, stood still", "unavailable, lost quorum"),
    ("authority, authorities", "CA"),
    ("old copy, old copies", "stale replica"),
    ("time of day", "wall-clock time"),
    ("dialect*", "protocol"),
    ("draw, draws, drawn", "generate"),
    ("process ends, node ends", "exits"),
    ("certificate ends, certificates end", "expires"),
    ("alone", "only, standalone"),
    (
        "messages a second, requests a second, bytes a second",
        "per second",
    ),
    ("processor time, processor seconds", "CPU time"),
    ("floor, floors", "layer, baseline"),
    ("metadata are", "metadata is"),
];

/// Standard terms that end in one of the paraphrases.
const STANDARD: &[&str] = &[
    "certificate authority",
    "certificate authorities",
    "connection refused",
];

/// Replaces text that is exempt, so that no phrase matches across it.
const GAP: char = '…';

/// Text that users read, with the line on which it begins.
type Passage = (usize, String);

/// The words in lower case, with their lines. A punctuation mark counts as a word, so that it interrupts a phrase.
fn words(passages: &[Passage]) -> Vec<(usize, String)> {
    let is_in_word = |c: char| c.is_alphanumeric() || "_-'".contains(c);
    let mut words = Vec::new();
    for (line, text) in passages {
        let text = text.to_lowercase();
        for piece in text.split_inclusive(|c| !is_in_word(c)) {
            let word = piece.trim_end_matches(|c| !is_in_word(c));
            let parts = [word, piece[word.len()..].trim()].into_iter();
            let parts = parts.filter(|part| !part.is_empty());
            words.extend(parts.map(|part| (*line, part.to_owned())));
        }
    }
    words
}

fn ends_with(words: &[(usize, String)], phrase: &str) -> bool {
    let mut words = words.iter().rev();
    phrase.rsplit(' ').all(|pattern| {
        words.next().is_some_and(|(_, word)| {
            let stem = pattern.strip_suffix('*').filter(|_| !word.contains('_'));
            word == pattern || stem.is_some_and(|stem| word.starts_with(stem))
        })
    })
}

/// Each paraphrase in the passages, with its line and the terms to write instead.
fn paraphrases(passages: &[Passage]) -> Vec<(usize, &'static str, &'static str)> {
    let words = words(passages);
    let mut matches = Vec::new();
    for (index, (line, _)) in words.iter().enumerate() {
        let so_far = &words[..=index];
        if STANDARD.iter().any(|term| ends_with(so_far, term)) {
            continue;
        }
        for (phrases, terms) in PARAPHRASES {
            let phrases = phrases.split(", ").filter(|it| ends_with(so_far, it));
            matches.extend(phrases.map(|phrase| (*line, phrase, *terms)));
        }
    }
    matches
}

/// The line without the parts from each `open` to the next `close`.
fn without(line: &str, open: &str, close: &str) -> String {
    let split = line.split_once(open);
    match split.and_then(|(before, rest)| Some((before, rest.split_once(close)?.1))) {
        Some((before, after)) => format!("{before}{GAP}{}", without(after, open, close)),
        None => line.to_owned(),
    }
}

/// The prose of a page and the `#` comments in its fenced blocks, without code spans and link targets.
fn markdown(text: &str) -> Vec<Passage> {
    let mut is_fenced = false;
    let lines = text.lines().map(|line| {
        is_fenced ^= line.trim_start().starts_with("```");
        let comment = line.split_once("# ").map_or("", |(_, comment)| comment);
        let prose = if is_fenced { comment } else { line };
        without(&without(prose, "`", "`"), "](", ")")
    });
    (1..).zip(lines).collect()
}

/// All of a chart file, except that users see only the error messages of a manifest template.
fn chart(path: &Path, text: &str) -> Vec<Passage> {
    let is_manifest = path.starts_with("helm/hikyaku/templates") && !path.ends_with("NOTES.txt");
    let lines = (1..).zip(text.lines().map(|line| without(line, "`", "`")));
    lines
        .filter(|(_, line)| !is_manifest || line.contains("fail ") || line.contains("required \""))
        .collect()
}

/// A web page without its class lists.
fn html(text: &str) -> Vec<Passage> {
    let lines = text.lines().map(|line| without(line, "class=\"", "\""));
    (1..).zip(lines).collect()
}

/// The string and template literals of a script, without class lists and single lower-case words, which are names.
fn script(source: &str) -> Vec<Passage> {
    let mut passages = Vec::new();
    // The open literals and braces, innermost last, each with its line and its text so far.
    let mut open: Vec<(char, usize, String)> = Vec::new();
    let mut class_depth = None;
    let mut chars = source.char_indices();
    while let Some((at, c)) = chars.next() {
        let (before, rest) = source.split_at(at);
        let mut skip_past = |end: &str| {
            let length = rest.find(end).unwrap_or(rest.len());
            chars.find(|(next, _)| *next >= at + length + end.len() - 1);
        };
        match (open.last_mut(), c) {
            (_, '\\') => drop(chars.next()),
            // Inside a regular expression, quotes and braces need not be paired.
            (Some(('/', ..)), '[') => open.push((c, 0, String::new())),
            (Some(('/', ..)), '/') | (Some(('[', ..)), ']') => drop(open.pop()),
            (Some(('/' | '[', ..)), _) => {}
            (Some(('`', _, text)), '$') if rest.starts_with("${") => {
                text.push(GAP);
                chars.next();
                open.push(('{', 0, String::new()));
            }
            (Some((quote @ ('"' | '\'' | '`'), line, text)), _) if *quote == c => {
                let is_name = !text.contains(|c: char| c == ' ' || c.is_uppercase());
                if !is_name && class_depth.is_none() {
                    passages.push((*line, format!("{text}{GAP}")));
                }
                open.pop();
                class_depth = class_depth.filter(|depth| *depth < open.len());
            }
            (Some(('"' | '\'' | '`', _, text)), _) => text.push(c),
            (_, '"' | '\'' | '`') => {
                if before.ends_with("class: ") {
                    class_depth = Some(open.len());
                }
                open.push((c, before.matches('\n').count() + 1, String::new()));
            }
            (_, '{') => open.push((c, 0, String::new())),
            (_, '}') => drop(open.pop()),
            (_, '/') if rest.starts_with("/*") => skip_past("*/"),
            (_, '/') if rest.starts_with("//") => skip_past("\n"),
            // The formatter puts a space after a division sign.
            (_, '/') if !rest[1..].starts_with([' ', '\n']) => open.push((c, 0, String::new())),
            _ => {}
        }
    }
    assert!(open.is_empty(), "unbalanced quotes or braces: {open:?}");
    passages
}

#[test]
fn users_read_standard_terms() {
    let mut pages = manual();
    pages.push(Page::read("crates/README.md"));
    for folder in ["helm/hikyaku", "crates/admin/console"] {
        walk(&root().join(folder), &mut |path| {
            let path = path.strip_prefix(root()).expect("below the root");
            pages.push(Page::read(path));
        });
    }
    let mut findings = Vec::new();
    for Page { path, text } in &pages {
        let passages = match path.extension().and_then(|it| it.to_str()) {
            Some("md") => markdown(text),
            Some("js") => script(text),
            Some("html") => html(text),
            _ if path.starts_with("helm") => chart(path, text),
            _ => continue,
        };
        for (line, phrase, terms) in paraphrases(&passages) {
            let path = path.display();
            findings.push(format!("{path}:{line}: {phrase:?}: write {terms}"));
        }
    }
    assert!(findings.is_empty(), "\n{}", findings.join("\n"));
}

fn phrases(passages: &[Passage]) -> Vec<(usize, &'static str)> {
    let matches = paraphrases(passages).into_iter();
    matches.map(|(line, phrase, _)| (line, phrase)).collect()
}

#[test]
fn paraphrases_are_detected_across_lines_and_in_shell_comments() {
    let page = "It Answers until it is lost for\ngood.\n```sh\nhikyaku damage # is away\n```";
    assert_eq!(
        phrases(&markdown(page)),
        [(1, "answer*"), (2, "for good"), (4, "is away")]
    );
}

#[test]
fn released_names_and_ordinary_uses_pass() {
    let page = "`cluster found` was not found. A certificate authority, [CA](a.md#authority). \
                Let it go. On HikyakuDamage, see damage_open: connection refused.";
    assert_eq!(phrases(&markdown(page)), []);
}

#[test]
fn only_the_visible_strings_of_a_script_are_checked() {
    let source = r#"// It's an answer.
        const ratio = /["{/]/.test(a) / 2; /* "no answer" */
        show({ class: `node ${up ? "" : "is silent"}`, state: "damaged" }, answer);
        show(`${node.answers ? "Refused" : "\"ok\""} for good`);"#;
    assert_eq!(phrases(&script(source)), [(4, "refus*"), (4, "for good")]);
}

#[test]
fn only_the_errors_of_a_manifest_template_are_checked() {
    let text = "# An answer.\n{{ fail \"is refused\" }}";
    let check = |path| phrases(&chart(Path::new(path), text));
    assert_eq!(check("helm/hikyaku/templates/nodes.yaml"), [(2, "refus*")]);
    assert_eq!(
        check("helm/hikyaku/values.yaml"),
        [(1, "answer*"), (2, "refus*")]
    );
}
