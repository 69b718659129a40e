//! Lists that are longer than one response.

use super::Fixture;
use serde_json::json;

/// A server with `count` queues, of which the last has a message.
fn many_queues(count: usize) -> Fixture {
    let server = Fixture::with_queues(&["z"]);
    server.fill(
        "CreateQueue",
        (1..count).map(|it| json!({ "QueueName": format!("q{it}") })),
    );
    server.ok("send z last");
    server
}

fn assert_last_queue_is_included(server: &Fixture, count: usize) {
    assert_eq!(server.json("tenant show default")["messages"], 1);
    assert_eq!(server.ok("queue list -o name").lines().count(), count);
    let of_all_tenants = server.ok("queue list --all-tenants -o name");
    assert_eq!(of_all_tenants.lines().count(), count);
    let mut top = server
        .shell("exec \"$H\" top --interval 1 -o name")
        .spawn()
        .unwrap();
    while top.try_wait().unwrap().is_none() {
        server.ok("send z more");
    }
    assert_eq!(top.wait_with_output().unwrap().stdout, b"z\n");
}

#[test]
fn all_pages_of_queues_are_read() {
    let mut server = many_queues(1_002);
    let at_endpoint = format!(
        "queue list -o name --endpoint-url http://{}",
        server.0.clients
    );
    assert_eq!(server.ok(&at_endpoint).lines().count(), 1_002);

    // Small pages, because 10,000 queues are slow to create.
    server.intercept(|action, input| {
        if action == "ListQueueNumbers" {
            input["MaxResults"] = 334.into();
        }
        true
    });
    assert_last_queue_is_included(&server, 1_002);
}

#[test]
#[ignore = "slow; CI runs it: cargo test -p hikyaku -- --ignored ten_thousand"]
fn queues_after_the_first_ten_thousand_are_included() {
    assert_last_queue_is_included(&many_queues(10_002), 10_002);
}
