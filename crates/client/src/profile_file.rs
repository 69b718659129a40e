//! Reads the sections of AWS's `config` and `credentials` files.

use crate::environment::variable;
use anyhow::Context;
use hikyaku_text::read_text;
use std::collections::BTreeMap;
use std::env;
use std::io::ErrorKind;
use std::path::PathBuf;
use zeroize::Zeroizing;

/// One of the two files; empty if it does not exist.
#[derive(Default)]
pub(crate) struct ProfileFile {
    /// Its name in errors.
    path: String,
    text: Zeroizing<String>,
}

/// The settings of a section, by key.
pub(crate) type Section = BTreeMap<String, Setting>;

/// The value of a key.
#[derive(Clone)]
pub(crate) struct Setting {
    pub value: String,
    /// The key, file and line, for errors.
    pub place: String,
}

impl Setting {
    /// A variable of this environment, if it is set.
    pub fn of_variable(name: &str, environment: impl Fn(&str) -> Option<String>) -> Option<Self> {
        Some(Self {
            value: environment(name)?,
            place: name.to_owned(),
        })
    }
}

impl ProfileFile {
    /// Reads the file that an environment variable names, or else the one at this path below the home directory.
    pub fn read(name: &str, below_home: &str) -> anyhow::Result<Self> {
        let home = || Some(env::home_dir()?.join(below_home));
        let Some(path) = variable(name).map(PathBuf::from).or_else(home) else {
            return Ok(Self::default());
        };
        match read_text(&path) {
            Ok(text) => Ok(Self {
                path: path.display().to_string(),
                text,
            }),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(Self::default()),
            Err(error) => Err(error).with_context(|| format!("cannot read {}", path.display())),
        }
    }

    /// A file named `config` with this text.
    pub fn with_text(text: &str) -> Self {
        Self {
            path: "config".to_owned(),
            text: text.to_owned().into(),
        }
    }

    /// The settings under `[section]`: lines of `key = value`. Comments are lines of their own. A setting that is
    /// indented below a key without a value is named `parent.key`.
    pub fn section(&self, section: &str) -> Section {
        let mut settings = Section::new();
        let mut is_meant = false;
        let mut parent: Option<(String, usize)> = None;
        for (number, line) in (1..).zip(self.text.lines()) {
            let indent = line.len() - line.trim_start().len();
            let line = line.trim();
            if let Some(name) = line.strip_prefix('[') {
                let name = name.split(']').next().unwrap_or_default();
                parent = None;
                is_meant = name.split_whitespace().eq(section.split_whitespace());
            } else if is_meant
                && !line.starts_with(['#', ';'])
                && let Some((key, value)) = line.split_once('=')
            {
                let mut key = key.trim().to_lowercase();
                let value = value.trim().to_owned();
                match &parent {
                    Some((name, outer)) if indent > *outer => key = format!("{name}.{key}"),
                    _ => parent = value.is_empty().then(|| (key.clone(), indent)),
                }
                let place = format!("{key} in line {number} of {}", self.path);
                settings.insert(key, Setting { value, place });
            }
        }
        settings
    }
}

#[cfg(test)]
mod tests {
    use super::ProfileFile;

    #[test]
    fn a_profile_has_the_settings_of_its_section() {
        let text = "[default]\r\nregion=eu\r\n\r\n[profile  shop] # ours\r\n# region = no\r\nregion = us = 1\r\n[x]\nregion=z";
        let file = ProfileFile::with_text(text);
        let region = |section| Some(file.section(section).remove("region")?.value);
        assert_eq!(region("default").as_deref(), Some("eu"));
        assert_eq!(region("profile shop").as_deref(), Some("us = 1"));
        assert_eq!(region("shop"), None);
    }
}
