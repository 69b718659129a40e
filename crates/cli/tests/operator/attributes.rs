//! Attributes mean the same, and fail alike, as arguments of a command and in a queues file.

use crate::messages::Fixture;
use crate::server::Server;
use serde_json::{Value, json};
use tempfile::NamedTempFile;

/// A queues file, and the command that applies it.
fn apply(text: &str) -> (NamedTempFile, String) {
    let file = NamedTempFile::new().unwrap();
    std::fs::write(&file, text).unwrap();
    let line = format!("apply --file {}", file.path().display());
    (file, line)
}

fn attribute(server: &Fixture, queue: &str, name: &str) -> Value {
    server.json(&format!("queue show {queue}"))["Attributes"][name].take()
}

#[test]
fn a_bad_attribute_is_explained_alike_everywhere() {
    let server = Fixture(Server::start(&[]));
    server.ok("queue create jobs");
    #[rustfmt::skip] // a table: one line each
    let cases = [
        ("MessageRetentionPeriod", "30d", "expected an integer from 60 to 1209600, or a duration from 1m to 14d"),
        ("MaximumMessageSize", "2MiB", "expected an integer from 1024 to 1048576"),
        ("Hikyaku.MaxBytes", "0", "expected a size from 1 to 1125899906842624 bytes"),
        ("VisibilityTimout", "60", "unknown attribute; did you mean VisibilityTimeout?"),
        ("HistorySeconds", "60", "unknown attribute; did you mean Hikyaku.HistorySeconds?"),
        ("SqsManagedSseEnabled", "yes", "expected true or false"),
        ("QueueArn", "a", "the attribute is read-only"),
        ("ContentBasedDeduplication", "true", "only FIFO queues have this attribute"),
        ("MaxReceiveCount", "2", "requires DeadLetterQueue"),
    ];
    for (key, value, cause) in cases {
        let reason = format!("{key}: {cause}");
        server.fails(&format!("queue create new {key}={value}"), &reason);
        server.fails(&format!("queue set jobs {key}={value}"), &reason);
        let (_file, line) = apply(&format!("[jobs]\n\"{key}\" = \"{value}\""));
        server.fails(&line, &reason);
    }
    server.fails("queue set jobs DelaySeconds=1h", "InvalidAttributeValue: ");
    assert_eq!(server.ok("queue list -o name"), "jobs");
}

#[test]
fn a_rejected_policy_is_explained_for_queues_and_topics() {
    let server = Fixture(Server::start(&[]));
    let condition = json!({ "ArnEquals": { "aws:SourceArn": "foo" } });
    for (kind, service) in [("queue", "sqs"), ("topic", "sns")] {
        server.ok(&format!("{kind} create jobs"));
        #[rustfmt::skip] // a table: one line each
        let cases = [
            ("Effect", json!("allow"), "invalid Effect: expected Allow or Deny"),
            ("Resource", json!("arn:aws:sqs:jobs"), "arn:aws:sqs:jobs matches no ARN"),
            ("Action", json!(format!("{service}:Bogus")), ":Bogus"),
            ("Condition", condition.clone(), "at ArnEquals.aws:SourceArn: expected an ARN"),
            ("Efect", json!("Deny"), "Efect"),
        ];
        for (element, value, cause) in cases {
            let action = format!("{service}:*");
            let mut statement = json!({ "Effect": "Deny", "Principal": "*", "Action": action });
            statement[element] = value;
            let policy = json!({ "Statement": [statement] });
            server.fails(&format!("{kind} set jobs Policy={policy}"), cause);
            server.fails(&format!("{kind} create new Policy={policy}"), cause);
        }
    }
}

#[test]
fn a_dead_letter_queue_is_set_and_removed_by_name() {
    let server = Fixture(Server::start(&[]));
    let policy = || {
        let text = attribute(&server, "jobs", "RedrivePolicy");
        text.as_str().map(|text| text.parse::<Value>().unwrap())
    };
    server.fails(
        "queue create jobs DeadLetterQueue=failed",
        "DeadLetterQueue failed: QueueDoesNotExist",
    );
    server.ok("queue create failed");
    let arn = attribute(&server, "failed", "QueueArn");
    let after = |receives| Some(json!({ "deadLetterTargetArn": arn, "maxReceiveCount": receives }));

    for _ in 0..2 {
        server.ok("queue create jobs DeadLetterQueue=failed");
    }
    assert_eq!(policy(), after(3));
    server.ok("queue set jobs DeadLetterQueue=failed MaxReceiveCount=7");
    for (rest, reason) in [
        ("MaxReceiveCount=0", "MaxReceiveCount: expected an integer"),
        ("RedrivePolicy=", "conflicts with DeadLetterQueue"),
    ] {
        server.fails(
            &format!("queue set jobs DeadLetterQueue=failed {rest}"),
            reason,
        );
    }
    assert_eq!(policy(), after(7));
    server.ok("queue set jobs DeadLetterQueue=");
    assert_eq!(policy(), None);
}

#[test]
fn the_dead_letter_queue_and_the_count_are_changed_separately() {
    let server = Fixture(Server::start(&[]));
    server.ok("queue create first");
    server.ok("queue create second");
    server.ok("queue create jobs");
    for (change, target, receives) in [
        ("DeadLetterQueue=first", "first", 3),
        ("MaxReceiveCount=5", "first", 5),
        ("DeadLetterQueue=second", "second", 5),
    ] {
        server.ok(&format!("queue set jobs {change}"));
        let text = attribute(&server, "jobs", "RedrivePolicy");
        let policy: Value = text.as_str().unwrap().parse().unwrap();
        let arn = attribute(&server, target, "QueueArn");
        let expected = json!({ "deadLetterTargetArn": arn, "maxReceiveCount": receives });
        assert_eq!(policy, expected, "{change}");
    }
}

#[test]
fn a_queues_file_takes_units_as_the_commands_do() {
    let server = Fixture(Server::start(&[]));
    let (_file, line) = apply(
        "[jobs]\nMessageRetentionPeriod = \"2d\"\n[\"topic:events\"]\nMaximumMessageSize = \"2KiB\"",
    );
    server.ok(&line);
    assert_eq!(
        attribute(&server, "jobs", "MessageRetentionPeriod"),
        "172800"
    );
    let topic = server.json("topic show events");
    assert_eq!(topic["Attributes"]["MaximumMessageSize"], "2048");
}
