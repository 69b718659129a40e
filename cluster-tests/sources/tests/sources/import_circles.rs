//! No file of a crate imports, directly or through others, from a file that imports from it.
//!
//! Reads `use` lines and paths in code as text, without inline tests. A module that only passes a
//! name on (`pub use child::Name`) imports nothing: a use of the name there is an import from the child.
//! From outside that module, it is an import from the module as well.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;

use hikyaku_sources::{root, walk};

/// Names from the root of a crate down: modules, then what is in the last of them.
type Names = Vec<String>;

/// The modules of one crate.
#[derive(Default)]
struct Modules(BTreeMap<Names, Module>);

#[derive(Default)]
struct Module {
    file: String,
    imports: Vec<Names>,
    /// What `pub use` passes on, by the name it has here.
    passed_on: BTreeMap<String, Names>,
}

impl Module {
    fn read(file: String, text: &str) -> Self {
        let code = text.split("#[cfg(test)]\nmod tests {").next();
        let tokens = tokens(code.unwrap_or_default());
        let mut module = Self {
            file,
            ..Self::default()
        };
        let mut at = 0;
        while at < tokens.len() {
            let imported = at > 0 && tokens[at - 1] == "use";
            if !imported && tokens.get(at + 1) != Some(&"::") {
                at += 1;
                continue;
            }
            let public = imported && at > 1 && matches!(tokens[at - 2], "pub" | ")");
            let mut paths = Vec::new();
            // No path begins at a closing brace, as in the SQL text `{table}::regclass`.
            at = paths_from(&tokens, at, &[], &mut paths).max(at + 1);
            for (path, name) in paths {
                // A name that this file uses as well is an import, too.
                if !public || tokens.iter().filter(|token| **token == name).count() > 1 {
                    module.imports.push(path.clone());
                }
                if public {
                    module.passed_on.insert(name, path);
                }
            }
        }
        module
    }
}

impl Modules {
    /// The module where `path`, as it stands in `module`, ends, and the name that is taken there. Without
    /// `to_origin`, a name is followed only through the ancestors of `module`.
    fn find(&self, module: &Names, path: &[String], to_origin: bool) -> Option<(Names, String)> {
        let below =
            |module: &[String], name: &String| [module, std::slice::from_ref(name)].concat();
        let first = path.first()?;
        let inside = matches!(first.as_str(), "crate" | "self" | "super");
        if !inside && !self.0.contains_key(&below(module, first)) {
            return None;
        }
        let mut at = module.clone();
        for (index, name) in path.iter().enumerate() {
            match name.as_str() {
                "crate" => at.clear(),
                "self" => {}
                "super" => drop(at.pop()),
                _ if self.0.contains_key(&below(&at, name)) => at.push(name.clone()),
                _ => {
                    let origin = self.0.get(&at)?.passed_on.get(name);
                    let origin = origin.filter(|_| to_origin || module.starts_with(&at));
                    let path = origin.map(|origin| [origin, &path[index + 1..]].concat());
                    let found = path.and_then(|path| self.find(&at, &path, true));
                    return found.or_else(|| Some((at, name.clone())));
                }
            }
        }
        let name = at.last().cloned()?;
        Some((at, name))
    }

    /// Each import that is part of a circle: `a.rs -> b.rs: Name, name`.
    fn circles(&self) -> Vec<String> {
        let mut arrows: BTreeMap<&str, BTreeMap<&str, BTreeSet<String>>> = BTreeMap::new();
        for (module, Module { file, imports, .. }) in &self.0 {
            let found = imports
                .iter()
                .flat_map(|path| [true, false].map(|to_origin| self.find(module, path, to_origin)));
            for (to, name) in found.flatten().filter(|(to, _)| to != module) {
                let from = arrows.entry(file).or_default();
                from.entry(&self.0[&to].file).or_default().insert(name);
            }
        }
        let leads_to = |from: &str, to: &str| {
            let (mut seen, mut next) = (BTreeSet::new(), vec![from]);
            while let Some(file) = next.pop() {
                let imported = arrows.get(file).into_iter().flat_map(BTreeMap::keys);
                next.extend(imported.filter(|file| seen.insert(**file)));
            }
            seen.contains(to)
        };
        let mut circles = Vec::new();
        for (from, imported) in &arrows {
            for (to, names) in imported.iter().filter(|(to, _)| leads_to(to, from)) {
                let names: Vec<&str> = names.iter().map(String::as_str).collect();
                circles.push(format!("{from} -> {to}: {}", names.join(", ")));
            }
        }
        circles
    }
}

/// The modules of each crate and test program of the repository.
fn crates() -> Vec<Modules> {
    let mut files = Vec::new();
    walk(&root(), &mut |path| {
        files.push(
            path.strip_prefix(root())
                .expect("below the root")
                .to_owned(),
        )
    });
    let roots = files
        .iter()
        .filter(|file| file.ends_with("lib.rs") || file.ends_with("main.rs"));
    let crates = roots.filter_map(|file| file.parent()).map(|folder| {
        let sources = files
            .iter()
            .filter(|file| file.extension().is_some_and(|e| e == "rs"));
        let modules = sources.filter_map(|file| {
            let module = file.strip_prefix(folder).ok()?.with_extension("");
            let names = module
                .iter()
                .map(|name| name.to_string_lossy().into_owned());
            let names = names.filter(|name| !matches!(name.as_str(), "lib" | "main" | "mod"));
            let text = fs::read_to_string(root().join(file)).expect("our sources can be read");
            Some((
                names.collect(),
                Module::read(file.display().to_string(), &text),
            ))
        });
        Modules(modules.collect())
    });
    crates.collect()
}

#[test]
fn imports_go_one_way() {
    let wrong: Vec<String> = crates().iter().flat_map(Modules::circles).collect();
    assert!(
        wrong.is_empty(),
        "imports that lead back:\n{}",
        wrong.join("\n")
    );
}

#[test]
fn a_circle_is_seen_through_a_name_that_is_passed_on() {
    let crate_of = |files: &[(&str, &str)]| {
        let module = |(name, text): &(&str, &str)| {
            let names = name.split('/').filter(|name| !name.is_empty());
            (
                names.map(str::to_owned).collect(),
                Module::read((*name).to_owned(), text),
            )
        };
        Modules(files.iter().map(module).collect()).circles()
    };
    let lib = ("", "mod a;\nmod b;\npub use a::A;\npub use b::{B, b as c};");
    let b = ("b", "pub struct B; pub fn b() {} // crate::a::A");
    assert_eq!(
        crate_of(&[lib, ("a", "use crate::{B, c};\npub struct A;"), b]),
        [""; 0]
    );
    let b = ("b", "pub struct B(super::A);");
    let circle = ["a -> b: B", "b -> a: A"];
    assert_eq!(
        crate_of(&[lib, ("a", "use crate::B;\npub struct A;"), b]),
        circle
    );
    let parent = ("", "mod a;\nfn f() { a::g() }");
    let child = ("a", "use super::f;");
    assert_eq!(crate_of(&[parent, child]), [" -> a: g", "a -> : f"]);
    let a = ("a", "use crate::b::B;");
    let b = ("b", "pub use c::B;\nuse crate::a::A;");
    assert_eq!(crate_of(&[a, b, ("b/c", "pub struct B;")]), circle);
}

/// Words, `::` and single signs, without comments.
fn tokens(text: &str) -> Vec<&str> {
    let mut tokens = Vec::new();
    for line in text.lines() {
        let mut rest = line.split("//").next().unwrap_or_default().trim_start();
        while let Some(first) = rest.chars().next() {
            let word = rest.find(|c: char| !c.is_alphanumeric() && c != '_');
            let length = match word.unwrap_or(rest.len()) {
                0 if rest.starts_with("::") => 2,
                0 => first.len_utf8(),
                length => length,
            };
            tokens.push(&rest[..length]);
            rest = rest[length..].trim_start();
        }
    }
    tokens
}

/// Adds the paths that begin at `at`, each with the name it gets, and says where they end.
fn paths_from(
    tokens: &[&str],
    mut at: usize,
    before: &[String],
    paths: &mut Vec<(Names, String)>,
) -> usize {
    if tokens.get(at) == Some(&"{") {
        while !matches!(tokens.get(at), None | Some(&"}")) {
            at = paths_from(tokens, at + 1, before, paths);
        }
        return at + 1;
    }
    let mut path = before.to_vec();
    let Some(word) = tokens.get(at).filter(|token| **token != "}") else {
        return at;
    };
    if *word != "self" || path.is_empty() {
        path.push((*word).to_owned());
    }
    if tokens.get(at + 1) == Some(&"::") {
        return paths_from(tokens, at + 2, &path, paths);
    }
    let renamed = tokens.get(at + 1) == Some(&"as");
    let name = if renamed { tokens[at + 2] } else { word };
    paths.push((path, name.to_owned()));
    at + if renamed { 3 } else { 1 }
}
