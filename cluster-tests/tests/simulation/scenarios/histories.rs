//! A history and an archive that a scenario writes early, and replays from a replica that got them in a snapshot.

use std::time::Duration;

use hikyaku_admin_api::replays::ReplayStatus;

use super::driver::{Driver, EVENTUALLY};
use crate::options::replays::{Archive, History, consume};

const MESSAGES: usize = 48;

/// Copies per second, and how long the first leader makes them.
const RATE: u32 = 12;
const BEFORE_FAILOVER: Duration = Duration::from_secs(1);

pub struct Histories(History, Archive);

impl Histories {
    pub fn write(cluster: &mut Driver, through: u64) -> Self {
        cluster.with_client(through, async move |mut client| {
            let mut history = History::create(&mut client).await;
            let archive = Archive::create(&mut client, "archive.fifo").await;
            history
                .append(&mut client, 0..MESSAGES, Duration::ZERO)
                .await;
            archive
                .append(&mut client, 0..MESSAGES, Duration::ZERO)
                .await;
            Self(history, archive)
        })
    }

    /// Replays both, whichever nodes lead.
    pub fn expect_whole(self, cluster: &mut Driver) {
        let Self(history, archive) = self;
        cluster.through_router(async move |mut client| {
            let (url, all) = (
                archive.subscribe(&mut client, "replayed.fifo").await,
                (0, MESSAGES - 1),
            );
            history.start_replay(&mut client, all, RATE).await;
            assert_eq!(history.expect_replayed(&mut client, all).await, MESSAGES);
            consume(&mut client, &url, &Vec::from_iter(0..MESSAGES)).await;
        });
    }

    /// Replays both while `leader` leads every partition. It loses power in the middle of the history's replay.
    pub fn replay(self, cluster: &mut Driver, leader: u64) {
        let Self(history, archive) = self;
        lead_all(cluster, leader);
        let (history, url) = cluster.through_router(async move |mut client| {
            let url = archive.subscribe(&mut client, "replayed.fifo").await;
            history
                .start_replay(&mut client, (0, MESSAGES - 1), RATE)
                .await;
            tokio::time::sleep(BEFORE_FAILOVER).await;
            let replay = history.describe(&client).await.expect("it has started");
            let is_halfway = replay.status == ReplayStatus::Running && replay.copied > 0;
            assert!(is_halfway, "{replay:?}");
            (history, url)
        });
        let partitions = cluster.node(leader).partitions().into_iter();
        let mut led = partitions.filter(|it| it.leadership().serving);
        let is_replaying = led.any(|it| it.group().with_machine(|it| it.0.is_replaying()));
        assert!(is_replaying, "{leader} leads no replay");
        drop(led);
        cluster.kill(leader);
        cluster.start(leader);

        cluster.through_router(async move |mut client| {
            let copied = history.expect_replayed(&mut client, (0, MESSAGES - 1));
            assert_eq!(copied.await, MESSAGES);
            consume(&mut client, &url, &Vec::from_iter(0..MESSAGES)).await;
        });
    }
}

/// Transfers the leadership of every partition to a node.
pub fn lead_all(cluster: &mut Driver, leader: u64) {
    let router = cluster.router();
    for number in cluster.running() {
        if number == leader || number == router {
            continue;
        }
        cluster.call(number, async move |node, _| {
            for handle in node
                .partitions()
                .iter()
                .filter(|it| it.leadership().serving)
            {
                let mut voters = handle.group().voters().into_iter();
                let (replica, _) = voters.find(|(_, node)| *node == leader)?;
                handle.group().transfer_leader(replica).await.ok()?;
            }
            Some(())
        });
    }
    cluster.wait("transfer of leadership", EVENTUALLY, |it| {
        let partitions = it.node(leader).partitions();
        match partitions.iter().find(|it| !it.leadership().serving) {
            Some(other) => Err(format!("another node leads {:?}", other.partition())),
            None => Ok(()),
        }
    });
}
