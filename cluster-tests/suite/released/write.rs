//! Fills a cluster as the fixtures are filled, and packs its volumes.
//!
//! For a release that stores a new form: `HIKYAKU_BIN=its binary HIKYAKU_FIXTURE=its fixture cargo test
//! -p hikyaku-suite -- --ignored writes_a_fixture`.

use std::env;
use std::fs;
use std::ops::Range;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, ensure};
use hikyaku_chaos::client::{Connection, Outgoing, Wanted};
use hikyaku_cluster_tests::operator::operate;
use hikyaku_cluster_tests::process::Server;
use hikyaku_metadata::FormatLevel;

use super::waiting::healthy_at;
use super::{DELAYED, body, url};

/// Every seventh message is of one group.
const GROUPS: u32 = 7;

/// How long a changed attribute may take until it holds in every partition.
const ATTRIBUTES_HOLD: Duration = Duration::from_secs(5);

/// A policy that grants nothing here, and that level 1 cannot store.
const POLICY: &str = r#"{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":"*",
    "Action":"sqs:SendMessage","Resource":"*","Condition":{"StringEquals":{"aws:PrincipalOrgID":"o-a1b2c3"}}}]}"#;

struct Filler {
    connection: Connection,
}

impl Filler {
    async fn create(&mut self, name: &str, attributes: &[(&str, &str)]) -> anyhow::Result<String> {
        Ok(self.connection.create_queue(name, attributes).await?)
    }

    /// Sends messages in order, each with the delay that `delay` gives its number.
    async fn send(
        &mut self,
        queue: &str,
        numbers: Range<u32>,
        delay: fn(u32) -> Option<u32>,
    ) -> anyhow::Result<()> {
        let queue_url = url(&mut self.connection, queue).await?;
        let is_fifo = queue.ends_with(".fifo");
        let has_groups = is_fifo || queue == "old-fair";
        for number in numbers {
            let message = Outgoing {
                body: body(queue, number),
                message_group: has_groups.then(|| format!("group-{}", number % GROUPS)),
                deduplication_id: is_fifo.then(|| number.to_string()),
                delay_seconds: delay(number),
            };
            for sent in self.connection.send(&queue_url, &[message]).await? {
                sent?;
            }
        }
        Ok(())
    }

    /// Receives `count` messages and deletes them, or returns them at once.
    async fn receive(&mut self, queue: &str, count: usize, delete: bool) -> anyhow::Result<()> {
        let queue_url = url(&mut self.connection, queue).await?;
        let mut received = 0;
        while received < count {
            let wanted = Wanted {
                max: 10,
                visibility_timeout: Some(if delete { 60 } else { 0 }),
                wait: Some(5),
            };
            let messages = self.connection.receive(&queue_url, wanted).await?;
            ensure!(!messages.is_empty(), "{queue} is empty");
            received += messages.len();
            let handles: Vec<String> = messages.into_iter().map(|it| it.receipt_handle).collect();
            if delete {
                for deleted in self.connection.delete(&queue_url, &handles).await? {
                    deleted?;
                }
            }
        }
        Ok(())
    }

    async fn fill(&mut self) -> anyhow::Result<()> {
        let at_once = |_| None;
        self.create("old-orders.fifo", &[("FifoQueue", "true")])
            .await?;
        self.send("old-orders.fifo", 0..120, at_once).await?;

        // Its scope changes, which level 1 does not store.
        let wide = self
            .create("old-wide.fifo", &[("FifoQueue", "true")])
            .await?;
        let scope = [
            ("DeduplicationScope", "messageGroup".to_owned()),
            ("FifoThroughputLimit", "perMessageGroupId".to_owned()),
        ];
        self.connection.set_attributes(&wide, &scope).await?;
        self.send("old-wide.fifo", 0..120, at_once).await?;

        let fair = self.create("old-fair", &[]).await?;
        let policy = [("Policy", POLICY.to_owned())];
        self.connection.set_attributes(&fair, &policy).await?;
        self.send("old-fair", 0..60, at_once).await?;

        let purged = self.create("old-purged", &[]).await?;
        self.send("old-purged", 0..30, at_once).await?;
        self.connection.purge_queue(&purged).await?;

        self.create("old-dead", &[]).await?;
        let redrive = r#"{"deadLetterTargetArn":"arn:aws:sqs:us-east-1:000000000000:old-dead","maxReceiveCount":1}"#;
        let work = [("VisibilityTimeout", "45"), ("RedrivePolicy", redrive)];
        self.create("old-work", &work).await?;
        // The first 60 are received and deleted, before the others are there.
        self.send("old-work", 0..60, at_once).await?;
        self.receive("old-work", 60, true).await?;
        self.send("old-work", 60..200, at_once).await?;
        // They may not be received again.
        self.receive("old-work", 30, false).await?;

        // Its messages may be received once, and stay: the dead-letter queue admits no source any more, which level 2
        // does not enforce.
        let closed = self.create("old-closed", &[]).await?;
        let redrive = r#"{"deadLetterTargetArn":"arn:aws:sqs:us-east-1:000000000000:old-closed","maxReceiveCount":1}"#;
        self.create("old-kept", &[("RedrivePolicy", redrive)])
            .await?;
        let nobody = r#"{"redrivePermission":"denyAll"}"#.to_owned();
        let nobody = [("RedriveAllowPolicy", nobody)];
        self.connection.set_attributes(&closed, &nobody).await?;
        tokio::time::sleep(ATTRIBUTES_HOLD).await;
        self.send("old-kept", 0..10, at_once).await?;
        self.receive("old-kept", 10, false).await?;

        self.create(DELAYED, &[]).await?;
        let every_other = |number| (number % 2 == 0).then_some(900);
        self.send(DELAYED, 0..10, every_other).await?;

        self.create("old-paused", &[]).await?;
        self.send("old-paused", 0..6, at_once).await
    }
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
#[ignore = "it makes a file, and shows nothing"]
async fn writes_a_fixture() -> anyhow::Result<()> {
    let fixture = env::var_os("HIKYAKU_FIXTURE").context("HIKYAKU_FIXTURE names no file")?;
    let mut servers = Server::cluster(3)?;
    let stored = servers[0].folder().join("cluster");
    fs::create_dir(&stored)?;
    let sealing_key = stored.join("sealing.key");
    fs::write(&sealing_key, "0123456789abcdef".repeat(8))?;
    for (node, server) in (1..).zip(&mut servers) {
        server.place(stored.join(format!("node{node}")));
        server.argue(&[
            "--auth-sealing-key-file",
            &sealing_key.display().to_string(),
            "--encryption-on-bootstrap",
            "false",
        ]);
    }
    Server::restart_all(&mut servers).await?;
    healthy_at(&servers[0], FormatLevel::LATEST.0).await?;

    let key = operate(&[servers[0].admin()], &["key", "create", "000000000000"]).await?;
    let key = key.well()?;
    let key = key["access_key_id"].as_str().context("a key has an id")?;
    fs::write(stored.join("key"), key)?;
    let connection = servers[0].connect().await?;
    let mut filler = Filler { connection };
    filler.fill().await?;
    // Level 3 has neither.
    let admin = [servers[0].admin()];
    let messages = operate(&admin, &["peek", "old-paused", "--max", "1"]).await?;
    let messages = messages.well()?;
    let id = messages[0]["MessageId"].as_str().context("it has an id")?;
    let delete = ["message", "delete", "old-paused", id, "--yes"];
    operate(&admin, &delete).await?.well()?;
    let pause = ["queue", "pause", "old-paused"];
    operate(&admin, &pause).await?.well()?;
    super::flow_control::fill(&servers[0]).await?;
    super::large_batches::fill(&servers[0]).await?;
    super::length_limits::fill(&servers[0]).await?;
    super::undone_receives::fill(&servers[0]).await?;
    super::handovers::fill(&servers[0]).await?;
    super::tenancy::fill(&servers[0]).await?;
    super::restored::fill(&servers[0]).await?;
    super::identities::fill(&servers[0]).await?;
    super::identity_policies::fill(&servers[0]).await?;
    super::plans::fill(&servers[0]).await?;
    super::events::fill(&servers[0]).await?;
    super::options::fill(&servers[0]).await?;
    super::topics::fill(&servers[0]).await?;
    super::dead_letter_order::fill(&servers[0]).await?;
    super::tenant_shares::fill(&servers[0]).await?;
    super::grants::fill(&servers[0]).await?;
    // The checks consume messages, and the backlogs have to wait nevertheless.
    let limit = ["tenant", "limits", "default", "--stored-bytes", "10000"];
    operate(&admin, &limit).await?.well()?;
    super::options::start_replay(&servers[0])?;

    for server in &mut servers {
        ensure!(server.terminate().await?.success(), "it did not end well");
    }
    let folder = servers[0].folder();
    // Segments are mostly zeros, which take seconds to unpack unless they are stored as holes.
    let sparse = tempfile::tempdir()?;
    let mut copy = Command::new("cp");
    copy.args(["--archive", "--sparse=always"]);
    copy.arg(folder.join("cluster")).arg(sparse.path());
    ensure!(copy.status()?.success(), "cp failed");
    let mut tar = Command::new("tar");
    let tar = tar.arg("cSzf").arg(fixture).arg("-C").arg(sparse.path());
    ensure!(tar.arg("cluster").status()?.success(), "tar failed");
    Ok(())
}
