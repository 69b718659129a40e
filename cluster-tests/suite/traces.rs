//! Traces of requests and deliveries, as a collector gets them.

mod deliveries;

use std::collections::BTreeSet;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Arc, Mutex};

use anyhow::{Context, ensure};
use hikyaku_cluster_tests::process::Server;
use hikyaku_test_support::wait::{Wait, retry};
use opentelemetry_proto::tonic::collector::trace::v1::trace_service_server::{
    TraceService, TraceServiceServer,
};
use opentelemetry_proto::tonic::collector::trace::v1::{
    ExportTraceServiceRequest, ExportTraceServiceResponse,
};
use opentelemetry_proto::tonic::common::v1::KeyValue;
use opentelemetry_proto::tonic::common::v1::any_value::Value;
use opentelemetry_proto::tonic::trace::v1::Span;
use serde_json::json;
use tokio::net::{TcpListener, TcpSocket};
use tokio::task::JoinSet;
use tonic::transport::server::TcpIncoming;
use tonic::{Request, Response, Status};

/// The client's trace and its span.
const TRACE: &str = "4bf92f3577b34da6a3ce929d0e0e4736";
const CLIENT: u64 = 0x00f0_67aa_0ba9_02b7;

const WAIT: Wait = Wait::for_secs(60).every_ms(50);

/// A span, and the process that sent it.
#[derive(Clone, Debug)]
struct Exported {
    resource: Vec<KeyValue>,
    span: Span,
}

impl Exported {
    fn attribute(&self, name: &str) -> Option<String> {
        text(&self.span.attributes, name)
    }

    #[track_caller]
    fn assert_attributes(&self, expected: &[(&str, &str)]) {
        for (name, value) in expected {
            assert_eq!(self.attribute(name).as_deref(), Some(*value), "{name}");
        }
    }
}

/// The value of an attribute as text.
fn text(attributes: &[KeyValue], name: &str) -> Option<String> {
    let attribute = attributes.iter().find(|it| it.key == name)?;
    match attribute.value.as_ref()?.value.as_ref()? {
        Value::StringValue(text) => Some(text.clone()),
        Value::IntValue(number) => Some(number.to_string()),
        Value::BoolValue(flag) => Some(flag.to_string()),
        _ => None,
    }
}

fn hex(id: &[u8]) -> String {
    id.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// A collector that keeps what it gets.
#[derive(Clone, Default)]
struct Collector(Arc<Mutex<Vec<Exported>>>);

#[tonic::async_trait]
impl TraceService for Collector {
    async fn export(
        &self,
        request: Request<ExportTraceServiceRequest>,
    ) -> Result<Response<ExportTraceServiceResponse>, Status> {
        let mut kept = self.0.lock().expect("no panic under this lock");
        for of_process in request.into_inner().resource_spans {
            let resource = of_process.resource.unwrap_or_default().attributes;
            let spans = of_process.scope_spans.into_iter().flat_map(|it| it.spans);
            kept.extend(spans.map(|span| Exported {
                resource: resource.clone(),
                span,
            }));
        }
        Ok(Response::new(ExportTraceServiceResponse::default()))
    }
}

impl Collector {
    /// Serves until `tasks` is dropped; where.
    async fn listen(&self, tasks: &mut JoinSet<()>) -> anyhow::Result<SocketAddr> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let address = listener.local_addr()?;
        let service = TraceServiceServer::new(self.clone());
        tasks.spawn(async move {
            let server = tonic::transport::Server::builder().add_service(service);
            let served = server.serve_with_incoming(TcpIncoming::from(listener));
            served.await.expect("a listener on loopback serves");
        });
        Ok(address)
    }

    /// Waits for a span of this name with this parent, from a process that took the request to its end.
    async fn child_of(&self, parent: &[u8], name: &str) -> anyhow::Result<Exported> {
        WAIT.poll(async || {
            let kept = self.0.lock().expect("no panic under this lock").clone();
            let mut children = kept.iter().filter(|it| it.span.parent_span_id == parent);
            let is_done = |it: &&Exported| it.span.status.as_ref().is_none_or(|it| it.code != 2);
            let found = children.find(|child| child.span.name == name && is_done(child));
            let missing = || retry(format_args!("no {name} in {parent:?}: {kept:?}"));
            found.cloned().ok_or_else(missing)
        })
        .await
    }
}

#[tokio::test(crate = "seeded")]
async fn a_request_is_one_trace_from_its_client_to_the_leader() -> anyhow::Result<()> {
    let collector = Collector::default();
    let mut tasks = JoinSet::new();
    let endpoint = format!("http://{}", collector.listen(&mut tasks).await?);
    let traced = ["--traces-endpoint", &endpoint, "--traces-sample-ratio", "0"];
    let mut servers = Server::cluster(3)?;
    servers.iter_mut().for_each(|server| server.argue(&traced));
    Server::restart_all(&mut servers).await?;
    let mut router = Server::routing(&servers)?;
    router.argue(&traced);
    router.restart().await?;

    let mut client = router.connect().await?;
    let url = client.create_queue("orders", &[]).await?;
    let traceparent = format!("00-{TRACE}-{CLIENT:016x}-01");
    client.trace(Some(&traceparent));
    let body = json!({ "QueueUrl": url, "MessageBody": "a secret" });
    client.call("SendMessage", &body).await?;
    client.trace(None);
    client.call("SendMessage", &body).await?;

    let request = collector
        .child_of(&CLIENT.to_be_bytes(), "SendMessage")
        .await?;
    let attempt = collector.child_of(&request.span.span_id, "call leader");
    let attempt = attempt.await?;
    let answer = collector.child_of(&attempt.span.span_id, "answer as leader");
    let answer = answer.await?;
    request.assert_attributes(&[
        ("messaging.system", "aws_sqs"),
        ("messaging.destination.name", "orders"),
        ("messaging.operation.name", "SendMessage"),
        ("http.response.status_code", "200"),
        ("hikyaku.tenant", "000000000000"),
    ]);
    let node = text(&answer.resource, "service.instance.id").context("a process has an id")?;
    assert_eq!(attempt.attribute("hikyaku.node"), Some(node));
    assert_eq!(request.resource, attempt.resource);
    assert_ne!(request.resource, answer.resource);
    assert_eq!(
        text(&answer.resource, "service.name").as_deref(),
        Some("hikyaku")
    );

    let kept = collector.0.lock().unwrap().clone();
    let traces: BTreeSet<String> = kept.iter().map(|it| hex(&it.span.trace_id)).collect();
    assert_eq!(traces, BTreeSet::from([TRACE.to_owned()]), "{kept:?}");
    assert!(!format!("{kept:?}").contains("a secret"));
    Ok(())
}

#[tokio::test(crate = "seeded")]
async fn a_poll_that_finds_nothing_is_traced() -> anyhow::Result<()> {
    let collector = Collector::default();
    let mut tasks = JoinSet::new();
    let endpoint = format!("http://{}", collector.listen(&mut tasks).await?);
    let mut server = Server::start_with(&["--traces-endpoint", &endpoint]).await?;
    let mut client = server.connect().await?;
    let url = client.create_queue("orders", &[]).await?;
    client.trace(Some(&format!("00-{TRACE}-{CLIENT:016x}-01")));
    let poll = json!({ "QueueUrl": url, "WaitTimeSeconds": 1 });
    client.call("ReceiveMessage", &poll).await?;
    // An orderly stop sends what is left.
    ensure!(server.terminate().await?.success());
    let poll = collector
        .child_of(&CLIENT.to_be_bytes(), "ReceiveMessage")
        .await?;
    let count = poll.attribute("messaging.batch.message_count");
    assert_eq!(count.as_deref(), Some("0"));
    let took_ns = poll.span.end_time_unix_nano - poll.span.start_time_unix_nano;
    assert!(took_ns >= 1_000_000_000, "{took_ns}");
    Ok(())
}

#[tokio::test(crate = "seeded")]
async fn requests_go_on_without_their_collector() -> anyhow::Result<()> {
    // Bound and not listening: connections are refused.
    let held = TcpSocket::new_v4()?;
    held.bind((Ipv4Addr::LOCALHOST, 0).into())?;
    let endpoint = format!("http://{}", held.local_addr()?);
    let mut server = Server::start_with(&["--traces-endpoint", &endpoint]).await?;
    let mut client = server.connect().await?;
    let url = client.create_queue("orders", &[]).await?;
    let body = json!({ "QueueUrl": url, "MessageBody": "hello" });
    WAIT.until("a dropped span", async || {
        client.call("SendMessage", &body).await?;
        let (_, metrics) = client.get("/metrics").await?;
        let name = "\nhikyaku_trace_spans_dropped_total ";
        let dropped = metrics.split(name).nth(1).context("no metric")?;
        Ok(!dropped.starts_with("0\n"))
    })
    .await?;
    ensure!(server.terminate().await?.success());
    Ok(())
}
