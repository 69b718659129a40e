//! The metric of expired messages. The clock is paused.

use std::time::Duration;

use serde_json::json;
use tokio::time::sleep;

use crate::signers::ALICE;
use crate::topics::fixture::Fixture;

#[tokio::test(crate = "seeded", start_paused = true)]
async fn expired_messages_are_counted_by_reason_and_purged_ones_are_not() {
    let fixture = Fixture::start().await;
    let queues = [
        ("plain", json!({})),
        ("purged", json!({})),
        ("expiring", json!({ "Hikyaku.OnExpiry": "Drop" })),
        (
            "expiring.fifo",
            json!({ "Hikyaku.OnExpiry": "Drop", "FifoQueue": "true", "ContentBasedDeduplication": "true" }),
        ),
    ];
    for (name, mut attributes) in queues {
        attributes["MessageRetentionPeriod"] = json!("60");
        let members = json!({ "QueueName": name, "Attributes": attributes });
        fixture.operate(ALICE, "CreateQueue", members).await;
        for attribute in ["Hikyaku.TtlSeconds", "other"] {
            let members = json!({
                "QueueUrl": name, "MessageBody": attribute, "MessageGroupId": "g",
                "MessageAttributes": { attribute: { "DataType": "Number", "StringValue": "5" } },
            });
            fixture.operate(ALICE, "SendMessage", members).await;
        }
    }
    fixture
        .operate(ALICE, "PurgeQueue", json!({ "QueueUrl": "purged" }))
        .await;
    let expired = async |reason: &str| {
        let series = format!("hikyaku_messages_expired_total{{reason=\"{reason}\"}}");
        fixture.metric(&series).await
    };

    sleep(Duration::from_secs(10)).await;
    assert_eq!(
        (expired("ttl").await, expired("retention").await),
        (2.0, 0.0)
    );
    sleep(Duration::from_secs(60)).await;
    assert_eq!(
        (expired("ttl").await, expired("retention").await),
        (2.0, 4.0)
    );
}
