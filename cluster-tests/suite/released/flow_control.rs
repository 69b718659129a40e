//! What format level 13 adds to a fixture: an option that a tag sets, an empty token bucket and a deduplication id.

use anyhow::ensure;
use hikyaku_chaos::client::Connection;
use hikyaku_cluster_tests::process::Server;
use serde_json::{Value, json};

use super::queue_url::url;

const QUEUE: &str = "old-limited";
const ONE_PER_DAY: &str = "1/86400";

pub async fn fill(server: &Server) -> anyhow::Result<()> {
    let mut connection = server.connect().await?;
    let attributes = [
        ("Hikyaku.DeduplicationSeconds", "86400"),
        ("Hikyaku.MaxInFlight", "5"),
    ];
    let queue_url = connection.create_queue(QUEUE, &attributes).await?;
    let tags = json!({ "QueueUrl": queue_url, "Tags": { "Hikyaku.RatePerGroup": ONE_PER_DAY } });
    connection.call("TagQueue", &tags).await?;
    let bodies = send_and_receive(&mut connection, &[("first", "a"), ("held", "a")]).await?;
    ensure!(bodies == ["first"], "{bodies:?}");
    Ok(())
}

/// An outage adds at most 15 minutes of log time, so the bucket is still empty and the id is still remembered.
pub async fn check(server: &Server) -> anyhow::Result<()> {
    let mut connection = server.connect().await?;
    let request = json!({ "QueueUrl": url(&mut connection, QUEUE).await? });
    let response = connection.call("ListQueueTags", &request).await?;
    ensure!(
        response["Tags"]["Hikyaku.RatePerGroup"] == ONE_PER_DAY,
        "{response}"
    );
    let bodies = send_and_receive(&mut connection, &[("first", "b"), ("new", "c")]).await?;
    ensure!(bodies == ["new"], "{bodies:?}");
    Ok(())
}

/// Sends each body, which is also its deduplication id, to its group. Returns the bodies of one receive.
async fn send_and_receive(
    connection: &mut Connection,
    messages: &[(&str, &str)],
) -> anyhow::Result<Vec<Value>> {
    let queue_url = url(connection, QUEUE).await?;
    for (body, group) in messages {
        let request = json!({
            "QueueUrl": queue_url, "MessageBody": body, "MessageGroupId": group, "MessageDeduplicationId": body,
        });
        connection.call("SendMessage", &request).await?;
    }
    let request = json!({ "QueueUrl": queue_url, "MaxNumberOfMessages": 10, "WaitTimeSeconds": 5 });
    let response = connection.call("ReceiveMessage", &request).await?;
    let received = response["Messages"].as_array().into_iter().flatten();
    Ok(received.map(|message| message["Body"].clone()).collect())
}
