//! The built `hikyaku` as a process of its own: started, killed, started again on the same data.
//!
//! The binary is the one beside the running test (`target/debug/hikyaku`), brought up to date once
//! by cargo, or the one `HIKYAKU_BIN` names. Each start takes a free port of loopback; ask for the
//! address after it. Whatever happens to a test, its server ends with it; with `HIKYAKU_KEEP=1` its data
//! and its logs stay.

mod nodes;

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use std::{env, fs, io};

use anyhow::{Context, ensure};
use hikyaku_chaos::client::Connection;
use hikyaku_chaos::ports::reserve_address;
use hikyaku_chaos::workload::Dial;
use hikyaku_proto::admin::admin_client::AdminClient;
use hikyaku_test_support::process::{Log, Process};
use hikyaku_test_support::wait::{Wait, retry_unless};
use rustix::process::Signal;
use tempfile::TempDir;
use tokio::net::TcpStream;
use tokio::sync::watch;
use tonic::transport::Channel;

/// A start replays the log: a debug build with a long one on a busy machine needs a while.
const START: Wait = Wait::for_secs(60).every_ms(50);

/// An orderly end hands over what it has and syncs.
const STOP: Wait = Wait::for_secs(30).every_ms(50);

/// Another process may take a free port before our server binds it.
const START_ATTEMPTS: u32 = 3;

/// How long a client waits for one answer.
pub const TIMEOUT: Duration = Duration::from_secs(30);

/// A server process and its data directory.
#[derive(Debug)]
pub struct Server {
    folder: TempDir,
    data_dir: PathBuf,
    arguments: Vec<String>,
    /// The binary of another release.
    program: Option<PathBuf>,
    running: Option<Running>,
    starts: u32,
}

#[derive(Debug)]
struct Running {
    process: Process,
    address: SocketAddr,
    admin: SocketAddr,
}

impl Server {
    /// Starts a server on empty data and waits until it is ready.
    ///
    /// # Errors
    /// When it cannot be built, ends early or is not ready in time.
    pub async fn start() -> anyhow::Result<Self> {
        Self::start_with(&[]).await
    }

    /// As [`Server::start`], with more arguments.
    ///
    /// # Errors
    /// As [`Server::start`].
    pub async fn start_with(arguments: &[&str]) -> anyhow::Result<Self> {
        let mut server = Self::alone(arguments)?;
        server.restart().await?;
        Ok(server)
    }

    /// A server of its own with these arguments, for the starts to come.
    ///
    /// # Errors
    /// When there is no room for its data.
    pub fn alone(arguments: &[&str]) -> anyhow::Result<Self> {
        let mut server = Self::new(vec!["dev".to_owned()])?;
        server.argue(arguments);
        Ok(server)
    }

    /// Waits until it has ended by itself.
    ///
    /// # Errors
    /// When it does not in time.
    pub async fn ended(&mut self) -> anyhow::Result<ExitStatus> {
        let mut process = self.take_process()?;
        START.poll(async || process.exit_status()).await
    }

    fn take_process(&mut self) -> anyhow::Result<Process> {
        let running = self.running.take().context("the server does not run")?;
        Ok(running.process)
    }

    /// Adds arguments for the starts to come.
    pub fn argue(&mut self, arguments: &[&str]) {
        self.arguments
            .extend(arguments.iter().map(|it| (*it).to_owned()));
    }

    /// Runs this binary from the next start on; `None` for the one under test.
    pub fn use_binary(&mut self, program: Option<&Path>) {
        self.program = program.map(Path::to_owned);
    }

    fn new(arguments: Vec<String>) -> anyhow::Result<Self> {
        let mut folder = tempfile::tempdir()?;
        folder.disable_cleanup(env::var_os("HIKYAKU_KEEP").is_some());
        Ok(Self {
            data_dir: folder.path().join("data"),
            folder,
            arguments,
            program: None,
            running: None,
            starts: 0,
        })
    }

    /// Where it listens.
    ///
    /// # Panics
    /// When it does not run.
    pub fn address(&self) -> SocketAddr {
        self.running.as_ref().expect("the server runs").address
    }

    /// Where it listens for operators.
    ///
    /// # Panics
    /// When it does not run.
    pub fn admin(&self) -> SocketAddr {
        self.running.as_ref().expect("the server runs").admin
    }

    /// The process's id.
    ///
    /// # Panics
    /// When it does not run.
    pub fn pid(&self) -> u32 {
        self.running.as_ref().expect("the server runs").process.id()
    }

    /// The data directory. Touch it only while the server is down.
    pub fn data_dir(&self) -> PathBuf {
        self.data_dir.clone()
    }

    /// Everything it wrote: its data, unless that is elsewhere, and its logs.
    pub fn folder(&self) -> &Path {
        self.folder.path()
    }

    /// The file with its sealing keys, which is outside its data directory.
    pub fn sealing_key_file(&self) -> PathBuf {
        self.folder().join("sealing.key")
    }

    /// Writes the sealing keys with these numbers to that file. A number gives the same key on every server.
    ///
    /// # Errors
    /// When the file cannot be written.
    pub fn write_sealing_keys(&self, numbers: &[u8]) -> io::Result<()> {
        let key = |number| format!("{number:02x}23456789abcdef").repeat(8);
        let lines: Vec<_> = numbers.iter().map(key).collect();
        fs::write(self.sealing_key_file(), lines.join("\n"))
    }

    /// Gives it sealing key 1 for the starts to come.
    ///
    /// # Errors
    /// When the file cannot be written.
    pub fn use_sealing_key(&mut self) -> io::Result<()> {
        let file = self.sealing_key_file().display().to_string();
        self.argue(&["--auth-sealing-key-file", &file]);
        self.write_sealing_keys(&[1])
    }

    /// Has its data elsewhere, from its first start on.
    pub fn place(&mut self, data_dir: PathBuf) {
        self.data_dir = data_dir;
    }

    /// Ends it as a power switch would end a program: `kill -9`.
    ///
    /// # Errors
    /// When it does not run any more.
    pub fn kill(&mut self) -> anyhow::Result<()> {
        // Dropping the process kills it.
        let was_running = self.take_process()?.ensure_running();
        was_running.with_context(|| self.log_tail())
    }

    /// Stops it where it is, as a hypervisor would, or lets it go on.
    ///
    /// # Errors
    /// When it does not run any more.
    pub fn pause(&self, paused: bool) -> anyhow::Result<()> {
        let running = self.running.as_ref().context("the server does not run")?;
        let signal = if paused { Signal::STOP } else { Signal::CONT };
        running.process.signal(signal)
    }

    /// The values of a metric, by partition.
    ///
    /// # Errors
    /// When it does not answer.
    pub async fn by_partition(&self, name: &str) -> anyhow::Result<BTreeMap<u32, u64>> {
        let (_, page) = self.connect().await?.get("/metrics").await?;
        let start = format!("{name}{{partition=\"");
        let rows = page.lines().filter_map(|row| row.strip_prefix(&start));
        let figures = rows.map(|row| {
            let (partition, value) = row.split_once("\"} ").context("a partition's figure")?;
            Ok((partition.parse()?, value.parse()?))
        });
        figures.collect()
    }

    /// Asks it to end in order and waits for that.
    ///
    /// # Errors
    /// When it does not end in time.
    pub async fn terminate(&mut self) -> anyhow::Result<ExitStatus> {
        let mut process = self.take_process()?;
        process.signal(Signal::TERM)?;
        STOP.poll(async || process.exit_status()).await
    }

    /// Starts it on the data it has and waits until it is ready.
    ///
    /// # Errors
    /// As [`Server::start`].
    pub async fn restart(&mut self) -> anyhow::Result<()> {
        ensure!(self.running.is_none(), "the server runs already");
        let mut attempt = 1;
        loop {
            match self.try_start().await {
                Ok(running) => {
                    self.running = Some(running);
                    return Ok(());
                }
                Err(_) if attempt < START_ATTEMPTS && self.log_tail().contains("in use") => {
                    attempt += 1;
                }
                Err(error) => return Err(error.context(self.log_tail())),
            }
        }
    }

    async fn try_start(&mut self) -> anyhow::Result<Running> {
        let mut running = self.spawn()?;
        let started = START.poll(async || {
            running.process.ensure_running()?;
            retry_unless(is_ready(running.address).await, "not ready")
        });
        started.await?;
        Ok(running)
    }

    /// Starts it on the data it has and waits for nothing.
    ///
    /// # Errors
    /// When it cannot be built or run.
    pub fn launch(&mut self) -> anyhow::Result<()> {
        ensure!(self.running.is_none(), "the server runs already");
        self.running = Some(self.spawn()?);
        Ok(())
    }

    /// Waits until it is ready, after [`Server::launch`].
    ///
    /// # Errors
    /// When it is not in time.
    pub async fn ready(&self) -> anyhow::Result<()> {
        let ready = START.until("readiness", async || Ok(self.is_ready().await));
        ready.await.with_context(|| self.log_tail())
    }

    /// Whether it says that it is ready.
    pub async fn is_ready(&self) -> bool {
        is_ready(self.address()).await
    }

    /// Waits until the log of its last start has this in it.
    ///
    /// # Errors
    /// When it has not in time.
    pub async fn logged(&self, text: &str) -> anyhow::Result<()> {
        let log = self.log_file();
        START.poll(async || log.find(text, 0)).await.map(drop)
    }

    fn spawn(&mut self) -> anyhow::Result<Running> {
        self.starts += 1;
        // Reserved, because another test's server could otherwise take a port first, and answer for this one.
        let address = reserve_address(Ipv4Addr::LOCALHOST)?;
        let admin = reserve_address(Ipv4Addr::LOCALHOST)?;
        let mut command = Command::new(self.program.as_deref().unwrap_or(binary()?));
        command
            .args(&self.arguments)
            .args(["--listen", &address.to_string()])
            .args(["--admin-listen", &admin.to_string(), "--data-dir"])
            .arg(self.data_dir())
            .stdout(self.log_file().append()?);
        Ok(Running {
            process: Process::spawn(&mut command, self.log_file())?,
            address,
            admin,
        })
    }

    /// Opens a connection to it.
    ///
    /// # Errors
    /// When it does not listen.
    pub async fn connect(&self) -> anyhow::Result<Connection> {
        connect(self.address()).await
    }

    /// Connects to the gRPC service of its admin port.
    ///
    /// # Errors
    /// When it does not listen.
    pub async fn admin_client(&self) -> anyhow::Result<AdminClient<Channel>> {
        let endpoint = Channel::from_shared(format!("http://{}", self.admin()))?;
        Ok(AdminClient::new(endpoint.connect().await?))
    }

    fn log_file(&self) -> Log {
        Log(self.folder.path().join(format!("log.{}", self.starts)))
    }

    /// The log of the last start.
    pub fn log(&self) -> String {
        self.log_file().text()
    }

    /// The last lines of the last start's log.
    pub fn log_tail(&self) -> String {
        self.log_file().tail()
    }
}

/// Dials servers in turn. Clones share the addresses.
#[derive(Debug, Clone)]
pub struct Dialer {
    addresses: watch::Sender<Vec<SocketAddr>>,
    next: Arc<AtomicUsize>,
}

impl Dialer {
    /// Begins with the first address.
    pub fn new(addresses: Vec<SocketAddr>) -> Self {
        Self {
            addresses: watch::Sender::new(addresses),
            next: Arc::default(),
        }
    }

    /// Replaces the addresses, as after a restart.
    pub fn set(&self, addresses: Vec<SocketAddr>) {
        self.addresses.send_replace(addresses);
    }
}

impl Dial for Dialer {
    async fn dial(&self) -> anyhow::Result<Connection> {
        let addresses = self.addresses.borrow().clone();
        let next = self.next.fetch_add(1, Ordering::Relaxed);
        connect(addresses[next % addresses.len()]).await
    }
}

/// Opens a connection to a server.
///
/// # Errors
/// When nothing listens there.
pub async fn connect(address: SocketAddr) -> anyhow::Result<Connection> {
    let stream = TcpStream::connect(address).await?;
    stream.set_nodelay(true)?;
    Ok(Connection::open(stream, &address.to_string(), TIMEOUT).await?)
}

async fn is_ready(address: SocketAddr) -> bool {
    let Ok(mut connection) = connect(address).await else {
        return false;
    };
    connection
        .get("/readyz")
        .await
        .is_ok_and(|(status, _)| status == 200)
}

/// The server's binary, built once per test process.
///
/// # Errors
/// When cargo fails.
pub fn binary() -> anyhow::Result<&'static Path> {
    static BINARY: OnceLock<Result<PathBuf, String>> = OnceLock::new();
    let found = BINARY.get_or_init(|| find_binary().map_err(|error| format!("{error:#}")));
    found.as_deref().map_err(|error| anyhow::anyhow!("{error}"))
}

fn find_binary() -> anyhow::Result<PathBuf> {
    if let Some(named) = env::var_os("HIKYAKU_BIN") {
        return Ok(named.into());
    }
    // Tests are in `<target>/<profile>/build/<package>/<hash>/out`, tools in `<target>/<profile>`.
    let program = env::current_exe()?;
    let beside = program.parent().context("a program is in a folder")?;
    let is_test = beside.ends_with("out");
    let profile = if is_test {
        beside.ancestors().nth(4)
    } else {
        Some(beside)
    };
    let profile = profile.context("a test is in the folder of a profile")?;
    let target = profile
        .parent()
        .context("a profile's folder is in the target folder")?;

    let mut cargo = Command::new(env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    // For a test, this is the build of `cargo run`, so nothing is left to compile. A tool measures what is shipped.
    cargo.arg("build");
    if !is_test {
        cargo.args(["--package", "hikyaku"]);
    }
    // Cargo describes our package in these variables. Build scripts that watch them would run again.
    for (name, _) in env::vars_os() {
        let text = name.to_string_lossy();
        if text.starts_with("CARGO_PKG_") || text.starts_with("CARGO_MANIFEST_") {
            cargo.env_remove(&name);
        }
    }
    cargo.args(["--quiet", "--locked"]);
    cargo.arg("--target-dir").arg(target);
    // The folder of the profile `dev` is the only one with another name.
    if let Some(name) = profile.file_name().filter(|name| *name != "debug") {
        cargo.arg("--profile").arg(name);
    }
    let root = Path::new(env!("CARGO_MANIFEST_DIR"))
        .parent()
        .context("the root is above")?;
    let status = cargo
        .current_dir(root)
        .status()
        .context("cargo cannot be run")?;
    ensure!(status.success(), "cargo could not build hikyaku: {status}");
    Ok(profile.join("hikyaku"))
}
