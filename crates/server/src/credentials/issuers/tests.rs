use std::fs;
use std::io::Write;
use std::sync::{Arc, Mutex};

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use flate2::Compression;
use flate2::write::GzEncoder;
use hikyaku_cluster::IssuerClient;
use hikyaku_identity::KeySet;
use hikyaku_metadata::KeySource;
use hikyaku_net::HttpsProxy;
use rustls::ServerConfig;
use rustls::crypto::aws_lc_rs;
use rustls::pki_types::PrivateKeyDer;
use serde_json::json;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsAcceptor;

use super::{HttpIssuers, RESPONSE_BYTES_MAX, allowed_addresses};

/// A signing key beside an encryption key, as Keycloak publishes them.
const KEYS: &str = r#"{"keys": [
    {"kid": "encrypts", "use": "enc", "kty": "RSA", "alg": "RSA-OAEP", "n": "AQAB", "e": "AQAB"},
    {"kid": "signs", "use": "sig", "kty": "OKP", "crv": "Ed25519", "x": "11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"}
]}"#;

/// A name that only the test's proxy resolves.
const PROXIED_HOST: &str = "issuer.invalid";

/// An HTTPS server on loopback.
struct Server {
    url: String,
    ca: Arc<str>,
    /// The responses for discovery and for all other paths.
    responses: Mutex<[Vec<u8>; 2]>,
    requests: Mutex<Vec<String>>,
}

impl Server {
    async fn start() -> Arc<Self> {
        // Marked as a CA, as `openssl req -x509` does.
        let mut params =
            rcgen::CertificateParams::new(["127.0.0.1".to_owned(), PROXIED_HOST.to_owned()])
                .unwrap();
        params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
        let key = rcgen::KeyPair::generate().unwrap();
        let certificate = params.self_signed(&key).unwrap();
        let key = PrivateKeyDer::Pkcs8(key.serialize_der().into());
        let config = ServerConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth()
            .with_single_cert(vec![certificate.der().clone()], key);
        let acceptor = TlsAcceptor::from(Arc::new(config.unwrap()));
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let server = Arc::new(Self {
            url: format!("https://{}", listener.local_addr().unwrap()),
            ca: certificate.pem().into(),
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
            stream.write_all(&response).await.ok();
            stream.shutdown().await.ok();
        }
    }

    fn respond_with(&self, discovery: String, keys: impl Into<Vec<u8>>) {
        *self.responses.lock().unwrap() = [discovery.into(), keys.into()];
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
        proxy: HttpsProxy::new("", ""),
        public_ca: None,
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
            discovery(url, &format!("{}?private", url.replace("https", "http"))),
            "must use https",
        ),
        (discovery(url, &url.replace("//", "//user@")), "user name"),
    ];
    let bad_keys = [
        (String::new(), "GET https://"),
        (ok(""), "cannot use"),
        (ok("{}"), "cannot use"),
        (
            ok(&KEYS.replace("11qYAY", "%")),
            r#"key "signs" is corrupted"#,
        ),
        (
            ok(KEYS).replace("content-type", "content-encoding: gzip\r\nx"),
            "not valid gzip",
        ),
        (ok(&" ".repeat(RESPONSE_BYTES_MAX + 1)), "exceeds"),
        (
            "HTTP/1.1 302 Found\r\nlocation: /login?private\r\n\r\n".to_owned(),
            r#"redirect to "/login""#,
        ),
        (ok(KEYS).replace("200 OK", "503 Busy"), "HTTP 503"),
    ];
    let bad_discovery = bad_discovery.map(|(document, cause)| (document, ok(KEYS), cause));
    let bad_keys =
        bad_keys.map(|(keys, cause)| (discovery(url, &format!("{url}/keys?private")), keys, cause));
    for (document, keys, cause) in bad_discovery.into_iter().chain(bad_keys) {
        server.respond_with(document, keys);
        let error = outside_kubernetes().fetch(url, &source).await.unwrap_err();
        assert!(
            error.contains(cause) && !error.contains("private"),
            "{cause}: {error}"
        );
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
        ..outside_kubernetes()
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

#[tokio::test(crate = "seeded")]
async fn keys_come_from_the_issuers_url_if_the_api_server_lacks_that_of_pods() {
    let (server, public) = (Server::start().await, Server::start().await);
    let mount = tempfile::tempdir().unwrap();
    fs::write(mount.path().join("ca.crt"), &*server.ca).unwrap();
    let parts = [
        json!({"alg": "EdDSA", "kid": "signs"}),
        json!({"iss": "i", "sub": "s", "aud": "a", "exp": 1}),
    ];
    let [header, claims] = parts.map(|part| URL_SAFE_NO_PAD.encode(part.to_string()));
    fs::write(mount.path().join("token"), format!("{header}.{claims}.AA")).unwrap();
    let issuers = HttpIssuers {
        api_server: Some(server.url.clone()),
        service_account: mount.path().to_owned(),
        public_ca: Some(Arc::clone(&public.ca)),
        ..outside_kubernetes()
    };
    let fetch = async || issuers.fetch(&public.url, &KeySource::Kubernetes).await;
    let document = discovery(&public.url, &public.url);

    server.respond_with(document.clone(), ok(KEYS));
    assert!(fetch().await.unwrap().contains("signs"));
    assert!(public.requests.lock().unwrap().is_empty());

    server.respond_with(document.clone(), ok(&KEYS.replace("signs", "other")));
    let error = fetch().await.unwrap_err();
    assert!(
        error.contains("EKS") && error.contains("networkPolicy.issuers"),
        "{error}"
    );
    public.respond_with(document, ok(KEYS));
    assert!(fetch().await.unwrap().contains("signs"));
    assert!(!(public.request(0) + &public.request(1)).contains("Bearer"));
}

#[tokio::test(crate = "seeded")]
async fn a_compressed_response_is_read_up_to_the_limit() {
    let server = Server::start().await;
    let source = KeySource::JwksUrl {
        url: server.url.clone(),
        ca: Some(Arc::clone(&server.ca)),
    };
    for (padding, expected) in [(0, "signs"), (RESPONSE_BYTES_MAX, "exceeds")] {
        let head = b"HTTP/1.1 200 OK\r\ncontent-encoding: gzip\r\n\r\n".to_vec();
        let mut response = GzEncoder::new(head, Compression::fast());
        response
            .write_all((" ".repeat(padding) + KEYS).as_bytes())
            .unwrap();
        server.respond_with(String::new(), response.finish().unwrap());
        let (Ok(text) | Err(text)) = outside_kubernetes().fetch(&server.url, &source).await;
        assert!(text.contains(expected), "{text}");
    }
}

#[tokio::test(crate = "seeded")]
async fn a_proxy_is_used_except_for_loopback() {
    let (server, listener) = (
        Server::start().await,
        TcpListener::bind("127.0.0.1:0").await.unwrap(),
    );
    server.respond_with(String::new(), ok(KEYS));
    let proxy = HttpsProxy::new(
        &format!("http://user:secret@{}", listener.local_addr().unwrap()),
        "",
    );
    let issuers = HttpIssuers {
        proxy,
        ..outside_kubernetes()
    };
    let fetch = async |url: String| {
        let source = KeySource::JwksUrl {
            url,
            ca: Some(Arc::clone(&server.ca)),
        };
        issuers.fetch("", &source).await
    };
    let tunnel = async |status: &str| {
        let (mut client, mut head) = (
            BufReader::new(listener.accept().await.unwrap().0),
            String::new(),
        );
        while client.read_line(&mut head).await.unwrap() > 2 {}
        client
            .write_all(format!("HTTP/1.1 {status}\r\n\r\n").as_bytes())
            .await
            .unwrap();
        let mut upstream = TcpStream::connect(&server.url["https://".len()..])
            .await
            .unwrap();
        tokio::io::copy_bidirectional(&mut client, &mut upstream)
            .await
            .ok();
        head
    };
    let proxied = format!("https://{PROXIED_HOST}/keys");

    let (keys, head) = tokio::join!(fetch(proxied.clone()), tunnel("200 OK"));
    assert!(keys.unwrap().contains("signs"));
    assert!(
        head.starts_with("CONNECT issuer.invalid:443 ") && head.contains("Basic dXNlcjpzZWNyZXQ="),
        "{head}"
    );

    let error = tokio::join!(fetch(proxied), tunnel("407 Proxy Authentication Required"))
        .0
        .unwrap_err();
    assert!(
        error.contains("proxy http://127.0.0.1") && !error.contains("secret"),
        "{error}"
    );

    drop(listener);
    assert!(fetch(server.url.clone()).await.unwrap().contains("signs"));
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
