//! What a subscribed queue leaves in its partitions.

use std::time::Duration;

use serde_json::json;
use tokio::time::sleep;

use super::fixture::{Fixture, tenant};
use crate::signers::ALICE;

/// Longer than a partition keeps an empty slice and then waits for its next sweep, on the paused clock.
const SWEPT: Duration = Duration::from_mins(13);

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_partition_that_a_queue_has_left_keeps_its_marks_until_the_deletion() {
    let fixture = Fixture::start().await;
    let node = &fixture.0.node;
    let topic = fixture.topic(ALICE, "news").await;
    let arn = fixture.queue(ALICE, "inbox", &topic).await;
    fixture.queue(ALICE, "later", &topic).await;
    fixture.subscribe(ALICE, &topic, &arn).await;
    let set_spread = async |width: &str| {
        let members = json!({ "QueueUrl": "inbox", "Attributes": { "Hikyaku.Spread": width } });
        fixture.operate(ALICE, "SetQueueAttributes", members).await;
    };
    let topic_record = node.catalogue().topic(tenant(ALICE), "news").unwrap();
    let queue_record = node.find_queue(tenant(ALICE), "inbox").await.unwrap();
    let (queue, source) = (
        queue_record.unwrap().descriptor.id,
        topic_record.descriptor.spread[0],
    );
    let partitions_with_marks = || {
        let partitions = node.partitions().into_iter();
        let marks = partitions.map(|partition| {
            let group = partition.group();
            group.with_machine(|machine| machine.0.high_water_mark(queue, source))
        });
        marks.filter(|mark| *mark > 0).count()
    };

    set_spread("2").await;
    for number in 0..20 {
        let body = number.to_string();
        fixture.publish(ALICE, &topic, &body).await.unwrap();
    }
    set_spread("1").await;
    assert_eq!(fixture.drain(ALICE, "inbox").await.len(), 20);
    sleep(SWEPT).await;
    assert_eq!(partitions_with_marks(), 2);

    let members = json!({ "QueueUrl": "inbox" });
    fixture.operate(ALICE, "DeleteQueue", members).await;
    sleep(Duration::from_mins(2)).await;
    assert_eq!(partitions_with_marks(), 0);
}
