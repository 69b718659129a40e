//! `--find`, `message move` and `message delete`.

use super::Fixture;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::json;
use std::sync::mpsc;
use std::time::Duration;

#[test]
fn a_part_of_an_id_selects_nothing() {
    let server = Fixture::with_queues(&["q", "other"]);
    let id = server.ok("send q unrelated");
    for part in [&id[..7], &id[12..15], &id[9..]] {
        for command in [
            "peek q",
            "message move q --to other",
            "message delete q --all-matching --yes",
        ] {
            assert_eq!(server.ok(&format!("{command} --find {part} -o name")), "");
        }
    }
    for text in [&id[..8], &id] {
        assert_eq!(server.ok(&format!("peek q --find {text} -o name")), id);
    }
}

#[test]
fn a_dry_run_lists_what_the_real_run_changes() {
    let server = Fixture::with_queues(&["q", "other", "other.fifo"]);
    server.ok("send q keep");
    for (command, confirmation) in [
        ("move q --to other", ""),
        ("delete q --all-matching", " --yes"),
    ] {
        let id = server.ok("send q abc-42");
        let command = format!("message {command} --find c-4 -o name");
        assert_eq!(server.ok(&format!("{command} --dry-run")), id);
        assert_eq!(server.ok(&format!("{command}{confirmation}")), id);
    }
    for (flags, reason) in [
        ("", "dead letter"),
        (" --to q", "already in"),
        (" --to other.fifo", "FIFO"),
        (" --to missing", "does not exist"),
    ] {
        server.fails(
            &format!("message move q --find keep{flags} --dry-run"),
            reason,
        );
        server.fails(&format!("message move q --find keep{flags}"), reason);
    }
    server.fails(
        "message delete q --all-matching --yes",
        "no messages specified",
    );
    server.fails(
        "message delete q --all-matching --find= --yes",
        "every message",
    );
    server.fails("message delete q --all-matching --find keep", "--yes");
    assert_eq!(server.contents("q"), "keep,visible");
    assert_eq!(server.contents("other"), "abc-42,visible");
}

#[test]
fn moving_an_in_flight_message_fails_with_the_reason() {
    let server = Fixture::with_queues(&["q.fifo", "other.fifo"]);
    let [head, next] =
        ["a", "b"].map(|it| server.ok(&format!("send q.fifo {it} --group g --deduplication {it}")));
    server.ok("receive q.fifo");
    let reason = format!("{head} was not moved: it is in flight");
    for (selection, moved) in [
        (&*head, ""),
        ("--group g --dry-run", &next),
        ("--group g", &next),
    ] {
        let command = format!("message move q.fifo --to other.fifo -o name {selection}");
        assert_eq!(server.fails(&command, &reason), moved);
    }
    let command = format!("message delete q.fifo {head} {head} {next} --yes -o name");
    assert_eq!(server.fails(&command, &format!("not found: {next}")), head);
    assert_eq!(server.contents("q.fifo"), "");
}

#[test]
fn a_move_of_several_pages_keeps_the_order_of_each_group() {
    let server = Fixture::with_queues(&["q.fifo", "other.fifo"]);
    let batches = (0..120).map(|batch| {
        let entries = [0, 1, 2, 3, 4, 5, 6, 7, 8, 9].map(|entry| {
            let (id, group) = (format!("m{batch}-{entry}"), format!("g{}", entry % 2));
            json!({ "Id": id, "MessageBody": id, "MessageDeduplicationId": id, "MessageGroupId": group })
        });
        json!({ "QueueUrl": "q.fifo", "Entries": entries })
    });
    server.fill("SendMessageBatch", batches);
    let groups =
        |queue| [0, 1].map(|it| server.ok(&format!("peek {queue} --group g{it} --max 2000 --raw")));
    let before = groups("q.fifo");
    let moved = server.ok("message move q.fifo --find m --to other.fifo --max 2000 -o name");
    assert_eq!(moved.lines().count(), 1_200);
    assert!(
        (0..100).any(|_| groups("other.fifo") == before),
        "the messages arrive"
    );
}

#[test]
fn an_empty_list_of_ids_deletes_nothing() {
    let server = Fixture::with_queues(&["q.fifo"]);
    server.ok("send q.fifo keep --group g --deduplication d");
    for filter in ["", " --group g", " --find keep"] {
        let output = server.run(&format!("message delete q.fifo --yes{filter}"));
        assert_eq!(output.code, 2, "{output:?}");
    }
    assert_eq!(server.contents("q.fifo"), "keep,visible");
}

#[test]
fn a_forced_move_takes_an_in_flight_message_once() {
    let server = Fixture::with_queues(&["q", "other", "q.fifo", "other.fifo"]);
    for suffix in ["", ".fifo"] {
        let (queue, other) = (format!("q{suffix}"), format!("other{suffix}"));
        let [id, _] = ["held", "next"].map(|body| match suffix {
            "" => server.ok(&format!("send q {body}")),
            _ => server.ok(&format!(
                "send q.fifo {body} --group g --deduplication {body}"
            )),
        });
        let received = server.json(&format!("receive {queue}"));
        let force = format!("message move {queue} {id} --force");
        server.fails(&format!("{force} --yes"), "not a dead letter");
        server.fails(&format!("{force} --to missing --yes"), "does not exist");
        server.fails(&format!("{force} --to {other}"), "--yes");
        assert_eq!(
            server.ok(&format!("{force} --to {other} --dry-run -o name")),
            id
        );
        assert_eq!(
            server.ok(&format!("peek {queue} --in-flight --raw")),
            "held"
        );

        let force = format!("{force} --to {other} --yes");
        assert_eq!(server.json(&force), json!({ "Moved": [id], "Left": [] }));
        server.fails(&force, &format!("not found: {id}"));
        let late = json!({ "QueueUrl": queue, "ReceiptHandle": received[0]["ReceiptHandle"] });
        server.fill("DeleteMessage", [late].into_iter());
        assert_eq!(server.contents(&queue), "next,visible");
        assert_eq!(server.contents(&other), "held,visible");
    }
}

#[test]
fn an_interrupted_command_prints_what_it_has_changed() {
    let mut server = Fixture::with_queues(&["q"]);
    let [first, second] = ["send q a", "send q b"].map(|line| server.ok(line));
    let (hold, is_held) = mpsc::channel();
    // The first request deletes one message; the request for the other gets no response.
    server.intercept(move |action, input| {
        if action != "RemoveMessages" {
            return true;
        }
        input["MaxNumberOfMessages"] = 1.into();
        let is_first = input["MessageIds"].as_array().unwrap().len() == 2;
        is_first || hold.send(()).is_err()
    });
    let script = format!("exec \"$H\" message delete q {first} {second} --yes -o name");
    let child = server.shell(&script).spawn().unwrap();
    is_held.recv_timeout(Duration::from_secs(60)).unwrap();
    kill_process(Pid::from_child(&child), Signal::INT).unwrap();
    let output = child.wait_with_output().unwrap();
    assert_eq!(output.status.code(), Some(1));
    assert_eq!(output.stdout, format!("{first}\n").as_bytes());
}
