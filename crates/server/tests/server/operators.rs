//! The operators' port: its own certificate, and metrics with a token that allows nothing else.

use crate::harness::{Client, Node, Pair, WAIT, free_address};
use std::fs;
use std::net::SocketAddr;
use tempfile::TempDir;

const OPERATORS: &str = "cGxhbnRlZC10b2tlbi1vZi10aGUtb3BlcmF0b3I";
const READERS: &str = "cGxhbnRlZC10b2tlbi1vZi10aGUtcmVhZGVycy4";

struct Port {
    node: Node,
    clients: Pair,
    operators: Pair,
    address: SocketAddr,
    _files: TempDir,
}

impl Port {
    async fn open() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let (clients, operators) = (Pair::new(), Pair::new());
        let address = free_address();
        let file = |name: &str, text: &str| {
            let path = folder.path().join(name);
            fs::write(&path, text).unwrap();
            path.display().to_string()
        };
        let more = [
            ("auth.accept_any_credentials", "true".to_owned()),
            ("admin.listen", address.to_string()),
            ("admin.token_file", file("operators", OPERATORS)),
            ("admin.metrics_token_file", file("readers", READERS)),
            ("admin.cert_file", file("cert", &operators.cert)),
            ("admin.key_file", file("key", &operators.key)),
        ];
        let more: Vec<_> = more.iter().map(|(name, text)| (*name, &**text)).collect();
        let node = Node::start(&clients, &more).await;
        node.client(&[&clients]).await;
        Self {
            node,
            clients,
            operators,
            address,
            _files: folder,
        }
    }

    async fn ask(&self, method: &str, path: &str, token: &str) -> (u16, String) {
        let mut client = Client::connect(self.address, &[&self.operators])
            .await
            .unwrap();
        let request = http::Request::builder().method(method).uri(path);
        let request = request.header("Host", "localhost");
        let request = request.header("Authorization", format!("Bearer {token}"));
        client.ask(request.body(String::new()).unwrap()).await
    }
}

#[tokio::test(crate = "seeded", flavor = "multi_thread")]
async fn every_queue_has_metrics_without_being_configured() {
    let port = Port::open().await;
    let mut client = port.node.client(&[&port.clients]).await;
    for (action, members) in [
        ("CreateQueue", r#"{"QueueName":"orders"}"#),
        ("CreateQueue", r#"{"QueueName":"letters"}"#),
        (
            "SendMessage",
            r#"{"QueueUrl":"orders","MessageBody":"abc"}"#,
        ),
    ] {
        let request = http::Request::post("/")
            .header("Host", "localhost")
            .header("X-Amz-Target", format!("AmazonSQS.{action}"));
        let answer = client.ask(request.body(members.to_owned()).unwrap()).await;
        assert_eq!(answer.0, 200, "{answer:?}");
    }
    let (status, page) = port.ask("GET", "/metrics/queues", READERS).await;
    assert_eq!(status, 200);
    for line in [
        "hikyaku_queue_messages_visible{tenant=\"000000000000\",queue=\"orders\"} 1",
        "hikyaku_queue_messages_visible{tenant=\"000000000000\",queue=\"letters\"} 0",
        "hikyaku_queue_stored_bytes{tenant=\"000000000000\",queue=\"orders\"} 3",
    ] {
        assert!(page.lines().any(|found| found == line), "{line}: {page}");
    }
    let of_prefix = port.ask("GET", "/metrics/queues?prefix=let", READERS).await;
    assert!(!of_prefix.1.contains("orders") && of_prefix.1.contains("letters"));
    let (_, page) = port.ask("GET", "/metrics/tenants", OPERATORS).await;
    let line = "hikyaku_tenant_messages_visible{tenant=\"000000000000\"} 1";
    assert!(page.lines().any(|found| found == line), "{page}");
    let line = "hikyaku_tenant_info{tenant=\"000000000000\",name=\"default\"} 1";
    assert!(page.lines().any(|found| found == line), "{page}");
    let line = "hikyaku_queue_messages_sent_total{tenant=\"000000000000\",queue=\"orders\"} 1";
    let counted = WAIT.until(line, async || {
        let (_, page) = port.ask("GET", "/metrics/queues", READERS).await;
        Ok(page.lines().any(|found| found == line))
    });
    counted.await.unwrap();
    let (_, public) = client.get("/metrics").await;
    assert!(!public.contains("orders") && !public.contains("tenant_info"));
    port.node.stop().await;
}

#[tokio::test(crate = "seeded", flavor = "multi_thread")]
async fn held_and_paused_messages_are_not_receivable() {
    let port = Port::open().await;
    let mut admin = Client::connect(port.address, &[&port.operators])
        .await
        .unwrap();
    let mut run = async |action: &str, input: &str| {
        let request = http::Request::post(format!("/console/api/sqs/default/{action}"))
            .header("Host", "localhost")
            .header("Content-Type", "application/json")
            .header("Authorization", format!("Bearer {OPERATORS}"));
        let response = admin.ask(request.body(input.to_owned()).unwrap()).await;
        assert_eq!(response.0, 200, "{response:?}");
    };
    let assert_shown = async |path: &str, text: &str| {
        let (_, page) = port.ask("GET", path, OPERATORS).await;
        assert!(page.contains(text), "{text}: {page}");
    };
    let queue = r#"{"QueueName":"jobs","Attributes":{"Hikyaku.MaxInFlight":"2"}}"#;
    run("CreateQueue", queue).await;
    for _ in 0..5 {
        run("SendMessage", r#"{"QueueUrl":"jobs","MessageBody":"a"}"#).await;
    }
    let series = r#"hikyaku_queue_messages_held{tenant="000000000000",queue="jobs"} 3"#;
    assert_shown("/metrics/queues", series).await;
    assert_shown("/v1/queues", r#""held":3,"#).await;
    assert_shown("/v1/queues", r#""receivable":2,"#).await;
    run("PauseQueue", r#"{"QueueUrl":"jobs"}"#).await;
    assert_shown("/v1/queues", r#""receivable":0,"#).await;
    port.node.stop().await;
}

#[tokio::test(crate = "seeded", flavor = "multi_thread")]
async fn the_token_for_metrics_allows_nothing_else() {
    let port = Port::open().await;
    for (method, path, token, status) in [
        ("GET", "/metrics/queues", "", 401),
        ("GET", "/metrics/queues", &READERS[1..], 401),
        ("HEAD", "/metrics/queues", READERS, 200),
        ("POST", "/metrics/queues", READERS, 405),
        ("GET", "/metrics/queues?top=x", READERS, 400),
        ("GET", "/metrics/secrets", READERS, 404),
    ] {
        assert_eq!(port.ask(method, path, token).await.0, status, "{path}");
    }
    let mut client = Client::connect(port.address, &[&port.operators])
        .await
        .unwrap();
    let request = http::Request::post("/hikyaku.admin.v1.Admin/Survey")
        .header("Host", "localhost")
        .header("Content-Type", "application/grpc")
        .header("Authorization", format!("Bearer {READERS}"));
    let refused = client.headers(request.body(String::new()).unwrap()).await;
    assert_eq!(refused["grpc-status"], "16", "{refused:?}");
    port.node.stop().await;
}

#[tokio::test(crate = "seeded", flavor = "multi_thread")]
async fn idle_connections_without_a_token_do_not_block_the_port() {
    let port = Port::open().await;
    let trusted = [&port.operators];
    let connect = || async {
        let connecting = Client::connect(port.address, &trusted);
        let connected = tokio::time::timeout(std::time::Duration::from_secs(20), connecting).await;
        connected.expect("the port accepts connections").unwrap()
    };
    let request = || {
        let request = http::Request::get("/metrics/queues").header("Host", "localhost");
        let request = request.header("Authorization", format!("Bearer {OPERATORS}"));
        request.body(String::new()).unwrap()
    };
    let mut earlier = connect().await;
    assert_eq!(earlier.ask(request()).await.0, 200);
    let mut idle = Vec::new();
    for _ in 0..100 {
        let without_handshake = tokio::net::TcpStream::connect(port.address).await.unwrap();
        idle.push((without_handshake, connect().await));
    }
    assert_eq!(connect().await.ask(request()).await.0, 200);
    assert_eq!(earlier.ask(request()).await.0, 200, "it was not evicted");
    drop(idle);
    port.node.stop().await;
}
