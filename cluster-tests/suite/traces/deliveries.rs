//! Deliveries continue the trace of their message.

use anyhow::{Context, Result, ensure};
use hikyaku_client::query::Form;
use hikyaku_cluster_tests::process::Server;
use serde_json::{Value, json};
use tokio::task::JoinSet;

use super::{CLIENT, Collector, Exported, TRACE, WAIT, hex};
use crate::webhook::Webhook;

const TOPIC: &str = "arn:aws:sns:us-east-1:000000000000:news";
const QUEUE: &str = "arn:aws:sqs:us-east-1:000000000000:orders";
const BODY: &str = r#""a secret""#;

/// A server with the topic `news` and the queue `orders`. It begins no traces of its own.
struct Fixture {
    server: Server,
    collector: Collector,
    queue_url: String,
    _tasks: JoinSet<()>,
}

impl Fixture {
    async fn start(is_traced: bool) -> Result<Self> {
        let collector = Collector::default();
        let mut tasks = JoinSet::new();
        let endpoint = format!("http://{}", collector.listen(&mut tasks).await?);
        let mut server = Server::alone(&["--topics-allowed-networks", "127.0.0.0/8"])?;
        if is_traced {
            server.argue(&["--traces-endpoint", &endpoint, "--traces-sample-ratio", "0"]);
        }
        server.restart().await?;
        let mut client = server.connect().await?;
        client
            .query(Form::new("CreateTopic").with("Name", "news"))
            .await?;
        Ok(Self {
            queue_url: client.create_queue("orders", &[]).await?,
            server,
            collector,
            _tasks: tasks,
        })
    }

    /// Returns the id of the subscription.
    async fn subscribe(
        &self,
        protocol: &str,
        endpoint: &str,
        attributes: &[(&str, &str)],
    ) -> Result<String> {
        let mut form = Form::new("Subscribe")
            .with("TopicArn", TOPIC)
            .with("Protocol", protocol)
            .with("Endpoint", endpoint)
            .with("ReturnSubscriptionArn", "true");
        for (number, (key, value)) in (1..).zip(attributes) {
            form = form
                .with(&format!("Attributes.entry.{number}.key"), key)
                .with(&format!("Attributes.entry.{number}.value"), value);
        }
        let response = self.server.connect().await?.query(form).await?;
        let id = response
            .split(&format!("{TOPIC}:"))
            .nth(1)
            .context("no ARN")?;
        Ok(id[..36].to_owned())
    }

    /// Publishes with this `traceparent` in the request's header and in the message's attribute.
    async fn publish(&self, traceparent: &str) -> Result<()> {
        let form = Form::new("Publish")
            .with("TopicArn", TOPIC)
            .with("Message", BODY)
            .with("MessageAttributes.entry.1.Name", "traceparent")
            .with("MessageAttributes.entry.1.Value.DataType", "String")
            .with("MessageAttributes.entry.1.Value.StringValue", traceparent);
        let mut client = self.server.connect().await?;
        client.trace(Some(traceparent));
        client.query(form).await?;
        Ok(())
    }

    /// Calls EventBridge with this `X-Amzn-Trace-Id`.
    async fn call_events(&self, action: &str, input: Value, xray: &str) -> Result<()> {
        let request = hyper::Request::post("/")
            .header("host", "localhost")
            .header("content-type", "application/x-amz-json-1.1")
            .header("x-amz-target", format!("AWSEvents.{action}"))
            .header("x-amzn-trace-id", xray)
            .body(input.to_string().into())?;
        let (head, output) = self.server.connect().await?.exchange(request).await?;
        ensure!(head.status.is_success(), "{action}: {output:?}");
        Ok(())
    }

    async fn receive(&self) -> Result<Value> {
        let mut client = self.server.connect().await?;
        let input = json!({ "QueueUrl": self.queue_url, "AttributeNames": ["All"], "VisibilityTimeout": 3_600 });
        let mut message = Value::Null;
        WAIT.until("a message", async || {
            message = client.call("ReceiveMessage", &input).await?["Messages"][0].take();
            Ok(!message.is_null())
        })
        .await?;
        Ok(message)
    }

    async fn child(&self, name: &str) -> Result<Exported> {
        self.collector.child_of(&CLIENT.to_be_bytes(), name).await
    }

    /// Stops the server, which sends the spans that are left. Returns those with this name, and all as text.
    async fn stop(mut self, name: &str) -> Result<(Vec<Exported>, String)> {
        ensure!(self.server.terminate().await?.success());
        let mut spans = self
            .collector
            .0
            .lock()
            .expect("no panic under this lock")
            .clone();
        let text = format!("{spans:?}");
        spans.retain(|exported| exported.span.name == name);
        Ok((spans, text))
    }
}

fn traceparent(is_sampled: bool) -> String {
    format!("00-{TRACE}-{CLIENT:016x}-0{}", u8::from(is_sampled))
}

fn xray() -> String {
    let (time, unique) = TRACE.split_at(8);
    format!("Root=1-{time}-{unique};Parent={CLIENT:016x};Sampled=1")
}

#[tokio::test(crate = "seeded")]
async fn only_a_sampled_message_has_a_span_from_its_topic_to_a_queue() -> Result<()> {
    let fixture = Fixture::start(true).await?;
    let subscription = fixture.subscribe("sqs", QUEUE, &[]).await?;
    for untraced in [&traceparent(false), "00-not-a-trace"] {
        fixture.publish(untraced).await?;
        fixture.receive().await?;
    }
    fixture.publish(&traceparent(true)).await?;
    let message = fixture.receive().await?;
    assert_eq!(message["Attributes"].get("AWSTraceHeader"), None);

    let topic = [
        ("messaging.system", "aws.sns"),
        ("messaging.destination.name", "news"),
    ];
    let request = fixture.child("Publish").await?;
    request.assert_attributes(&topic);
    request.assert_attributes(&[("rpc.service", "SNS")]);
    let delivery = fixture.child("deliver to queue").await?;
    delivery.assert_attributes(&topic);
    delivery.assert_attributes(&[
        ("hikyaku.queue", "orders"),
        ("hikyaku.tenant", "000000000000"),
        (
            "messaging.message.id",
            message["MessageId"].as_str().unwrap(),
        ),
    ]);
    assert_eq!(hex(&delivery.span.trace_id), TRACE);
    let (deliveries, text) = fixture.stop("deliver to queue").await?;
    // A command that is repeated has a second span.
    let id = |span: &Exported| span.attribute("messaging.message.id");
    assert!(
        deliveries.iter().all(|other| id(other) == id(&delivery)),
        "{text}"
    );
    assert!(!text.contains("a secret") && !text.contains(&subscription));
    Ok(())
}

#[tokio::test(crate = "seeded")]
async fn an_event_has_a_span_from_its_bus_to_a_queue() -> Result<()> {
    let fixture = Fixture::start(true).await?;
    let rule = json!({ "Name": "all", "EventPattern": r#"{"source":["shop"]}"# });
    fixture.call_events("PutRule", rule, "none").await?;
    let targets = json!({ "Rule": "all", "Targets": [{ "Id": "1", "Arn": QUEUE }] });
    fixture.call_events("PutTargets", targets, "none").await?;
    let entries =
        json!({ "Entries": [{ "Source": "shop", "DetailType": "order", "Detail": "{}" }] });
    fixture.call_events("PutEvents", entries, &xray()).await?;
    assert_eq!(
        fixture.receive().await?["Attributes"]["AWSTraceHeader"],
        xray()
    );

    let bus = [
        ("messaging.system", "aws.eventbridge"),
        ("messaging.destination.name", "default"),
    ];
    let request = fixture.child("events:PutEvents").await?;
    request.assert_attributes(&bus);
    request.assert_attributes(&[
        ("rpc.method", "PutEvents"),
        ("messaging.batch.message_count", "1"),
    ]);
    fixture
        .child("deliver to queue")
        .await?
        .assert_attributes(&bus);
    Ok(())
}

#[tokio::test(crate = "seeded")]
async fn each_post_has_a_span_that_its_endpoint_continues() -> Result<()> {
    let policy = r#"{"healthyRetryPolicy":{"minDelayTarget":1,"maxDelayTarget":1,"numRetries":3}}"#;
    for is_raw in ["false", "true"] {
        let fixture = Fixture::start(true).await?;
        let endpoint = Webhook::bind().await?;
        let url = format!("{}secret-path?secret-query", endpoint.url);
        let attributes = [("RawMessageDelivery", is_raw), ("DeliveryPolicy", policy)];
        let subscription = fixture.subscribe("http", &url, &attributes).await?;
        endpoint.confirm(&fixture.server).await?;
        fixture.publish(&traceparent(false)).await?;
        assert_eq!(endpoint.respond_traced(200).await?.1, None);
        fixture.publish(&traceparent(true)).await?;
        let (_, failed) = endpoint.respond_traced(503).await?;
        let (_, accepted) = endpoint.respond_traced(200).await?;
        fixture.child("deliver to endpoint").await?;

        let (posts, text) = fixture.stop("deliver to endpoint").await?;
        assert_eq!(posts.len(), 2, "{text}");
        for (post, (header, status)) in posts.iter().zip([(failed, "503"), (accepted, "200")]) {
            assert_eq!(
                header,
                Some(format!("00-{TRACE}-{}-01", hex(&post.span.span_id)))
            );
            assert_eq!(post.span.parent_span_id, CLIENT.to_be_bytes());
            post.assert_attributes(&[
                ("messaging.system", "aws.sns"),
                ("server.address", "127.0.0.1"),
                ("http.response.status_code", status),
            ]);
        }
        posts[0].assert_attributes(&[("error.type", "503"), ("hikyaku.attempt", "1")]);
        for absent in ["secret", &subscription, "deliver to queue"] {
            assert!(!text.contains(absent), "{absent}: {text}");
        }
    }
    Ok(())
}

#[tokio::test(crate = "seeded")]
async fn the_span_of_a_dead_letter_is_marked() -> Result<()> {
    let fixture = Fixture::start(true).await?;
    let redrive = json!({ "deadLetterTargetArn": QUEUE }).to_string();
    let missing = QUEUE.replace("orders", "missing");
    fixture
        .subscribe("sqs", &missing, &[("RedrivePolicy", &redrive)])
        .await?;
    fixture.publish(&traceparent(true)).await?;
    let delivery = fixture.child("deliver to queue").await?;
    delivery.assert_attributes(&[("hikyaku.queue", "orders"), ("hikyaku.dead_letter", "true")]);
    Ok(())
}

#[tokio::test(crate = "seeded")]
async fn without_tracing_a_post_has_no_traceparent() -> Result<()> {
    let fixture = Fixture::start(false).await?;
    let endpoint = Webhook::bind().await?;
    fixture.subscribe("http", &endpoint.url, &[]).await?;
    endpoint.confirm(&fixture.server).await?;
    fixture.publish(&traceparent(true)).await?;
    assert_eq!(endpoint.respond_traced(200).await?.1, None);
    Ok(())
}
