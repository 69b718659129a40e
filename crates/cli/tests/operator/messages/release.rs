//! `message release`.

use super::Fixture;
use serde_json::json;

const UNKNOWN: &str = "00000000-0000-4000-8000-000000000000";

#[test]
fn a_released_message_is_visible_at_once() {
    let server = Fixture::with_queues(&["q", "q.fifo"]);
    for (queue, flags) in [("q", ""), ("q.fifo", " --group g --deduplication d")] {
        let id = server.ok(&format!("send {queue} held{flags}"));
        server.ok(&format!("receive {queue}"));
        let release = format!("message release {queue} {id}");
        server.fails(&release, "--yes");
        assert_eq!(server.ok(&format!("{release} --dry-run -o name")), id);
        assert!(server.contents(queue).contains("in flight"));
        let released = server.json(&format!("{release} --yes"));
        assert_eq!(released, json!({ "Released": [id], "Left": [] }));
        assert_eq!(server.contents(queue), "held,visible");
        server.fails(
            &format!("{release} --yes"),
            &format!("not found in flight: {id}"),
        );
        let again = server.json(&format!("receive {queue}"));
        assert_eq!(again[0]["Attributes"]["ApproximateReceiveCount"], "2");
        let with_unknown = format!("{release} {UNKNOWN} --yes -o name");
        assert_eq!(
            server.fails(&with_unknown, &format!("not found in flight: {UNKNOWN}")),
            id
        );
    }
    server.fails(
        &format!("message release missing {UNKNOWN} --yes"),
        "does not exist",
    );
}

#[test]
fn a_later_delivery_stays_in_flight() {
    let server = Fixture::with_queues(&["q", "q.fifo"]);
    for (queue, flags) in [("q", ""), ("q.fifo", " --group g --deduplication d")] {
        let id = server.ok(&format!("send {queue} held{flags}"));
        server.ok(&format!("receive {queue}"));
        let seen = &server.json(&format!("peek {queue}"))[0]["ReceiveNumber"];
        let release = format!("message release {queue} {id} --receive-number {seen} --yes");
        server.ok(&release);
        server.ok(&format!("receive {queue}"));
        server.fails(&format!("{release} --dry-run"), "another receive number");
        server.fails(
            &release,
            &format!("{id} was not released: it was received again"),
        );
        assert!(server.contents(queue).contains("in flight"));
    }
}

#[test]
fn a_whole_group_is_released_only_on_request() {
    let server = Fixture::with_queues(&["q.fifo"]);
    for (body, group) in [("a1", "a"), ("a2", "a"), ("b1", "b")] {
        server.ok(&format!(
            "send q.fifo {body} --group {group} --deduplication {body}"
        ));
    }
    for _ in 0..2 {
        server.ok("receive q.fifo --max 2");
    }
    let release = "message release q.fifo --group a --yes -o name";
    assert_eq!(server.run(release).code, 2);
    assert_eq!(
        server
            .ok(&format!("{release} --all-matching"))
            .lines()
            .count(),
        2
    );
    assert_eq!(server.ok("peek q.fifo --in-flight --raw"), "b1");
}

#[test]
fn an_in_flight_message_behind_a_backlog_is_found() {
    let server = Fixture::with_queues(&["q"]);
    for body in ["first", "second", "third"] {
        server.ok(&format!("send q {body} --delay 900"));
    }
    let id = server.ok("send q held");
    server.ok("receive q");
    assert_eq!(
        server.ok(&format!(
            "message release q {id} --scan-limit 1 --yes -o name"
        )),
        id
    );
}

#[test]
fn the_slot_of_a_purged_message_is_shown_and_can_be_freed() {
    let server = Fixture::with_queues(&[]);
    for (queue, cap, verb, filter) in [
        ("capped", "MaxInFlight", "release", ""),
        ("capped.fifo", "MaxInFlight", "release", ""),
        ("grouped", "MaxInFlightPerGroup", "release", " --group g"),
        ("deleted", "MaxInFlight", "delete", " --in-flight"),
    ] {
        let mut create = format!("queue create {queue} VisibilityTimeout=3600 Hikyaku.{cap}=1");
        if queue.ends_with(".fifo") {
            create.push_str(" ContentBasedDeduplication=true");
        }
        server.ok(&create);
        server.ok(&format!("send {queue} first --group g"));
        server.ok(&format!("receive {queue}"));
        server.ok(&format!("queue purge {queue} --yes"));
        server.ok(&format!("send {queue} second --group g"));

        let listed = server.json(&format!("peek {queue}"));
        assert_eq!(listed[0]["WaitsFor"], "Deletion", "{queue}: {listed}");
        assert_eq!(listed[1]["Body"], "second", "{queue}: {listed}");
        if cap == "MaxInFlightPerGroup" {
            let shown = server.ok(&format!("queue show {queue}"));
            assert!(shown.contains("1 waiting, 1 in flight"), "{shown}");
        }
        let freed = server.ok(&format!(
            "message {verb} {queue}{filter} --all-matching --yes -o name"
        ));

        assert_eq!(listed[0]["MessageId"], freed, "{queue}");
        assert_eq!(server.contents(queue), "second,visible");
        assert_eq!(
            server.json(&format!("receive {queue}"))[0]["Body"],
            "second"
        );
    }
}
