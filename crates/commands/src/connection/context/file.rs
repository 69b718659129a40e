//! The file of saved connections, which people may edit: `contexts.toml` in the user's folder of configuration.

use anyhow::{Context as _, anyhow, bail, ensure};
use hikyaku_text::read_text;
use std::env;
use std::fs::{self, OpenOptions};
use std::io::{ErrorKind, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use toml_edit::{Array, DocumentMut, Item, Table, Value, value};

const CURRENT: &str = "current";
const CONTEXTS: &str = "contexts";

/// A connection: to the operators' port of a cluster, or to an SQS endpoint. What is empty is not said.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Context {
    /// Operators' ports, HOST:PORT.
    pub admin: Vec<String>,
    /// The file of the operator's token.
    pub token_file: Option<PathBuf>,
    /// Authorities whose certificates are trusted.
    pub ca_file: Option<PathBuf>,
    /// The tenant whose queues are meant.
    pub tenant: Option<String>,
    /// An SQS endpoint, which takes access keys instead.
    pub endpoint_url: Option<String>,
    /// The profile of AWS's credentials file that has the keys.
    pub profile: Option<String>,
    /// The region that requests are signed for.
    pub region: Option<String>,
}

impl Context {
    /// Its values, and those of the other one where it has none.
    pub fn or(self, other: Self) -> Self {
        Self {
            admin: if self.admin.is_empty() {
                other.admin
            } else {
                self.admin
            },
            token_file: self.token_file.or(other.token_file),
            ca_file: self.ca_file.or(other.ca_file),
            tenant: self.tenant.or(other.tenant),
            endpoint_url: self.endpoint_url.or(other.endpoint_url),
            profile: self.profile.or(other.profile),
            region: self.region.or(other.region),
        }
    }

    fn read(name: &str, table: &Item) -> anyhow::Result<Self> {
        let table = table.as_table_like();
        let table = table.with_context(|| format!("context {name} is not a table"))?;
        let mut context = Self::default();
        for (key, item) in table.iter() {
            let place = || format!("context {name}: {key}");
            let text = || {
                let text = item.as_str().map(str::to_owned);
                text.with_context(|| format!("{} is not a string", place()))
            };
            match key {
                "admin" => context.admin = addresses(item).with_context(place)?,
                "token_file" => context.token_file = Some(text()?.into()),
                "ca_file" => context.ca_file = Some(text()?.into()),
                "tenant" => context.tenant = Some(text()?),
                "endpoint_url" => context.endpoint_url = Some(text()?),
                "profile" => context.profile = Some(text()?),
                "region" => context.region = Some(text()?),
                _ => bail!(
                    "context {name} has an unknown key {key}; valid keys are admin, token_file, ca_file, tenant, \
                     endpoint_url, profile and region"
                ),
            }
        }
        Ok(context)
    }

    fn to_table(&self) -> Table {
        let mut table = Table::new();
        if !self.admin.is_empty() {
            table["admin"] = value(self.admin.iter().collect::<Array>());
        }
        let path = |path: &Option<PathBuf>| path.as_ref().map(|it| it.display().to_string());
        for (key, text) in [
            ("token_file", path(&self.token_file)),
            ("ca_file", path(&self.ca_file)),
            ("tenant", self.tenant.clone()),
            ("endpoint_url", self.endpoint_url.clone()),
            ("profile", self.profile.clone()),
            ("region", self.region.clone()),
        ] {
            if let Some(text) = text {
                table[key] = value(text);
            }
        }
        table
    }
}

/// A list of texts, or one text with commas.
fn addresses(item: &Item) -> anyhow::Result<Vec<String>> {
    let texts: Option<Vec<&str>> = match item.as_value() {
        Some(Value::Array(list)) => list.iter().map(Value::as_str).collect(),
        Some(one) => one.as_str().map(|text| text.split(',').collect()),
        None => None,
    };
    let texts = texts.context("expected a list of HOST:PORT addresses")?;
    Ok(texts.iter().map(|text| text.trim().to_owned()).collect())
}

/// The saved connections. Comments in the file stay when it changes.
pub struct Contexts {
    path: PathBuf,
    document: DocumentMut,
}

impl Contexts {
    /// Reads the user's file; without one there are none.
    pub fn read() -> anyhow::Result<Self> {
        Self::read_from(&path()?)
    }

    /// Reads and changes the file under a lock, so that concurrent commands lose no change.
    pub fn change(change: impl FnOnce(&mut Self) -> anyhow::Result<()>) -> anyhow::Result<Self> {
        let path = path()?;
        let lock = || -> std::io::Result<fs::File> {
            fs::create_dir_all(path.parent().unwrap_or(Path::new(".")))?;
            let target = fs::canonicalize(&path).unwrap_or_else(|_| path.clone());
            let file = fs::File::create(target.with_extension("toml.lock"))?;
            file.lock()?;
            Ok(file)
        };
        let _lock = lock().with_context(|| format!("cannot write {}", path.display()))?;
        let mut contexts = Self::read_from(&path)?;
        change(&mut contexts)?;
        Ok(contexts)
    }

    fn read_from(path: &Path) -> anyhow::Result<Self> {
        let shown = path.display();
        let text = match read_text(path) {
            Ok(text) => text.as_str().to_owned(),
            Err(error) if error.kind() == ErrorKind::NotFound => String::new(),
            Err(error) => return Err(error).with_context(|| format!("cannot read {shown}")),
        };
        let document = text.parse().map_err(|error: toml_edit::TomlError| {
            let before = error.span().and_then(|span| text.get(..span.start));
            let line = 1 + before.map_or(0, |before| before.matches('\n').count());
            anyhow!("{shown}, line {line}: {}", error.message())
        })?;
        Ok(Self {
            path: path.to_owned(),
            document,
        })
    }

    /// The names, in the file's order.
    pub fn names(&self) -> Vec<String> {
        let contexts = self.document.get(CONTEXTS).and_then(Item::as_table_like);
        let contexts = contexts.into_iter().flat_map(|it| it.iter());
        contexts.map(|(name, _)| name.to_owned()).collect()
    }

    /// Mistakes that can make a command use the wrong context or none. Those inside a context are errors of [`Self::get`].
    pub fn mistakes(&self) -> Vec<String> {
        let mistakes = self.document.iter().filter_map(|(key, item)| match key {
            CURRENT => (!item.is_str()).then(|| format!("{CURRENT} is not a string")),
            CONTEXTS => {
                // A line appended to the file belongs to its last table.
                let mut contexts = item.as_table_like()?.iter();
                let (name, _) = contexts.find(|(_, it)| it.get(CURRENT).is_some())?;
                Some(format!(
                    "{CURRENT} is inside context {name:?}: move it to the top"
                ))
            }
            _ => Some(format!(
                "unknown key {key:?} (expected {CURRENT} or {CONTEXTS})"
            )),
        });
        mistakes
            .map(|it| format!("{}: {it}", self.path.display()))
            .collect()
    }

    /// The context with this name.
    pub fn get(&self, name: &str) -> anyhow::Result<Context> {
        let contexts = self.document.get(CONTEXTS);
        let found = contexts.and_then(|it| it.get(name)).with_context(|| {
            let known = match &*self.names() {
                [] => "no contexts are saved".to_owned(),
                names => format!("available contexts: {}", names.join(", ")),
            };
            format!("context {name:?} not found; {known}")
        })?;
        Context::read(name, found).with_context(|| self.path.display().to_string())
    }

    /// The name of the context that is used if no other is named.
    pub fn current_name(&self) -> Option<&str> {
        let current = self.document.get(CURRENT)?.as_str();
        current.filter(|name| !name.is_empty())
    }

    /// The context that is used if no other is named; an empty one if there is none.
    pub fn current(&self) -> anyhow::Result<Context> {
        let current = self.current_name().map(|name| self.get(name));
        Ok(current.transpose()?.unwrap_or_default())
    }

    /// Uses a context from now on if no other is named; `None`: none.
    pub fn set_current(&mut self, name: Option<&str>) -> anyhow::Result<()> {
        match name {
            Some(name) => {
                self.get(name)?;
                self.document[CURRENT] = value(name);
            }
            None => {
                self.document.remove(CURRENT);
            }
        }
        self.write()
    }

    /// Saves a context, and replaces the one with the same name.
    pub fn add(&mut self, name: &str, context: &Context) -> anyhow::Result<()> {
        ensure!(!name.is_empty(), "the context name must not be empty");
        let contexts = self.document.entry(CONTEXTS).or_insert_with(|| {
            let mut contexts = Table::new();
            contexts.set_implicit(true);
            Item::Table(contexts)
        });
        let contexts = contexts.as_table_like_mut();
        let contexts = contexts.with_context(|| format!("{CONTEXTS} is not a table"))?;
        contexts.insert(name, Item::Table(context.to_table()));
        self.write()
    }

    /// Removes a context.
    pub fn remove(&mut self, name: &str) -> anyhow::Result<()> {
        self.get(name)?;
        if self.current_name() == Some(name) {
            self.document.remove(CURRENT);
        }
        let contexts = self.document.get_mut(CONTEXTS);
        let contexts = contexts.and_then(Item::as_table_like_mut);
        contexts.and_then(|contexts| contexts.remove(name));
        self.write()
    }

    /// Replaces the file as a whole, readable for this user alone. A link to it stays.
    fn write(&self) -> anyhow::Result<()> {
        let written = || -> std::io::Result<()> {
            fs::create_dir_all(self.path.parent().unwrap_or(Path::new(".")))?;
            let path = fs::canonicalize(&self.path).unwrap_or_else(|_| self.path.clone());
            let new = path.with_extension("toml.new");
            let mut options = OpenOptions::new();
            options.write(true).create(true).truncate(true).mode(0o600);
            let mut file = options.open(&new)?;
            file.write_all(self.document.to_string().as_bytes())?;
            fs::rename(new, path)
        };
        written().with_context(|| format!("cannot write {}", self.path.display()))
    }
}

/// `$XDG_CONFIG_HOME/hikyaku/contexts.toml`, or its default.
fn path() -> anyhow::Result<PathBuf> {
    let configured = env::var_os("XDG_CONFIG_HOME").map(PathBuf::from);
    let home = || Some(env::home_dir()?.join(".config"));
    let folder = configured.filter(|it| it.is_absolute()).or_else(home);
    let folder = folder
        .context("cannot locate the contexts file without a home directory: set XDG_CONFIG_HOME")?;
    Ok(folder.join("hikyaku/contexts.toml"))
}

#[cfg(test)]
mod tests {
    use super::{Context, Contexts};
    use std::fs;

    #[test]
    fn what_people_wrote_stays_and_is_read_as_they_write_it() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("hikyaku/contexts.toml");
        let mut contexts = Contexts::read_from(&path).unwrap();
        assert_eq!(contexts.current().unwrap(), Context::default());
        let shop = Context {
            endpoint_url: Some("https://sqs.shop".to_owned()),
            ..Context::default()
        };
        contexts.add("shop", &shop).unwrap();

        let written = "\u{feff}# ours\r\n[contexts.prod]\r\nadmin = \"one:1, two:1\" # both\r\n";
        fs::write(&path, written).unwrap();
        let mut contexts = Contexts::read_from(&path).unwrap();
        let admin = ["one:1", "two:1"].map(str::to_owned).to_vec();
        let prod = Context {
            admin,
            ..Context::default()
        };
        assert_eq!(contexts.get("prod").unwrap(), prod);
        contexts.set_current(Some("prod")).unwrap();
        contexts.add("shop", &shop).unwrap();
        let text = fs::read_to_string(&path).unwrap();
        assert!(text.contains("# ours") && text.contains("# both"), "{text}");

        let mut contexts = Contexts::read_from(&path).unwrap();
        assert_eq!(contexts.current().unwrap(), prod);
        assert_eq!(contexts.names(), ["prod", "shop"]);
        assert_eq!(contexts.get("shop").unwrap(), shop);
        contexts.remove("prod").unwrap();
        assert_eq!((contexts.current_name(), contexts.names().len()), (None, 1));
    }

    #[test]
    fn what_is_wrong_in_the_file_is_named() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("contexts.toml");
        for (text, expected) in [
            (
                "current = \"prod\"",
                "context \"prod\" not found; no contexts are saved",
            ),
            ("current = \"a\"\n[contexts.b]", "available contexts: b"),
            (
                "current = \"a\"\n[contexts.a]\nadmin = 1",
                "expected a list of HOST:PORT",
            ),
            (
                "current = \"a\"\n[contexts.a]\ntoken = \"x\"",
                "unknown key token",
            ),
            ("current = \"a\"\n[contexts", "line 2"),
        ] {
            fs::write(&path, text).unwrap();
            let read = Contexts::read_from(&path).and_then(|it| it.current());
            let error = format!("{:#}", read.unwrap_err());
            assert!(error.contains(expected), "{error}");
        }
        fs::write(&path, b"a\0").unwrap();
        let error = format!("{:#}", Contexts::read_from(&path).err().unwrap());
        assert!(error.contains("save it as UTF-8"), "{error}");
    }
}
