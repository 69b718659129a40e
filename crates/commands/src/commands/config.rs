//! `hikyaku config`: checks the configuration of a node, and writes an example of one.

use super::server::variables;
use crate::output::note;
use clap::Subcommand;
use hikyaku_server::config::KEYS;
use hikyaku_server::{Loaded, check_files, check_volume};
use std::fmt::Write as _;
use std::io::{Write, stdout};
use std::path::PathBuf;

#[derive(Debug, Subcommand)]
pub enum Command {
    /// Validate a configuration, the files it refers to and the data directory, without changing anything.
    ///
    /// Environment variables apply as they do for `hikyaku server`.
    Check {
        /// The TOML configuration file. If omitted, only environment variables and defaults are validated.
        #[arg(env = "HIKYAKU_CONFIG")]
        file: Option<PathBuf>,
    },
    /// Print an example TOML file with every key, its description and its default.
    Example,
}

impl Command {
    pub fn run(self) -> anyhow::Result<()> {
        match self {
            Self::Check { file } => {
                let file = file.filter(|file| !file.as_os_str().is_empty());
                let loaded =
                    Loaded::load(None, file.as_deref(), variables(), [])?.fit_to_machine()?;
                for warning in &loaded.warnings {
                    note(&format!("hikyaku: {warning}"));
                }
                loaded.check_servable()?;
                check_files(&loaded.config)?;
                check_volume(&loaded.config)?;
                Ok(writeln!(stdout(), "the configuration is valid")?)
            }
            Self::Example => Ok(stdout().write_all(example().as_bytes())?),
        }
    }
}

/// All keys as comments, so that the file has no effect until a line is used.
fn example() -> String {
    let mut text =
        "# Configuration for `hikyaku server`. The values shown are the defaults.\n".to_owned();
    let mut section = "";
    for key in KEYS {
        let (of_key, name) = key.name.rsplit_once('.').unwrap_or(("", key.name));
        if of_key != section {
            section = of_key;
            write!(text, "\n[{section}]\n").expect("a String takes every character");
        }
        let default = key.default_text();
        let is_bare = default.parse::<u64>().is_ok() || default.parse::<bool>().is_ok();
        let value = if is_bare {
            default
        } else {
            format!("{default:?}")
        };
        write!(text, "\n# {}\n#{name} = {value}\n", key.help)
            .expect("a String takes every character");
    }
    text
}

#[cfg(test)]
mod tests {
    use super::example;
    use hikyaku_server::Loaded;
    use std::fs;

    #[test]
    fn the_example_has_the_defaults_whether_or_not_its_lines_are_used() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("hikyaku.toml");
        let values = |text: &str| {
            fs::write(&file, text).unwrap();
            let loaded = Loaded::load(None, Some(&file), [], []).unwrap();
            let lines = loaded.lines();
            lines
                .map(|(key, value, _)| (key.name, value))
                .collect::<Vec<_>>()
        };
        let example = example();
        let used = example.replace("\n#", "\n").replace("\n ", "\n# ");
        assert!(used.contains("\nregion = \"us-east-1\"\n"), "{used}");
        let defaults = values("");
        assert_eq!(values(&example), defaults);
        assert_eq!(values(&used), defaults);
    }
}
