//! How nodes begin and end: what they say while they wait, and what they hand over when they leave.

use anyhow::{Context, ensure};
use hikyaku_chaos::client::Wanted;
use hikyaku_cluster_tests::operator::{admins, operate};
use hikyaku_cluster_tests::process::Server;
use hikyaku_test_support::wait::{Wait, retry, retry_unless};
use serde_json::Value;

const WAIT: Wait = Wait::for_secs(120).every_ms(200);

/// The server that leads most, once every group is led; and how many groups that are.
async fn most_led(servers: &[Server]) -> anyhow::Result<(usize, u64)> {
    WAIT.poll(async || {
        let nodes = admins(servers);
        let status = operate(&nodes, &["cluster", "status"]).await?;
        let listed = operate(&nodes, &["node", "list"]).await?.well()?;
        retry_unless(status.code == 0, format!("{status:?}"))?;
        let leads = |server: &Server| {
            let mut nodes = listed.as_array().into_iter().flatten();
            let own = nodes.find(|node| node["address"] == server.peer_address().unwrap_or("?"));
            own.and_then(|node| node["leads"].as_u64()).unwrap_or(0)
        };
        let places = servers.iter().map(leads).enumerate();
        places.max_by_key(|(_, leads)| *leads).context("no servers")
    })
    .await
}

async fn send(server: &Server) -> anyhow::Result<()> {
    let mut connection = server.connect().await?;
    let url = connection.create_queue("letters", &[]).await?;
    connection.send_text(&url, "from Edo to Osaka").await
}

/// By an operator's command: a long poll is answered, every leadership is handed over, and the command
/// tells so.
#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn a_drained_node_leaves_nothing_behind() -> anyhow::Result<()> {
    let mut servers = Server::start_cluster(3).await?;
    let (place, leads) = most_led(&servers).await?;
    ensure!(leads > 0, "somebody leads");
    let mut leaving = servers.remove(place);

    let mut connection = leaving.connect().await?;
    let url = connection.create_queue("empty", &[]).await?;
    let poll = tokio::spawn(async move {
        let wanted = Wanted {
            max: 1,
            visibility_timeout: None,
            wait: Some(20),
        };
        connection.receive(&url, wanted).await
    });

    let report = operate(&[leaving.admin()], &["node", "stop", "--timeout", "20"])
        .await?
        .well()?;
    assert_eq!(
        report["left"],
        Value::from(Vec::<String>::new()),
        "{report}"
    );
    assert_eq!(report["connections_left"], 0);
    // What it led it led when it was looked at; a leadership may have moved since.
    assert!(report["handed_over"].as_u64() > Some(0), "{report}");
    assert_eq!(poll.await??.len(), 0, "answered, though with nothing");
    assert!(leaving.ended().await?.success());

    send(&servers[0]).await?;
    let groups = operate(&admins(&servers), &["partition", "list"])
        .await?
        .well()?;
    for group in groups.as_array().context("a list")? {
        assert!(group["leader"].is_string(), "{group}");
    }
    Ok(())
}

/// By SIGTERM the same, and the log tells.
#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn a_terminated_node_says_what_it_handed_over() -> anyhow::Result<()> {
    let mut servers = Server::start_cluster(3).await?;
    let (place, _) = most_led(&servers).await?;
    let mut leaving = servers.remove(place);
    assert!(leaving.terminate().await?.success());
    let log = leaving.log_tail();
    assert!(
        log.contains("graceful shutdown complete") && log.contains("left=[]"),
        "{log}"
    );
    send(&servers[0]).await
}

/// A node that lacks the others says whom, to whoever asks, and asks clients to come again. Founded by
/// hand, it serves, and the others join it.
#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_waits_says_for_whom_and_is_founded_by_hand() -> anyhow::Result<()> {
    let mut servers = Server::cluster(3)?;
    servers[1].launch()?;
    let missing = servers[0]
        .peer_address()
        .context("it has peers")?
        .to_owned();
    let missing = format!("{missing} is unreachable");
    let waiting = WAIT.poll(async || {
        let mut connection = servers[1].connect().await.map_err(retry)?;
        let (status, text) = connection.get("/readyz").await.map_err(retry)?;
        retry_unless(status == 503 && text.contains(&missing), &text)?;
        Ok(connection)
    });
    let mut connection = waiting.await.with_context(|| servers[1].log_tail())?;
    assert_eq!(connection.get("/livez").await?.0, 200);
    let refused = connection.create_queue("too-early", &[]).await;
    let refused = refused.err().context("nobody can create it yet")?;
    assert_eq!(refused.code(), "ServiceUnavailable", "{refused:?}");
    let node = [servers[1].admin()];
    let told = operate(&node, &["cluster", "status"]).await?;
    assert!(told.code == 1 && told.said.contains(&missing), "{told:?}");

    let warned = operate(&node, &["cluster", "bootstrap"]).await?;
    assert!(
        warned.code == 1 && warned.said.contains("second cluster"),
        "{warned:?}"
    );
    operate(&node, &["cluster", "bootstrap", "--force"])
        .await?
        .well()?;
    servers[1].ready().await?;
    let again = operate(&node, &["cluster", "found", "--force"]).await?;
    assert!(
        again.code == 1 && again.said.contains("already"),
        "{again:?}"
    );

    for place in [0, 2] {
        servers[place].restart().await?;
    }
    WAIT.poll(async || {
        let listed = operate(&node, &["node", "list"]).await?.well()?;
        retry_unless(listed.as_array().map(Vec::len) == Some(3), &listed)
    })
    .await?;
    send(&servers[0]).await
}

/// A waiting node ends in order, too.
#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_waits_can_be_stopped() -> anyhow::Result<()> {
    let mut servers = Server::cluster(3)?;
    servers[0].launch()?;
    servers[0].logged("waiting for cluster bootstrap").await?;
    assert!(servers[0].terminate().await?.success());
    servers[0].launch()?;
    servers[0].logged("waiting for cluster bootstrap").await?;
    let drained = operate(&[servers[0].admin()], &["drain"]).await?;
    drained.well()?;
    assert!(servers[0].ended().await?.success());
    Ok(())
}
