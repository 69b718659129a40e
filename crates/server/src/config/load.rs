//! Reads a configuration from presets, a file, the environment and flags.
//!
//! Each source has texts by key, and a later one takes precedence. An unknown key is an error; in the environment it is only a
//! warning, since other programs set variables too.

use super::auth::{HIDDEN, key_list};
use super::keys::{KEYS, Key};
use super::node_config::Config;
use super::resources::{Resources, memory_budgets, min_free_bytes, segment_cap_bytes};
use super::rules::{Counterpart, Disagreement};
use super::service_links::is_service_link;
use super::users::user_list;
use hikyaku_text::read_text;
use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};
use toml::{Table, Value as Toml};

/// The source of a value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Origin {
    /// The default.
    Default,
    /// A default that was lowered to fit a resource: its name, and its size in bytes.
    Derived(&'static str, u64),
    /// The command that was started, such as `hikyaku dev`.
    Preset(&'static str),
    /// A file.
    File(PathBuf),
    /// An environment variable.
    Environment(String),
    /// A flag.
    Flag(String),
}

/// Values that a command sets itself.
#[derive(Clone, Debug)]
pub struct Preset {
    /// The name of the command, which is shown as the origin.
    pub name: &'static str,
    /// Values by key.
    pub values: Vec<(&'static str, String)>,
}

/// A configuration with the origin of each value.
#[derive(Clone, Debug)]
pub struct Loaded {
    /// The values.
    pub config: Config,
    /// Warnings to log once log output has started.
    pub warnings: Vec<String>,
    origins: BTreeMap<&'static str, Origin>,
}

/// Why the configuration cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    /// The file cannot be read.
    #[error("cannot read the configuration file {path}: {source}")]
    Read {
        /// The file.
        path: PathBuf,
        /// Why.
        source: std::io::Error,
    },
    /// The file is not TOML.
    #[error("{path} is not valid TOML: {message}")]
    Syntax {
        /// The file.
        path: PathBuf,
        /// What is wrong, and where.
        message: String,
    },
    /// A key does not exist.
    #[error("unknown key {key} ({origin}){suggestion}")]
    UnknownKey {
        /// The key.
        key: String,
        /// Its source.
        origin: Origin,
        /// `; did you mean ...?`, or nothing.
        suggestion: String,
    },
    /// A value cannot be parsed.
    #[error("{key} = {value:?} ({origin}): {reason}")]
    BadValue {
        /// The key.
        key: String,
        /// The text.
        value: String,
        /// Its source.
        origin: Origin,
        /// What was expected.
        reason: String,
    },
    /// A value breaks a rule: it contradicts another one, or exceeds a limit.
    #[error("{0}")]
    Disagree(String),
}

impl fmt::Display for Origin {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Default => formatter.write_str("default"),
            Self::Derived(resource, bytes) => write!(
                formatter,
                "derived from the {resource} of {} MiB",
                bytes >> 20
            ),
            Self::Preset(name) => write!(formatter, "set by {name}"),
            Self::File(path) => write!(formatter, "from {}", path.display()),
            Self::Environment(variable) => write!(formatter, "from {variable}"),
            Self::Flag(flag) => write!(formatter, "from --{flag}"),
        }
    }
}

impl Loaded {
    /// Reads all sources and checks the rules. `flags` are texts by the names of keys.
    pub fn load(
        preset: Option<Preset>,
        file: Option<&Path>,
        environment: impl IntoIterator<Item = (String, String)>,
        flags: impl IntoIterator<Item = (String, String)>,
    ) -> Result<Self, ConfigError> {
        let mut loaded = Self {
            config: Config::default(),
            warnings: Vec::new(),
            origins: KEYS.iter().map(|key| (key.name, Origin::Default)).collect(),
        };
        if let Some(Preset { name, values }) = preset {
            for (key, value) in values {
                loaded.set(key, &value, Origin::Preset(name))?;
            }
        }
        if let Some(path) = file {
            for (key, value) in read_file(path)? {
                loaded.set(&key, &value, Origin::File(path.to_owned()))?;
            }
        }
        loaded.take_environment(environment)?;
        for (key, value) in flags {
            let flag = key.replace(['.', '_'], "-");
            loaded.set(&key, &value, Origin::Flag(flag))?;
        }
        loaded
            .config
            .check()
            .map_err(|broken| loaded.explain(&broken))?;
        Ok(loaded)
    }

    /// Lowers the budgets that no source has set to fit this process's memory limit and volume.
    pub fn fit_to_machine(self) -> Result<Self, ConfigError> {
        let resources = Resources::detect(&self.config.data_dir);
        self.fit_to(resources)
    }

    /// Lowers the budgets that no source has set to fit these resources.
    pub fn fit_to(mut self, resources: Resources) -> Result<Self, ConfigError> {
        let has_storage = self.config.roles.storage;
        if let Some(limit) = resources.memory_bytes {
            for (key, bytes) in memory_budgets(&self.config, limit) {
                self.set_default(key, bytes, Origin::Derived("memory limit", limit))?;
            }
            let budget = self.config.limits.memory_bytes as u64;
            if has_storage && budget > limit / 2 {
                self.warnings.push(format!(
                    "limits.memory_bytes ({budget}) exceeds half of the memory limit ({limit}), so a restart with a \
                     full backlog may run out of memory"
                ));
            }
        }
        if let Some(size) = resources.volume_bytes.filter(|_| has_storage) {
            if let Some(bytes) = min_free_bytes(size) {
                let origin = Origin::Derived("volume size", size);
                self.set_default("storage.min_free_bytes", bytes, origin)?;
            }
            if self.is_unset("storage.segment_bytes") {
                let mut cap = segment_cap_bytes(size);
                if !self.is_unset("storage.first_segment_bytes") {
                    cap = cap.max(self.config.storage.first_segment_bytes);
                }
                self.config.storage.segment_cap_bytes = Some(cap);
            }
        }
        Ok(self)
    }

    fn is_unset(&self, name: &str) -> bool {
        *self.origin(name) == Origin::Default
    }

    fn set_default(&mut self, name: &str, bytes: u64, origin: Origin) -> Result<(), ConfigError> {
        if self.is_unset(name) {
            self.set(name, &bytes.to_string(), origin)?;
        }
        Ok(())
    }

    /// Checks what a node needs to serve. The configuration can be printed without it.
    pub fn check_servable(&self) -> Result<(), ConfigError> {
        let checked = self.config.check_has_credentials();
        checked.map_err(|broken| self.explain(&broken))
    }

    fn set(&mut self, name: &str, value: &str, origin: Origin) -> Result<(), ConfigError> {
        let Some(key) = Key::named(name) else {
            return Err(unknown_key(name, origin));
        };
        key.set(&mut self.config, value)
            .map_err(|reason| ConfigError::BadValue {
                key: name.to_owned(),
                value: if key.is_secret() { HIDDEN } else { value }.to_owned(),
                origin: origin.clone(),
                reason,
            })?;
        self.origins.insert(key.name, origin);
        Ok(())
    }

    fn take_environment(
        &mut self,
        environment: impl IntoIterator<Item = (String, String)>,
    ) -> Result<(), ConfigError> {
        for (variable, value) in environment {
            if !variable.starts_with("HIKYAKU_") {
                continue;
            }
            match KEYS.iter().find(|key| key.variable() == variable) {
                Some(key) => match self.set(key.name, &value, Origin::Environment(variable)) {
                    // A template that has no value leaves the variable empty.
                    Err(_) if value.is_empty() => {}
                    set => set?,
                },
                None if is_service_link(&variable, &value) => {}
                None => self.warnings.push(unknown_variable(&variable)),
            }
        }
        Ok(())
    }

    /// Every key with its value and origin.
    pub fn lines(&self) -> impl Iterator<Item = (&'static Key, String, &Origin)> {
        KEYS.iter()
            .map(|key| (key, key.show(&self.config), self.origin(key.name)))
    }

    fn origin(&self, name: &str) -> &Origin {
        self.origins.get(name).unwrap_or(&Origin::Default)
    }

    fn explain(&self, broken: &Disagreement) -> ConfigError {
        let shown = |name| {
            let shown = Key::named(name).map(|key| key.show(&self.config));
            shown.filter(|shown| !shown.is_empty())
        };
        let value = |name| {
            let shown = shown(name).unwrap_or_else(|| "not set".to_owned());
            format!("{name} = {shown} ({})", self.origin(name))
        };
        let with = match broken.with {
            Counterpart::Key(name) if shown(name).is_none() => {
                format!(" {name}, which is not set ({})", self.origin(name))
            }
            Counterpart::Key(name) => format!(" {}", value(name)),
            Counterpart::Limit(limit) => format!(" {limit}"),
            Counterpart::Nothing => String::new(),
        };
        ConfigError::Disagree(format!("{} {}{with}", value(broken.key), broken.rule))
    }
}

fn unknown_key(name: &str, origin: Origin) -> ConfigError {
    let suggestion = Key::resembling(name).map(|key| format!("; did you mean {}?", key.name));
    ConfigError::UnknownKey {
        key: name.to_owned(),
        origin,
        suggestion: suggestion.unwrap_or_default(),
    }
}

fn unknown_variable(variable: &str) -> String {
    let name = variable.trim_start_matches("HIKYAKU_").to_lowercase();
    let meant = Key::resembling(&name).map(|key| format!("; did you mean {}?", key.variable()));
    format!(
        "ignoring unknown environment variable {variable}{}",
        meant.unwrap_or_default()
    )
}

fn read_file(path: &Path) -> Result<Vec<(String, String)>, ConfigError> {
    let text = read_text(path).map_err(|source| ConfigError::Read {
        path: path.to_owned(),
        source,
    })?;
    let table: Table = text
        .parse()
        .map_err(|error: toml::de::Error| ConfigError::Syntax {
            path: path.to_owned(),
            message: place_and_reason(&text, &error),
        })?;
    let mut values = Vec::new();
    flatten("", table, path, &mut values)?;
    Ok(values)
}

/// The line number and the reason of a syntax error. The text of the line is left out, since it may contain a secret.
fn place_and_reason(text: &str, error: &toml::de::Error) -> String {
    let before = error.span().and_then(|span| text.get(..span.start));
    let line = before.map_or(1, |before| before.matches('\n').count() + 1);
    format!("line {line}: {}", error.message())
}

/// Collects the values of nested tables under their full names, such as `raft.heartbeat_ms`.
fn flatten(
    section: &str,
    table: Table,
    path: &Path,
    values: &mut Vec<(String, String)>,
) -> Result<(), ConfigError> {
    for (name, value) in table {
        let key = format!("{section}{name}");
        let text = match value {
            Toml::Table(table) => {
                flatten(&format!("{key}."), table, path, values)?;
                continue;
            }
            Toml::String(text) => text,
            Toml::Integer(number) => number.to_string(),
            Toml::Boolean(flag) => flag.to_string(),
            Toml::Float(ratio) if key == "traces.sample_ratio" => ratio.to_string(),
            Toml::Array(texts) if LISTS.iter().any(|(list, _)| *list == key) => {
                text_list(&key, texts, path)?
            }
            // One value in brackets is meant as that value.
            Toml::Array(texts)
                if matches!(&texts[..], [Toml::String(_)])
                    && Key::named(&key).is_some_and(|key| !key.is_secret()) =>
            {
                text_list(&key, texts, path)?
            }
            Toml::Array(keys) if key == "auth.keys" => {
                key_list(&keys).map_err(|reason| ConfigError::BadValue {
                    key: key.clone(),
                    value: HIDDEN.to_owned(),
                    origin: Origin::File(path.to_owned()),
                    reason,
                })?
            }
            Toml::Array(users) if key == "auth.users" => {
                let shown = Toml::Array(users.clone()).to_string();
                user_list(&users).map_err(|reason| ConfigError::BadValue {
                    key: key.clone(),
                    value: shown,
                    origin: Origin::File(path.to_owned()),
                    reason,
                })?
            }
            // The error does not show the value: it may be a secret under a misspelt name.
            Toml::Array(_) if Key::named(&key).is_none() => {
                return Err(unknown_key(&key, Origin::File(path.to_owned())));
            }
            other @ (Toml::Array(_) | Toml::Float(_) | Toml::Datetime(_)) => {
                return Err(bad_type(
                    &key,
                    &other,
                    path,
                    "expected a string or an integer",
                ));
            }
        };
        values.push((key, text));
    }
    Ok(())
}

/// Keys whose value may be a list of texts in a file, and the expected form of each text.
const LISTS: [(&str, &str); 5] = [
    ("cluster.peers", "HOST:PORT"),
    ("cors_origins", "http[s]://HOST[:PORT]"),
    ("metrics.queues", "TENANT/NAME"),
    ("roles", "storage or router"),
    ("trusted_proxies", "ADDRESS/BITS"),
];

/// Converts `["one:9325", ...]` to `one:9325,...`.
fn text_list(key: &str, list: Vec<Toml>, path: &Path) -> Result<String, ConfigError> {
    let expected = LISTS.iter().find(|(list, _)| *list == key);
    let expected = expected.map_or("TEXT", |(_, expected)| expected);
    let mut texts = Vec::new();
    for text in list {
        match text {
            Toml::String(text) => texts.push(text),
            other => {
                let expected = format!("expected a list of \"{expected}\"");
                return Err(bad_type(key, &other, path, &expected));
            }
        }
    }
    Ok(texts.join(","))
}

fn bad_type(key: &str, value: &Toml, path: &Path, reason: &str) -> ConfigError {
    ConfigError::BadValue {
        key: key.to_owned(),
        value: value.to_string(),
        origin: Origin::File(path.to_owned()),
        reason: reason.to_owned(),
    }
}
