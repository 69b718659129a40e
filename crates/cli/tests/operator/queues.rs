//! Queues through the operators' port and through the SQS endpoint, in each form of output.

use crate::server::Server;
use crate::{run, shown};

#[test]
fn items_are_shown_in_the_form_that_was_asked_for() {
    let server = Server::start(&[]);
    let address = [("HIKYAKU_ADMIN_ADDRESS", &*server.operators)];
    shown(&["queue", "create", "orders"], &address);
    shown(&["queue", "create", "jobs.fifo"], &address);
    shown(&["send", "orders", "=1+1\nand more"], &address);

    let names = shown(&["-o", "name", "queue", "list"], &address);
    assert_eq!(names, "jobs.fifo\norders\n");
    let columns = ["queue", "--columns", "queue,visible", "list", "-o", "csv"];
    let csv = shown(&columns, &address);
    assert_eq!(csv, "queue,visible\njobs.fifo,0\norders,1\n");
    let table = [&columns[..4], &["--no-headers"]].concat();
    assert_eq!(shown(&table, &address), "jobs.fifo  0\norders     1\n");
    let body = ["peek", "orders", "--columns", "body", "--no-headers", "-o"];
    let csv = shown(&[&body[..], &["csv"]].concat(), &address);
    assert_eq!(csv, "'=1+1\\nand more\n");

    let unknown = run(&["queue", "list", "--columns", "size"], &address);
    assert_eq!(unknown.code, 1);
    assert!(
        unknown
            .notes
            .contains("unknown column \"size\"; available columns: queue, visible")
    );
}

#[test]
fn an_endpoint_needs_keys_and_no_port_of_operators() {
    let keys = "000000000000:HIKYTESTS:a-secret-of-the-tests-that-is-long-enough";
    let server = Server::start(&[
        "--auth-accept-any-credentials",
        "false",
        "--auth-keys",
        keys,
    ]);
    let url = format!("http://{}", server.clients);
    let variables = [
        ("AWS_ACCESS_KEY_ID", "HIKYTESTS"),
        (
            "AWS_SECRET_ACCESS_KEY",
            "a-secret-of-the-tests-that-is-long-enough",
        ),
        ("AWS_DEFAULT_REGION", "us-east-1"),
    ];
    let at_endpoint = |arguments: &[&str]| {
        let arguments = [arguments, &["--endpoint-url", &url]].concat();
        run(&arguments, &variables)
    };
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("queues.toml");
    std::fs::write(&file, "[failed]\n[orders]\nDeadLetterQueue = \"failed\"\n").unwrap();
    let applied = at_endpoint(&["apply", "--file", file.to_str().unwrap(), "-o", "name"]);
    assert_eq!(
        (applied.code, &*applied.shown),
        (0, "failed\norders\norders\n"),
        "{applied:?}"
    );
    assert_eq!(at_endpoint(&["send", "orders", "order 1"]).code, 0);
    let columns = "queue,visible,dead-letters-to";
    let listed = at_endpoint(&["queue", "list", "-o", "csv", "--columns", columns]);
    let expected = "queue,visible,dead_letters_to\nfailed,0,\norders,1,failed\n";
    assert_eq!(listed.shown, expected, "{listed:?}");
    let received = at_endpoint(&["receive", "orders", "--columns", "body", "--no-headers"]);
    assert_eq!(received.shown, "order 1\n", "{received:?}");

    let peeked = at_endpoint(&["peek", "orders"]);
    assert_eq!(peeked.code, 1);
    assert!(
        peeked
            .notes
            .contains("use --admin to connect to a node's admin port"),
        "{peeked:?}"
    );
    let operators = format!("http://{}", server.operators);
    let wrong = run(&["queue", "list", "--endpoint-url", &operators], &variables);
    assert!(wrong.notes.contains("use a node's SQS port"), "{wrong:?}");
    let refused = run(
        &["queue", "list", "--endpoint-url", "https://sqs.example"],
        &[],
    );
    assert!(
        refused.notes.contains("no credentials found"),
        "{refused:?}"
    );
}
