//! The manual: its links lead somewhere, its commands work, its tables are those of the product.
//!
//! Each block of shell commands on a page says in its first line what becomes of it:
//!
//! - `run=dev`: run here, page after page, against one server that accepts any credentials and has a sealing key.
//! - `run=cluster`: run here against a cluster of several nodes.
//! - `run=tenants`, `run=tenants-eventually`: run by `walkthrough`, which also checks the output.
//! - `run=replacement`: run by `replacement`, against a cluster of three nodes.
//! - `run=awscli`: run by `cluster-tests/clients/awscli_suite.sh`, which has AWS's command line.
//! - `skip="REASON"`: not run, or not from the page.

mod commands;
mod history;
mod links;
mod messages;
mod replacement;
mod tables;
mod vocabulary;
mod walkthrough;

use std::fs;
use std::path::{Path, PathBuf};

use crate::architecture::root;

/// A text file of the manual.
#[derive(Debug)]
struct Page {
    /// From the root of the repository.
    path: PathBuf,
    text: String,
}

/// A fenced block of a page.
#[derive(Debug)]
struct Block<'a> {
    /// What follows the opening fence: the language, then marks.
    info: &'a str,
    text: String,
}

impl Page {
    fn read(path: impl Into<PathBuf>) -> Self {
        let path = path.into();
        let text = fs::read_to_string(root().join(&path));
        let text = text.unwrap_or_else(|error| panic!("{}: {error}", path.display()));
        Self { path, text }
    }

    /// Its lines outside of fenced blocks.
    fn prose(&self) -> impl Iterator<Item = &str> {
        let mut is_fenced = false;
        self.text.lines().filter(move |line| {
            let is_fence = line.trim_start().starts_with("```");
            is_fenced ^= is_fence;
            !is_fenced && !is_fence
        })
    }

    fn blocks(&self) -> Vec<Block<'_>> {
        let mut blocks = Vec::new();
        let mut lines = self.text.lines();
        while let Some(line) = lines.next() {
            if let Some(info) = line.strip_prefix("```") {
                let inside = lines.by_ref().take_while(|line| !line.starts_with("```"));
                let text = inside.flat_map(|line| [line, "\n"]).collect();
                blocks.push(Block { info, text });
            }
        }
        blocks
    }
}

/// The pages of `docs`, in order of their names.
fn docs() -> Vec<Page> {
    let entries = fs::read_dir(root().join("docs")).expect("there is a folder docs");
    let names = entries.map(|entry| entry.expect("docs can be read").file_name());
    let mut paths: Vec<PathBuf> = names.map(|name| Path::new("docs").join(name)).collect();
    paths.retain(|path| path.extension().is_some_and(|it| it == "md"));
    paths.sort();
    paths.into_iter().map(Page::read).collect()
}

/// The README and the pages of `docs`.
fn manual() -> Vec<Page> {
    let mut pages = docs();
    pages.insert(0, Page::read("README.md"));
    pages
}
