//! The command behind `helm test`.

use super::Fixture;
use serde_json::json;
use std::collections::BTreeSet;
use std::sync::Mutex;

const TEST: &str = "kubernetes --namespace letters --name queues test";

#[test]
fn the_smoke_test_passes_although_each_action_fails_once() {
    let mut fixture = Fixture::with_queues(&[]);
    let failed = Mutex::new(BTreeSet::new());
    fixture.intercept(move |action, input| {
        let is_step = action.ends_with("Queue") || action.ends_with("Message");
        if is_step && failed.lock().unwrap().insert(action.to_owned()) {
            *input = json!({});
        }
        true
    });
    fixture.ok(TEST);
    assert_eq!(fixture.ok("queue list -o name"), "");
}

#[test]
fn the_smoke_test_fails_if_the_message_does_not_arrive() {
    let mut fixture = Fixture::with_queues(&[]);
    fixture.intercept(|action, input| {
        if action == "SendMessage" {
            input["DelaySeconds"] = json!(900);
        }
        true
    });
    fixture.fails(&format!("{TEST} --timeout-seconds 0"), "did not arrive");
    assert_eq!(fixture.ok("queue list -o name"), "");
}
