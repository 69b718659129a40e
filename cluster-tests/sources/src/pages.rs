//! Reads the pages of the manual.

use std::fs;
use std::path::{Path, PathBuf};

use crate::files::root;

/// A text file of the manual.
#[derive(Debug)]
pub struct Page {
    /// From the root of the repository.
    pub path: PathBuf,
    /// The whole file.
    pub text: String,
}

/// A fenced block of a page.
#[derive(Debug)]
pub struct Block<'a> {
    /// What follows the opening fence: the language, then marks.
    pub info: &'a str,
    /// The lines between the fences.
    pub text: String,
}

impl Page {
    /// Reads the file at a path that starts at the root of the repository.
    pub fn read(path: impl Into<PathBuf>) -> Self {
        let path = path.into();
        let text = fs::read_to_string(root().join(&path));
        let text = text.unwrap_or_else(|error| panic!("{}: {error}", path.display()));
        Self { path, text }
    }

    /// Its lines outside of fenced blocks.
    pub fn prose(&self) -> impl Iterator<Item = &str> {
        let mut is_fenced = false;
        self.text.lines().filter(move |line| {
            let is_fence = line.trim_start().starts_with("```");
            is_fenced ^= is_fence;
            !is_fenced && !is_fence
        })
    }

    /// The page's fenced blocks, in order.
    pub fn blocks(&self) -> Vec<Block<'_>> {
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
pub fn docs() -> Vec<Page> {
    let entries = fs::read_dir(root().join("docs")).expect("there is a folder docs");
    let names = entries.map(|entry| entry.expect("docs can be read").file_name());
    let mut paths: Vec<PathBuf> = names.map(|name| Path::new("docs").join(name)).collect();
    paths.retain(|path| path.extension().is_some_and(|it| it == "md"));
    paths.sort();
    paths.into_iter().map(Page::read).collect()
}

/// The README and the pages of `docs`.
pub fn manual() -> Vec<Page> {
    let mut pages = docs();
    pages.insert(0, Page::read("README.md"));
    pages
}
