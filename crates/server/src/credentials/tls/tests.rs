//! Which certificate connections get after changes of its files.

use super::{Certificate, PairFiles, TlsError};
use hikyaku_cluster::SystemClock;
use rcgen::{CertificateParams, KeyPair, date_time_ymd};
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{ClientConfig, RootCertStore, crypto::aws_lc_rs};
use std::fs;
use std::path::Path;
use std::sync::Arc;
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};
use tokio_rustls::{TlsAcceptor, TlsConnector, client, server};

const NAME: &str = "queues.example";

/// A certificate and its key, in PEM.
struct Made {
    der: CertificateDer<'static>,
    cert: String,
    key: String,
}

fn made() -> Made {
    made_for(1975, 4096)
}

/// Valid from one year to another.
fn made_for(from: i32, until: i32) -> Made {
    let mut params = CertificateParams::new([NAME.to_owned()]).unwrap();
    params.not_before = date_time_ymd(from, 1, 1);
    params.not_after = date_time_ymd(until, 1, 1);
    let key = KeyPair::generate().unwrap();
    let cert = params.self_signed(&key).unwrap();
    Made {
        der: cert.der().clone(),
        cert: cert.pem(),
        key: key.serialize_pem(),
    }
}

fn files_in(directory: &Path) -> PairFiles {
    PairFiles {
        cert: directory.join("tls.crt"),
        key: directory.join("tls.key"),
    }
}

fn write(files: &PairFiles, cert: &str, key: &str) {
    fs::write(&files.cert, cert).unwrap();
    fs::write(&files.key, key).unwrap();
}

fn open(files: PairFiles) -> Result<Certificate, TlsError> {
    Certificate::of_clients_port(files, Arc::new(SystemClock::new()))
}

/// A certificate in use, and the directory of its files.
fn shown(pair: &Made) -> (TempDir, Certificate) {
    let directory = tempfile::tempdir().unwrap();
    let files = files_in(directory.path());
    write(&files, &pair.cert, &pair.key);
    (directory, open(files).unwrap())
}

type Pipes = (
    client::TlsStream<DuplexStream>,
    server::TlsStream<DuplexStream>,
);

/// Connects as a client that trusts these certificates and offers these protocols.
async fn shake_hands(
    certificate: &Certificate,
    trusted: &[&Made],
    inside: &[&[u8]],
) -> std::io::Result<Pipes> {
    let mut roots = RootCertStore::empty();
    for made in trusted {
        roots.add(made.der.clone()).unwrap();
    }
    let client = ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()));
    let client = client.with_safe_default_protocol_versions().unwrap();
    let mut client = client.with_root_certificates(roots).with_no_client_auth();
    client.alpn_protocols = inside.iter().map(|name| name.to_vec()).collect();
    let server = TlsAcceptor::from(Arc::new(certificate.client_port().unwrap()));
    let (near, far) = tokio::io::duplex(64 << 10);
    let name = ServerName::try_from(NAME).unwrap();
    let connecting = TlsConnector::from(Arc::new(client)).connect(name, near);
    let (near, far) = tokio::join!(connecting, server.accept(far));
    Ok((near?, far?))
}

fn shown_to(client: &client::TlsStream<DuplexStream>) -> &CertificateDer<'static> {
    &client.get_ref().1.peer_certificates().unwrap()[0]
}

fn page(certificate: &Certificate) -> String {
    let mut page = String::new();
    certificate.metrics().write(&mut page);
    page
}

#[tokio::test(crate = "seeded")]
async fn new_connections_get_the_new_certificate_and_open_ones_keep_theirs() {
    let (old, new) = (made(), made());
    let (directory, mut certificate) = shown(&old);
    let (mut client, mut server) = shake_hands(&certificate, &[&old], &[]).await.unwrap();
    assert_eq!(shown_to(&client), &old.der);

    write(&files_in(directory.path()), &new.cert, &new.key);
    certificate.reload();
    let (late, _) = shake_hands(&certificate, &[&old, &new], &[]).await.unwrap();
    assert_eq!(shown_to(&late), &new.der);
    client.write_all(b"still here").await.unwrap();
    client.flush().await.unwrap();
    let mut received = [0; 10];
    server.read_exact(&mut received).await.unwrap();
    assert_eq!(&received, b"still here");
    let page = page(&certificate);
    assert!(
        page.contains("\nhikyaku_tls_certificate_renewals_total 1\n"),
        "{page}"
    );
}

#[tokio::test(crate = "seeded")]
async fn invalid_files_are_not_used_until_they_are_valid() {
    let (old, new) = (made(), made());
    let (directory, mut certificate) = shown(&old);
    let files = files_in(directory.path());
    let half = &new.key[..new.key.len() / 2];
    for (cert, key) in [
        (&*new.cert, &*old.key),
        (&new.cert, half),
        (&new.cert, ""),
        ("", &new.key),
        (&new.key, &new.key),
        (
            "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n",
            &new.key,
        ),
    ] {
        write(&files, cert, key);
        certificate.reload();
        let (client, _) = shake_hands(&certificate, &[&old, &new], &[]).await.unwrap();
        assert_eq!(shown_to(&client), &old.der, "{cert}");
        let page = page(&certificate);
        assert!(page.contains("\nhikyaku_tls_certificate_refused 1\n"));
    }
    fs::remove_file(&files.key).unwrap();
    certificate.reload();
    let (client, _) = shake_hands(&certificate, &[&old, &new], &[]).await.unwrap();
    assert_eq!(shown_to(&client), &old.der, "without a key file");

    write(&files, &new.cert, &new.key);
    certificate.reload();
    let (client, _) = shake_hands(&certificate, &[&old, &new], &[]).await.unwrap();
    assert_eq!(shown_to(&client), &new.der);
    assert!(page(&certificate).contains("\nhikyaku_tls_certificate_refused 0\n"));
}

#[tokio::test(crate = "seeded")]
async fn restoring_the_files_in_use_ends_the_refusal() {
    let pair = made();
    let (directory, mut certificate) = shown(&pair);
    let files = files_in(directory.path());
    for away in ["", "nonsense"] {
        write(&files, away, &pair.key);
        certificate.reload();
        assert!(page(&certificate).contains("\nhikyaku_tls_certificate_refused 1\n"));
        write(&files, &pair.cert, &pair.key);
        certificate.reload();
        let page = page(&certificate);
        assert!(
            page.contains("\nhikyaku_tls_certificate_refused 0\n"),
            "{page}"
        );
        assert!(page.contains("\nhikyaku_tls_certificate_renewals_total 0\n"));
    }
}

#[tokio::test(crate = "seeded")]
async fn an_expired_certificate_does_not_replace_a_valid_one() {
    let (good, next) = (made_for(2001, 2090), made_for(2002, 2091));
    let (directory, mut certificate) = shown(&good);
    let files = files_in(directory.path());
    for other in [made_for(2001, 2002), made_for(2090, 2091)] {
        write(&files, &other.cert, &other.key);
        for _ in 0..3 {
            certificate.reload();
        }
        let (client, _) = shake_hands(&certificate, &[&good], &[]).await.unwrap();
        assert_eq!(shown_to(&client), &good.der);
        let page = page(&certificate);
        assert!(page.contains("\nhikyaku_tls_certificate_refused 1\n"));
        assert!(page.contains("\nhikyaku_tls_certificate_refusals_total 1\n"));
        assert!(page.contains("\nhikyaku_tls_certificate_renewals_total 0\n"));
        assert!(page.contains("\nhikyaku_tls_certificate_ends_timestamp_seconds 3786912000\n"));
    }
    write(&files, &next.cert, &next.key);
    certificate.reload();
    let (client, _) = shake_hands(&certificate, &[&next], &[]).await.unwrap();
    assert_eq!(shown_to(&client), &next.der);
    assert!(page(&certificate).contains("\nhikyaku_tls_certificate_refused 0\n"));
}

#[test]
fn of_two_expired_certificates_the_newer_one_is_used() {
    let (old, new) = (made_for(2001, 2002), made_for(2002, 2003));
    let (directory, mut certificate) = shown(&old);
    write(&files_in(directory.path()), &new.cert, &new.key);
    certificate.reload();
    assert!(page(&certificate).contains("\nhikyaku_tls_certificate_renewals_total 1\n"));
}

#[tokio::test(crate = "seeded")]
async fn http_2_is_not_offered() {
    let pair = made();
    let (_directory, certificate) = shown(&pair);
    let both: &[&[u8]] = &[b"h2", b"http/1.1"];
    let (client, _) = shake_hands(&certificate, &[&pair], both).await.unwrap();
    assert_eq!(client.get_ref().1.alpn_protocol(), Some(&b"http/1.1"[..]));
    let refused = shake_hands(&certificate, &[&pair], &[b"h2"]).await;
    assert!(refused.is_err());
}

#[test]
fn errors_name_the_file_and_show_nothing_of_a_key() {
    let (pair, other) = (made(), made());
    let directory = tempfile::tempdir().unwrap();
    let files = files_in(directory.path());
    let refusal = |cert: Option<&str>, key: Option<&str>| -> TlsError {
        for (path, text) in [(&files.cert, cert), (&files.key, key)] {
            match text {
                Some(text) => fs::write(path, text).unwrap(),
                None => drop(fs::remove_file(path)),
            }
        }
        open(files.clone()).err().unwrap()
    };
    let secret = pair.key.lines().nth(1).unwrap();
    let torn = pair.key.replace("-----END", "----END");
    let misspelt = pair.key.replacen("-----\n", "", 1);
    let cases = [
        (None, Some(&*pair.key), "cannot read", "tls.crt"),
        (Some(&*pair.cert), None, "cannot read", "tls.key"),
        (
            Some(&pair.cert),
            Some(&*other.key),
            "does not match",
            "tls.key",
        ),
        (Some(&pair.cert), Some(&torn), "is not valid PEM", "tls.key"),
        (
            Some(&pair.cert),
            Some(&misspelt),
            "is not valid PEM",
            "tls.key",
        ),
        (
            Some(&pair.cert),
            Some(&pair.cert),
            "contains no private key",
            "tls.key",
        ),
        (
            Some(&pair.key),
            Some(&pair.key),
            "contains no certificate",
            "tls.crt",
        ),
    ];
    for (cert, key, expected, file) in cases {
        let refusal = refusal(cert, key);
        let told = format!("{refusal} {refusal:?}");
        assert!(refusal.to_string().contains(expected), "{told}");
        assert!(refusal.to_string().contains(file), "{told}");
        assert!(!told.contains(secret), "{told}");
    }
}
