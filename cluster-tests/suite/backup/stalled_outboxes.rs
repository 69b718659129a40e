//! Backups while the dead letters of a widened FIFO queue wait in an outbox.

use std::collections::{BTreeMap, BTreeSet};

use hikyaku_cluster_tests::requests::queue_arn;
use hikyaku_proto::admin as wire;
use hikyaku_queue::Partition;
use serde_json::json;

use super::node::{Node, WAIT};
use super::port::{self, Client, Interceptor};

/// The two queues start in different partitions, so each partition forwards the dead letters of one queue.
const QUEUES: [&str; 2] = ["first.fifo", "second.fifo"];
const DEAD_LETTER_QUEUES: [&str; 2] = ["first-dead.fifo", "second-dead.fifo"];

/// It is created during the backup.
const NEW_QUEUE: &str = "new.fifo";

/// Enough that each partition gets several.
const GROUPS: usize = 10;

/// What the backup finds.
#[derive(Clone, Copy, Default)]
struct Scenario {
    /// How many copies of the queues precede the dead letters: 0 for the first stage, and 1 for the first round.
    copies_before: usize,
    /// So many copies show the queues as they were before the dead letters.
    copies_without_arrivals: usize,
    widens_dead_letter_queues: bool,
    /// The first round sees the sources replaced by a new queue, and the dead letters move to that queue in the second round.
    moves_to_new_queue: bool,
    /// In the third round, the messages move back, and the new queue is deleted.
    deletes_new_queue: bool,
    /// No replica can supply the body of a message that has arrived.
    corrupts_arrivals: bool,
    deleted_queue: Option<DeletedQueue>,
}

/// A FIFO queue that is deleted during the backup.
#[derive(Clone, Copy, PartialEq)]
enum DeletedQueue {
    /// It has a moved message, and is deleted in the second round.
    OfOtherTenant,
    /// It has a moved message, and exists only between the first two reads of the catalogue.
    ShortLived,
    /// It is a dead-letter queue, and is deleted before a copy shows its stalled dead letters.
    Destination,
}

/// An admin port that shows the same waiting dead letters in every read of the outboxes, until the queues are copied again.
struct Waiting<'a> {
    node: &'a Node,
    scenario: Scenario,
    /// For each partition, a snapshot with an outbox.
    with_outboxes: BTreeMap<u32, wire::SnapshotPage>,
    /// For each partition, a snapshot from before the dead letters.
    without_arrivals: BTreeMap<u32, wire::SnapshotPage>,
    /// Whether the latest snapshot was read for its outboxes.
    is_reading_outboxes: bool,
    observed: &'a mut Observed,
}

#[derive(Default)]
struct Observed {
    /// How often the backup has copied the last partition.
    copies: usize,
    /// The number of dead letters of each queue.
    dead_letters: usize,
    /// The number of items that the backup finds in outboxes.
    stalled: usize,
    warnings: Vec<String>,
}

fn count_items(page: &wire::SnapshotPage) -> anyhow::Result<usize> {
    let state = Partition::decode(&page.data)?;
    let outboxes = state.outboxes();
    let items = outboxes
        .ends()
        .flat_map(|(to, ..)| outboxes.items_after(to, 0));
    Ok(items.count())
}

async fn create_queue_of_other_tenant(node: &Node) -> anyhow::Result<()> {
    node.run_all(&[
        "tenant create other",
        "queue create sent.fifo --tenant other",
        "queue create moved.fifo --tenant other",
        "send sent.fifo order --group g --deduplication-id 1 --tenant other",
        "message move sent.fifo --find order --to moved.fifo --tenant other",
    ])
    .await
}

impl Waiting<'_> {
    /// Runs before the read of a partition's queues, or of the catalogue.
    async fn change_deleted_queue(&self, partition: Option<u32>) -> anyhow::Result<()> {
        let Some(deleted_queue) = self.scenario.deleted_queue else {
            return Ok(());
        };
        let queue = match (deleted_queue, partition, self.observed.copies) {
            (DeletedQueue::ShortLived, Some(0), 0) => {
                return create_queue_of_other_tenant(self.node).await;
            }
            (DeletedQueue::ShortLived, None, 1) | (DeletedQueue::OfOtherTenant, Some(0), 2) => {
                "moved.fifo --tenant other"
            }
            (DeletedQueue::Destination, Some(0), 1) => DEAD_LETTER_QUEUES[1],
            _ => return Ok(()),
        };
        self.node
            .run(&format!("queue delete --yes {queue}"))
            .await?;
        Ok(())
    }

    async fn make_dead_letters(&mut self) -> anyhow::Result<()> {
        let numbers = self.observed.dead_letters..self.observed.dead_letters + GROUPS;
        self.observed.dead_letters = numbers.end;
        for queue in QUEUES {
            let entries = numbers.clone().map(|number| {
                let id = number.to_string();
                let body = format!("order {id}");
                json!({ "Id": id, "MessageBody": body, "MessageGroupId": id, "MessageDeduplicationId": id })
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

    async fn replace_sources(&self) -> anyhow::Result<()> {
        for queue in QUEUES {
            let members = json!({ "QueueUrl": queue });
            self.node.call("DeleteQueue", members).await?;
        }
        self.node.run(&format!("queue create {NEW_QUEUE}")).await?;
        Ok(())
    }

    async fn move_dead_letters(&self) -> anyhow::Result<()> {
        for queue in DEAD_LETTER_QUEUES {
            WAIT.until("all dead letters have arrived", async || {
                Ok(self.node.count(queue).await? == self.observed.dead_letters as u64)
            })
            .await?;
            let command = format!("message move {queue} --find order --to {NEW_QUEUE}");
            self.node.run(&command).await?;
        }
        Ok(())
    }

    async fn move_back_and_delete_new_queue(&self) -> anyhow::Result<()> {
        let destination = DEAD_LETTER_QUEUES[0];
        let command = format!("message move {NEW_QUEUE} --find order --to {destination}");
        self.node.run(&command).await?;
        let members = json!({ "QueueUrl": NEW_QUEUE });
        self.node.call("DeleteQueue", members).await?;
        Ok(())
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
        if !request.only_with_outboxes {
            self.change_deleted_queue(request.partition).await?;
        }
        let Some(partition) = request.partition else {
            return Ok(client.read_snapshot(request).await?.into_inner());
        };
        let copies = self.observed.copies;
        self.is_reading_outboxes = request.only_with_outboxes;
        if !request.only_with_outboxes {
            self.observed.copies += usize::from(partition == 1);
            if self.scenario.moves_to_new_queue && partition == 0 {
                match copies {
                    1 => self.replace_sources().await?,
                    2 => self.move_dead_letters().await?,
                    3 if self.scenario.deletes_new_queue => {
                        self.move_back_and_delete_new_queue().await?
                    }
                    _ => {}
                }
            }
            if copies < self.scenario.copies_without_arrivals {
                return Ok(self.without_arrivals[&partition].clone());
            }
        } else if copies == self.scenario.copies_before {
            if !self.with_outboxes.contains_key(&partition) {
                let page = self.snapshot_with_outbox(client, request).await?;
                self.observed.stalled += count_items(&page)?;
                self.with_outboxes.insert(partition, page);
            }
            return Ok(self.with_outboxes[&partition].clone());
        }
        Ok(client.read_snapshot(request).await?.into_inner())
    }

    async fn read_bodies(
        &mut self,
        client: &mut Client,
        request: wire::ReadBodiesRequest,
    ) -> anyhow::Result<wire::StoredBodies> {
        let mut response = client.read_bodies(request).await?.into_inner();
        if self.scenario.corrupts_arrivals && !self.is_reading_outboxes {
            response.bodies.fill(Default::default());
            response.corrupted = (0..u32::try_from(response.bodies.len())?).collect();
        }
        Ok(response)
    }
}

/// Backs up a node through a [`Waiting`] port, and restores the backup to a second node.
async fn restore_from(scenario: Scenario) -> anyhow::Result<(Node, Observed)> {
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
    if scenario.widens_dead_letter_queues {
        for queue in DEAD_LETTER_QUEUES {
            let attributes = json!({ "DeduplicationScope": "messageGroup", "Hikyaku.Spread": "2" });
            let members = json!({ "QueueUrl": queue, "Attributes": attributes });
            node.call("SetQueueAttributes", members).await?;
        }
    }
    if scenario.deleted_queue == Some(DeletedQueue::OfOtherTenant) {
        create_queue_of_other_tenant(&node).await?;
    }
    let mut client = node.server.admin_client().await?;
    let mut without_arrivals = BTreeMap::new();
    for partition in 0..2 {
        let request = wire::ReadSnapshotRequest {
            partition: Some(partition),
            ..Default::default()
        };
        without_arrivals.insert(partition, client.read_snapshot(request).await?.into_inner());
    }
    let mut observed = Observed::default();
    let waiting = Waiting {
        node: &node,
        scenario,
        with_outboxes: BTreeMap::new(),
        without_arrivals,
        is_reading_outboxes: false,
        observed: &mut observed,
    };

    let created = port::create(&node, &port::open(&node.location(), true)?, waiting).await?;

    observed.warnings = created.warnings;
    let restored = Node::start(2).await?;
    restored.backup("restore", &node.location()).await?;
    Ok((restored, observed))
}

async fn count_dead_letters(node: &Node) -> anyhow::Result<u64> {
    let mut count = 0;
    for queue in DEAD_LETTER_QUEUES {
        count += node.count(queue).await?;
    }
    Ok(count)
}

async fn assert_saved_once(scenario: Scenario) -> anyhow::Result<()> {
    let (restored, observed) = restore_from(scenario).await?;

    assert_eq!(observed.warnings, [""; 0]);
    for queue in DEAD_LETTER_QUEUES {
        let messages = restored.messages(queue).await?;
        let bodies: BTreeSet<String> = messages
            .iter()
            .map(|message| message["Body"].to_string())
            .collect();
        assert_eq!(bodies.len(), observed.dead_letters, "{queue}");
        let count = restored.count(queue).await?;
        assert_eq!(count, observed.dead_letters as u64, "{queue}");
    }
    // The first copy, the round of the arrival, and two more rounds.
    assert!(observed.copies >= 4, "{} copies", observed.copies);
    Ok(())
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn a_dead_letter_that_stalls_in_the_first_stage_and_then_arrives_is_saved_once()
-> anyhow::Result<()> {
    assert_saved_once(Scenario {
        copies_without_arrivals: 1,
        ..Scenario::default()
    })
    .await
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn a_dead_letter_that_stalls_later_and_then_arrives_is_saved_once() -> anyhow::Result<()> {
    assert_saved_once(Scenario {
        copies_before: 1,
        ..Scenario::default()
    })
    .await
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn a_stalled_dead_letter_for_a_widened_queue_is_saved_once() -> anyhow::Result<()> {
    assert_saved_once(Scenario {
        copies_before: 1,
        widens_dead_letter_queues: true,
        ..Scenario::default()
    })
    .await
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn a_stalled_dead_letter_is_saved_once_although_another_tenant_deletes_a_queue()
-> anyhow::Result<()> {
    assert_saved_once(Scenario {
        copies_before: 1,
        deleted_queue: Some(DeletedQueue::OfOtherTenant),
        ..Scenario::default()
    })
    .await
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn a_dead_letter_that_never_arrives_is_saved_from_its_outbox() -> anyhow::Result<()> {
    let scenario = Scenario {
        copies_before: 1,
        copies_without_arrivals: usize::MAX,
        ..Scenario::default()
    };

    let (restored, observed) = restore_from(scenario).await?;

    assert_eq!(observed.warnings, [""; 0]);
    assert_eq!(
        count_dead_letters(&restored).await?,
        observed.stalled as u64
    );
    Ok(())
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn a_stalled_dead_letter_that_moves_to_a_new_queue_is_saved_after_its_source_is_deleted()
-> anyhow::Result<()> {
    let scenario = Scenario {
        copies_without_arrivals: 2,
        moves_to_new_queue: true,
        ..Scenario::default()
    };

    let (restored, observed) = restore_from(scenario).await?;

    let count = restored.count(NEW_QUEUE).await?;
    assert_eq!(count, 2 * observed.dead_letters as u64);
    Ok(())
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn a_stalled_dead_letter_that_passes_through_a_deleted_queue_is_saved_from_its_outbox()
-> anyhow::Result<()> {
    let scenario = Scenario {
        copies_without_arrivals: 2,
        moves_to_new_queue: true,
        deletes_new_queue: true,
        ..Scenario::default()
    };

    let (restored, observed) = restore_from(scenario).await?;

    assert_eq!(
        count_dead_letters(&restored).await?,
        observed.stalled as u64
    );
    let warning = format!("may be saved twice: {}", observed.stalled);
    assert!(
        observed.warnings.concat().ends_with(&warning),
        "{:?}",
        observed.warnings
    );
    Ok(())
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn a_stalled_dead_letter_that_arrives_with_a_corrupted_body_is_saved_from_its_outbox()
-> anyhow::Result<()> {
    let scenario = Scenario {
        copies_before: 1,
        corrupts_arrivals: true,
        ..Scenario::default()
    };

    let (restored, observed) = restore_from(scenario).await?;

    assert_eq!(
        count_dead_letters(&restored).await?,
        observed.stalled as u64
    );
    Ok(())
}

async fn assert_outbox_copies_are_kept(deleted_queue: DeletedQueue) -> anyhow::Result<()> {
    let scenario = Scenario {
        copies_before: 1,
        deleted_queue: Some(deleted_queue),
        ..Scenario::default()
    };

    let (restored, observed) = restore_from(scenario).await?;

    let count = restored.count(DEAD_LETTER_QUEUES[0]).await?;
    assert!(count > observed.dead_letters as u64, "{count} messages");
    let warnings = observed.warnings.concat();
    assert!(warnings.contains("may be saved twice"), "{warnings}");
    Ok(())
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn outbox_copies_are_kept_if_the_tenant_of_a_deleted_queue_is_unknown() -> anyhow::Result<()>
{
    assert_outbox_copies_are_kept(DeletedQueue::ShortLived).await
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn outbox_copies_are_kept_if_the_destination_of_a_stalled_message_is_deleted()
-> anyhow::Result<()> {
    assert_outbox_copies_are_kept(DeletedQueue::Destination).await
}
