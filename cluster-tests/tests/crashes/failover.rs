//! Three nodes as processes of their own, which keep serving while each is killed in turn.

use std::net::SocketAddr;

use anyhow::ensure;
use hikyaku_chaos::history_checker::Rule;
use hikyaku_chaos::recorder::Recorder;
use hikyaku_cluster_tests::assertions::{assert_exercised, assert_kept};
use hikyaku_cluster_tests::fifo_messages::{message, take, take_rest};
use hikyaku_cluster_tests::process::{Server, connect};

/// Messages sent while one node dies, and when it does.
const MESSAGES: usize = 60;
const KILL_AFTER: usize = 20;

/// What a run through all deaths must show something about.
const EXERCISED: [Rule; 7] = [
    Rule::AcknowledgedSend,
    Rule::Phantom,
    Rule::Delete,
    Rule::GroupOrder,
    Rule::Sequence,
    Rule::ReceiveCount,
    Rule::Counts,
];

/// Each node dies once while two clients use the other two.
#[tokio::test(crate = "seeded")]
async fn no_call_fails_while_each_node_is_killed_in_turn() -> anyhow::Result<()> {
    let mut servers = Server::start_cluster(3).await?;
    through_deaths(&mut servers, |servers, victim| {
        let others = [(victim + 1) % 3, (victim + 2) % 3];
        others.map(|other| servers[other].address())
    })
    .await
}

/// Each node dies once behind a router, which both clients use.
#[tokio::test(crate = "seeded")]
async fn no_call_to_a_router_fails_while_each_node_is_killed_in_turn() -> anyhow::Result<()> {
    let mut servers = Server::start_cluster(3).await?;
    let router = Server::start_router(&servers).await?;
    through_deaths(&mut servers, |_, _| [router.address(); 2]).await
}

/// Kills each node in turn while a sender and a receiver go through the doors they are given: no call
/// fails, and the history checker finds nothing lost, nothing twice and every message group in order.
async fn through_deaths(
    servers: &mut [Server],
    doors: impl Fn(&[Server], usize) -> [SocketAddr; 2],
) -> anyhow::Result<()> {
    let attributes = [("FifoQueue", "true"), ("VisibilityTimeout", "60")];
    let mut first = servers[0].connect().await?;
    // One machine, one wall clock.
    let recorder = Recorder::new(0);
    let target = recorder
        .create_queue(&mut first, "orders.fifo", &attributes)
        .await?;
    let (sending, receiving) = (target.clone(), target);
    let (mut sent, mut taken) = (0, 0);
    for victim in 0..servers.len() {
        let [sender, receiver] = doors(servers, victim);
        let mut sender = connect(sender).await?;
        let mut receiver = connect(receiver).await?;
        for step in 0..MESSAGES {
            if step == KILL_AFTER {
                servers[victim].kill()?;
            }
            for result in sending.send(&mut sender, &[message(sent)]).await? {
                ensure!(result.is_ok(), "message {sent} was not taken: {result:?}");
            }
            sent += 1;
            if step % 4 == 0 {
                taken += take(&mut receiver, &receiving).await?;
            }
        }
        servers[victim].restart().await?;
    }
    let mut last = servers[2].connect().await?;
    let drain_from = recorder.now_us();
    take_rest(&mut last, &receiving, sent - taken).await?;
    assert_eq!(receiving.counts(&mut last).await?.total(), 0);
    receiving.drained(drain_from);
    let history = recorder.history();
    assert_eq!(history.uncertain(), 0);
    assert_kept(&history);
    assert_exercised(&history, &EXERCISED);
    Ok(())
}
