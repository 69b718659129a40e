//! Responses to a client that accepts JSON.

use serde_json::{Value, json};

use super::fixture::Fixture;
use crate::contract::sns::wire;
use crate::signers::{ALICE, form_request, now, send};

/// The result of an action, or its error.
async fn call(fixture: &Fixture, action: &str, members: Value) -> Value {
    let mut request = form_request(&wire::form(action, &members));
    request
        .headers_mut()
        .insert("accept", "application/json".parse().unwrap());
    ALICE.sign("sns", now(), &mut request);
    let response = send(&mut fixture.0.client().await, request).await;
    assert_eq!(response.headers["content-type"], "application/json");
    let body: Value = serde_json::from_str(&response.body).unwrap();
    match response.status {
        200 => body[format!("{action}Response")][format!("{action}Result")].clone(),
        _ => body["Error"].clone(),
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn lists_are_arrays_and_maps_are_objects() {
    let fixture = Fixture::start().await;
    let topic = call(&fixture, "CreateTopic", json!({ "Name": "t" })).await;
    let listed = call(&fixture, "ListTopics", json!({})).await;
    assert_eq!(listed, json!({ "Topics": [topic], "NextToken": null }));
    let described = call(&fixture, "GetTopicAttributes", topic.clone()).await;
    assert_eq!(described["Attributes"]["Owner"], ALICE.tenant);
    let entries = json!([{ "Id": "a", "Message": "m" }]);
    let batch = json!({ "TopicArn": topic["TopicArn"], "PublishBatchRequestEntries": entries });
    let published = call(&fixture, "PublishBatch", batch).await;
    assert_eq!(published["Successful"][0]["Id"], "a");
    assert_eq!(published["Failed"], json!([]));

    assert!(call(&fixture, "DeleteTopic", topic.clone()).await.is_null());
    let error = json!({ "Type": "Sender", "Code": "NotFound", "Message": "Topic does not exist" });
    assert_eq!(call(&fixture, "GetTopicAttributes", topic).await, error);
}
