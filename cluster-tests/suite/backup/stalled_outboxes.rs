//! Backups while the dead letters of a widened FIFO queue wait in an outbox.

use std::collections::{BTreeMap, BTreeSet};

use hikyaku_cluster_tests::requests::queue_arn;
use hikyaku_proto::admin as wire;
use serde_json::json;

use super::node::{Node, WAIT};
use super::port::{self, Client, Interceptor};

/// The two queues start in different partitions, so each partition forwards the dead letters of one queue.
const QUEUES: [&str; 2] = ["first.fifo", "second.fifo"];
const DEAD_LETTER_QUEUES: [&str; 2] = ["first-dead.fifo", "second-dead.fifo"];

/// Enough that each partition gets several.
const GROUPS: usize = 10;

/// For each partition, how often the backup finds the same items in its outbox. The first partition is stalled.
const SAME_READS: [usize; 2] = [usize::MAX, 2];

/// An admin port that shows waiting dead letters when the backup first returns to the outboxes.
struct Waiting<'a> {
    node: &'a Node,
    /// How often the backup has copied the last partition.
    copies: usize,
    /// For each partition, a snapshot with an outbox, and how often the backup has read the snapshot.
    snapshots: BTreeMap<u32, (wire::SnapshotPage, usize)>,
    /// The number of dead letters of each queue.
    dead_letters: &'a mut usize,
}

impl Waiting<'_> {
    async fn make_dead_letters(&mut self) -> anyhow::Result<()> {
        let numbers = *self.dead_letters..*self.dead_letters + GROUPS;
        *self.dead_letters = numbers.end;
        for queue in QUEUES {
            let entries = numbers.clone().map(|number| {
                let id = number.to_string();
                json!({ "Id": id, "MessageBody": id, "MessageGroupId": id, "MessageDeduplicationId": id })
            });
            let batch = json!({ "QueueUrl": queue, "Entries": Vec::from_iter(entries) });
            self.node.call("SendMessageBatch", batch).await?;
        }
        WAIT.until("all messages have left their queues", async || {
            let mut left = 0;
            for queue in QUEUES {
                let receive =
                    json!({ "QueueUrl": queue, "MaxNumberOfMessages": 10, "VisibilityTimeout": 0 });
                self.node.call("ReceiveMessage", receive).await?;
                left += self.node.count(queue).await?;
            }
            Ok(left == 0)
        })
        .await
    }

    async fn snapshot_with_outbox(
        &mut self,
        client: &mut Client,
        request: wire::ReadSnapshotRequest,
    ) -> anyhow::Result<wire::SnapshotPage> {
        let mut page = wire::SnapshotPage::default();
        WAIT.until("an outbox has dead letters", async || {
            self.make_dead_letters().await?;
            page = client.read_snapshot(request).await?.into_inner();
            Ok(!page.data.is_empty())
        })
        .await?;
        Ok(page)
    }
}

impl Interceptor for Waiting<'_> {
    async fn read_snapshot(
        &mut self,
        client: &mut Client,
        request: wire::ReadSnapshotRequest,
    ) -> anyhow::Result<wire::SnapshotPage> {
        if !request.only_with_outboxes && request.partition == Some(1) {
            self.copies += 1;
        }
        if let Some(partition) = request.partition
            && request.only_with_outboxes
            && self.copies == 1
        {
            let (page, reads) = match self.snapshots.remove(&partition) {
                Some(known) => known,
                None => (self.snapshot_with_outbox(client, request).await?, 0),
            };
            self.snapshots.insert(partition, (page.clone(), reads + 1));
            if reads < SAME_READS[partition as usize] {
                return Ok(page);
            }
        }
        Ok(client.read_snapshot(request).await?.into_inner())
    }
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn a_stalled_outbox_duplicates_no_dead_letter_of_another_queue() -> anyhow::Result<()> {
    let node = Node::start(2).await?;
    for queue in DEAD_LETTER_QUEUES.into_iter().chain(QUEUES) {
        node.run(&format!("queue create {queue}")).await?;
    }
    for (queue, dead_letter_queue) in QUEUES.into_iter().zip(DEAD_LETTER_QUEUES) {
        let policy =
            json!({ "deadLetterTargetArn": queue_arn(dead_letter_queue), "maxReceiveCount": 1 });
        let attributes = json!({
            "DeduplicationScope": "messageGroup", "Hikyaku.Spread": "2", "RedrivePolicy": policy.to_string(),
        });
        let members = json!({ "QueueUrl": queue, "Attributes": attributes });
        node.call("SetQueueAttributes", members).await?;
    }
    let mut dead_letters = 0;
    let waiting = Waiting {
        node: &node,
        copies: 0,
        snapshots: BTreeMap::new(),
        dead_letters: &mut dead_letters,
    };

    port::create(&node, &port::open(&node.location(), true)?, waiting).await?;

    let restored = Node::start(2).await?;
    restored.backup("restore", &node.location()).await?;
    let mut counts = Vec::new();
    for queue in DEAD_LETTER_QUEUES {
        let messages = restored.messages(queue).await?;
        let bodies: BTreeSet<String> = messages
            .iter()
            .map(|message| message["Body"].to_string())
            .collect();
        assert_eq!(bodies.len(), dead_letters, "{queue}");
        counts.push(restored.count(queue).await?);
    }
    // The stalled items have in fact arrived, so their queue has them twice.
    assert!(counts.contains(&(dead_letters as u64)), "{counts:?}");
    Ok(())
}
