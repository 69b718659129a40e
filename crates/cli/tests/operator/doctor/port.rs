//! Faults between an operator and the operators' port.

use super::{assert_problem, problems};
use crate::server::{Server, free_address};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair, date_time_ymd};
use std::fs;
use tempfile::TempDir;

const TOKEN: &str = "cGxhbnRlZC10b2tlbi1vZi10aGUtdGVzdHM";

#[test]
fn nothing_is_wrong_with_a_server_that_runs() {
    let server = Server::start(&[]);
    assert_eq!(problems(&["--admin", &server.operators], &[]), [""; 0]);
}

#[test]
fn a_name_without_an_address() {
    // Longer than a label may be, so that no name server is asked.
    let name = format!("{}:1", "a".repeat(64));
    let found = problems(&["--admin", &name], &[]);
    assert_problem(&found, "name: cannot resolve aaa", "DNS settings");
}

#[test]
fn a_port_where_nothing_listens() {
    let found = problems(&["--admin", &free_address()], &[]);
    assert_problem(
        &found,
        "port: 127.0.0.1:",
        "connection refused: start the node",
    );
}

#[test]
fn the_port_of_clients() {
    let server = Server::start(&[]);
    let found = problems(&["--admin", &server.clients], &[]);
    assert_problem(&found, "operator's port: ", "is the SQS port (listen)");
}

#[test]
fn the_port_of_other_nodes() {
    let peers = free_address();
    let _server = Server::start(&["--cluster-peer-listen", &peers]);
    let found = problems(&["--admin", &peers], &[]);
    assert_problem(&found, "operator's port: ", "is the peer port");
}

/// The files of a server with TLS and a token, and of an operator.
pub struct Files {
    folder: TempDir,
}

impl Files {
    /// `name` is in the certificate, which is good until the end of `year`.
    pub fn new(name: &str, year: i32) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let mut authority = CertificateParams::default();
        authority.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let authority = CertifiedIssuer::self_signed(authority, KeyPair::generate().unwrap());
        let authority = authority.unwrap();
        let mut certificate = CertificateParams::new(vec![name.to_owned()]).unwrap();
        certificate.not_before = date_time_ymd(2000, 1, 1);
        certificate.not_after = date_time_ymd(year, 12, 31);
        let key = KeyPair::generate().unwrap();
        let certificate = certificate.signed_by(&key, &authority).unwrap();
        let files = Self { folder };
        fs::write(files.path("ca"), authority.pem()).unwrap();
        fs::write(files.path("cert"), certificate.pem()).unwrap();
        fs::write(files.path("key"), key.serialize_pem()).unwrap();
        fs::write(files.path("token"), TOKEN).unwrap();
        files
    }

    pub fn path(&self, name: &str) -> String {
        self.folder.path().join(name).to_str().unwrap().to_owned()
    }

    pub fn server(&self) -> Server {
        let [cert, key, token] = ["cert", "key", "token"].map(|name| self.path(name));
        Server::start(&[
            "--admin-cert-file",
            &cert,
            "--admin-key-file",
            &key,
            "--admin-token-file",
            &token,
        ])
    }
}

#[test]
fn tls_that_was_not_expected() {
    let files = Files::new("127.0.0.1", 4000);
    let server = files.server();
    let found = problems(&["--admin", &server.operators], &[]);
    assert_problem(
        &found,
        "operator's port: ",
        "requires TLS; pass its CA certificate with --ca-file",
    );
}

#[test]
fn tls_that_is_not_there() {
    let files = Files::new("127.0.0.1", 4000);
    let server = Server::start(&[]);
    let found = problems(
        &["--admin", &server.operators, "--ca-file", &files.path("ca")],
        &[],
    );
    assert_problem(
        &found,
        "operator's port: ",
        "does not use TLS: omit --ca-file",
    );
}

#[test]
fn a_certificate_of_another_authority() {
    let (files, others) = (Files::new("127.0.0.1", 4000), Files::new("127.0.0.1", 4000));
    let server = files.server();
    let found = problems(
        &[
            "--admin",
            &server.operators,
            "--ca-file",
            &others.path("ca"),
        ],
        &[],
    );
    assert_problem(&found, "operator's port: ", "signed by an unknown CA");
}

#[test]
fn an_expired_certificate() {
    let files = Files::new("127.0.0.1", 2001);
    let server = files.server();
    let found = problems(
        &["--admin", &server.operators, "--ca-file", &files.path("ca")],
        &[],
    );
    assert_problem(
        &found,
        "operator's port: ",
        "the server certificate has expired: renew it",
    );
}

#[test]
fn a_certificate_for_another_name() {
    let files = Files::new("node-1.example", 4000);
    let server = files.server();
    let found = problems(
        &["--admin", &server.operators, "--ca-file", &files.path("ca")],
        &[],
    );
    assert_problem(
        &found,
        "operator's port: ",
        "the server certificate is not valid for this host name",
    );
}

#[test]
fn a_token_that_is_missing_or_wrong() {
    let files = Files::new("127.0.0.1", 4000);
    let server = files.server();
    let (ca, token) = (files.path("ca"), files.path("token"));
    let arguments = ["--admin", &server.operators, "--ca-file", &ca];
    let found = problems(&arguments, &[]);
    assert_problem(
        &found,
        "operator's port: ",
        "requires the admin token; pass the token with --token-file",
    );

    let with_token = [&arguments[..], &["--token-file", &token]].concat();
    assert_eq!(problems(&with_token, &[]), [""; 0]);
    fs::write(&token, TOKEN.to_lowercase()).unwrap();
    let found = problems(&with_token, &[]);
    assert_problem(&found, "operator's port: ", "rejected the admin token");
}
