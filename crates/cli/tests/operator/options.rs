//! Queue options and the archives of topics, in the queues file and in the commands for messages.

use crate::apply::{apply, export, names, try_apply};
use crate::messages::Fixture;
use crate::server::Server;
use serde_json::json;
use std::sync::{Arc, Mutex};

const DECLARED: &str = r#"[failed]
[jobs]
DeadLetterQueue = "failed"
"Hikyaku.Priorities" = true
"Hikyaku.OnExpiry" = "DeadLetter"
"Hikyaku.MaximumDelaySeconds" = 2592000
"Hikyaku.Backoff" = { minSeconds = 600, maxSeconds = 900 }
"Hikyaku.HistorySeconds" = 86400
"#;

const EXPORTED: &str = r#"[failed]

[jobs]
DeadLetterQueue = "failed"
MaxReceiveCount = 3
"Hikyaku.Priorities" = true
"Hikyaku.OnExpiry" = "DeadLetter"
"Hikyaku.MaximumDelaySeconds" = 2592000
"Hikyaku.Backoff" = '{"minSeconds":600,"maxSeconds":900}'
"Hikyaku.HistorySeconds" = 86400
"#;

const ARCHIVE: &str = r#"["jobs.fifo"]
["topic:events.fifo"]
ArchivePolicy = { MessageRetentionPeriod = 7 }
["topic:events.fifo".subscriptions."jobs.fifo"]
ReplayPolicy = { PointType = "Timestamp", StartingPoint = 2020-01-01T00:00:00Z }
"#;

#[track_caller]
fn assert_unchanged(server: &Server, file: &str) {
    let output = apply(server, file, &["--reset-omitted"]);
    assert!(output.notes.starts_with("no changes"), "{output:?}");
}

#[track_caller]
fn assert_rejected(server: &Server, file: &str, flags: &[&str], reason: &str) {
    let output = try_apply(server, file, flags);
    let is_explained =
        output.notes.contains(reason) && output.notes.contains("nothing was changed");
    assert!(output.code == 1 && is_explained, "{output:?}");
}

#[test]
fn options_are_applied_exported_and_removed() {
    let server = Server::start(&[]);
    apply(&server, DECLARED, &[]);
    assert_eq!(export(&server), EXPORTED);
    assert_unchanged(&server, DECLARED);
    assert_unchanged(&server, EXPORTED);
    let reason = "DeadLetter requires a RedrivePolicy";
    assert_rejected(&server, "[jobs]\nRedrivePolicy = ''", &[], reason);
    assert_rejected(
        &server,
        "[new]\n'Hikyaku.OnExpiry' = 'DeadLetter'",
        &[],
        reason,
    );
    assert_rejected(
        &server,
        "[new]\nHikyaku.Priorities = true",
        &[],
        "\"Hikyaku.Priorities\"",
    );

    apply(&server, "[failed]\n[jobs]", &["--reset-omitted"]);
    assert_eq!(export(&server), "[failed]\n\n[jobs]\n");
    apply(&server, DECLARED, &[]);
    assert_eq!(export(&server), EXPORTED);
    let disabled = DECLARED.replace("true", "false");
    apply(&server, &disabled, &[]);
    assert_unchanged(&server, &disabled);
}

#[test]
fn apply_neither_repeats_a_replay_nor_deletes_an_archive() {
    let mut server = Fixture(Server::start(&[]));
    let without_archive = ARCHIVE.replace("ArchivePolicy", "# ");
    assert_rejected(&server.0, &without_archive, &[], "ReplayPolicy: requires");
    apply(&server.0, ARCHIVE, &[]);
    assert_unchanged(&server.0, ARCHIVE);
    assert_unchanged(&server.0, &export(&server.0));

    let reason = "hikyaku topic set events.fifo ArchivePolicy=";
    let others = "[new]\n['topic:other']";
    assert_rejected(&server.0, others, &["--delete-others", "--yes"], reason);
    assert_eq!(names(&server.0), "jobs.fifo\n");
    server.fails("topic delete events.fifo --yes", reason);
    let policy = r#"ArchivePolicy={"MessageRetentionPeriod":1}"#;
    server.fails(&format!("topic create plain {policy}"), "only FIFO topics");
    server.ok(&format!("topic create more.fifo {policy}"));
    server.ok(r#"topic subscribe more.fifo jobs.fifo ReplayPolicy={"PointType":"Timestamp","StartingPoint":"2020-01-01T00:00:00Z"}"#);
    server.ok("topic set more.fifo ArchivePolicy=");
    server.ok("topic delete more.fifo --yes");

    let updates = Arc::new(Mutex::new(Vec::new()));
    let recorded = Arc::clone(&updates);
    server.intercept(move |action, input| {
        if action == "UpdateSubscription" {
            let has_policy = input["Attributes"].get("ReplayPolicy").is_some();
            recorded.lock().unwrap().push(has_policy);
        }
        true
    });
    apply(
        &server.0,
        &format!("{ARCHIVE}RawMessageDelivery = true"),
        &[],
    );
    apply(&server.0, &ARCHIVE.replace("2020", "2021"), &[]);
    assert_eq!(*updates.lock().unwrap(), [false, true]);
}

#[test]
fn send_sets_the_options_of_a_message_and_peek_shows_them() {
    let server = Fixture(Server::start(&[]));
    apply(&server.0, DECLARED, &[]);
    server.fails(
        "send failed a --priority 3",
        "requires the attribute Hikyaku.Priorities",
    );
    server.fails(
        "send failed a --ttl 1m",
        "requires the attribute Hikyaku.OnExpiry",
    );
    server.fails("send failed a --delay 1h", "Hikyaku.MaximumDelaySeconds");
    server.fails("send jobs a --ttl 0", "Hikyaku.TtlSeconds");
    server.fails(
        "queue set failed Hikyaku.OnExpiry=DeadLetter",
        "RedrivePolicy",
    );
    assert_eq!(server.run("send jobs a --priority 4").code, 2);
    assert_eq!(server.contents("failed"), "");

    server.ok("send jobs expired --ttl 1");
    let dead = server.wait_for("peek failed", "expired").shown;
    assert!(
        dead.contains("REASON") && dead.contains("Expired"),
        "{dead}"
    );
    assert!(!dead.contains("PRIORITY"), "{dead}");
    let received = server.json("receive failed");
    assert_eq!(
        received[0]["Attributes"]["Hikyaku.DeadLetterReason"],
        "Expired"
    );

    server.ok("send jobs routine");
    server.ok("send jobs later --delay 708h");
    let urgent = server.ok("send jobs urgent --priority 3 --ttl 150m");
    assert_eq!(server.ok("receive jobs --raw"), "urgent");
    server.ok(&format!("message release jobs {urgent} --yes"));
    let columns = "--no-headers --columns priority,expires_in,state";
    let row = server.ok(&format!("peek jobs --find urgent {columns}"));
    assert!(row.starts_with("3  2h  in backoff, visible in "), "{row}");
    let later = server.ok("peek jobs --find later");
    assert!(later.contains("delayed, visible in 29d 1"), "{later}");
    let csv = server.ok("peek jobs -o csv");
    assert!(
        csv.starts_with("message,age,received,group,state,body\n"),
        "{csv}"
    );
}

#[test]
fn a_group_in_backoff_is_listed_as_blocked() {
    let server = Fixture(Server::start(&[]));
    server.ok(r#"queue create q.fifo Hikyaku.Backoff={"minSeconds":7200,"maxSeconds":7200}"#);
    let id = server.ok("send q.fifo a --group g --deduplication a");
    server.ok("receive q.fifo");
    server.ok(&format!("message release q.fifo {id} --yes"));
    let row =
        server.ok("queue blocked q.fifo -o csv --no-headers --columns cause,consumer,visible_in");
    let seconds = row.strip_prefix("backoff,,").and_then(|it| it.parse().ok());
    assert!(
        seconds.is_some_and(|it: u32| (1..=7_200).contains(&it)),
        "{row}"
    );
}

#[test]
fn show_and_peek_name_the_limit_that_holds_a_group() {
    let server = Fixture(Server::start(&[]));
    server.ok("queue create jobs VisibilityTimeout=1h Hikyaku.MaxInFlightPerGroup=1");
    for group in ["large", "large", "large", "small"] {
        server.ok(&format!("send jobs {group} --group {group}"));
    }
    assert_eq!(server.ok("receive jobs --raw"), "large");
    let held = "held by Hikyaku.MaxInFlightPerGroup";
    let contents = server.contents("jobs");
    assert!(
        contents.ends_with(&format!("large,{held}\nsmall,visible")),
        "{contents}"
    );
    assert_eq!(server.json("peek jobs")[1]["WaitsFor"], "Receive");
    let shown = server.ok("queue show jobs");
    assert!(
        shown.contains(&format!("2 waiting, 1 in flight, {held}\ngroup small")),
        "{shown}"
    );
    assert_eq!(server.json("queue show jobs")["Held"], 2);

    server.ok("queue set jobs Hikyaku.MaxInFlightPerGroup= Hikyaku.MaxInFlight=1");
    assert_eq!(
        server.json("queue show jobs")["QueueHeldBy"],
        "Hikyaku.MaxInFlight"
    );

    server.ok("queue set jobs Hikyaku.MaxInFlight=");
    server.ok("queue pause jobs");
    assert_eq!(server.json("queue show jobs").get("LargestGroups"), None);
    let large = json!({ "MessageGroupId": "large", "Waiting": 2, "InFlight": 1, "Paused": true, "HeldBy": null });
    assert_eq!(
        server.json("queue show jobs --groups 1")["LargestGroups"],
        json!([large])
    );
}

#[test]
fn a_limit_moves_between_a_tag_and_an_attribute() {
    let server = Fixture(Server::start(&[]));
    let tag = "[\"jobs.fifo\"]\ntags.\"Hikyaku.Rate\" = \"10/1\"\n";
    for file in [tag, &*tag.replace("tags.", ""), tag] {
        let notes = apply(&server.0, file, &["--reset-omitted"]).notes;
        let is_warned = notes.contains("Hikyaku.Rate is briefly off");
        assert_eq!(is_warned, file != tag, "{notes}");
        let shown = server.json("queue show jobs.fifo");
        assert_eq!(shown["Attributes"]["Hikyaku.Rate"], "10/1");
        assert_eq!(export(&server.0), file);
        assert_unchanged(&server.0, file);
    }
}

#[test]
fn apply_does_not_delete_a_history_to_replace_its_tag() {
    let server = Server::start(&[]);
    let file = "[jobs]\ntags.'Hikyaku.HistorySeconds' = '60'";
    apply(&server, file, &[]);
    assert_rejected(
        &server,
        &file.replace("tags.", ""),
        &["--reset-omitted"],
        "keep the tag",
    );
}

#[test]
fn changes_that_delete_messages_come_with_a_warning() {
    let mut server = Fixture(Server::start(&[]));
    let file = "[failed]\n[jobs]\nDeadLetterQueue = 'failed'\n'Hikyaku.OnExpiry' = 'DeadLetter'\n";
    let tagged = format!("{file}tags.'Hikyaku.HistorySeconds' = '60'");
    apply(&server.0, &tagged, &[]);
    apply(&server.0, &format!("{file}tags = {{}}"), &[]);
    let removed = "Hikyaku.HistorySeconds was lowered or removed";
    server.0.process.wait_for_line(removed).unwrap();

    let raised = server.run("queue set jobs Hikyaku.HistorySeconds=600");
    assert!(raised.code == 0 && raised.notes.is_empty(), "{raised:?}");
    let paused = server.run("queue pause jobs");
    assert!(paused.notes.contains("messages still expire"), "{paused:?}");
    server.fails("queue purge jobs", "and any history");
    server.ok("queue purge jobs --yes");
    let purged = "a purge deleted the history";
    server.0.process.wait_for_line(purged).unwrap();
    let lowered = server.run("queue set jobs Hikyaku.HistorySeconds= MessageRetentionPeriod=60");
    for change in ["HistorySeconds from 600 s to 0 s", "from 345600 s to 60 s"] {
        assert!(lowered.notes.contains(change), "{lowered:?}");
    }
    server.0.process.wait_for_line(removed).unwrap();

    let deleted = server.run("queue delete failed --yes");
    let warning = "queue jobs drops its expired messages";
    assert!(deleted.notes.contains(warning), "{deleted:?}");
    let dropped = "the expired messages of its sources are dropped";
    server.0.process.wait_for_line(dropped).unwrap();
}

#[test]
fn queue_show_names_a_handover_and_what_it_waits_for() {
    let server = Fixture(Server::start(&[]));
    server.ok("queue create steps.fifo");
    server.ok("send steps.fifo one --group g --deduplication-id a");
    server.ok("queue set steps.fifo DeduplicationScope=messageGroup Hikyaku.Spread=2");
    let shown = server.ok("queue show steps.fifo");
    assert!(shown.contains("from 1 to 2, waiting for the "), "{shown}");
}
