//! A finalized server with the tenants Alice and Bob, and their requests to SNS.

use std::time::Duration;

use hikyaku_cluster::StorageCharge;
use hikyaku_gateway::GatewayConfig;
use hikyaku_metadata::{
    CreateTenant, Limit, SetTenantState, SettingsPatch, TenantId, TenantState, UpdateTenant,
};
use hikyaku_records::{AuditQuery, AuditRecord};
use serde_json::{Value, json};

use crate::contract::events;
use crate::contract::outcome::Outcome;
use crate::contract::runner::room_for_large_messages;
use crate::contract::sns::{state, wire};
use crate::harness::{Setup, TestServer, bodies};
use crate::signers::sealing;
use crate::signers::{ALICE, BOB, Signer, act, form_request, keys_of, send_signed};
use crate::tenant_isolation::arn_of;

/// The code and the message of an error.
pub type Rejection = (String, String);

/// See the module. A publish waits for its deliveries.
pub struct Fixture(pub TestServer);

pub fn tenant(signer: Signer) -> TenantId {
    TenantId::parse(signer.tenant).unwrap()
}

/// The attributes of a queue or topic whose policy allows everyone this action.
pub fn open_to_all(action: &str) -> Value {
    let policy = json!({ "Statement": { "Effect": "Allow", "Principal": "*", "Action": action } });
    json!({ "Policy": policy.to_string() })
}

fn result_of(outcome: Outcome) -> Result<Value, Rejection> {
    match outcome {
        Outcome::NoOutput => Ok(Value::Null),
        Outcome::Output(output) => Ok(output),
        Outcome::Error { shape, message } => Err((shape, message)),
    }
}

impl Fixture {
    pub async fn start() -> Self {
        Self::start_with(GatewayConfig::default()).await
    }

    pub async fn start_with(mut config: GatewayConfig) -> Self {
        config.topics.await_delivery = true;
        let access = keys_of(&[ALICE, BOB]);
        let server = TestServer::start_as(Setup {
            access: access.with_sealing_keys(sealing(1)),
            log: room_for_large_messages(),
            config,
            ..Setup::default()
        });
        let server = server.await;
        server.node.finalize(false).await.unwrap();
        let bob = CreateTenant {
            tenant: tenant(BOB),
            name: "bob".to_owned(),
        };
        server.node.create_tenant(bob).await.unwrap();
        Self(server)
    }

    pub async fn try_sns(
        &self,
        caller: Signer,
        action: &str,
        members: Value,
    ) -> Result<Value, Rejection> {
        let request = form_request(&wire::form(action, &members));
        let answer = send_signed(&mut self.0.client().await, caller, "sns", request).await;
        result_of(wire::read(action, &answer).unwrap_or_else(|it| panic!("{it}: {answer:?}")))
    }

    pub async fn try_events(
        &self,
        caller: Signer,
        action: &str,
        members: Value,
    ) -> Result<Value, Rejection> {
        let request = events::wire::request(action, members);
        let answer = send_signed(&mut self.0.client().await, caller, "events", request).await;
        result_of(events::wire::read(&answer).unwrap())
    }

    pub async fn events(&self, caller: Signer, action: &str, members: Value) -> Value {
        let output = self.try_events(caller, action, members).await;
        output.unwrap_or_else(|error| panic!("{action}: {error:?}"))
    }

    pub async fn sns(&self, caller: Signer, action: &str, members: Value) -> Value {
        let output = self.try_sns(caller, action, members).await;
        output.unwrap_or_else(|error| panic!("{action}: {error:?}"))
    }

    pub async fn operate(&self, owner: Signer, action: &str, members: Value) -> Value {
        state::operate(&self.0, owner, action, members).await
    }

    /// Creates a topic, and returns its ARN.
    pub async fn topic(&self, owner: Signer, name: &str) -> String {
        let created = self
            .sns(owner, "CreateTopic", json!({ "Name": name }))
            .await;
        created["TopicArn"].as_str().unwrap().to_owned()
    }

    /// Creates a queue whose policy allows this topic, and returns its ARN.
    pub async fn queue(&self, owner: Signer, name: &str, topic: &str) -> String {
        let arn = arn_of(owner, name);
        let policy = json!({ "Statement": [{
            "Effect": "Allow",
            "Principal": { "Service": "sns.amazonaws.com" },
            "Action": "sqs:SendMessage",
            "Resource": arn,
            "Condition": { "ArnEquals": { "aws:SourceArn": topic } },
        }] });
        let members = json!({ "QueueName": name, "Attributes": { "Policy": policy.to_string() } });
        self.operate(owner, "CreateQueue", members).await;
        arn
    }

    /// Subscribes an endpoint with raw delivery, and returns the subscription's ARN.
    pub async fn subscribe(&self, caller: Signer, topic: &str, endpoint: &str) -> String {
        let members = json!({
            "TopicArn": topic,
            "Protocol": if endpoint.starts_with("http") { "http" } else { "sqs" },
            "Endpoint": endpoint,
            "Attributes": { "RawMessageDelivery": "true" },
            "ReturnSubscriptionArn": "true",
        });
        let subscribed = self.sns(caller, "Subscribe", members).await;
        subscribed["SubscriptionArn"].as_str().unwrap().to_owned()
    }

    /// Sets an attribute of a subscription.
    pub async fn set(&self, caller: Signer, arn: &str, name: &str, value: Value) {
        let members =
            json!({ "SubscriptionArn": arn, "AttributeName": name, "AttributeValue": value });
        self.sns(caller, "SetSubscriptionAttributes", members).await;
    }

    /// Allows Bob these actions on a topic of Alice.
    pub async fn allow_bob(&self, topic: &str, actions: &[&str]) {
        let members = json!({
            "TopicArn": topic, "Label": "bob", "AWSAccountId": [BOB.tenant], "ActionName": actions,
        });
        self.sns(ALICE, "AddPermission", members).await;
    }

    /// Allows Bob to send to a queue, in a statement with the label `bob`.
    pub async fn allow_bob_to_send(&self, owner: Signer, queue: &str) {
        let members = json!({
            "QueueUrl": queue, "Label": "bob", "AWSAccountIds": [BOB.tenant], "Actions": ["SendMessage"],
        });
        act(&mut self.0.client().await, owner, "AddPermission", members).await;
    }

    pub async fn publish(&self, caller: Signer, topic: &str, body: &str) -> Result<(), Rejection> {
        let members = json!({ "TopicArn": topic, "Message": body });
        self.try_sns(caller, "Publish", members).await.map(drop)
    }

    /// Empties a queue, and returns the sorted bodies.
    pub async fn drain(&self, owner: Signer, queue: &str) -> Vec<String> {
        let messages = state::drain(&self.0, owner, queue).await;
        let mut bodies: Vec<String> = bodies(&messages).into_iter().map(Into::into).collect();
        bodies.sort();
        bodies
    }

    /// Waits, and returns the number of entries that all partitions have applied meanwhile.
    pub async fn log_entries_during(&self, period: Duration) -> u64 {
        let applied = || -> u64 {
            let partitions = self.0.node.partitions().into_iter();
            partitions
                .map(|handle| {
                    handle
                        .group()
                        .with_machine(|machine| machine.0.applied().index)
                })
                .sum()
        };
        let before = applied();
        tokio::time::sleep(period).await;
        applied() - before
    }

    pub async fn set_limit(&self, owner: Signer, limit: Limit, value: Option<u64>) {
        let patch = SettingsPatch {
            limits: [(limit, value)].into(),
            ..SettingsPatch::default()
        };
        let tenant = tenant(owner);
        let updated = self.0.node.update_tenant(UpdateTenant { tenant, patch });
        updated.await.unwrap();
    }

    pub async fn set_state(&self, owner: Signer, state: TenantState) {
        let tenant = tenant(owner);
        let set = self
            .0
            .node
            .set_tenant_state(SetTenantState { tenant, state });
        set.await.unwrap();
    }

    pub async fn metrics(&self) -> String {
        self.0.client().await.get("/metrics").await.body
    }

    /// The value of a series.
    pub async fn metric(&self, series: &str) -> f64 {
        self.0.client().await.metric(series).await
    }

    /// The first hundred audit records that match.
    pub async fn audited(&self, matches: fn(&AuditRecord) -> bool) -> Vec<AuditRecord> {
        let query = AuditQuery {
            range_ms: 0..u64::MAX,
            cursor: None,
            limit: 100,
        };
        let page = self.0.records.read_audit_log(&query, matches);
        page.await.unwrap().records
    }

    /// What counts against a tenant's limit of stored bytes.
    pub async fn charge(&self, owner: Signer) -> StorageCharge {
        let charges = self.0.node.storage_of(tenant(owner)).await;
        charges.into_values().sum()
    }
}
