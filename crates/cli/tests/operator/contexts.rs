//! Saved connections.

use crate::server::{Server, free_address};
use crate::{run, shown};

#[test]
fn a_context_is_used_until_flags_or_variables_say_otherwise() {
    let server = Server::start(&[]);
    let folder = tempfile::tempdir().unwrap();
    let home = [("XDG_CONFIG_HOME", folder.path().to_str().unwrap())];
    let url = format!("http://{}", server.clients);
    shown(
        &["queue", "create", "orders", "--admin", &server.operators],
        &home,
    );
    shown(
        &["context", "add", "ours", "--admin", &server.operators],
        &home,
    );
    shown(&["context", "add", "keys", "--endpoint-url", &url], &home);
    shown(&["context", "use", "ours"], &home);

    let names = ["queue", "list", "-o", "name"];
    assert_eq!(shown(&names, &home), "orders\n");
    assert_eq!(
        shown(&[&["--context", "keys"], &names[..]].concat(), &home),
        "orders\n"
    );
    let other = free_address();
    let elsewhere = run(&names, &[home[0], ("HIKYAKU_ADMIN_ADDRESS", &other)]);
    assert!(
        elsewhere.notes.contains(&format!("cannot reach {other}")),
        "{elsewhere:?}"
    );

    let nodes = run(&["node", "list", "--context", "keys"], &home);
    assert!(
        nodes
            .notes
            .contains("the context has only an SQS endpoint: pass --admin"),
        "{nodes:?}"
    );
    let listed = shown(
        &[
            "context",
            "list",
            "-o",
            "csv",
            "--columns",
            "context,current",
        ],
        &home,
    );
    assert_eq!(listed, "context,current\nours,yes\nkeys,\n");

    let asked = run(&["context", "remove", "ours"], &home);
    assert!(asked.notes.contains("pass --yes"), "{asked:?}");
    shown(&["context", "remove", "ours", "--yes"], &home);
    assert_eq!(shown(&["context", "list", "-o", "name"], &home), "keys\n");
}
