//! Publishes to a topic that the cluster moves.

use hikyaku_metadata::Respread;
use hikyaku_queue::PartitionId;
use serde_json::json;

use super::fixture::{Fixture, tenant};
use crate::signers::ALICE;

/// The subscription of a deleted queue makes every publish skip its first attempt.
#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_publish_succeeds_whenever_its_topic_moves_during_the_request() {
    let fixture = Fixture::start().await;
    let node = &fixture.0.node;
    let topic = fixture.topic(ALICE, "news").await;
    for name in ["inbox", "deleted"] {
        let queue = fixture.queue(ALICE, name, &topic).await;
        fixture.subscribe(ALICE, &topic, &queue).await;
    }
    let members = json!({ "QueueUrl": "deleted" });
    fixture.operate(ALICE, "DeleteQueue", members).await;

    let moves = 60;
    for delay in 0..moves {
        let record = node.catalogue().topic(tenant(ALICE), "news").unwrap();
        let other = PartitionId(u32::from(record.descriptor.spread == [PartitionId(0)]));
        let move_topic = async {
            for _ in 0..delay {
                tokio::task::yield_now().await;
            }
            let respread = Respread {
                queue: record.descriptor.id,
                version: record.descriptor.version,
                spread: vec![other],
            };
            node.control().execute(respread).await.unwrap();
        };
        let body = delay.to_string();
        let (published, ()) = tokio::join!(fixture.publish(ALICE, &topic, &body), move_topic);
        assert_eq!(published, Ok(()), "with a move after {delay} yields");
        let moved = node.catalogue().topic(tenant(ALICE), "news").unwrap();
        assert_eq!(moved.descriptor.spread, [other]);
    }
    assert_eq!(fixture.drain(ALICE, "inbox").await.len(), moves);
}
