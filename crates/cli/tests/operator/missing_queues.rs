//! The error for a queue that only other tenants have.

use crate::messages::Fixture;
use crate::server::Server;
use std::fs;

#[test]
fn every_command_names_the_tenant_that_has_the_queue() {
    let server = Fixture(Server::start(&["--multi-tenant"]));
    server.ok("tenant create acme");
    server.ok("queue create jobs --tenant acme");
    for line in [
        "queue show jobs",
        "queue set jobs DelaySeconds=1",
        "queue create other DeadLetterQueue=jobs",
        "queue pause jobs",
        "queue resume jobs",
        "queue blocked jobs",
        "queue purge jobs --yes",
        "queue delete jobs --yes",
        "queue redrive jobs",
        "queue replay jobs --from 1h",
        "queue replay jobs --status",
        "send jobs m",
        "receive jobs",
        "peek jobs",
        "peek jobs --find m",
        "message delete jobs --find m --all-matching --yes",
        "message move jobs --find m --yes",
    ] {
        server.fails(line, "Tenant acme has a queue jobs: pass --tenant acme");
    }
    assert!(!server.run("queue show job").notes.contains("acme"));

    server.ok("tenant create beta");
    server.ok("queue create jobs --tenant beta");
    server.fails(
        "queue show jobs",
        "have a queue jobs: choose one with --tenant",
    );
}

#[test]
fn no_tenant_is_named_to_another_or_after_an_explicit_choice() {
    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str| folder.path().join(name).display().to_string();
    fs::write(path("admin"), "cGxhbnRlZC10b2tlbi1vZi10aGUtdGVzdHM").unwrap();
    let server = Fixture(Server::start(&["--admin-token-file", &path("admin")]));
    let with = |token: &str, line: &str| format!("{line} --token-file {}", path(token));
    server.ok(&with("admin", "tenant create acme"));
    server.ok(&with("admin", "tenant create beta"));
    server.ok(&with("admin", "queue create jobs --tenant acme"));
    let create = "token create beta --role tenant --tenant beta --columns secret --no-headers";
    fs::write(path("beta"), server.ok(&with("admin", create))).unwrap();

    server.fails(&with("admin", "queue show jobs"), "--tenant acme");
    for line in [
        with("beta", "queue show jobs"),
        with("admin", "queue show jobs --tenant beta"),
    ] {
        let notes = server.run(&line).notes;
        assert!(
            notes.ends_with("queue does not exist.\n"),
            "{line}: {notes}"
        );
    }
}
