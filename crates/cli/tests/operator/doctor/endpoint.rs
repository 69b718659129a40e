//! Faults between a client with access keys and an SQS endpoint.

use super::{assert_problem, problems};
use crate::fake;
use crate::server::Server;

const KEY: (&str, &str) = ("AWS_ACCESS_KEY_ID", "HIKYTESTS");
const SECRET: (&str, &str) = (
    "AWS_SECRET_ACCESS_KEY",
    "a-secret-of-the-tests-that-is-long-enough",
);

/// A server that checks signatures.
fn server(arguments: &[&str]) -> Server {
    let keys = format!("000000000000:{}:{}", KEY.1, SECRET.1);
    let strict = [
        "--auth-accept-any-credentials",
        "false",
        "--auth-keys",
        &keys,
    ];
    Server::start(&[&strict, arguments].concat())
}

fn endpoint(server: &Server) -> String {
    format!("http://{}", server.clients)
}

#[test]
fn nothing_is_wrong_with_good_keys() {
    let server = server(&[]);
    let found = problems(&["--endpoint-url", &endpoint(&server)], &[KEY, SECRET]);
    assert_eq!(found, [""; 0]);
}

#[test]
fn an_unknown_access_key() {
    let server = server(&[]);
    let found = problems(
        &["--endpoint-url", &endpoint(&server)],
        &[(KEY.0, "HIKYOTHER"), SECRET],
    );
    assert_problem(&found, "access key: ", "the access key is unknown");
}

#[test]
fn a_wrong_secret() {
    let server = server(&[]);
    let found = problems(
        &["--endpoint-url", &endpoint(&server)],
        &[KEY, (SECRET.0, "wrong")],
    );
    assert_problem(
        &found,
        "access key: the secret is wrong",
        "AWS_SECRET_ACCESS_KEY",
    );
}

#[test]
fn a_wrong_region() {
    let server = server(&["--auth-strict-region", "true"]);
    let region = ("AWS_REGION", "eu-south-9");
    let found = problems(
        &["--endpoint-url", &endpoint(&server)],
        &[KEY, SECRET, region],
    );
    assert_problem(
        &found,
        "access key: the request is signed for the wrong region",
        "AWS_REGION",
    );
}

#[test]
fn a_signature_from_another_time() {
    let body = r#"{"__type":"com.amazonaws.sqs#SignatureDoesNotMatch","message":"Signature expired: 20000101T000000Z"}"#;
    let address = fake::endpoint("403 Forbidden", body);
    let found = problems(
        &["--endpoint-url", &format!("http://{address}")],
        &[KEY, SECRET],
    );
    assert_problem(
        &found,
        "access key: the signature was rejected because of clock skew",
        "synchronize the clocks",
    );
}

#[test]
fn another_port_than_that_of_clients() {
    let server = server(&[]);
    let operators = format!("http://{}", server.operators);
    let found = problems(&["--endpoint-url", &operators], &[KEY, SECRET]);
    assert_problem(&found, "endpoint: ", "use a node's SQS port (listen)");
}

#[test]
fn a_queue_url_of_another_address() {
    let server = server(&[]);
    let url = "http://127.0.0.1:1/000000000000/orders";
    let endpoint = endpoint(&server);
    let found = problems(
        &["--endpoint-url", &endpoint, "--queue-url", url],
        &[KEY, SECRET],
    );
    assert_problem(&found, "queue URL: ", "does not belong to the endpoint");
}
