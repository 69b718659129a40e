//! Outgoing requests arrive at a host's second address when its first one drops packets.
//!
//! Each command runs in a mount namespace in which `localhost` has two addresses. Transit and peers accept no other name
//! without TLS.

use std::fs;
use std::net::Ipv4Addr;
use std::os::fd::OwnedFd;
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::Context;
use hikyaku_chaos::ports::{hold_port, reserve_address};
use hikyaku_cluster_tests::process::{Server, TIMEOUT, binary, connect};
use hikyaku_test_support::process::{Log, Process};
use tokio::io::AsyncReadExt;
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::time::{sleep, timeout};

const WITH_HOSTS: &str = r#"
printf '127.0.0.1 localhost\n127.0.0.2 localhost\n' >hosts
mount --bind hosts /etc/hosts
exec "$0" "$@""#;

/// How a gRPC connection begins.
const HTTP2: &str = "PRI * HTTP/2.0";

/// The flags of a server, except for its client port.
const SERVER: &str = "--data-dir data --admin-listen 127.0.0.1:0";

/// Runs a command until the second address of `HOST` in it has received `expected`.
async fn assert_arrives(command: &str, expected: &str) -> anyhow::Result<()> {
    let first = hold_port(Ipv4Addr::LOCALHOST)?;
    let address = first.local_addr()?;
    // Linux drops packets for a listener whose backlog is full.
    first.set_nonblocking(true)?;
    let first = TcpSocket::from_std_stream(OwnedFd::from(first).into());
    let _silent = (first.listen(0)?, TcpStream::connect(address).await?);
    let second = TcpListener::bind(("127.0.0.2", address.port())).await?;

    let host = format!("localhost:{}", address.port());
    let directory = tempfile::tempdir()?;
    fs::write(directory.path().join("token"), "token")?;
    let mut unshare = Command::new("unshare");
    unshare
        .args(["--mount", "sh", "-ec", WITH_HOSTS])
        .arg(binary()?.canonicalize()?)
        .args(command.replace("HOST", &host).split(' '))
        .current_dir(&directory)
        .env_clear()
        .env("HOME", directory.path())
        .env("AWS_ACCESS_KEY_ID", "id")
        .env("AWS_SECRET_ACCESS_KEY", "secret")
        .env("AWS_ENDPOINT_URL", format!("http://{host}"))
        .env("AWS_RANDOMIZE_ADDRESSES", "false")
        .stdout(Stdio::null());
    let process = Process::spawn(&mut unshare, Log(directory.path().join("log")))?;
    let arrived = timeout(TIMEOUT, receive(&second, expected)).await;
    let log = process.log.text();
    arrived.with_context(|| format!("no {expected:?} from `{command}`\n{log}"))?
}

async fn receive(listener: &TcpListener, expected: &str) -> anyhow::Result<()> {
    loop {
        let (mut stream, _) = listener.accept().await?;
        let mut received = Vec::new();
        while stream.read_buf(&mut received).await? > 0 {
            if String::from_utf8_lossy(&received).contains(expected) {
                return Ok(());
            }
        }
    }
}

/// The same for a server with these flags, while a client sends it messages.
async fn assert_arrives_from_server(flags: &str, expected: &str) -> anyhow::Result<()> {
    let address = reserve_address(Ipv4Addr::LOCALHOST)?;
    let send = async || {
        let mut client = connect(address).await?;
        let url = client.create_queue("orders", &[]).await?;
        client.send_text(&url, "body").await
    };
    let load = async {
        loop {
            send().await.ok();
            sleep(Duration::from_millis(100)).await;
        }
    };
    let command = format!("dev {SERVER} --listen {address} {flags}");
    tokio::select! {
        result = assert_arrives(&command, expected) => result,
        never = load => never,
    }
}

#[tokio::test(crate = "seeded")]
#[ignore = "needs root"]
async fn commands_reach_sqs_the_admin_port_s3_and_postgresql() -> anyhow::Result<()> {
    let sqs = "--endpoint-url http://HOST";
    let send = format!("send orders body {sqs}");
    let worker = format!("worker orders {sqs} --url http://HOST");
    let outbox = format!("outbox {sqs} --database-url postgres://relay@HOST/shop?sslmode=disable");
    tokio::try_join!(
        assert_arrives(&send, "AmazonSQS.GetQueueUrl"),
        assert_arrives(&worker, "AmazonSQS.GetQueueUrl"),
        assert_arrives("queue list --admin HOST", HTTP2),
        assert_arrives("backup list s3://bucket", "GET /bucket"),
        assert_arrives(&outbox, "user\0relay"),
    )?;
    Ok(())
}

#[tokio::test(crate = "seeded")]
#[ignore = "needs root"]
async fn the_worker_reaches_its_service() -> anyhow::Result<()> {
    let server = Server::start().await?;
    let mut client = server.connect().await?;
    let url = client.create_queue("orders", &[]).await?;
    client.send_text(&url, "the first order").await?;
    let sqs = server.address();
    let worker = format!("worker orders --endpoint-url http://{sqs} --url http://HOST");
    assert_arrives(&worker, "the first order").await
}

#[tokio::test(crate = "seeded")]
#[ignore = "needs root"]
async fn a_server_reaches_transit_its_collector_and_its_peers() -> anyhow::Result<()> {
    let transit = "--encryption-transit-address http://HOST --encryption-transit-token-file token";
    let router = format!(
        "server {SERVER} --listen 127.0.0.1:0 --auth-accept-any-credentials true --roles router --cluster-peers HOST"
    );
    tokio::try_join!(
        assert_arrives_from_server(transit, "POST /v1/transit/encrypt/"),
        assert_arrives_from_server("--traces-endpoint http://HOST", HTTP2),
        assert_arrives(&router, HTTP2),
    )?;
    Ok(())
}
