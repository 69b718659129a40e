//! The relay while flushes are slow. The clock is paused.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{join, join_all};
use serde_json::json;
use tokio::time::sleep;

use super::fixture::{Fixture, tenant};
use crate::contract::runner::room_for_large_messages;
use crate::harness::{Setup, TestServer};
use crate::signers::{ALICE, keys_of, sealing};

const FLUSH_TIME: Duration = Duration::from_millis(60);

#[tokio::test(crate = "seeded", start_paused = true)]
async fn one_commit_relays_hundreds_of_messages_of_a_backlog() {
    const MESSAGES: u64 = 800;
    let setup = Setup {
        access: keys_of(&[ALICE]).with_sealing_keys(sealing(1)),
        log: room_for_large_messages(),
        ..Setup::default()
    };
    let disk = Arc::clone(&setup.disk);
    let fixture = Fixture(TestServer::start_as(setup).await);
    let node = &fixture.0.node;
    node.finalize(false).await.unwrap();
    let topic = fixture.topic(ALICE, "news").await;
    let arn = fixture.queue(ALICE, "inbox", &topic).await;
    fixture.subscribe(ALICE, &topic, &arn).await;
    let queue = node.find_queue(tenant(ALICE), "inbox").await;
    let queue = queue.unwrap().unwrap();
    disk.set_flush_time(FLUSH_TIME);

    let entries: Vec<_> = (0..10)
        .map(|id| json!({ "Id": id.to_string(), "Message": "x" }))
        .collect();
    let batch = json!({ "TopicArn": topic, "PublishBatchRequestEntries": entries });
    let publishes = (0..MESSAGES / 10).map(|_| fixture.sns(ALICE, "PublishBatch", batch.clone()));
    let sample_depths = async {
        let mut depths = vec![0];
        for _ in 0..100 {
            sleep(FLUSH_TIME / 2).await;
            depths.push(node.counts(&queue).await.unwrap().visible);
        }
        depths
    };
    let (_, depths) = join(join_all(publishes), sample_depths).await;

    assert_eq!(depths.last(), Some(&MESSAGES), "{depths:?}");
    let largest_rise = depths.windows(2).map(|pair| pair[1] - pair[0]).max();
    assert!(largest_rise > Some(256), "{depths:?}");
}
