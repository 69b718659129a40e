//! Every client takes its CAs, endpoint, region and key from the standard AWS variables and profiles.

use super::mocks::endpoint;
use super::{assert_exit, run};
use crate::Output;
use crate::doctor::port::Files;
use crate::server::Server;
use hikyaku_test_support::process::{Log, Process};
use hikyaku_test_support::wait::{Wait, retry};
use std::fs;
use std::process::Command;

const KEY: [(&str, &str); 2] = [
    ("AWS_ACCESS_KEY_ID", "VARIABLE"),
    ("AWS_SECRET_ACCESS_KEY", "secret"),
];
const PROFILE_KEY: &str = "aws_access_key_id=PROFILE\naws_secret_access_key=secret";
const UNTRUSTED: &str = "unknown CA";

/// A server whose client port has a certificate from a private CA, and the queues `orders` and `moved`.
struct PrivateServer {
    files: Files,
    url: String,
    _server: Server,
}

impl PrivateServer {
    fn start() -> Self {
        let files = Files::new("127.0.0.1", 4000);
        let [certificate, key, ca] = ["cert", "key", "ca"].map(|name| files.path(name));
        let server = Server::start(&["--tls-cert-file", &certificate, "--tls-key-file", &key]);
        let url = format!("https://{}", server.clients);
        for queue in ["orders", "moved"] {
            let line = format!("queue create {queue} --endpoint-url {url} --ca-file {ca}");
            assert_exit(&run(&line, &[]), 0, &[]);
        }
        Self {
            files,
            url,
            _server: server,
        }
    }
}

/// Runs a command with this text in the AWS configuration file.
fn with_config(line: &str, config: &str, variables: &[(&str, &str)]) -> Output {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, config).unwrap();
    let path = [("AWS_CONFIG_FILE", file.path().to_str().unwrap())];
    run(line, &[&path, variables].concat())
}

/// The headers of a command's requests. `URL` in `config` and in `variables` is an endpoint that rejects them.
fn headers(line: &str, config: &str, variables: &[(&str, &str)]) -> String {
    let (url, requests) = endpoint(&[(403, "AccessDenied"); 8]);
    let variables = variables.iter().map(|&(name, value)| match value {
        "URL" => (name, url.as_str()),
        _ => (name, value),
    });
    let variables: Vec<_> = variables.collect();
    let output = with_config(line, &config.replace("URL", &url), &variables);
    let headers: String = requests.try_iter().collect();
    assert!(!headers.is_empty(), "{line}: {output:?}");
    headers
}

#[test]
fn commands_trust_the_bundle_of_the_variable_or_the_profile() {
    let server = PrivateServer::start();
    let url = &server.url;
    let ca = server.files.path("ca");
    let queues = format!("{url}/000000000000");
    let config = format!("[default]\nca_bundle={ca}");
    for line in [
        format!("queue list --endpoint-url {url}"),
        format!("export --endpoint-url {url}"),
        format!("doctor --endpoint-url {url}"),
        format!("shovel --from {queues}/orders --to {queues}/moved --until-empty --empty-for 1"),
    ] {
        assert_exit(&run(&line, &[("AWS_CA_BUNDLE", &ca)]), 0, &[]);
        assert_exit(&with_config(&line, &config, &[]), 0, &[]);
    }
}

#[test]
fn the_worker_trusts_the_bundle() {
    let server = PrivateServer::start();
    let url = &server.url;
    let ca = server.files.path("ca");
    let send = format!("send orders hello --endpoint-url {url} --ca-file {ca}");
    assert_exit(&run(&send, &[]), 0, &[]);
    let (service, requests) = endpoint(&[]);

    let mut command = Command::new(env!("CARGO_BIN_EXE_hikyaku"));
    command.args(["worker", "orders", "--endpoint-url", url, "--url", &service]);
    command.env_clear().env("HOME", "/nonexistent");
    command.env("AWS_CA_BUNDLE", &ca);
    let _worker = Process::spawn(&mut command, Log(server.files.path("log").into())).unwrap();

    let delivery = || requests.try_recv().map_err(retry);
    Wait::for_secs(60).poll_blocking(delivery).unwrap();
}

#[test]
fn every_client_names_a_bundle_that_it_cannot_read() {
    let url = "https://127.0.0.1:1";
    let variables = [
        KEY[0],
        KEY[1],
        ("AWS_CA_BUNDLE", "/nonexistent/ca"),
        ("AWS_ENDPOINT_URL", url),
    ];
    for line in [
        format!("queue list --endpoint-url {url}"),
        format!("chaos --yes --endpoint-url {url}"),
        format!("worker orders --url {url}"),
        "outbox --database-url postgres://user@127.0.0.1:1/shop".to_owned(),
        "shovel --from orders --to moved".to_owned(),
        "bench".to_owned(),
        "dev reset".to_owned(),
        "backup list s3://bucket".to_owned(),
    ] {
        let output = run(&line, &variables);
        let is_named = output.notes.contains("/nonexistent/ca (AWS_CA_BUNDLE");
        assert!(is_named && output.code != 0, "{line}: {output:?}");
    }
}

#[test]
fn the_flag_precedes_the_variable_which_precedes_the_profile() {
    let server = PrivateServer::start();
    let other = Files::new("127.0.0.1", 4000);
    let right = server.files.path("ca");
    let wrong = other.path("ca");
    let line = format!("queue list --endpoint-url {}", server.url);

    let flagged = format!("{line} --ca-file {wrong}");
    let output = run(&flagged, &[("AWS_CA_BUNDLE", &right)]);
    assert_exit(&output, 1, &[UNTRUSTED]);
    let config = format!("[default]\nca_bundle={right}");
    let output = with_config(&line, &config, &[("AWS_CA_BUNDLE", &wrong)]);
    assert_exit(&output, 1, &[UNTRUSTED]);
}

#[test]
fn the_variable_of_the_admin_port_s_authority_does_not_hide_the_bundle() {
    let server = PrivateServer::start();
    let other = Files::new("127.0.0.1", 4000);
    let right = server.files.path("ca");
    let wrong = other.path("ca");
    let line = format!("queue list --endpoint-url {}", server.url);
    for (admin, bundle) in [(&wrong, &right), (&right, &wrong)] {
        let variables = [
            ("HIKYAKU_ADMIN_CA_FILE", &**admin),
            ("AWS_CA_BUNDLE", &**bundle),
        ];
        assert_exit(&run(&line, &variables), 0, &[]);
    }
}

#[test]
fn a_bundle_adds_to_the_system_s_authorities() {
    let server = PrivateServer::start();
    let other = Files::new("127.0.0.1", 4000);
    let system = server.files.path("ca");
    let bundle = other.path("ca");
    let line = format!("queue list --endpoint-url {}", server.url);
    let variables = [("SSL_CERT_FILE", &*system), ("AWS_CA_BUNDLE", &*bundle)];
    assert_exit(&run(&line, &variables), 0, &[]);
}

#[test]
fn the_shovel_s_profiles_have_their_own_bundles() {
    let mut config = String::new();
    let servers = [PrivateServer::start(), PrivateServer::start()];
    for (name, server) in ["old", "new"].iter().zip(&servers) {
        let url = &server.url;
        let ca = server.files.path("ca");
        config += &format!("[profile {name}]\n{PROFILE_KEY}\nendpoint_url={url}\nca_bundle={ca}\n");
    }
    let line = "shovel --from orders --from-profile old --to moved --to-profile new --until-empty --empty-for 1";
    let output = with_config(line, &config, &[("AWS_CA_BUNDLE", "/nonexistent/ca")]);
    assert_exit(&output, 0, &[]);
}

#[test]
fn backups_trust_the_bundle() {
    let server = PrivateServer::start();
    let other = Files::new("127.0.0.1", 4000);
    for (files, is_trusted) in [(&server.files, true), (&other, false)] {
        let ca = files.path("ca");
        let variables = [
            KEY[0],
            KEY[1],
            ("AWS_ENDPOINT_URL", &server.url),
            ("AWS_CA_BUNDLE", &ca),
        ];
        // The server is no S3 store, so a trusted one answers with an error.
        let notes = run("backup list s3://bucket", &variables).notes;
        assert_eq!(notes.contains("status code"), is_trusted, "{notes}");
        assert_eq!(notes.contains("certificate"), !is_trusted, "{notes}");
    }
}

#[test]
fn bench_and_backups_take_the_endpoint_region_and_key_of_a_profile() {
    let settings = format!("{PROFILE_KEY}\nregion=eu-north-1\nendpoint_url=URL");
    for line in ["bench", "backup list s3://bucket"] {
        for (section, name) in [("default", ""), ("profile shop", "shop")] {
            let config = format!("[{section}]\n{settings}");
            let sent = headers(line, &config, &[("AWS_PROFILE", name)]);
            assert!(sent.contains("Credential=PROFILE/"), "{line}: {sent}");
            assert!(sent.contains("/eu-north-1/"), "{line}: {sent}");
        }
    }
}

#[test]
fn variables_precede_the_profile_for_bench_and_backups() {
    let config = format!(
        "[profile shop]\n{PROFILE_KEY}\nregion=eu-north-1\nendpoint_url=http://127.0.0.1:1"
    );
    let variables = [
        KEY[0],
        KEY[1],
        ("AWS_PROFILE", "shop"),
        ("AWS_DEFAULT_REGION", "ap-south-1"),
        ("AWS_ENDPOINT_URL", "URL"),
    ];
    for line in ["bench", "backup list s3://bucket"] {
        let sent = headers(line, &config, &variables);
        assert!(sent.contains("Credential=VARIABLE/"), "{line}: {sent}");
        assert!(sent.contains("/ap-south-1/"), "{line}: {sent}");
    }
}

#[test]
fn no_profile_changes_backups_with_keys_in_variables() {
    let settings = "region=eu-north-1\nendpoint_url=http://127.0.0.1:1\nca_bundle=/nonexistent";
    let config = format!("[default]\n{settings}\n[profile queues]\n{settings}");
    for profile in ["", "queues", "absent"] {
        let variables = [
            KEY[0],
            KEY[1],
            ("AWS_ENDPOINT", "URL"),
            ("AWS_PROFILE", profile),
            ("AWS_IGNORE_CONFIGURED_ENDPOINT_URLS", "true"),
        ];
        let sent = headers("backup list s3://bucket", &config, &variables);
        assert!(sent.contains("/us-east-1/"), "{sent}");
    }
}

#[test]
fn the_key_of_a_profile_does_not_replace_half_a_key_of_backups() {
    let config = format!("[default]\n{PROFILE_KEY}");
    let variables = [KEY[0], ("AWS_ENDPOINT_URL", "http://127.0.0.1:1")];
    let output = with_config("backup list s3://bucket", &config, &variables);
    assert!(output.notes.contains("no S3 credentials"), "{output:?}");
}

#[test]
fn backups_renew_the_key_of_a_credential_process() {
    let folder = tempfile::tempdir().unwrap();
    let script = folder.path().join("keys");
    let text = r#"
        if [ -e "$0.ran" ]; then id=NEW year=2999; else id=OLD year=2001; fi
        : > "$0.ran"
        printf '{"Version":1,"AccessKeyId":"%s","SecretAccessKey":"s","Expiration":"%s-01-01T00:00:00Z"}' $id $year"#;
    fs::write(&script, text).unwrap();
    let config = format!("[default]\nendpoint_url=URL\ncredential_process=/bin/sh {script:?}");
    let sent = headers("backup list s3://bucket", &config, &[]);
    assert!(sent.contains("Credential=NEW/"), "{sent}");
}
