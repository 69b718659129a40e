//! A node under a low limit of open files.

use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt;

use anyhow::Context;
use hikyaku_cluster_tests::process::{Server, binary};
use hikyaku_cluster_tests::requests::subscription;
use hikyaku_test_support::wait::Wait;
use tokio::net::TcpListener;

const OPEN_FILES: usize = 96;
const WAIT: Wait = Wait::for_secs(60).every_ms(50);

/// Waits until most subscriptions wait for the budget, and checks that the node still stores messages.
async fn assert_serves(server: &Server, queue: &str) -> anyhow::Result<()> {
    let mut connection = server.connect().await?;
    WAIT.until("waiting subscriptions", async || {
        let (_, page) = connection.get("/metrics").await?;
        let waiting = page
            .lines()
            .find_map(|line| line.strip_prefix("hikyaku_webhook_waiting_subscriptions "));
        Ok(waiting.context("the metric is missing")?.parse::<usize>()? > OPEN_FILES * 3 / 4)
    })
    .await?;
    let url = server.connect().await?.create_queue(queue, &[]).await?;
    connection.send_text(&url, "stored").await
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn hanging_endpoints_leave_descriptors_for_storage_and_clients() -> anyhow::Result<()> {
    let mut server = Server::alone(&["--topics-allowed-networks", "127.0.0.0/8"])?;
    let limited = server.folder().join("limited");
    let program = binary()?.display();
    std::fs::write(
        &limited,
        format!("#!/bin/sh\nulimit -n {OPEN_FILES} && exec '{program}' \"$@\"\n"),
    )?;
    std::fs::set_permissions(&limited, Permissions::from_mode(0o755))?;
    server.use_binary(Some(&limited));
    server.restart().await?;

    // It never accepts, so every confirmation hangs.
    let endpoint = TcpListener::bind("127.0.0.1:0").await?;
    let mut connection = server.connect().await?;
    let topic = connection
        .create_topic("news", &[("SignatureVersion", "2")])
        .await?;
    for number in 0..OPEN_FILES {
        let url = format!("http://{}/{number}", endpoint.local_addr()?);
        connection.query(subscription(&topic, &url)).await?;
        let open = std::fs::read_dir(format!("/proc/{}/fd", server.pid()))?.count();
        assert!(open < OPEN_FILES / 2, "{open} files are open");
    }
    assert_serves(&server, "before").await?;

    server.kill()?;
    server.restart().await?;
    assert_serves(&server, "after").await?;
    // A graceful shutdown writes checkpoints, which are new files.
    assert!(server.terminate().await?.success(), "{}", server.log_tail());
    Ok(())
}
