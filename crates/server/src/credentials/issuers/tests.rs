use std::fs;
use std::sync::{Arc, Mutex};

use hikyaku_cluster::IssuerClient;
use hikyaku_identity::KeySet;
use hikyaku_metadata::KeySource;
use rustls::ServerConfig;
use rustls::crypto::ring;
use rustls::pki_types::PrivateKeyDer;
use serde_json::json;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;

use super::{HttpIssuers, RESPONSE_BYTES_MAX, allowed_addresses};

/// A signing key beside an encryption key, as Keycloak publishes them.
const KEYS: &str = r#"{"keys": [
    {"kid": "encrypts", "use": "enc", "kty": "RSA", "alg": "RSA-OAEP", "n": "AQAB", "e": "AQAB"},
    {"kid": "signs", "use": "sig", "kty": "OKP", "crv": "Ed25519", "x": "11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"}
]}"#;

/// An HTTPS server on loopback.
struct Server {
    url: String,
    ca: Arc<str>,
    /// The responses for discovery and for all other paths.
    responses: Mutex<[String; 2]>,
    requests: Mutex<Vec<String>>,
}

impl Server {
    async fn start() -> Arc<Self> {
        let certified = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
        let key = PrivateKeyDer::Pkcs8(certified.signing_key.serialize_der().into());
        let config = ServerConfig::builder_with_provider(Arc::new(ring::default_provider()))
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth()
            .with_single_cert(vec![certified.cert.der().clone()], key);
        let acceptor = TlsAcceptor::from(Arc::new(config.unwrap()));
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let server = Arc::new(Self {
            url: format!("https://{}", listener.local_addr().unwrap()),
            ca: certified.cert.pem().into(),
            responses: Mutex::default(),
            requests: Mutex::default(),
        });
        tokio::spawn(Arc::clone(&server).serve(listener, acceptor));
        server
    }

    async fn serve(self: Arc<Self>, listener: TcpListener, acceptor: TlsAcceptor) {
        while let Ok((stream, _)) = listener.accept().await {
            let Ok(stream) = acceptor.accept(stream).await else {
                continue;
            };
            let (mut stream, mut head) = (BufReader::new(stream), String::new());
            while stream.read_line(&mut head).await.unwrap() > 2 {}
            let response =
                self.responses.lock().unwrap()[usize::from(!head.contains("well-known"))].clone();
            self.requests.lock().unwrap().push(head);
            stream.write_all(response.as_bytes()).await.ok();
            stream.shutdown().await.ok();
        }
    }

    fn respond_with(&self, discovery: String, keys: String) {
        *self.responses.lock().unwrap() = [discovery, keys];
        self.requests.lock().unwrap().clear();
    }

    fn request(&self, index: usize) -> String {
        self.requests.lock().unwrap()[index].clone()
    }
}

fn ok(body: &str) -> String {
    format!("HTTP/1.1 200 OK\r\ncontent-type: application/jwk-set+json\r\n\r\n{body}")
}

fn discovery(issuer: &str, jwks_uri: &str) -> String {
    ok(&json!({"issuer": issuer, "jwks_uri": jwks_uri}).to_string())
}

fn outside_kubernetes() -> HttpIssuers {
    HttpIssuers {
        api_server: None,
        service_account: Default::default(),
    }
}

#[tokio::test(crate = "seeded")]
async fn discovers_the_signing_keys_below_any_path() {
    let server = Server::start().await;
    let source = KeySource::Discovery {
        ca: Some(Arc::clone(&server.ca)),
    };
    for (path, prefix) in [
        ("", ""),
        ("/", ""),
        ("/id/A1", "/id/A1"),
        ("/tenant/cluster/", "/tenant/cluster"),
    ] {
        let issuer = format!("{}{path}", server.url);
        let document = discovery(&issuer, &format!("{}/keys?app=1", server.url));
        server.respond_with(document, ok(&format!("\u{feff}{KEYS}")));
        let keys = outside_kubernetes().fetch(&issuer, &source).await.unwrap();
        assert!(
            KeySet::parse(keys.as_bytes())
                .unwrap()
                .key_ids()
                .eq(["signs"])
        );
        assert!(
            server
                .request(0)
                .starts_with(&format!("GET {prefix}/.well-known/openid-configuration "))
        );
        assert!(server.request(1).starts_with("GET /keys?app=1 "));
    }
    server.respond_with(discovery(&server.url, &server.url), ok(r#"{"keys": []}"#));
    let keys = outside_kubernetes().fetch(&server.url, &source).await;
    assert_eq!(keys.unwrap(), "");
}

#[tokio::test(crate = "seeded")]
async fn a_failure_names_its_cause() {
    let server = Server::start().await;
    let url = server.url.as_str();
    let source = KeySource::Discovery {
        ca: Some(Arc::clone(&server.ca)),
    };
    let bad_discovery = [
        (ok("<html>"), "is not JSON"),
        (ok("[]"), "has no issuer"),
        (discovery(&format!("{url}/"), url), "must match exactly"),
        (
            discovery(url, &url.replace("https", "http")),
            "must use https",
        ),
        (discovery(url, &url.replace("//", "//user@")), "user name"),
    ];
    let bad_keys = [
        (String::new(), "GET https://"),
        (ok(""), "cannot use"),
        (ok("{}"), "cannot use"),
        (ok(&" ".repeat(RESPONSE_BYTES_MAX + 1)), "exceeds"),
        (
            "HTTP/1.1 302 Found\r\nlocation: /login\r\n\r\n".to_owned(),
            r#"redirect to "/login""#,
        ),
        (ok(KEYS).replace("200 OK", "503 Busy"), "HTTP 503"),
    ];
    let bad_discovery = bad_discovery.map(|(document, cause)| (document, ok(KEYS), cause));
    let bad_keys = bad_keys.map(|(keys, cause)| (discovery(url, url), keys, cause));
    for (document, keys, cause) in bad_discovery.into_iter().chain(bad_keys) {
        server.respond_with(document, keys);
        let error = outside_kubernetes().fetch(url, &source).await.unwrap_err();
        assert!(error.contains(cause), "{cause}: {error}");
    }
    for (source, cause) in [
        (
            KeySource::Discovery { ca: None },
            "invalid peer certificate",
        ),
        (
            KeySource::Discovery {
                ca: Some("text".into()),
            },
            "no valid certificate",
        ),
        (KeySource::Kubernetes, "does not run in Kubernetes"),
    ] {
        let error = outside_kubernetes().fetch(url, &source).await.unwrap_err();
        assert!(error.contains(cause), "{cause}: {error}");
    }
}

#[tokio::test(crate = "seeded")]
async fn only_the_api_server_gets_the_current_service_account_token() {
    let (server, public) = (Server::start().await, Server::start().await);
    let mount = tempfile::tempdir().unwrap();
    fs::write(mount.path().join("ca.crt"), &*server.ca).unwrap();
    let issuers = HttpIssuers {
        api_server: Some(server.url.clone()),
        service_account: mount.path().to_owned(),
    };
    for token in ["first", "rotated"] {
        fs::write(mount.path().join("token"), format!("{token}\n")).unwrap();
        server.respond_with(discovery(&public.url, &public.url), ok(KEYS));
        issuers
            .fetch(&public.url, &KeySource::Kubernetes)
            .await
            .unwrap();
        let request = server.request(1);
        assert!(request.starts_with("GET /openid/v1/jwks "), "{request}");
        assert!(
            request.contains(&format!("Bearer {token}\r\n")),
            "{request}"
        );
    }
    assert_eq!(issuers.kubernetes_issuer_url().await.unwrap(), public.url);

    public.respond_with(String::new(), ok(KEYS));
    let source = KeySource::JwksUrl {
        url: public.url.clone(),
        ca: Some(Arc::clone(&public.ca)),
    };
    issuers.fetch(&public.url, &source).await.unwrap();
    assert!(!public.request(0).contains("Bearer"));
}

#[test]
fn plain_http_stays_on_loopback_and_nothing_is_link_local() {
    for (address, http_and_https) in [
        ("127.0.0.1:1", [true, true]),
        ("[::1]:1", [true, true]),
        ("10.0.0.1:1", [false, true]),
        ("169.254.0.1:1", [false, false]),
        ("[::ffff:169.254.0.1]:1", [false, false]),
        ("[fe80::1]:1", [false, false]),
    ] {
        let is_allowed = |is_tls| allowed_addresses(vec![address.parse().unwrap()], is_tls).is_ok();
        assert_eq!([false, true].map(is_allowed), http_and_https, "{address}");
    }
}
