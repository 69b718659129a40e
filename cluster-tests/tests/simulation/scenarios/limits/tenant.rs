//! A tenant with a storage limit, which makes signed requests through the router.

use std::cell::RefCell;
use std::collections::BTreeMap;

use anyhow::{Context, ensure};
use bytes::Bytes;
use hikyaku_admin_api::replays::StartReplay;
use hikyaku_chaos::client::{CallError, Connection};
use hikyaku_chaos::workload::Dial;
use hikyaku_client::query::{self, Form};
use hikyaku_cluster_tests::requests::subscription;
use hikyaku_metadata::{
    CreateTenant, Limit, ProvisionTenant, SetTenantState, SettingsPatch, TenantId, TenantState,
};
use serde_json::{Value, json};

use super::fixture::{Fixture, eventually};
use super::ledger::{label, number_in};
use crate::access_keys::{REGION, signed};
use crate::endpoints::Behaviour;
use crate::queues::Dialer;
use crate::site::host;

/// The usual size of a message, and the usual limit on stored bytes.
pub const MESSAGE_BYTES: u64 = 400;
pub const LIMIT_BYTES: u64 = 6 * MESSAGE_BYTES;

/// The queue and the topic that every tenant has.
pub const QUEUE: &str = "inbox";
pub const TOPIC: &str = "news";

/// More messages than any limit here admits.
const FILL_MAX: usize = 30;

pub struct Tenant<'a> {
    pub id: TenantId,
    pub name: String,
    fixture: &'a Fixture,
    /// The machine that gets its requests.
    gateway: u64,
    idle: RefCell<Vec<Connection>>,
}

/// One of the tenant's queues or topics, by name.
#[derive(Clone, Copy, Debug)]
pub enum Target<'a> {
    Queue(&'a str),
    Topic(&'a str),
}

/// The form in which a queue gets published messages.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Format {
    Raw,
    Envelope,
}

/// A confirmed HTTP subscription.
pub struct Webhook {
    pub arn: String,
    pub port: u16,
}

impl<'a> Tenant<'a> {
    /// Creates a tenant with [`QUEUE`] and [`TOPIC`].
    pub async fn create(fixture: &'a Fixture, name: &str, limit_bytes: u64) -> Self {
        let (id, name) = (fixture.unused_tenant(), name.to_lowercase());
        let provision = ProvisionTenant {
            create: CreateTenant {
                tenant: id,
                name: name.clone(),
            },
            patch: SettingsPatch {
                limits: BTreeMap::from([(Limit::StoredBytes, Some(limit_bytes))]),
                ..SettingsPatch::default()
            },
        };
        fixture
            .node
            .provision_tenant(provision)
            .await
            .expect("the tenant is new");
        let tenant = Self {
            id,
            name,
            fixture,
            gateway: fixture.site.topology.router(),
            idle: RefCell::default(),
        };
        tenant.create_queue(QUEUE).await;
        tenant.create_topic(TOPIC).await;
        tenant
    }

    /// Sends all further requests to this machine instead of the router.
    pub fn connect_to(&mut self, machine: u64) {
        self.gateway = machine;
        self.idle.get_mut().clear();
    }

    pub async fn delete(&self) {
        let deletion = SetTenantState {
            tenant: self.id,
            state: TenantState::Deleted,
        };
        self.fixture
            .node
            .set_tenant_state(deletion)
            .await
            .expect("the tenant exists");
    }

    /// Creates a queue that accepts every topic. After a deletion, it waits until the name is free.
    pub async fn create_queue(&self, name: &str) {
        let principal = json!({ "Service": "sns.amazonaws.com" });
        let policy = allow(&principal, "sqs:SendMessage", &self.arn("sqs", name));
        let request = json!({ "QueueName": name, "Attributes": { "Policy": policy, "VisibilityTimeout": "2" } });
        eventually("CreateQueue fails", async || {
            Ok(self.sqs("CreateQueue", &request).await?)
        })
        .await;
    }

    /// An empty value turns the history off.
    pub async fn set_history_seconds(&self, queue: &str, seconds: &str) {
        let attributes = json!({ "Hikyaku.HistorySeconds": seconds });
        let request = json!({ "QueueUrl": self.url(queue), "Attributes": attributes });
        self.sqs("SetQueueAttributes", &request)
            .await
            .expect("the queue exists");
    }

    pub async fn delete_queue(&self, name: &str) {
        if let Err(error) = self
            .sqs("DeleteQueue", &json!({ "QueueUrl": self.url(name) }))
            .await
        {
            // An earlier attempt may have succeeded.
            assert!(error.code().ends_with("NonExistentQueue"), "{error}");
        }
    }

    /// Creates a topic to which every tenant may subscribe.
    pub async fn create_topic(&self, name: &str) {
        let policy = allow(
            &json!({ "AWS": "*" }),
            "sns:Subscribe",
            &self.arn("sns", name),
        );
        let form = Form::new("CreateTopic")
            .with("Name", name)
            .with_attributes(&[("Policy", &policy)]);
        self.sns(form).await.expect("the topic is valid");
    }

    pub async fn delete_topic(&self, name: &str) {
        self.sns(self.form("DeleteTopic", name))
            .await
            .expect("a deletion can be repeated");
    }

    /// Subscribes one of its queues to a topic, and returns the subscription's ARN.
    pub async fn try_subscribe(
        &self,
        queue: &str,
        (owner, topic): (&Self, &str),
        format: Format,
    ) -> Result<String, CallError> {
        let is_raw = (format == Format::Raw).to_string();
        let form = subscription(&owner.arn("sns", topic), &self.arn("sqs", queue))
            .with_attributes(&[("RawMessageDelivery", &is_raw)]);
        Ok(subscription_arn(&self.sns(form).await?))
    }

    /// Subscribes [`QUEUE`] to the raw messages of a topic.
    pub async fn subscribe(&self, owner: &Self, topic: &str) -> String {
        self.try_subscribe(QUEUE, (owner, topic), Format::Raw)
            .await
            .expect("the topic exists")
    }

    /// Subscribes a new endpoint to the raw messages of [`TOPIC`].
    pub async fn subscribe_webhook(&self, behaviour: Behaviour) -> Webhook {
        let endpoints = &self.fixture.site.endpoints;
        let port = endpoints.add(behaviour);
        let url = format!("http://127.0.0.1:{port}/");
        let form = subscription(&self.arn("sns", TOPIC), &url)
            .with_attributes(&[("RawMessageDelivery", "true")]);
        self.sns(form).await.expect("the endpoint is allowed");
        let body = eventually("no confirmation arrives", async || {
            endpoints.find(port, "Token").context(self.name.clone())
        })
        .await;
        let confirmation: Value = serde_json::from_str(&body).expect("a confirmation is JSON");
        let token = confirmation["Token"].as_str().expect("a token is text");
        let confirmed = self
            .sns(self.form("ConfirmSubscription", TOPIC).with("Token", token))
            .await;
        Webhook {
            arn: subscription_arn(&confirmed.expect("the token is valid")),
            port,
        }
    }

    /// Makes [`QUEUE`] of `owner` the dead-letter queue of a webhook.
    pub async fn set_dead_letter_queue(&self, webhook: &Webhook, owner: &Self) {
        let principal = json!({ "Service": "sns.amazonaws.com", "AWS": self.id.to_string() });
        let policy = allow(&principal, "sqs:SendMessage", &owner.arn("sqs", QUEUE));
        let request = json!({ "QueueUrl": QUEUE, "Attributes": { "Policy": policy } });
        owner
            .sqs("SetQueueAttributes", &request)
            .await
            .expect("the policy is valid");
        let policy = json!({ "deadLetterTargetArn": owner.arn("sqs", QUEUE) });
        let form = Form::new("SetSubscriptionAttributes")
            .with("SubscriptionArn", &webhook.arn)
            .with("AttributeName", "RedrivePolicy")
            .with("AttributeValue", &policy.to_string());
        self.sns(form).await.expect("the policy is valid");
    }

    pub async fn unsubscribe(&self, arn: &str) {
        if let Err(error) = self
            .sns(Form::new("Unsubscribe").with("SubscriptionArn", arn))
            .await
        {
            assert_eq!(error.code(), "NotFound", "{error}");
        }
    }

    /// Replays the history of a queue into [`QUEUE`].
    pub async fn replay(&self, queue: &str) -> anyhow::Result<()> {
        let start = StartReplay {
            queue_url: self.url(queue),
            destination_queue_url: Some(self.url(QUEUE)),
            ..StartReplay::default()
        };
        self.fixture
            .site
            .operator
            .call_as(self.id, &start)
            .await
            .map(drop)
    }

    /// Sends or publishes a message. Returns its number, or `None` if the tenant or a subscriber is full.
    pub async fn store(&self, target: Target<'_>, bytes: u64) -> Option<usize> {
        let (number, body) = self.fixture.ledger.borrow_mut().add(self.id, bytes);
        let stored = match target {
            Target::Queue(name) => {
                let request = json!({ "QueueUrl": self.url(name), "MessageBody": body });
                self.sqs("SendMessage", &request).await.map(drop)
            }
            Target::Topic(name) => self
                .sns(self.form("Publish", name).with("Message", &body))
                .await
                .map(drop),
        };
        if let Err(error) = &stored {
            let is_full =
                error.code() == "OverLimit" || error.to_string().contains("The backlog of");
            assert!(is_full, "{}: {error}", self.name);
        }
        stored.is_ok().then_some(number)
    }

    /// Stores a message as soon as there is room.
    pub async fn expect_room(&self, target: Target<'_>, bytes: u64) -> usize {
        eventually("a tenant stays at its limit", async || {
            self.store(target, bytes).await.context(self.name.clone())
        })
        .await
    }

    /// Stores at least one message, and more until one is rejected. Returns their numbers.
    pub async fn fill(&self, target: Target<'_>, bytes: u64) -> Vec<usize> {
        let mut numbers = vec![self.expect_room(target, bytes).await];
        while let Some(number) = self.store(target, bytes).await {
            numbers.push(number);
            assert!(
                numbers.len() < FILL_MAX,
                "{} never reaches its limit",
                self.name
            );
        }
        numbers
    }

    /// Receives and deletes one batch, and returns its bodies.
    pub async fn consume(&self, queue: &str) -> Vec<String> {
        let request = json!({ "QueueUrl": self.url(queue), "MaxNumberOfMessages": 10 });
        let response = self
            .sqs("ReceiveMessage", &request)
            .await
            .expect("the queue exists");
        let (mut bodies, mut entries) = (Vec::new(), Vec::new());
        for (id, message) in response["Messages"]
            .as_array()
            .into_iter()
            .flatten()
            .enumerate()
        {
            bodies.extend(message["Body"].as_str().map(str::to_owned));
            entries
                .push(json!({ "Id": id.to_string(), "ReceiptHandle": message["ReceiptHandle"] }));
        }
        if !entries.is_empty() {
            let request = json!({ "QueueUrl": self.url(queue), "Entries": entries });
            self.sqs("DeleteMessageBatch", &request)
                .await
                .expect("the queue exists");
        }
        bodies
    }

    /// Consumes a queue until these messages have arrived. Returns the bytes of their bodies.
    pub async fn expect_consumed(&self, queue: &str, numbers: &[usize]) -> u64 {
        let mut sizes = BTreeMap::new();
        eventually(
            "a tenant that consumes does not get its messages",
            async || {
                for body in self.consume(queue).await {
                    sizes.insert(
                        number_in(&body).expect("a body has a number"),
                        body.len() as u64,
                    );
                }
                let missing = numbers
                    .iter()
                    .filter(|number| !sizes.contains_key(*number))
                    .count();
                ensure!(
                    missing == 0,
                    "{} lacks {missing} of {}",
                    self.name,
                    numbers.len()
                );
                Ok(())
            },
        )
        .await;
        numbers.iter().map(|number| sizes[number]).sum()
    }

    /// Waits until a message has been posted to an endpoint.
    pub async fn expect_posted(&self, webhook: &Webhook, number: usize) {
        let endpoints = &self.fixture.site.endpoints;
        eventually("a webhook is not posted", async || {
            endpoints
                .find(webhook.port, &label(number))
                .context(self.name.clone())
        })
        .await;
    }

    fn url(&self, queue: &str) -> String {
        format!("http://localhost/{}/{queue}", self.id)
    }

    pub fn arn(&self, service: &str, name: &str) -> String {
        format!("arn:aws:{service}:{REGION}:{}:{name}", self.id)
    }

    pub fn form(&self, action: &str, topic: &str) -> Form {
        Form::new(action).with("TopicArn", &self.arn("sns", topic))
    }

    pub async fn sqs(&self, action: &str, request: &Value) -> Result<Value, CallError> {
        let response = self.call(Some(action), request.to_string().into()).await?;
        Ok(serde_json::from_slice(&response).unwrap_or_default())
    }

    pub async fn sns(&self, form: Form) -> Result<String, CallError> {
        let response = self.call(None, form.into()).await?;
        Ok(String::from_utf8_lossy(&response).into_owned())
    }

    /// Repeats a request until it succeeds or is rejected.
    async fn call(&self, sqs_action: Option<&str>, body: Bytes) -> Result<Bytes, CallError> {
        let dialer = Dialer::new(&[host(self.gateway)]);
        let attempts = eventually("a request keeps failing", async || {
            let idle = self.idle.borrow_mut().pop();
            let mut connection = match idle {
                Some(connection) => connection,
                None => dialer.dial().await?,
            };
            let (head, response) = connection
                .exchange(signed(self.id, sqs_action, body.clone()))
                .await?;
            self.idle.borrow_mut().push(connection);
            ensure!(!head.status.is_server_error(), "{response:?}");
            Ok((head, response))
        });
        let (head, response) = Box::pin(attempts).await;
        match head.status.is_success() {
            true => Ok(response),
            false => Err(CallError::refused(&head, &response)),
        }
    }
}

fn allow(principal: &Value, action: &str, resource: &str) -> String {
    let statement = json!({ "Effect": "Allow", "Principal": principal, "Action": action, "Resource": resource });
    json!({ "Version": "2012-10-17", "Statement": [statement] }).to_string()
}

fn subscription_arn(response: &str) -> String {
    query::text(response, "SubscriptionArn")
        .expect("the response has an ARN")
        .into_owned()
}
