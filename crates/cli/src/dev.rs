//! `hikyaku dev`: the whole service in one process, for development.

use crate::flags::ConfigFlags;
use crate::operator::apply::apply_at_start;
use crate::operator::drain::stop_local;
use crate::operator::queue_file::{self, Queues};
use crate::operator::version::release;
use crate::server::variables;
use anyhow::{Context, Error, anyhow, ensure};
use clap::Args;
use hikyaku_server::config::Preset;
use hikyaku_server::{Config, Loaded, OnHangup, serve};
use std::io::{Write, stderr};
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::{env, fs, process, thread};

#[derive(Debug, Args)]
pub struct Dev {
    /// Keep the data in a temporary directory, and remove it at the end.
    #[arg(long, conflicts_with = "data_dir")]
    ephemeral: bool,

    /// Create the queues of this file at the start, as `hikyaku apply` does.
    #[arg(long, value_name = "FILE")]
    queues: Option<PathBuf>,

    #[command(flatten)]
    flags: ConfigFlags,
}

/// Partitions of a development cluster: enough to spread queues over several, few enough for a fast start.
const PARTITIONS: u32 = 4;

/// The first segment of the log, so that it starts with 5 MiB on the disk.
const FIRST_SEGMENT: &str = "1MiB";

/// Less than the default, since a scratch volume of a container may have 64 MiB.
const MIN_FREE: &str = "16MiB";

/// Where the operator's commands look for a node.
const OPERATORS: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 9326);

const DATA_DIR: &str = "HIKYAKU_DATA_DIR";

impl Dev {
    pub fn run(self) -> anyhow::Result<()> {
        let queues = self.queues.as_deref().map(queue_file::read).transpose()?;
        let temporary = if self.ephemeral {
            Some(Temporary::create()?)
        } else {
            None
        };
        let data_dir = match &temporary {
            Some(temporary) => temporary.path.clone(),
            None => default_data_dir(),
        };
        // The directory that is removed at the end must not be one from the environment.
        let environment = variables().filter(|(name, _)| !self.ephemeral || name != DATA_DIR);
        let operators = operators_port()?;
        let address = operators.local_addr()?;
        let preset = preset(&data_dir, address);
        let mut loaded =
            Loaded::load(Some(preset), None, environment, self.flags.0)?.fit_to_machine()?;
        if loaded.config.admin.listen == Some(address) {
            loaded.config.admin.listener = Some(Arc::new(operators));
        } else {
            drop(operators);
        }
        loaded.config.release = release();
        print_startup_hint(&loaded.config, temporary.is_some())?;
        let failed = Arc::new(OnceLock::new());
        if let Some(queues) = queues {
            let operators = loaded.config.admin.listen;
            let operators = operators.context("--queues needs admin.listen")?;
            let is_plain = loaded.config.scheme() == "http";
            ensure!(
                is_plain,
                "--queues does not work with TLS; use `hikyaku apply`"
            );
            let failed = Arc::clone(&failed);
            thread::spawn(move || create(&queues, operators, &failed));
        }
        serve(loaded, OnHangup::Stop)?;
        match failed.get() {
            Some(error) => Err(anyhow!("cannot create the queues: {error:#}")),
            None => Ok(()),
        }
    }
}

/// Creates queues once the server answers. If that fails the server stops: programs that need the queues would wait for ever.
fn create(queues: &Queues, operators: SocketAddr, failed: &OnceLock<Error>) {
    match apply_at_start(operators, queues) {
        Ok(()) => {
            // If standard error is closed the line is lost.
            let _ = writeln!(stderr(), "hikyaku dev: {} queues are ready", queues.len());
        }
        Err(error) => {
            // Only this thread sets it, once.
            let _ = failed.set(error);
            if let Err(error) = stop_local(operators) {
                let _ = writeln!(stderr(), "hikyaku dev: cannot stop: {error:#}");
            }
        }
    }
}

/// Opens the usual port of operators, or a free one where another server has that: several run side by side.
fn operators_port() -> std::io::Result<TcpListener> {
    TcpListener::bind(OPERATORS).or_else(|_| TcpListener::bind((OPERATORS.ip(), 0)))
}

/// What differs from the defaults of a server.
fn preset(data_dir: &Path, operators: SocketAddr) -> Preset {
    Preset {
        name: "hikyaku dev",
        values: vec![
            ("admin.listen", operators.to_string()),
            ("auth.accept_any_credentials", true.to_string()),
            ("cluster.auto_finalize", true.to_string()),
            // A queue does not change with the load, so tests give the same results.
            ("cluster.grow_queues", false.to_string()),
            ("cluster.partitions", PARTITIONS.to_string()),
            ("data_dir", data_dir.display().to_string()),
            ("storage.first_segment_bytes", FIRST_SEGMENT.to_owned()),
            ("storage.min_free_bytes", MIN_FREE.to_owned()),
        ],
    }
}

/// Prints the endpoint, the console, the data directory and the variables for an SDK to standard error, before the log output.
fn print_startup_hint(config: &Config, ephemeral: bool) -> std::io::Result<()> {
    let endpoint = config.public_url.as_ref().map(|it| it.0.clone());
    let endpoint = endpoint.unwrap_or_else(|| format!("{}://{}", config.scheme(), config.listen));
    let note = if ephemeral {
        " (removed at the end)"
    } else {
        ""
    };
    let mut err = stderr().lock();
    let credentials = if config.auth.accept_any_credentials {
        "account 000000000000, any credentials"
    } else {
        "credentials of auth.keys"
    };
    writeln!(err, "hikyaku dev: SQS at {endpoint}, {credentials}")?;
    if let Some(operators) = config.admin.listen {
        writeln!(err, "console at {}://{operators}/", config.admin_scheme())?;
    }
    writeln!(err, "data in {}{note}", config.data_dir.display())?;
    writeln!(err)?;
    writeln!(
        err,
        "  export AWS_ENDPOINT_URL_SQS={endpoint} AWS_REGION={region} AWS_DEFAULT_REGION={region}",
        region = config.region
    )?;
    if config.auth.accept_any_credentials {
        writeln!(
            err,
            "  export AWS_ACCESS_KEY_ID=any AWS_SECRET_ACCESS_KEY=any"
        )?;
    }
    // Earlier versions of AWS's command line do not read the endpoint from the environment.
    writeln!(
        err,
        "  aws --endpoint-url {endpoint} sqs create-queue --queue-name orders"
    )?;
    match config.admin.listen {
        Some(OPERATORS) => writeln!(err, "  hikyaku queue list")?,
        Some(other) => writeln!(err, "  hikyaku queue list --admin {other}")?,
        None => {}
    }
    writeln!(err)
}

/// `$XDG_DATA_HOME/hikyaku/dev` or its default; without a home directory, one in the current directory.
fn default_data_dir() -> PathBuf {
    let absolute = |path: PathBuf| path.is_absolute().then_some(path);
    let data_home = env::var_os("XDG_DATA_HOME")
        .map(PathBuf::from)
        .and_then(absolute);
    let home = || {
        env::home_dir()
            .and_then(absolute)
            .map(|home| home.join(".local/share"))
    };
    match data_home.or_else(home) {
        Some(directory) => directory.join("hikyaku/dev"),
        None => PathBuf::from("hikyaku-dev"),
    }
}

/// A directory of this process, which is removed on drop. A killed process leaves it behind.
struct Temporary {
    path: PathBuf,
}

impl Temporary {
    fn create() -> anyhow::Result<Self> {
        let path = env::temp_dir().join(format!("hikyaku-dev-{}", process::id()));
        create_private(&path).with_context(|| format!("cannot create {}", path.display()))?;
        Ok(Self { path })
    }
}

/// Creates a directory that only this user can read. Fails if it exists: another user may have created it.
fn create_private(path: &Path) -> std::io::Result<()> {
    use std::os::unix::fs::DirBuilderExt;
    fs::DirBuilder::new().mode(0o700).create(path)
}

impl Drop for Temporary {
    fn drop(&mut self) {
        if let Err(error) = fs::remove_dir_all(&self.path) {
            // The process is ending, so the error can only be printed.
            let _ = writeln!(stderr(), "cannot remove {}: {error}", self.path.display());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{OPERATORS, preset};
    use std::path::Path;

    const PAGE: &str = include_str!("../../../docs/configuration.md");

    #[test]
    fn the_page_of_keys_has_these_defaults() {
        let (_, section) = PAGE.split_once("\n## Defaults of `hikyaku dev`\n").unwrap();
        let table = section.split("\n## ").next().unwrap();
        let rows = table.lines().filter(|line| line.starts_with("| `"));
        let values = preset(Path::new("~/.local/share/hikyaku/dev"), OPERATORS).values;
        let expected = values
            .iter()
            .map(|(key, value)| format!("| `{key}` | `{value}` |"));
        assert!(rows.eq(expected), "{table}");
    }
}
