//! Advice in `queue list`, and its filter for problems.

use std::fs;
use std::sync::mpsc::channel;

use hikyaku_test_support::wait::{Wait, retry_unless};
use serde_json::json;

use super::Fixture;
use super::blocked::receive_as;
use crate::apply::apply;
use crate::server::Server;

const COLUMNS: &str = "-o csv --no-headers --columns queue,advice";

/// A server on which the second receive of a message of `orders` moves it to `failed`.
fn with_dead_letter_queue() -> Fixture {
    let server = Fixture::with_queues(&["healthy"]);
    let file = "[failed]\n[orders]\nDeadLetterQueue = 'failed'\nMaxReceiveCount = 1\nVisibilityTimeout = 0";
    apply(&server.0, file, &[]);
    server
}

fn dead_letter_one(server: &Fixture) {
    server.ok("send orders poison");
    receive_as(server, "orders", "worker/1.0");
    assert_eq!(server.ok("receive orders --raw"), "");
}

#[test]
fn dead_letters_are_a_problem_of_both_queues_until_they_are_redriven() {
    let server = with_dead_letter_queue();
    assert_eq!(server.ok("queue list --problems -o name"), "");
    dead_letter_one(&server);
    server.wait_for("queue list", "1 new dead letter");

    let problems = "failed,1 new dead letter\norders,100 % dead-lettered; no retries";
    for list in ["queue list", "queue list --all-tenants"] {
        assert_eq!(server.ok(&format!("{list} --problems {COLUMNS}")), problems);
        assert_eq!(
            server.ok(&format!("{list} ord --problems -o name")),
            "orders"
        );
        let notes = server.run(&format!("{list} --problems")).notes;
        assert!(
            notes.contains("moved to its dead-letter queue failed"),
            "{notes}"
        );

        let queues = server.json(list);
        let own_page = server.json("queue show orders");
        assert_eq!(queues[2]["Advice"], own_page["Consumption"]["Advice"]);
        assert_eq!(queues[0]["Advice"][0]["Code"], "NewDeadLetters");
        assert_eq!(queues[1].get("Advice"), None);
    }

    server.ok("queue redrive failed --to healthy");
    assert_eq!(server.ok("queue list --problems -o name"), "");
    assert_eq!(server.ok("receive failed --raw"), "");
    assert_eq!(server.ok("queue list --problems -o name"), "");
}

#[test]
fn a_queue_shows_the_use_of_its_limit_and_is_a_problem_when_nearly_full() {
    let server = Fixture::with_queues(&["unlimited"]);
    server.ok("queue create previews Hikyaku.MaxMessages=5 Hikyaku.MaxBytes=5GiB");
    let send = || server.ok("send previews a.png");
    for _ in 0..3 {
        send();
    }
    let shown = server.wait_for("queue show previews", "60 % used").shown;
    assert!(shown.contains("5368709120"), "{shown}");
    assert_eq!(server.json("queue show previews")["LimitUsedPercent"], 60);
    assert_eq!(server.ok("queue list --problems -o name"), "");

    send();
    for list in ["queue list", "queue list --all-tenants"] {
        let listed = server.wait_for(&format!("{list} --problems {COLUMNS}"), "previews");
        assert_eq!(listed.shown, "previews,80 % full\n");
        let queues = server.json(list);
        assert_eq!(queues[0]["LimitUsedPercent"], 80);
        assert_eq!(queues[1].get("LimitUsedPercent"), None);
    }

    send();
    server.fails("send previews a.png", "Hikyaku.MaxMessages");
    server.ok("queue set previews Hikyaku.MaxMessages=");
    server.wait_for("queue show previews", " 0 % used");
    assert_eq!(server.ok("queue list --problems -o name"), "");
}

#[test]
fn a_consumer_of_the_dead_letter_queue_does_not_hide_the_source() {
    let server = with_dead_letter_queue();
    dead_letter_one(&server);
    server.wait_for("queue list", "1 new dead letter");
    let handle = receive_as(&server, "failed", "logger/1.0");
    let delete = json!({ "QueueUrl": "failed", "ReceiptHandle": handle });
    server.fill("DeleteMessage", [delete].into_iter());
    // A leader reports its deletes a moment after the count has fallen.
    let listed = server.wait_for("queue list --problems -o name", "orders");
    assert_eq!(listed.shown, "orders\n");
}

#[test]
fn the_dead_letter_queue_is_growing_and_its_empty_source_is_not() {
    let server = with_dead_letter_queue();
    for list in ["queue list", "queue list --all-tenants"] {
        let source = Wait::for_secs(60).poll_blocking(|| {
            dead_letter_one(&server);
            let queues = server.json(list);
            let has_sends = queues[2]["SentPerSecond"].as_f64() > Some(0.0);
            retry_unless(
                queues[0]["Growing"] == true && has_sends,
                queues.to_string(),
            )?;
            Ok(queues[2].clone())
        });
        assert_eq!(source.unwrap()["Growing"], false);
    }
}

#[test]
fn late_deletes_are_found_after_a_page_of_healthy_queues() {
    let server = Fixture::with_queues(&[]);
    let healthy = (0..1_000).map(|number| json!({ "QueueName": format!("q{number}") }));
    server.fill("CreateQueue", healthy);
    server.ok("queue create videos VisibilityTimeout=0");
    for _ in 0..2 {
        server.ok("send videos slow");
        server.ok("receive videos --delete");
    }
    for list in ["queue list", "queue list --all-tenants"] {
        let listed = server.wait_for(&format!("{list} --problems {COLUMNS}"), "videos");
        assert_eq!(listed.shown, "videos,100 % deleted late\n");
    }
}

#[test]
fn a_tenants_token_lists_only_its_own_problems() {
    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str| folder.path().join(name).display().to_string();
    fs::write(path("admin"), "cGxhbnRlZC10b2tlbi1vZi10aGUtdGVzdHM").unwrap();
    let server = Fixture(Server::start(&["--admin-token-file", &path("admin")]));
    let with = |token: &str, line: &str| format!("{line} --token-file {}", path(token));
    let admin = |line: &str| server.ok(&with("admin", line));
    for tenant in ["acme", "globex"] {
        admin(&format!("tenant create {tenant}"));
        admin(&format!(
            "queue create jobs VisibilityTimeout=0 --tenant {tenant}"
        ));
        for _ in 0..2 {
            admin(&format!("send jobs slow --tenant {tenant}"));
            admin(&format!("receive jobs --delete --tenant {tenant}"));
        }
    }
    let secret =
        admin("token create own --role tenant --tenant acme --columns secret --no-headers");
    fs::write(path("own"), secret).unwrap();

    let list = "queue list --all-tenants --problems --no-headers --columns tenant_name";
    for tenant in ["acme", "globex"] {
        server.wait_for(&with("admin", list), tenant);
    }
    assert_eq!(server.ok(&with("own", list)), "acme");
}

#[test]
fn the_advice_for_a_prefix_is_also_read_from_an_older_release() {
    let mut server = with_dead_letter_queue();
    let (record, inputs) = channel();
    server.intercept(move |action, input| {
        if action == "ListAdvice" {
            record.send(input.clone()).unwrap();
            if input.get("Prefix").is_some() {
                *input = json!({ "UnknownMember": "" });
            }
        }
        true
    });
    assert_eq!(
        server.ok(&format!("queue list ord {COLUMNS}")),
        "orders,no retries"
    );
    let inputs = Vec::from_iter(inputs.try_iter());
    assert_eq!(inputs, [json!({ "Prefix": "ord" }), json!({})]);
}

#[test]
fn without_advice_the_list_warns_and_the_filter_fails() {
    let mut server = Fixture::with_queues(&["jobs"]);
    let at_endpoint = format!(
        "queue list --problems --endpoint-url http://{}",
        server.0.clients
    );
    server.fails(&at_endpoint, "an SQS endpoint reports no problems");

    server.remove_operation("ListAdvice");
    let listed = server.run("queue list -o name");
    assert_eq!((listed.code, listed.shown.as_str()), (0, "jobs\n"));
    assert!(
        listed.notes.contains("cannot read the advice"),
        "{listed:?}"
    );
    server.fails("queue list --problems", "older release");
}
