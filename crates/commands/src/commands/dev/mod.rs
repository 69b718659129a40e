//! `hikyaku dev`: the whole service in one process, for development.

mod directory;
mod reset;
mod secrets;
mod startup;

use super::server::variables;
use super::version::release;
use crate::definitions::queue_file::QueueFile;
use crate::flags::ConfigFlags;
use anyhow::{Context, ensure};
use clap::{Arg, Args, Subcommand};
use directory::{Temporary, default_data_dir};
use hikyaku_server::config::{KEYS, Preset};
use hikyaku_server::{Loaded, OnHangup, TenantId, serve_with};
use secrets::ANY_CREDENTIALS;
use startup::{OPERATORS, Startup};
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::sync::Arc;

#[derive(Debug, Args)]
#[command(
    mut_args = show_only_common_keys,
    args_conflicts_with_subcommands = true,
    disable_help_subcommand = true,
    after_help = "All other settings are accepted too; `hikyaku server --help` lists them."
)]
pub struct Dev {
    #[command(subcommand)]
    command: Option<Command>,

    /// Use a temporary data directory, removed on exit.
    ///
    /// Once the server is ready, it prints its addresses to standard output, as one line of JSON.
    #[arg(long, conflicts_with = "data_dir")]
    ephemeral: bool,

    /// With --ephemeral, listen on free loopback ports.
    #[arg(long, requires = "ephemeral", conflicts_with_all = ["listen", "admin.listen", "container"])]
    free_ports: bool,

    /// Create the queues of this TOML file at startup.
    #[arg(long, value_name = "FILE")]
    queues: Option<PathBuf>,

    /// Create a missing queue when a client uses it.
    #[arg(long, conflicts_with = "multi_tenant")]
    auto_create_queues: bool,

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

    /// With --container, let the host reach the console.
    ///
    /// The admin port then listens on 0.0.0.0:9326, and requires a token, which is printed at startup.
    #[arg(long, requires = "container", conflicts_with = "admin.listen")]
    expose_console: bool,

    #[command(flatten)]
    flags: ConfigFlags,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Delete all data of a running development server.
    ///
    /// Returns once the server is ready again, with only what its --queues file declares. A server with access keys
    /// rejects this.
    Reset(reset::Reset),
}

/// Partitions of a development cluster: enough to spread queues over several, few enough for a fast start.
const PARTITIONS: u32 = 4;

/// The first segment of the log, so that it starts with 5 MiB on the disk.
const FIRST_SEGMENT: &str = "1MiB";

/// Less than the default, since a scratch volume of a container may have 64 MiB.
const MIN_FREE: &str = "16MiB";

/// Loopback and private networks, where webhooks run during development. Link-local addresses stay forbidden.
const LOCAL_NETWORKS: &str = "127.0.0.0/8,10.0.0.0/8,172.16.0.0/12,192.168.0.0/16,::1,fc00::/7";

/// The system chooses a free port.
const ANY_PORT: SocketAddr = SocketAddr::new(OPERATORS.ip(), 0);

const DATA_DIR: &str = "HIKYAKU_DATA_DIR";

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

/// The configuration keys that the help shows, with texts that fit a line.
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
    pub fn run(self, commit: &str) -> anyhow::Result<()> {
        match self.command {
            Some(Command::Reset(reset)) => reset.run(),
            None => self.serve(commit),
        }
    }

    fn serve(self, commit: &str) -> anyhow::Result<()> {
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
        let mut flags = self.flags.0;
        let operators = if self.expose_console {
            let exposed = SocketAddr::from((Ipv4Addr::UNSPECIFIED, OPERATORS.port()));
            TcpListener::bind(exposed)
                .with_context(|| format!("cannot listen on the admin port {exposed}"))?
        } else if self.free_ports {
            flags.push(("listen".to_owned(), ANY_PORT.to_string()));
            TcpListener::bind(ANY_PORT)?
        } else {
            operators_port()?
        };
        // Always on loopback: only a development server may expose this port without TLS.
        let address = SocketAddr::new(OPERATORS.ip(), operators.local_addr()?.port());
        if self.expose_console || self.free_ports {
            flags.push(("admin.listen".to_owned(), address.to_string()));
        }
        let mut preset = preset(&data_dir, address);
        if self.container {
            preset
                .values
                .extend(CONTAINER_VALUES.map(|(key, value)| (key, value.to_owned())));
        }
        if self.multi_tenant {
            preset.values.retain(|(key, _)| *key != ANY_CREDENTIALS);
        }
        let mut loaded = Loaded::load(Some(preset), None, environment, flags)?.fit_to_machine()?;
        if loaded.config.admin.listen == Some(address) {
            loaded.config.admin.listener = Some(Arc::new(operators));
        } else {
            drop(operators);
        }
        if self.multi_tenant {
            secrets::enable_stored_keys(&mut loaded.config)?;
        }
        loaded.config.release = release(commit);
        let auth = &mut loaded.config.auth;
        ensure!(
            self.account_id.is_none() || auth.accept_any_credentials,
            "--account-id requires {ANY_CREDENTIALS}: otherwise the access key determines the account"
        );
        ensure!(
            !self.auto_create_queues || auth.accept_any_credentials,
            "--auto-create-queues requires {ANY_CREDENTIALS}"
        );
        auth.account = self.account_id;
        auth.is_development = true;
        auth.creates_queues = self.auto_create_queues;
        let admin_token = match self.expose_console {
            true => secrets::require_admin_token(&mut loaded.config)?,
            false => None,
        };
        let startup = Arc::new(Startup {
            ephemeral: self.ephemeral,
            queues: queues.map(Arc::new),
            admin_token,
        });
        Ok(serve_with(loaded, OnHangup::Stop, Some(startup))?)
    }
}

fn show_only_common_keys(flag: Arg) -> Arg {
    if let Some((_, help)) = COMMON_KEYS.iter().find(|(key, _)| flag.get_id() == key) {
        return flag.help(*help);
    }
    let is_key = KEYS.iter().any(|key| flag.get_id() == key.name);
    flag.hide(is_key)
}

/// Opens the default admin port, or a free one where another server has that: several run side by side.
fn operators_port() -> std::io::Result<TcpListener> {
    TcpListener::bind(OPERATORS).or_else(|_| TcpListener::bind(ANY_PORT))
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

#[cfg(test)]
mod tests {
    use super::{OPERATORS, preset};
    use std::path::Path;

    const PAGE: &str = include_str!("../../../../../docs/configuration.md");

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
