//! A server that requires access keys, with one topic of Alice.

use hikyaku_gateway::GatewayConfig;
use hikyaku_test_support::wait::{Wait, retry_unless};
use serde_json::{Value, json};

use super::receiver::{PATIENCE, Receiver};
use crate::contract::outcome::Outcome;
use crate::contract::runner::room_for_large_messages;
use crate::contract::sns::{state, wire};
use crate::harness::{Answer, Setup, TestServer};
use crate::signers::{ALICE, BOB, HOST, form_request, keys_of, send_signed};

pub const TOPIC: &str = "arn:aws:sns:us-east-1:000000000000:events";

/// How long to wait for the status of a subscription.
pub const STATUS: Wait = Wait::for_secs(PATIENCE.as_secs()).every_ms(20);

pub struct Fixture(pub TestServer);

impl Fixture {
    /// A server that may connect to loopback addresses.
    pub async fn start() -> Self {
        let mut config = GatewayConfig::default();
        config.topics.allowed_networks = vec!["127.0.0.0/8".parse().unwrap()];
        Self::start_with(config).await
    }

    pub async fn start_with(config: GatewayConfig) -> Self {
        let setup = Setup {
            access: keys_of(&[ALICE, BOB]),
            config,
            log: room_for_large_messages(),
            ..Setup::default()
        };
        let fixture = Self(TestServer::start_as(setup).await);
        fixture.0.node.finalize(false).await.unwrap();
        let members = json!({ "Name": "events" });
        assert_eq!(fixture.sns("CreateTopic", members).await["TopicArn"], TOPIC);
        fixture
    }

    pub async fn try_sns(&self, action: &str, members: Value) -> Answer {
        let request = form_request(&wire::form(action, &members));
        send_signed(&mut self.0.client().await, ALICE, "sns", request).await
    }

    pub async fn sns(&self, action: &str, members: Value) -> Value {
        match wire::read(action, &self.try_sns(action, members).await).unwrap() {
            Outcome::NoOutput => Value::Null,
            Outcome::Output(output) => output,
            Outcome::Error { shape, message } => panic!("{action}: {shape}: {message}"),
        }
    }

    pub async fn operate(&self, action: &str, members: Value) -> Value {
        state::operate(&self.0, ALICE, action, members).await
    }

    /// Opens a link as a browser does after a click on another site.
    pub async fn visit(&self, url: &str) -> Answer {
        let target = url.strip_prefix(&format!("http://{HOST}")).expect(url);
        let request = http::Request::get(target)
            .header("Host", HOST)
            .header("Accept", "text/html,application/xml;q=0.9,*/*;q=0.8")
            .header("Sec-Fetch-Site", "cross-site")
            .header("Sec-Fetch-Mode", "navigate")
            .header("Sec-Fetch-Dest", "document")
            .header("Sec-Fetch-User", "?1");
        self.0.client().await.send(request, "").await
    }

    /// Opens a link that must work.
    pub async fn follow(&self, url: &str) {
        let response = self.visit(url).await;
        assert_eq!(response.status, 200, "{response:?}");
    }

    /// Subscribes an HTTP URL, and returns the ARN of the pending subscription.
    pub async fn subscribe(&self, url: &str, attributes: Value) -> String {
        let members = json!({
            "TopicArn": TOPIC, "Protocol": "http", "Endpoint": url,
            "Attributes": attributes, "ReturnSubscriptionArn": "true",
        });
        let output = self.sns("Subscribe", members).await;
        output["SubscriptionArn"].as_str().unwrap().to_owned()
    }

    /// Starts an endpoint with a confirmed subscription, and returns it with the subscription's ARN.
    pub async fn confirmed(&self, attributes: Value) -> (Receiver, String) {
        let mut receiver = Receiver::start().await;
        let arn = self.subscribe(&receiver.url, attributes).await;
        let link = receiver.respond(200).await.member("SubscribeURL");
        self.follow(&link).await;
        (receiver, arn)
    }

    /// Publishes a message, and returns its id.
    pub async fn publish(&self, message: &str) -> String {
        let members = json!({ "TopicArn": TOPIC, "Message": message });
        let output = self.sns("Publish", members).await;
        output["MessageId"].as_str().unwrap().to_owned()
    }

    /// Creates a queue, and returns its ARN.
    pub async fn queue(&self, name: &str) -> String {
        let members = json!({ "QueueName": name });
        self.operate("CreateQueue", members).await;
        format!("arn:aws:sqs:us-east-1:000000000000:{name}")
    }

    /// Waits for the next message of a queue.
    pub async fn receive(&self, queue: &str) -> Value {
        let members = json!({
            "QueueUrl": queue, "WaitTimeSeconds": 20, "VisibilityTimeout": 600, "MessageAttributeNames": ["All"],
        });
        let message = self.operate("ReceiveMessage", members).await["Messages"][0].take();
        assert!(message.is_object(), "{queue} is empty");
        message
    }

    /// Waits until the description of a subscription has the `expected` members, and returns it.
    pub async fn described(&self, arn: &str, expected: Value) -> Value {
        let described = STATUS.poll(async || {
            let topic = json!({ "Name": "events" });
            let topic = self.operate("DescribeTopic", topic).await;
            let mut subscriptions = topic["Subscriptions"].as_array().unwrap().iter();
            let found = subscriptions.find(|it| it["Arn"] == arn).unwrap();
            let mut members = expected.as_object().unwrap().iter();
            let matches = members.all(|(name, value)| found[name] == *value);
            retry_unless(matches, format!("{found} lacks {expected}"))?;
            Ok(found.clone())
        });
        described.await.unwrap()
    }
}

/// A delivery policy with this many retries, all without a delay.
pub fn immediate_retries(retries: u32) -> Value {
    json!({ "healthyRetryPolicy": {
        "minDelayTarget": 1, "maxDelayTarget": 1, "numRetries": retries, "numNoDelayRetries": retries,
    } })
}
