//! `hikyaku dev`: the whole service in one process, for development.

use super::apply::apply_at_start;
use super::server::variables;
use super::version::release;
use crate::definitions::queue_file::QueueFile;
use crate::flags::ConfigFlags;
use anyhow::{Context, ensure};
use clap::{Arg, Args};
use hikyaku_server::config::{KEYS, Preset};
use hikyaku_server::{Config, Loaded, LocalTenant, OnHangup, StartupHook, TenantId, serve_with};
use std::io::{Read, Write, stderr};
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{env, fs, process};

#[derive(Debug, Args)]
#[command(mut_args = shorten_help, after_help = "Every configuration key is also a flag; --help lists them.", after_long_help = "")]
pub struct Dev {
    /// Use a temporary data directory, removed on exit.
    #[arg(long, conflicts_with = "data_dir")]
    ephemeral: bool,

    /// Create the queues defined in this TOML file at startup.
    #[arg(long, value_name = "FILE")]
    queues: Option<PathBuf>,

    /// The 12-digit account id in queue URLs and ARNs.
    ///
    /// Defaults to 000000000000.
    #[arg(long, value_name = "ID", value_parser = TenantId::parse_unreserved)]
    account_id: Option<TenantId>,

    /// Require access keys, to try tenants and their limits.
    ///
    /// Create keys with `hikyaku key create`. Unless `auth.sealing_key_file` is set, a sealing key is generated in the
    /// data directory.
    #[arg(long, conflicts_with = "account_id")]
    multi_tenant: bool,

    /// Use the defaults of the container image.
    ///
    /// Listens on 0.0.0.0:9324, keeps data in /var/lib/hikyaku/dev, reads /etc/hikyaku/queues.toml if it exists, and
    /// disables the 60-second cooldown after a queue is deleted or purged. Ignores `HIKYAKU_DATA_DIR`.
    #[arg(long)]
    container: bool,

    #[command(flatten)]
    flags: ConfigFlags,
}

/// Partitions of a development cluster: enough to spread queues over several, few enough for a fast start.
const PARTITIONS: u32 = 4;

/// The first segment of the log, so that it starts with 5 MiB on the disk.
const FIRST_SEGMENT: &str = "1MiB";

/// Less than the default, since a scratch volume of a container may have 64 MiB.
const MIN_FREE: &str = "16MiB";

/// Loopback and private networks, where webhooks run during development. Link-local addresses stay forbidden.
const LOCAL_NETWORKS: &str = "127.0.0.0/8,10.0.0.0/8,172.16.0.0/12,192.168.0.0/16,::1,fc00::/7";

/// Where the operator's commands look for a node.
const OPERATORS: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 9326);

const DATA_DIR: &str = "HIKYAKU_DATA_DIR";

const ANY_CREDENTIALS: &str = "auth.accept_any_credentials";

/// The generated sealing key in the data directory. It is hidden, because a new volume must have no other files.
const SEALING_KEY_FILE: &str = ".sealing-key";

/// A subdirectory, so that a container started without arguments never serves a node's volume without authentication.
const CONTAINER_DATA_DIR: &str = "/var/lib/hikyaku/dev";

/// The emulators that the image replaces have no cooldown.
const CONTAINER_VALUES: [(&str, &str); 2] =
    [("listen", "0.0.0.0:9324"), ("cluster.cooldown_ms", "0")];

/// A container reads the first of these that exists. A file that is still mounted for ElasticMQ or goaws causes an error
/// instead of a server without queues.
const CONTAINER_QUEUE_FILES: [&str; 3] = [
    "/etc/hikyaku/queues.toml",
    "/opt/elasticmq.conf",
    "/conf/goaws.yaml",
];

/// The configuration keys that `-h` shows, with help that fits a line.
const COMMON_KEYS: [(&str, &str); 5] = [
    ("listen", "SQS address [default: 127.0.0.1:9324]"),
    (
        "admin.listen",
        "Admin port and console [default: 127.0.0.1:9326]",
    ),
    (
        "data_dir",
        "Data path [default: ~/.local/share/hikyaku/dev]",
    ),
    ("region", "Region in ARNs [default: us-east-1]"),
    ("log.level", "off, error, warn, info, debug or trace"),
];

impl Dev {
    pub fn run(self) -> anyhow::Result<()> {
        let mut mounted = CONTAINER_QUEUE_FILES.into_iter().map(Path::new);
        let mounted = mounted.find(|path| self.container && path.exists());
        let queues = self.queues.as_deref().or(mounted);
        let queues = queues.map(QueueFile::read).transpose()?;
        let temporary = if self.ephemeral {
            Some(Temporary::create()?)
        } else {
            None
        };
        let data_dir = match &temporary {
            Some(temporary) => temporary.path.clone(),
            None if self.container => PathBuf::from(CONTAINER_DATA_DIR),
            None => default_data_dir(),
        };
        // A directory from the environment may be a node's: it must be neither removed nor opened to the network.
        let has_own_dir = self.ephemeral || self.container;
        let environment = variables().filter(|(name, _)| !has_own_dir || name != DATA_DIR);
        let operators = operators_port()?;
        let address = operators.local_addr()?;
        let mut preset = preset(&data_dir, address);
        if self.container {
            preset
                .values
                .extend(CONTAINER_VALUES.map(|(key, value)| (key, value.to_owned())));
        }
        if self.multi_tenant {
            preset.values.retain(|(key, _)| *key != ANY_CREDENTIALS);
        }
        let mut loaded =
            Loaded::load(Some(preset), None, environment, self.flags.0)?.fit_to_machine()?;
        if loaded.config.admin.listen == Some(address) {
            loaded.config.admin.listener = Some(Arc::new(operators));
        } else {
            drop(operators);
        }
        if self.multi_tenant {
            enable_stored_keys(&mut loaded.config)?;
        }
        loaded.config.release = release();
        ensure!(
            self.account_id.is_none() || loaded.config.auth.accept_any_credentials,
            "--account-id requires auth.accept_any_credentials: otherwise the access key determines the account"
        );
        loaded.config.auth.account = self.account_id;
        let hook = startup_hook(loaded.config.clone(), self.ephemeral, queues);
        Ok(serve_with(loaded, OnHangup::Stop, Some(hook))?)
    }
}

/// Gives the server a sealing key, which is generated on the first start.
fn enable_stored_keys(config: &mut Config) -> anyhow::Result<()> {
    ensure!(
        !config.auth.accept_any_credentials,
        "--multi-tenant cannot be combined with {ANY_CREDENTIALS}"
    );
    if config.auth.sealing_key_file.is_some() {
        return Ok(());
    }
    let path = config.data_dir.join(SEALING_KEY_FILE);
    if !path.exists() {
        generate_sealing_key(&config.data_dir, &path)
            .with_context(|| format!("cannot create {}", path.display()))?;
    }
    config.auth.sealing_key_file = Some(path);
    Ok(())
}

fn generate_sealing_key(directory: &Path, path: &Path) -> std::io::Result<()> {
    let mut key = [0; 64];
    fs::File::open("/dev/urandom")?.read_exact(&mut key)?;
    let digits: String = key.iter().map(|byte| format!("{byte:02x}")).collect();
    fs::DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(directory)?;
    let mut file = fs::File::options()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(path)?;
    file.write_all(digits.as_bytes())?;
    file.sync_all()
}

/// Prints the greeting once the ports are bound, and creates the queues before the first request is served.
fn startup_hook(mut config: Config, ephemeral: bool, queues: Option<QueueFile>) -> StartupHook {
    Box::new(move |address, tenant| {
        config.listen = address;
        if address.ip().is_unspecified() {
            config.listen.set_ip(Ipv4Addr::LOCALHOST.into());
        }
        // If standard error is closed these lines are lost.
        let _ = print_startup_hint(&config, ephemeral);
        Box::pin(async move {
            if config.auth.default_tenant() != TenantId::DEFAULT {
                check_default_account_is_empty(&tenant).await?;
            }
            if let Some(file) = queues {
                apply_at_start(tenant, &file)
                    .await
                    .context("cannot create the queues")?;
                let _ = writeln!(
                    stderr(),
                    "hikyaku dev: {} queues are ready",
                    file.queues.len()
                );
            }
            Ok(())
        })
    })
}

/// With `--account-id`, commands for the default account act on the new one, and could hit a queue of the same name.
async fn check_default_account_is_empty(tenant: &LocalTenant) -> anyhow::Result<()> {
    let default = tenant.of(TenantId::DEFAULT);
    let listed = default.run("ListQueues", br#"{"MaxResults":1}"#).await?;
    let listed: serde_json::Value = serde_json::from_slice(&listed)?;
    ensure!(
        listed["QueueUrls"][0].is_null(),
        "--account-id would hide the queues of account {}: use another --data-dir, or delete them first",
        TenantId::DEFAULT
    );
    Ok(())
}

/// Leaves only the common configuration keys in `-h`.
fn shorten_help(flag: Arg) -> Arg {
    if let Some((_, short)) = COMMON_KEYS.iter().find(|(key, _)| flag.get_id() == key) {
        let long = flag.get_help().cloned().unwrap_or_default();
        return flag.help(*short).long_help(long);
    }
    let is_key = KEYS.iter().any(|key| flag.get_id() == key.name);
    flag.hide_short_help(is_key)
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
            (ANY_CREDENTIALS, true.to_string()),
            ("cluster.auto_finalize", true.to_string()),
            // A queue does not change with the load, so tests give the same results.
            ("cluster.grow_queues", false.to_string()),
            ("cluster.partitions", PARTITIONS.to_string()),
            ("data_dir", data_dir.display().to_string()),
            ("storage.first_segment_bytes", FIRST_SEGMENT.to_owned()),
            ("storage.min_free_bytes", MIN_FREE.to_owned()),
            ("topics.allowed_networks", LOCAL_NETWORKS.to_owned()),
            // A test can receive a message as soon as it has published it.
            ("topics.await_delivery", true.to_string()),
        ],
    }
}

/// Shell commands that direct an SDK to the server. `AWS_ENDPOINT_URL` would also redirect other services, such as S3.
fn endpoint_exports(endpoint: &str, region: impl std::fmt::Display) -> String {
    format!(
        "  export AWS_ENDPOINT_URL_SQS={endpoint} AWS_REGION={region} AWS_DEFAULT_REGION={region} \
         AWS_ENDPOINT_URL_SNS={endpoint}\n  \
         export AWS_ENDPOINT_URL_EVENTBRIDGE={endpoint} AWS_ENDPOINT_URL_SCHEDULER={endpoint}"
    )
}

/// Prints the endpoint, the console, the data directory and the variables for an SDK to standard error, before the log output.
fn print_startup_hint(config: &Config, ephemeral: bool) -> std::io::Result<()> {
    let endpoint = config.public_url.as_ref().map(|it| it.0.clone());
    let endpoint = endpoint.unwrap_or_else(|| format!("{}://{}", config.scheme(), config.listen));
    let note = if ephemeral { " (removed on exit)" } else { "" };
    let mut err = stderr().lock();
    let credentials = if config.auth.accept_any_credentials {
        &format!("account {}, any credentials", config.auth.default_tenant())
    } else if config.auth.keys.is_empty() {
        "credentials from `hikyaku key create`"
    } else {
        "credentials from auth.keys"
    };
    writeln!(err, "hikyaku dev: SQS at {endpoint}, {credentials}")?;
    if let Some(operators) = config.admin.listen {
        writeln!(err, "console at {}://{operators}/", config.admin_scheme())?;
    }
    writeln!(err, "data in {}{note}", config.data_dir.display())?;
    writeln!(err)?;
    writeln!(err, "{}", endpoint_exports(&endpoint, &config.region))?;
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
    use super::{OPERATORS, endpoint_exports, preset};
    use std::path::Path;

    const PAGE: &str = include_str!("../../../../docs/configuration.md");

    #[test]
    fn the_startup_hint_sets_the_endpoint_of_every_messaging_api() {
        let exports = endpoint_exports("http://127.0.0.1:9324", "us-east-1");
        for service in ["SQS", "SNS", "EVENTBRIDGE", "SCHEDULER"] {
            let variable = format!(" AWS_ENDPOINT_URL_{service}=http://127.0.0.1:9324");
            assert!(exports.contains(&variable), "{exports}");
        }
    }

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
