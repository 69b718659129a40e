//! `queue replay` against a real server.

use crate::messages::Fixture;
use crate::server::Server;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::json;
use std::io::{BufRead, BufReader, Read};
use std::process::{Child, ChildStderr, Stdio};

const MANUAL: &str = include_str!("../../../../docs/options.md");

/// A server whose queue `jobs` has a history, and an empty queue `copies`.
fn with_history() -> Fixture {
    let server = Fixture(Server::start(&[]));
    server.ok("queue create jobs Hikyaku.HistorySeconds=86400");
    server.ok("queue create copies");
    server
}

/// A replay to `copies` that takes minutes, and the command that follows it.
struct SlowReplay(Child, BufReader<ChildStderr>);

impl SlowReplay {
    fn fill(server: &Fixture) {
        let entries: Vec<_> = (0..10)
            .map(|id| json!({ "Id": id.to_string(), "MessageBody": "a" }))
            .collect();
        let batches = (0..30).map(|_| json!({ "QueueUrl": "jobs", "Entries": entries }));
        server.fill("SendMessageBatch", batches);
    }

    fn start(server: &Fixture) -> Self {
        let mut command =
            server.shell("exec $H queue replay jobs --from start --to copies --rate 1");
        let mut child = command.stderr(Stdio::piped()).spawn().unwrap();
        let mut notes = BufReader::new(child.stderr.take().unwrap());
        let mut first = String::new();
        notes.read_line(&mut first).unwrap();
        assert!(first.contains("continues in the background"), "{first}");
        Self(child, notes)
    }

    #[track_caller]
    fn exits(mut self, code: i32, reason: &str) {
        let mut notes = String::new();
        self.1.read_to_string(&mut notes).unwrap();
        assert!(notes.contains(reason), "{notes}");
        assert_eq!(self.0.wait().unwrap().code(), Some(code), "{notes}");
    }
}

#[test]
fn the_example_of_the_manual_copies_a_deleted_message() {
    let server = with_history();
    let id = server.ok("send jobs first");
    server.ok("receive jobs --delete");
    let example = MANUAL
        .lines()
        .find(|it| it.starts_with("hikyaku queue replay"));
    let shown = server.ok(example.unwrap().strip_prefix("hikyaku ").unwrap());
    assert!(shown.contains("completed, 1 message copied"), "{shown}");

    let peeked = server.ok("peek jobs");
    assert!(
        peeked.contains("REPLAY OF") && peeked.contains(&id),
        "{peeked}"
    );
    let received = server.ok("receive jobs -o csv --columns body,replay_of");
    assert_eq!(received, format!("body,replay_of\nfirst,{id}"));
    let status = server.json("queue replay jobs --status");
    assert_eq!(status["Replay"]["Status"], "Completed");
    assert_eq!(status["Replay"]["Rate"], 500);
    let queue = server.json("queue show jobs");
    assert_eq!(queue["Replay"], status["Replay"]);
    assert_eq!(queue["HistoryStartMs"], status["HistoryStartMs"]);
    let queue = server.ok("queue show jobs");
    assert!(
        queue.contains("history start") && queue.contains("completed"),
        "{queue}"
    );

    let earlier = server.json("queue replay jobs --from 2h --until 1h --to copies");
    assert_eq!(earlier["Replay"]["Copied"], 0);
    assert_eq!(server.contents("copies"), "");
}

#[test]
fn a_replay_outlives_its_command_and_reports_how_it_ended() {
    let server = with_history();
    SlowReplay::fill(&server);
    let replay = SlowReplay::start(&server);
    kill_process(Pid::from_child(&replay.0), Signal::INT).unwrap();
    replay.exits(3, "interrupted; the replay continues");
    let status = server.run("queue replay jobs --status");
    assert!(
        status.code == 3 && status.shown.contains("running"),
        "{status:?}"
    );
    server.fails("queue replay jobs --from start", "is running");
    assert!(
        server
            .ok("queue replay jobs --cancel")
            .contains("cancelled")
    );
    server.fails("queue replay jobs --status", "was cancelled");

    let replay = SlowReplay::start(&server);
    server.ok("queue replay jobs --cancel");
    replay.exits(1, "the replay was cancelled");

    let replay = SlowReplay::start(&server);
    server.ok("queue delete copies --yes");
    replay.exits(1, "the replay failed: its destination queue was deleted");

    let detached = server.json("queue replay jobs --from start --rate 1 --detach");
    assert_eq!(detached["Replay"]["Status"], "Running");
    server.ok("queue set jobs Hikyaku.HistorySeconds=");
    let status = server.wait_for("queue replay jobs --status", "failed");
    assert!(
        status.code == 1 && status.notes.contains("history was turned off"),
        "{status:?}"
    );

    let audit = server.wait_for("audit --action StartReplay -o jsonl", "copies");
    assert!(audit.shown.contains(r#""queue":"jobs""#), "{audit:?}");
}

#[test]
fn errors_name_the_flags() {
    let mut server = with_history();
    server.ok("queue create ordered.fifo");
    for (arguments, reason) in [
        ("jobs --from 2d", "invalid --from: The history starts at"),
        ("jobs --from 2999-01-01", "invalid --from: 2999-01-01"),
        (
            "jobs --from 1h --until 2h",
            "invalid --until: The period ends",
        ),
        (
            "jobs --from start --to missing",
            "invalid --to: The queue does not",
        ),
        ("jobs --from start --to ordered.fifo", "invalid --to: "),
        ("jobs --from start --columns size", "unknown column"),
        ("jobs --cancel", "No replay"),
        ("jobs --status", "has had no replay"),
        ("copies --from start", "Hikyaku.HistorySeconds"),
        ("missing --from start", "does not exist"),
    ] {
        server.fails(&format!("queue replay {arguments}"), reason);
    }
    for flags in [
        "--rate 1",
        "--from soon",
        "--from 1h --rate 0",
        "--from 1h --cancel",
        "--status --to copies",
    ] {
        let output = server.run(&format!("queue replay jobs {flags}"));
        assert_eq!(output.code, 2, "{flags}");
    }
    server.remove_operation("StartReplay");
    server.fails("queue replay jobs --from 1h", "before 0.8.0");
    server.remove_operation("DescribeReplay");
    let queue = server.run("queue show jobs");
    assert!(
        queue.code == 0 && queue.notes.contains("cannot read the history"),
        "{queue:?}"
    );
}
