//! `topic` and `publish` against a real server.

use crate::apply::{PROGRAM, apply, with_input};
use crate::server::{Server, free_address};
use crate::{Output, run};
use hikyaku_test_support::wait::{Wait, retry_unless};
use serde_json::{Value, json};
use std::process::Command;

/// Runs a command line whose arguments have no spaces.
pub fn try_line(server: &Server, line: &str) -> Output {
    let arguments: Vec<_> = line.split(' ').collect();
    run(&arguments, &[("HIKYAKU_ADMIN_ADDRESS", &server.operators)])
}

#[track_caller]
pub fn line(server: &Server, line: &str) -> String {
    let output = try_line(server, line);
    assert_eq!(output.code, 0, "{line}: {output:?}");
    output.shown
}

/// Repeats a command until its output contains a text: counts and audit records appear shortly after their cause.
#[track_caller]
pub fn eventually(server: &Server, command: &str, expected: &str) -> String {
    let shown = Wait::for_secs(60).poll_blocking(|| {
        let shown = line(server, command);
        retry_unless(shown.contains(expected), format!("{command}: {shown}"))?;
        Ok(shown)
    });
    shown.unwrap()
}

fn describe(server: &Server, topic: &str) -> Value {
    serde_json::from_str(&line(server, &format!("topic show {topic} -o json"))).unwrap()
}

#[test]
fn show_explains_why_a_message_did_not_arrive() {
    let server = Server::start(&[]);
    let deny =
        "Policy.Statement = [{ Effect = 'Deny', Principal = '*', Action = 'sqs:SendMessage' }]";
    apply(
        &server,
        &format!("[all]\n[paid]\n[failed]\n[closed]\n{deny}"),
        &[],
    );
    line(&server, "topic create events");
    for rest in [
        "all",
        r#"paid FilterPolicy={"kind":["paid"]}"#,
        "closed DeadLetterQueue=failed",
    ] {
        line(
            &server,
            &format!("topic subscribe events {rest} RawMessageDelivery=true"),
        );
    }
    let missing = try_line(
        &server,
        "topic subscribe events missing RawMessageDelivery=true",
    );
    assert!(
        missing.notes.contains("queue missing does not exist"),
        "{missing:?}"
    );
    line(
        &server,
        "publish events hello -a kind=new -a total:Number=7",
    );

    let counts = "topic show events -o csv --columns endpoint,state,delivered,filtered,denied,failed,dead_lettered,backlog";
    let expected = "all,Confirmed,1,0,0,0,0,0\nclosed,Confirmed,0,0,1,0,1,0\n\
                    missing,Confirmed,0,0,0,1,0,0\npaid,Confirmed,0,1,0,0,0,0\n";
    eventually(&server, counts, expected);
    let errors = line(
        &server,
        "topic show events -o csv --no-headers --columns endpoint,last_error",
    );
    let has_error: Vec<_> = errors.lines().map(|it| !it.ends_with(',')).collect();
    assert_eq!(has_error, [false, true, true, false], "{errors}");
    let page = line(&server, "topic show events");
    for text in [
        "published      1\n",
        "DeadLetterQueue=failed",
        r#"FilterPolicy={"kind":["paid"]}"#,
    ] {
        assert!(page.contains(text), "{page}");
    }
    assert!(line(&server, "peek all -o json").contains("\"total\""));
    for queue in ["all", "failed"] {
        assert_eq!(line(&server, &format!("receive {queue} --raw")), "hello\n");
    }
}

#[test]
fn topics_and_subscriptions_are_changed_and_deleted_only_with_confirmation() {
    let server = Server::start(&[]);
    line(&server, "queue create jobs");
    line(&server, "topic create events DisplayName=Shop");
    line(&server, "topic create other --tenant 111111111111");
    let arn = line(&server, "topic subscribe events jobs DeadLetterQueue=jobs");
    assert_eq!(
        line(&server, "topic list -o csv"),
        "topic,subscriptions,failing\nevents,1,0\n"
    );
    assert_eq!(line(&server, "topic list x -o json"), "[]\n");
    assert_eq!(
        line(&server, "--tenant 111111111111 topic list -o name"),
        "other\n"
    );

    line(&server, "topic set events DisplayName= SignatureVersion=2");
    line(
        &server,
        "topic set events --subscription jobs RawMessageDelivery=true DeadLetterQueue=",
    );
    let topic = describe(&server, "events");
    assert_eq!(topic["Attributes"], json!({ "SignatureVersion": "2" }));
    assert_eq!(
        topic["Subscriptions"][0]["Attributes"],
        json!({ "RawMessageDelivery": "true" })
    );

    let endpoint = format!("topic list --endpoint-url http://{}", server.clients);
    for (command, cause) in [
        ("topic unsubscribe events jobs", "--yes"),
        ("topic delete events", "--yes"),
        ("topic delete evnets --yes", "does not exist"),
        (
            "topic unsubscribe events mails --yes",
            "no subscription \"mails\"",
        ),
        ("topic set events RawMessageDelivery=true", "--subscription"),
        (
            "topic subscribe events https://me:****@127.0.0.1:1",
            "password",
        ),
        ("topic set events SignatureVersion=3", "SignatureVersion"),
        (
            "topic set events --subscription jobs FilterPolicy={",
            "FilterPolicy",
        ),
        (
            "topic set events Policy={",
            "Policy: malformed policy document",
        ),
        (
            "topic create x DisplayName=a\tb",
            "DisplayName: expected at most",
        ),
        ("topic create x Foo=1", "Foo: unknown attribute"),
        (
            "topic create x FifoTopic=false FifoThroughputScope=Topic",
            "FifoThroughputScope: only FIFO topics",
        ),
        ("topic set events DisplayNam=a", "did you mean DisplayName?"),
        (
            "topic set events --subscription jobs Foo=1",
            "Foo: unknown attribute",
        ),
        (
            "topic subscribe events jobs RawMessageDelivry=true",
            "did you mean RawMessageDelivery?",
        ),
        ("topic subscribe events htp://x", "an HTTP or HTTPS URL"),
        (
            "topic subscribe events jobs.fifo",
            "Exception: Invalid parameter: Endpoint Reason",
        ),
        ("publish events a -a k=1 -a k=2", "twice"),
        ("publish events a --columns size", "unknown column"),
        (&endpoint, "--admin"),
    ] {
        let output = try_line(&server, command);
        assert!(
            output.code == 1 && output.notes.contains(cause),
            "{command}: {output:?}"
        );
    }
    let topic_arn = topic["Arn"].as_str().unwrap();
    for command in ["topic show ARN", "topic delete ARN --yes", "publish ARN a"] {
        let output = try_line(&server, &command.replace("ARN", topic_arn));
        assert!(
            output.code == 2 && output.notes.contains("name, not an ARN"),
            "{command}: {output:?}"
        );
    }
    assert_eq!(describe(&server, "events"), topic);

    line(
        &server,
        &format!("topic unsubscribe events {} --yes", arn.trim()),
    );
    assert_eq!(describe(&server, "events")["Subscriptions"], json!([]));
    line(&server, "topic delete events --yes");
    assert_eq!(line(&server, "topic list -o name"), "");
}

#[test]
fn a_missing_dead_letter_queue_is_accepted_with_a_warning() {
    let server = Server::start(&[]);
    apply(&server, "[jobs]\n[failed]\n['topic:events']", &[]);
    for (command, warns) in [
        ("subscribe events jobs DeadLetterQueue=lost", true),
        (
            "set events --subscription jobs DeadLetterQueue=failed",
            false,
        ),
        ("set events --subscription jobs DeadLetterQueue=lost", true),
        ("set events --subscription jobs DeadLetterQueue=", false),
    ] {
        let output = try_line(&server, &format!("topic {command}"));
        let warned = output.notes.contains("warning: dead-letter queue");
        assert_eq!((output.code, warned), (0, warns), "{command}: {output:?}");
    }
}

#[test]
fn a_message_that_is_skipped_for_a_small_storage_limit_is_logged() {
    let mut server = Server::start(&["--limits-tenant-stored-bytes", "4096"]);
    line(&server, "queue create jobs");
    line(&server, "topic create events Hikyaku.OnFullSubscriber=Skip");
    line(&server, "topic subscribe events jobs");

    line(&server, &format!("publish events {}", "x".repeat(10_000)));

    let warning = "skipped messages for a full subscriber";
    server.process.wait_for_line(warning).unwrap();
}

#[test]
fn the_log_warns_of_attributes_that_do_not_protect_and_of_omitted_ticks() {
    let keys = "000000000000:HIKYTESTS:a-secret-of-the-tests-that-is-long-enough";
    let mut server = Server::start(&[
        "--auth-accept-any-credentials",
        "false",
        "--auth-keys",
        keys,
    ]);
    line(&server, "queue create jobs");
    let by_default = "SqsManagedSseEnabled=true, but messages are stored unencrypted";
    server.process.wait_for_line(by_default).unwrap();
    for (command, action, resource) in [
        (
            "queue set jobs",
            "sqs:SendMessage",
            "arn:aws:sqs:eu-west-1:000000000000:jobs",
        ),
        (
            "topic create events",
            "sns:Publish",
            "arn:aws:sns:us-east-1:000000000000:evnets",
        ),
    ] {
        let deny =
            json!({ "Effect": "Deny", "Principal": "*", "Action": action, "Resource": resource });
        let policy = json!({ "Statement": [deny] });
        line(
            &server,
            &format!("{command} KmsMasterKeyId=alias/jobs Policy={policy}"),
        );
        for warning in ["SSE attributes encrypt nothing", "a Deny in the policy"] {
            server.process.wait_for_line(warning).unwrap();
        }
    }
    let principal = json!({ "AWS": "arn:aws:iam::000000000000:role/team/audit" });
    let allow = json!({ "Effect": "Allow", "Principal": principal, "Action": "sqs:SendMessage", "Resource": "*" });
    let policy = json!({ "Statement": [allow] });
    line(&server, &format!("queue set jobs Policy={policy}"));
    let without_path = "neither paths nor tags";
    server.process.wait_for_line(without_path).unwrap();

    let (cron, zone) = (
        "cron(30 2 * * ? *)",
        "ScheduleExpressionTimezone=Europe/Stockholm",
    );
    let created = run(
        &["schedule", "create", "night", cron, "jobs", zone],
        &[("HIKYAKU_ADMIN_ADDRESS", &server.operators)],
    );
    assert_eq!(created.code, 0, "{created:?}");
    server.process.wait_for_line("will skip a tick").unwrap();
}

#[test]
fn a_fifo_topic_takes_standard_input_and_deduplicates() {
    let server = Server::start(&[]);
    line(&server, "queue create steps.fifo");
    line(&server, "topic create steps.fifo");
    line(&server, "topic subscribe steps.fifo steps.fifo");
    let publish = || {
        let words = "publish steps.fifo --subject news --group g --deduplication-id d".split(' ');
        with_input(
            &server,
            Command::new(PROGRAM).args(words),
            "one\nü".as_bytes(),
        )
        .shown
    };
    let id = publish();
    assert_eq!(publish(), id);
    let envelope: Value = serde_json::from_str(&line(&server, "receive steps.fifo --raw")).unwrap();
    let members = ["MessageId", "Subject", "Message"].map(|it| envelope[it].clone());
    assert_eq!(members, [id.trim(), "news", "one\nü"]);
}

#[test]
fn output_has_no_control_characters_and_the_audit_log_no_secrets() {
    let mut server = Server::start(&[]);
    let url = format!("https://me:private@{}/hook", free_address());
    line(&server, "topic create events DisplayName=a\u{202e}b");
    let subscribed = try_line(
        &server,
        &format!("topic subscribe events {url} FilterPolicy={{\"\u{202e}\":[1]}}"),
    );
    assert!(
        subscribed.notes.contains("until it confirms"),
        "{subscribed:?}"
    );
    let warning = "URL is stored unencrypted";
    server.process.wait_for_line(warning).unwrap();
    line(
        &server,
        "publish events private --subject private -a private=private",
    );
    for format in ["table", "json", "csv"] {
        let shown = line(&server, &format!("topic show events -o {format}"));
        assert!(
            shown.contains("me:****@") && shown.contains("PendingConfirmation"),
            "{shown}"
        );
        assert!(
            !shown.contains("private") && !shown.contains('\u{202e}'),
            "{shown}"
        );
    }
    line(&server, &format!("topic unsubscribe events {url} --yes"));

    let log = eventually(&server, "audit -o jsonl", "Unsubscribe");
    assert!(!log.contains("private"), "{log}");
    let records = log
        .lines()
        .map(|it| serde_json::from_str::<Value>(it).unwrap());
    let of_topic = records.filter(|it| it["details"]["topic"] == "events");
    let actions: Vec<_> = of_topic.map(|it| it["action"].clone()).collect();
    assert_eq!(
        actions,
        ["CreateTopic", "Subscribe", "Publish", "Unsubscribe"]
    );
    line(&server, "audit --action SetTopicAttributes");
}

#[test]
fn show_and_the_log_explain_a_failed_replay() {
    let mut server = Server::start(&[]);
    line(
        &server,
        r#"topic create log.fifo ArchivePolicy={"MessageRetentionPeriod":"1"}"#,
    );
    line(
        &server,
        "publish log.fifo one --group g --deduplication-id 1",
    );
    let policy = r#"ReplayPolicy={"PointType":"Timestamp","StartingPoint":"2020-01-01T00:00:00Z"}"#;
    line(
        &server,
        &format!("topic subscribe log.fifo gone.fifo {policy}"),
    );
    eventually(
        &server,
        "topic show log.fifo",
        "Failed: the queue does not exist",
    );
    assert_eq!(
        describe(&server, "log.fifo")["Subscriptions"][0]["ReplayStatus"],
        "Failed"
    );
    server.process.wait_for_line("a replay has failed").unwrap();

    line(
        &server,
        "publish log.fifo two --group g --deduplication-id 2",
    );
    server
        .process
        .wait_for_line("dropped undeliverable messages")
        .unwrap();

    let ending = policy.replace('}', r#","EndingPoint":"2020-01-02T00:00:00Z"}"#);
    line(
        &server,
        &format!("topic set log.fifo --subscription gone.fifo {ending}"),
    );
    server.process.wait_for_line("has an EndingPoint").unwrap();

    line(&server, "topic set log.fifo ArchivePolicy={}");
    server
        .process
        .wait_for_line("the archive was deleted")
        .unwrap();
}
