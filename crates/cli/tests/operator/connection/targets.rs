//! Which server and tenant a command uses, and which credentials go there.

use super::mocks::endpoint;
use super::{assert_exit, run};
use crate::doctor::port::Files;
use crate::server::Server;
use std::fs;
use tempfile::TempDir;

fn home_with(contexts: &str) -> TempDir {
    let home = tempfile::tempdir().unwrap();
    let profile = "[shop]\naws_access_key_id=SHOP\naws_secret_access_key=s";
    for (path, text) in [
        (".config/hikyaku/contexts.toml", contexts),
        (".aws/credentials", profile),
    ] {
        let path = home.path().join(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }
    home
}

#[test]
fn a_token_goes_only_to_the_addresses_of_its_context() {
    let files = Files::new("127.0.0.1", 4000);
    // Both would accept the token.
    let servers = [files.server(), files.server()];
    let (own, other) = (&servers[0].operators, &*servers[1].operators);
    let (ca, token) = (files.path("ca"), files.path("token"));
    let folder = home_with(&format!(
        "current='staging'\n[contexts.staging]\nadmin='{own}'\nca_file='{ca}'\ntoken_file='{token}'"
    ));
    let home = ("HOME", folder.path().to_str().unwrap());
    let variables = [home, ("HIKYAKU_ADMIN_ADDRESS", other)];

    let output = run("--context staging queue list", &variables);
    assert_exit(
        &output,
        1,
        &[
            "HIKYAKU_ADMIN_ADDRESS overrides",
            other,
            "requires the admin token",
        ],
    );
    assert_eq!(output.notes.matches("warning").count(), 1);
    let output = run(
        &format!("node list --context staging --admin {other},{own}"),
        &[home],
    );
    assert_exit(
        &output,
        1,
        &["--admin overrides", "requires the admin token"],
    );
    assert_exit(
        &run("queue list", &variables),
        1,
        &["\"staging\" is ignored", other],
    );

    let output = run(
        &format!("--context staging --admin https://{own}/ queue list"),
        &variables,
    );
    assert_exit(&output, 0, &[]);
    assert!(!output.notes.contains("warning"), "{output:?}");
}

#[test]
fn keys_go_only_to_the_endpoint_of_their_context() {
    let ((own, at_own), (other, at_other)) = (endpoint(&[]), endpoint(&[]));
    let folder = home_with(&format!(
        "current='shop'\n[contexts.shop]\nendpoint_url='{own}'\nprofile='shop'"
    ));
    let home = ("HOME", folder.path().to_str().unwrap());
    let output = run(&format!("queue list --endpoint-url {other}"), &[home]);
    assert!(!at_other.try_recv().unwrap().contains("SHOP"));
    assert_exit(&output, 0, &["its profile is not used", &other]);
    run(&format!("queue list --endpoint-url {own}/"), &[home]);
    assert!(at_own.try_recv().unwrap().contains("SHOP"));

    let keys = [
        home,
        ("AWS_ACCESS_KEY_ID", "a"),
        ("AWS_SECRET_ACCESS_KEY", "b"),
    ];
    assert_exit(
        &run("queue list", &keys),
        0,
        &["AWS_ACCESS_KEY_ID overrides", &own],
    );
}

#[test]
fn a_mistake_in_the_file_is_reported_with_the_target() {
    let (url, _requests) = endpoint(&[]);
    for (text, warning) in [
        ("curent='a'\n[contexts.a]", "unknown key \"curent\""),
        ("[context.a]", "unknown key \"context\""),
        ("current=['a']", "current is not a string"),
        ("[contexts.a]\ncurrent='a'", "move it to the top"),
    ] {
        let folder = home_with(text);
        let home = [("HOME", folder.path().to_str().unwrap())];
        let output = run(&format!("queue list --endpoint-url {url}"), &home);
        assert_exit(&output, 0, &["contexts.toml", warning, &url]);
    }
}

#[test]
fn connection_flags_may_precede_the_subcommand() {
    let server = Server::start(&[]);
    let at = |line: &str| run(&format!("--admin {} {line}", server.operators), &[]);
    assert_exit(&at("tenant create queue"), 0, &[]);
    assert_exit(&at("--tenant queue queue create -- jobs"), 0, &[]);
    assert_eq!(at("-o name --tenant=queue queue list").shown, "jobs\n");
    assert_eq!(at("-oname queue list").shown, "");
    assert_exit(
        &at("--no-headers --tenant none key list"),
        1,
        &["tenant \"none\" does not exist"],
    );
    assert_exit(&at("--tenant queue node list"), 2, &["--tenant"]);
    assert_exit(&at("config example"), 0, &["ignores --admin"]);
    let (url, requests) = endpoint(&[]);
    assert_exit(&at(&format!("--endpoint-url {url} queue list")), 0, &[]);
    assert_eq!(requests.try_iter().count(), 1);
}

#[test]
fn the_admin_port_may_be_a_url() {
    let server = Server::start(&[]);
    assert_exit(
        &run(&format!("doctor --admin http://{}/", server.operators), &[]),
        0,
        &[],
    );

    let files = Files::new("127.0.0.1", 4000);
    let server = files.server();
    let line = format!(
        "node list --admin https://{} --token-file {}",
        server.operators,
        files.path("token")
    );
    assert_exit(&run(&line, &[]), 1, &["unknown CA"]);
    assert_exit(&run(&line, &[("SSL_CERT_FILE", &files.path("ca"))]), 0, &[]);
}
