//! Tests of the client against loopback servers.

use std::sync::Arc;

use bytes::Bytes;
use hikyaku_net::Stream;
use rustls::pki_types::PrivateKeyDer;
use rustls::{RootCertStore, ServerConfig};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;

use super::{
    Claim, Class, Client, Endpoint, HttpConnection, Pool, PostError, TenantId, WebhookConfig,
    connector,
};

const OK: &str = "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok";
const BODY: &str = "body";

/// A server that a test drives step by step.
struct Server {
    listener: TcpListener,
    tls: Option<TlsAcceptor>,
}

struct Accepted(BufReader<Box<dyn Stream>>);

impl Server {
    async fn plain() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let tls = None;
        Self { listener, tls }
    }

    /// A server with a certificate for `name`, which `client` trusts.
    async fn encrypted(name: &str, client: &Client) -> Self {
        let issued = rcgen::generate_simple_self_signed([name.to_owned()]).unwrap();
        let mut roots = RootCertStore::empty();
        roots.add(issued.cert.der().clone()).unwrap();
        assert!(client.tls.set(connector(roots)).is_ok());
        let key = PrivateKeyDer::try_from(issued.signing_key.serialize_der()).unwrap();
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let config = ServerConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth()
            .with_single_cert(vec![issued.cert.der().clone()], key);
        Self {
            tls: Some(Arc::new(config.unwrap()).into()),
            ..Self::plain().await
        }
    }

    fn endpoint(&self, before_port: &str) -> Endpoint {
        let port = self.listener.local_addr().unwrap().port();
        Endpoint::parse(&format!("{before_port}:{port}/hook?a=b")).unwrap()
    }

    async fn accept(&self) -> Accepted {
        let (stream, _) = self.listener.accept().await.unwrap();
        let stream: Box<dyn Stream> = match &self.tls {
            Some(tls) => Box::new(tls.accept(stream).await.unwrap()),
            None => Box::new(stream),
        };
        Accepted(BufReader::new(stream))
    }
}

impl Accepted {
    /// Reads a request, writes `response`, and returns the head of the request.
    async fn respond(&mut self, response: &str) -> String {
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            assert_ne!(self.0.read_line(&mut head).await.unwrap(), 0);
        }
        let mut body = [0; BODY.len()];
        self.0.read_exact(&mut body).await.unwrap();
        assert_eq!(body, BODY.as_bytes());
        self.0.write_all(response.as_bytes()).await.unwrap();
        self.0.flush().await.unwrap();
        head
    }
}

fn loopback_client() -> Client {
    Client::new(
        vec!["127.0.0.0/8".parse().unwrap()],
        WebhookConfig::default(),
    )
}

fn claim(tenant: TenantId, endpoint: &Endpoint) -> Claim {
    Claim {
        tenant,
        weight: 1,
        origin: endpoint.origin.clone(),
        class: Class::First,
    }
}

async fn post(client: &Client, endpoint: &Endpoint) -> Result<(), PostError> {
    let claim = claim(TenantId::DEFAULT, endpoint);
    let posted = client.post(&claim, endpoint, &[], Bytes::from(BODY));
    posted.await.map(drop)
}

fn unauthorized(challenge: &str) -> String {
    format!("HTTP/1.1 401 No\r\nWWW-Authenticate: {challenge}\r\nContent-Length: 0\r\n\r\n")
}

#[tokio::test(crate = "seeded")]
async fn a_connection_is_reused_and_a_stale_one_is_replaced() {
    let (client, server) = (loopback_client(), Server::plain().await);
    let endpoint = server.endpoint("http://localhost");
    let serve = async {
        let mut first = server.accept().await;
        first.respond(OK).await;
        first.respond(OK).await;
        drop(first);
        let mut second = server.accept().await;
        second.respond(OK).await;
        // This one is closed only after the next request was written.
        second.respond("").await;
        drop(second);
        server.accept().await.respond(OK).await
    };
    let send = async {
        for _ in 0..4 {
            post(&client, &endpoint).await.unwrap();
        }
    };
    let (head, ()) = tokio::join!(serve, send);
    assert!(head.starts_with("POST /hook?a=b HTTP/1.1\r\n"), "{head}");
}

#[tokio::test(crate = "seeded")]
async fn loopback_is_rejected_by_address_and_by_name_unless_allowed() {
    let (client, server) = (
        Client::new(Vec::new(), WebhookConfig::default()),
        Server::plain().await,
    );
    for host in ["http://127.0.0.1", "http://localhost"] {
        let endpoint = server.endpoint(host);
        assert!(client.is_internal(&endpoint, TenantId::DEFAULT, 1).await);
        let error = post(&client, &endpoint).await.unwrap_err();
        assert!(!error.is_retryable && error.reason.contains("internal"));
    }
    let endpoint = server.endpoint("http://127.0.0.1");
    assert!(
        !loopback_client()
            .is_internal(&endpoint, TenantId::DEFAULT, 1)
            .await
    );
    assert!(server.listener.into_std().unwrap().accept().is_err());
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn silence_is_retryable() {
    let server = Server::plain().await;
    let posted = post(&loopback_client(), &server.endpoint("http://127.0.0.1")).await;
    let error = posted.unwrap_err();
    assert!(error.is_retryable);
    assert_eq!(error.reason, "no response in 15 s");
}

#[tokio::test(crate = "seeded")]
async fn the_status_decides_even_if_the_body_never_ends() {
    let (client, server) = (loopback_client(), Server::plain().await);
    let endpoint = server.endpoint("http://127.0.0.1");
    let serve = async {
        let mut accepted = server.accept().await;
        accepted.respond("HTTP/1.1 200 OK\r\n\r\nmore").await;
        accepted
    };
    let (_still_open, posted) = tokio::join!(serve, post(&client, &endpoint));
    posted.unwrap();
    assert!(client.pool.take(&endpoint.origin).is_none());
}

#[tokio::test(crate = "seeded")]
async fn credentials_follow_a_challenge_over_tls() {
    let client = loopback_client();
    let server = Server::encrypted("127.0.0.1", &client).await;
    let endpoint = server.endpoint("https://user:p%40ss@127.0.0.1");
    let serve = async {
        let mut accepted = server.accept().await;
        let mut heads = Vec::new();
        let basic = unauthorized("Basic realm=r");
        let both = unauthorized("Basic realm=r, Digest realm=r, nonce=n, qop=auth, opaque=o");
        for response in [&basic, OK, &both, OK, &basic, &basic] {
            heads.push(accepted.respond(response).await);
        }
        heads
    };
    let send = async {
        post(&client, &endpoint).await.unwrap();
        post(&client, &endpoint).await.unwrap();
        post(&client, &endpoint).await.unwrap_err()
    };
    let (heads, error) = tokio::join!(serve, send);
    assert!(!heads[0].contains("authorization"));
    assert!(heads[1].contains("authorization: Basic dXNlcjpwQHNz\r\n"));
    let digest = r#"Digest username="user", realm="r", nonce="n", uri="/hook?a=b""#;
    assert!(heads[3].contains(digest) && heads[3].contains(r#"opaque="o""#));
    assert!(!error.is_retryable);
    assert_eq!(error.reason, "HTTP status 401");
}

#[tokio::test(crate = "seeded")]
async fn a_certificate_for_another_name_is_rejected() {
    let client = loopback_client();
    let server = Server::encrypted("other.test", &client).await;
    let endpoint = server.endpoint("https://127.0.0.1");
    let serve = async {
        let (stream, _) = server.listener.accept().await.unwrap();
        server.tls.as_ref().unwrap().accept(stream).await.is_ok()
    };
    let (is_established, posted) = tokio::join!(serve, post(&client, &endpoint));
    assert!(!is_established);
    assert!(posted.unwrap_err().reason.starts_with("TLS handshake"));
}

#[tokio::test(crate = "seeded")]
async fn a_full_pool_closes_a_connection_of_the_tenant_that_has_most() {
    let endpoint = |url| Endpoint::parse(url).unwrap();
    let quiet = claim(TenantId::DEFAULT, &endpoint("http://quiet.test"));
    let busy = claim(TenantId::from_random(1), &endpoint("http://busy.test"));
    let pool = Pool::new(3);
    for claim in [&quiet, &busy, &busy, &busy, &busy] {
        let (stream, _server) = tokio::io::duplex(1);
        pool.put(claim, HttpConnection::open(Box::new(stream)).await.unwrap());
    }
    let kept = [quiet, busy].map(|claim| std::iter::from_fn(|| pool.take(&claim.origin)).count());
    assert_eq!(kept, [1, 2]);
}
