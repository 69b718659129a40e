//! Messages that reach their queue through an outbox. The partition that they leave does not see the queue grow.

use std::time::Duration;

use hikyaku_queue::PartitionId;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::{BATCH, BUDGET, Groups, PAUSE, ROUNDS_MAX, SETTLED, Scene};
use crate::signers::BOB;
use crate::tenant_isolation::arn_of;
use crate::topics::fixture::tenant;

/// Has changed from one partition to two. Its dead letters all go to the first partition.
const WIDENED: &str = "widened.fifo";
const DEAD: &str = "dead.fifo";

/// Longer than it takes to fill the budget.
const TIME_TO_LIVE: Duration = Duration::from_hours(1);

impl Scene {
    async fn with_widened_queue() -> Self {
        let mut scene = Self::with_partitions(3).await;
        let forgetful = json!({ "Hikyaku.DeduplicationSeconds": "1" });
        scene.create_queue(DEAD, forgetful.clone()).await;
        let policy = json!({ "deadLetterTargetArn": arn_of(BOB, DEAD), "maxReceiveCount": 1 });
        let mut attributes = forgetful;
        attributes["RedrivePolicy"] = json!(policy.to_string());
        attributes["Hikyaku.OnExpiry"] = json!("DeadLetter");
        scene.create_queue(WIDENED, attributes).await;
        let wide = json!({ "DeduplicationScope": "messageGroup", "Hikyaku.Spread": "2" });
        let members = json!({ "QueueUrl": WIDENED, "Attributes": wide });
        scene.call("SetQueueAttributes", members).await;
        sleep(SETTLED).await;
        scene
    }

    /// Creates a queue that shares no partition with the widened queue, and returns its name.
    async fn create_queue_apart(&mut self) -> String {
        for number in 0..10 {
            let name = format!("apart-{number}.fifo");
            let forgetful = json!({ "Hikyaku.DeduplicationSeconds": "1" });
            self.create_queue(&name, forgetful).await;
            let partition = self.partitions_of(&name)[0];
            if !self.partitions_of(WIDENED).contains(&partition) {
                return name;
            }
        }
        panic!("each new queue shares a partition with the widened queue");
    }

    fn partitions_of(&self, queue: &str) -> Vec<PartitionId> {
        let record = self.fixture.0.node.catalogue().find(tenant(BOB), queue);
        record.unwrap().descriptor.spread.to_vec()
    }

    async fn fill(&mut self, queue: &str, batches: usize, members: &Value) {
        for _ in 0..batches {
            self.send_batch_with(queue, Groups::Few, members).await;
        }
    }

    /// Receives as a consumer that fails on every message.
    async fn fail_repeatedly(&self, receives: usize) {
        let receive =
            json!({ "QueueUrl": WIDENED, "MaxNumberOfMessages": 10, "VisibilityTimeout": 0 });
        for _ in 0..receives {
            self.try_call("ReceiveMessage", receive.clone()).await;
            sleep(PAUSE / 4).await;
        }
    }

    /// Consumes one queue until it has delivered so many messages. The other queues keep their memory.
    async fn consume_only(&mut self, queue: &str, messages: usize) {
        let mut consumed = 0;
        for _ in 0..ROUNDS_MAX {
            consumed += self.consume_batch(queue).await.unwrap_or(0);
            if consumed == messages {
                return;
            }
            sleep(PAUSE).await;
        }
        panic!("{queue} delivers only {consumed} of {messages} messages");
    }

    async fn start_redrive(&self, source: &str) {
        let members =
            json!({ "SourceArn": arn_of(BOB, source), "DestinationArn": arn_of(BOB, WIDENED) });
        self.call("StartMessageMoveTask", members).await;
    }

    async fn move_batch_to_widened(&self, source: &str) {
        let members = json!({
            "QueueUrl": source, "DestinationQueueUrl": WIDENED, "MaxNumberOfMessages": BATCH,
        });
        self.try_call("MoveMessages", members).await;
        sleep(PAUSE).await;
    }

    /// Makes so many batches of dead letters, before the shortage.
    async fn fill_with_dead_letters(&mut self, batches: usize) {
        self.fill(WIDENED, batches, &json!({})).await;
        self.fail_repeatedly(20 * batches).await;
        assert_eq!(self.count(DEAD).await, batches * BATCH);
    }

    async fn count(&self, queue: &str) -> usize {
        const NAME: &str = "ApproximateNumberOfMessages";
        let members = json!({ "QueueUrl": queue, "AttributeNames": [NAME] });
        let counted = self.call("GetQueueAttributes", members).await;
        counted["Attributes"][NAME]
            .as_str()
            .unwrap()
            .parse()
            .unwrap()
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_failing_consumer_is_throttled_for_dead_letters_in_another_partition() {
    const BATCHES: usize = 90;
    let mut scene = Scene::with_widened_queue().await;
    scene.fill(WIDENED, BATCHES, &json!({})).await;
    let baseline = scene.throttle_bob().await;

    scene.fail_repeatedly(15 * BATCHES).await;

    scene.assert_state_is_below(baseline + BUDGET / 3).await;
    scene.consume_everything().await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn expiry_into_another_partition_waits_for_the_consumer_of_the_dead_letters() {
    const BATCHES: usize = 40;
    let mut scene = Scene::with_widened_queue().await;
    let ttl = json!({ "DataType": "Number", "StringValue": TIME_TO_LIVE.as_secs().to_string() });
    let expiring = json!({ "MessageAttributes": { "Hikyaku.TtlSeconds": ttl } });
    scene.fill(WIDENED, BATCHES, &expiring).await;
    let baseline = scene.throttle_bob().await;

    sleep(2 * TIME_TO_LIVE).await;

    scene.assert_state_is_below(baseline + BUDGET / 4).await;
    // Half of the messages are in the second partition.
    assert!(scene.count(DEAD).await < BATCHES * BATCH / 4);
    scene.consume_only(DEAD, BATCHES * BATCH).await;
}

async fn assert_that_moves_wait_for_the_consumer(mut scene: Scene, source: &str) {
    const BATCHES: usize = 60;
    scene.fill(source, BATCHES, &json!({})).await;
    let baseline = scene.throttle_bob().await;

    for _ in 0..BATCHES {
        scene.move_batch_to_widened(source).await;
    }

    scene.assert_state_is_below(baseline + BUDGET / 3).await;
    let mut consumed = 0;
    for _ in 0..ROUNDS_MAX {
        consumed += scene.consume_batch(WIDENED).await.unwrap_or(0);
        if consumed == BATCHES * BATCH {
            break;
        }
        scene.move_batch_to_widened(source).await;
    }
    assert_eq!(consumed, BATCHES * BATCH);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn moves_from_another_partition_wait_for_the_consumer() {
    let mut scene = Scene::with_widened_queue().await;
    let source = scene.create_queue_apart().await;
    assert_that_moves_wait_for_the_consumer(scene, &source).await;
}

/// Half of the messages wait in an outbox of the very partition that they are to enter.
#[tokio::test(crate = "seeded", start_paused = true)]
async fn moves_from_a_partition_of_the_destination_wait_for_the_consumer() {
    let scene = Scene::with_widened_queue().await;
    assert_that_moves_wait_for_the_consumer(scene, DEAD).await;
}

/// A dead letter takes more memory in an outbox than in either queue.
#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_redrive_that_waits_for_its_consumer_does_not_fill_the_outbox() {
    const BATCHES: usize = 28;
    let mut scene = Scene::with_widened_queue().await;
    scene.fill_with_dead_letters(BATCHES).await;
    let baseline = scene.throttle_bob().await;

    scene.start_redrive(DEAD).await;
    sleep(SETTLED).await;

    scene.assert_state_is_below(baseline + BUDGET / 4).await;
    scene.consume_only(WIDENED, BATCHES * BATCH).await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn moved_dead_letters_that_wait_for_their_consumer_do_not_fill_the_outbox() {
    const BATCHES: usize = 28;
    let mut scene = Scene::with_widened_queue().await;
    scene.fill_with_dead_letters(BATCHES).await;
    let baseline = scene.throttle_bob().await;

    for _ in 0..BATCHES {
        scene.move_batch_to_widened(DEAD).await;
    }

    scene.assert_state_is_below(baseline + BUDGET / 4).await;
    scene.consume_everything().await;
}

/// The redriven messages that wait in an outbox are not the work of the consumer.
#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_consumer_keeps_its_pace_while_redriven_messages_wait_for_it() {
    const BATCHES: usize = 28;
    let mut scene = Scene::with_widened_queue().await;
    scene.fill_with_dead_letters(BATCHES).await;
    scene.throttle_bob().await;
    scene.start_redrive(DEAD).await;
    sleep(SETTLED).await;

    let mut consumed = 0;
    let mut rounds_without_messages = 0;
    while consumed < BATCHES * BATCH {
        let receive = json!({ "MaxNumberOfMessages": 10 });
        let messages = scene.consume_with(WIDENED, receive).await.unwrap_or(0);
        consumed += messages;
        rounds_without_messages = if messages == 0 {
            rounds_without_messages + 1
        } else {
            0
        };
        assert!(
            rounds_without_messages < 20,
            "stalled after {consumed} messages"
        );
        sleep(PAUSE / 4).await;
    }
}
