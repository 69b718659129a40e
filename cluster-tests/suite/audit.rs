//! The audit log of a real cluster, from requests on both ports to `ListAudit`.

use anyhow::Context;
use aws_sdk_sqs::config::Credentials;
use aws_sdk_sqs::config::retry::RetryConfig;
use aws_sdk_sqs::types::QueueAttributeName;
use hikyaku_client::{SqsClient, query};
use hikyaku_cluster_tests::process::{Server, TIMEOUT};
use hikyaku_cluster_tests::requests::{allow_everybody, subscription};
use hikyaku_proto::admin::admin_client::AdminClient;
use hikyaku_proto::admin::{CallRequest, SqsRequest};
use hikyaku_test_support::wait::{Wait, retry};
use serde_json::{Value, json};
use tonic::transport::Channel;
use tonic::{Code, Request, Status};

const TENANT: &str = "111111111111";
const WAIT: Wait = Wait::for_secs(TIMEOUT.as_secs()).every_ms(50);

/// A client of one admin port.
struct Admin {
    client: AdminClient<Channel>,
    token: Option<String>,
}

impl Admin {
    async fn connect(server: &Server, token: Option<&Value>) -> anyhow::Result<Self> {
        Ok(Self {
            client: server.admin_client().await?,
            token: token.map(|it| text(&it["secret"]).to_owned()),
        })
    }

    fn authorised<T>(&self, message: T) -> Request<T> {
        let mut request = Request::new(message);
        if let Some(token) = &self.token {
            let value = format!("Bearer {token}").parse().expect("a token is ASCII");
            request.metadata_mut().insert("authorization", value);
        }
        request
    }

    async fn call(&mut self, operation: &str, input: Value) -> Result<Value, Status> {
        let request = self.authorised(CallRequest {
            operation: operation.to_owned(),
            input: input.to_string().into(),
        });
        let output = self.client.call(request).await?.into_inner().output;
        Ok(serde_json::from_slice(&output).expect("the output is JSON"))
    }

    async fn sqs(&mut self, action: &str, input: Value) -> anyhow::Result<()> {
        let request = SqsRequest {
            tenant: TENANT.to_owned(),
            action: action.to_owned(),
            input: input.to_string().into(),
        };
        self.client.sqs(request).await?;
        Ok(())
    }

    async fn audit_when_available(&mut self) -> anyhow::Result<Vec<Value>> {
        WAIT.poll(async || self.audit(json!({})).await.map_err(retry))
            .await
    }

    /// All pages of `ListAudit`.
    async fn audit(&mut self, mut query: Value) -> Result<Vec<Value>, Status> {
        let mut records = Vec::new();
        query["limit"] = json!(3);
        loop {
            let page = self.call("ListAudit", query.clone()).await?;
            records.extend(page["items"].as_array().into_iter().flatten().cloned());
            query["cursor"] = page["next_cursor"].clone();
            if query["cursor"].is_null() {
                return Ok(records);
            }
        }
    }
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

fn outcomes(records: &[Value]) -> Vec<String> {
    let show = |it: &Value| format!("{} {}", text(&it["action"]), text(&it["outcome"]));
    records.iter().map(show).collect()
}

/// A node and a router that require created keys, with the tenant `acme`.
async fn start() -> anyhow::Result<(Vec<Server>, Admin)> {
    let mut servers = Server::partitioned_cluster(1, 2)?;
    servers.push(Server::routing(&servers)?);
    servers.iter_mut().try_for_each(Server::require_keys)?;
    Server::restart_all(&mut servers).await?;
    for server in &servers {
        let mut admin = Admin::connect(server, None).await?;
        admin.audit_when_available().await?;
    }
    let mut admin = Admin::connect(&servers[0], None).await?;
    let tenant = json!({ "name": "acme", "id": TENANT });
    admin.call("CreateTenant", tenant).await?;
    Ok((servers, admin))
}

#[tokio::test(crate = "seeded")]
async fn changes_on_both_ports_are_recorded_without_bodies_or_secrets() -> anyhow::Result<()> {
    let (mut servers, mut admin) = start().await?;
    let new_key = json!({ "tenant": "acme", "key": {} });
    let key = admin.call("CreateKey", new_key).await?;
    let (id, secret) = (text(&key["id"]), text(&key["secret"]));
    let credentials = Credentials::new(id, secret, None, None, "tests");
    let sqs = crate::sdk::client(servers[1].address(), credentials, RetryConfig::disabled());
    WAIT.poll(async || sqs.list_queues().send().await.map_err(retry))
        .await?;

    sqs.create_queue().queue_name("jobs").send().await?;
    let existing = sqs.create_queue().queue_name("jobs").send().await?;
    let url = existing.queue_url().context("a queue has a URL")?;
    let invalid = sqs.create_queue().queue_name("a b").send().await;
    assert!(invalid.is_err());
    let set = sqs.set_queue_attributes().queue_url(url);
    let set = set.attributes(QueueAttributeName::DelaySeconds, "0");
    set.send().await?;
    let send = sqs.send_message().queue_url(url).message_body("private");
    send.send().await?;
    let search = json!({ "QueueUrl": url, "Text": "private" });
    admin.sqs("PeekMessages", search).await?;
    let message = json!({ "QueueUrl": "jobs", "MessageBody": "private" });
    admin.sqs("SendMessage", message).await?;
    admin.sqs("PurgeQueue", json!({ "QueueUrl": url })).await?;
    sqs.delete_queue().queue_url(url).send().await?;
    assert!(sqs.purge_queue().queue_url(url).send().await.is_err());
    let tenant = json!({ "tenant": "acme" });
    admin.call("DeleteTenant", tenant).await?;

    let records = admin.audit(json!({ "tenant": TENANT })).await?;
    let expected = [
        "CreateTenant Ok",
        "CreateKey Ok",
        "CreateQueue Ok",
        "CreateQueue InvalidParameterValueException",
        "SetQueueAttributes Ok",
        "PeekMessages Ok",
        "SendMessage Ok",
        "PurgeQueue Ok",
        "DeleteQueue Ok",
        "PurgeQueue QueueDoesNotExist",
        "DeleteTenant Ok",
    ];
    assert_eq!(outcomes(&records), expected);
    let (set, peek) = (&records[4], &records[5]);
    assert_eq!(set["actor"]["name"], id);
    assert_eq!(set["source"], "127.0.0.1");
    let details = json!({ "queue": "jobs", "attributes": "DelaySeconds" });
    assert_eq!(set["details"], details);
    assert_eq!(peek["details"], json!({ "queue": "jobs", "affected": "1" }));
    assert_ne!(set["node"], peek["node"]);
    let all = json!(records).to_string();
    assert!(!all.contains("private") && !all.contains(secret), "{all}");

    let purges = json!({ "action": "PurgeQueue", "actor": id });
    assert_eq!(admin.audit(purges).await?, records[9..10]);
    let range = json!({ "from": set["time"], "to": records[6]["time"] });
    assert_eq!(admin.audit(range).await?, records[4..6]);
    for (field, value) in [("cursor", "1-1"), ("from", "yesterday")] {
        let rejected = admin.audit(json!({ field: value })).await.unwrap_err();
        assert_eq!(rejected.code(), Code::InvalidArgument);
        assert!(rejected.message().starts_with(field), "{rejected}");
    }

    servers.iter_mut().try_for_each(Server::kill)?;
    Server::restart_all(&mut servers).await?;
    let mut router = Admin::connect(&servers[1], None).await?;
    assert_eq!(router.audit_when_available().await?, records);
    Ok(())
}

#[tokio::test(crate = "seeded")]
async fn a_tenant_token_sees_nothing_of_other_tenants() -> anyhow::Result<()> {
    let (servers, mut admin) = start().await?;
    admin
        .call("CreateTenant", json!({ "name": "other" }))
        .await?;
    let namesake = json!({ "name": "acme", "labels": { "customer": "hidden" } });
    assert!(admin.call("CreateTenant", namesake).await.is_err());
    let token = json!({ "name": "portal", "role": "tenant", "tenant": "acme" });
    let token = admin.call("CreateToken", token).await?;
    let mut portal = Admin::connect(&servers[0], Some(&token)).await?;
    let denied = portal.call("DeleteTenant", json!({ "tenant": "other" }));
    assert_eq!(denied.await.unwrap_err().code(), Code::PermissionDenied);

    let records = portal.audit(json!({})).await?;
    let expected = [
        "CreateTenant Ok",
        "CreateTenant AlreadyExists",
        "CreateToken Ok",
        "DeleteTenant PermissionDenied",
    ];
    assert_eq!(outcomes(&records), expected);
    assert_eq!(records[0]["source"], Value::Null);
    assert_eq!(records[1]["details"], json!({}));
    assert_eq!(records[3]["actor"]["name"], "portal");
    assert_eq!(records[3]["source"], "127.0.0.1");
    assert_eq!(
        records[3]["details"],
        json!({ "requested_tenant": "other" })
    );
    let foreign = portal.audit(json!({ "tenant": "other" })).await;
    assert_eq!(foreign.unwrap_err().code(), Code::NotFound);
    let all = json!(admin.audit(json!({})).await?).to_string();
    // No erasure would find the labels of the failed request.
    assert!(!all.contains("hidden") && !all.contains(text(&token["secret"])));
    Ok(())
}

#[tokio::test(crate = "seeded")]
async fn a_purge_of_a_shared_queue_on_the_admin_port_is_recorded_for_its_owner()
-> anyhow::Result<()> {
    let (servers, mut admin) = start().await?;
    let other = admin
        .call("CreateTenant", json!({ "name": "other" }))
        .await?;
    let token = json!({ "name": "portal", "role": "tenant", "tenant": "other" });
    let token = admin.call("CreateToken", token).await?;
    let mut portal = Admin::connect(&servers[0], Some(&token)).await?;
    let policy =
        json!({ "Statement": { "Effect": "Allow", "Principal": "*", "Action": "sqs:PurgeQueue" } });
    let queue = json!({ "QueueName": "shared", "Attributes": { "Policy": policy.to_string() } });
    admin.sqs("CreateQueue", queue).await?;
    for queue in ["shared", "missing"] {
        let input = json!({ "QueueUrl": format!("/{TENANT}/{queue}") });
        let purge = SqsRequest {
            tenant: "other".to_owned(),
            action: "PurgeQueue".to_owned(),
            input: input.to_string().into(),
        };
        let request = portal.authorised(purge);
        portal.client.sqs(request).await?;
    }

    let records = admin
        .audit(json!({ "tenant": TENANT, "action": "PurgeQueue" }))
        .await?;
    assert_eq!(outcomes(&records), ["PurgeQueue Ok"]);
    assert_eq!(records[0]["details"]["actor_tenant"], other["id"]);
    Ok(())
}

#[tokio::test(crate = "seeded")]
async fn unsubscribing_from_a_shared_topic_on_the_admin_port_is_recorded_for_both_tenants()
-> anyhow::Result<()> {
    let (servers, mut admin) = start().await?;
    let owner = admin
        .call("CreateTenant", json!({ "name": "owner" }))
        .await?;
    let owner = text(&owner["id"]);
    let topic =
        json!({ "Name": "shared", "Attributes": { "Policy": allow_everybody("sns:Subscribe") } });
    let create = SqsRequest {
        tenant: owner.to_owned(),
        action: "CreateTopic".to_owned(),
        input: topic.to_string().into(),
    };
    admin.client.sqs(create).await?;
    let key = admin
        .call("CreateKey", json!({ "tenant": "acme", "key": {} }))
        .await?;
    let credentials = hikyaku_client::Credentials::new(
        text(&key["id"]).to_owned(),
        text(&key["secret"]).to_owned().into(),
        None,
        "us-east-1".to_owned(),
    )?;
    let url = format!("http://{}", servers[0].address());
    let mut subscriber = SqsClient::new(&url, None, credentials, TIMEOUT)?;
    let form = subscription(
        &format!("arn:aws:sns:us-east-1:{owner}:shared"),
        &format!("arn:aws:sqs:us-east-1:{TENANT}:jobs"),
    );
    let response = subscriber.post_sns(form).await?;
    let arn = query::text(std::str::from_utf8(&response)?, "SubscriptionArn");

    let forged = json!({ "Arn": arn })
        .to_string()
        .replace(":shared:", ":forged:");
    admin
        .sqs("UpdateSubscription", serde_json::from_str(&forged)?)
        .await?;
    let records = json!(admin.audit(json!({ "tenant": owner })).await?).to_string();
    assert!(!records.contains("forged"), "{records}");

    admin.sqs("Unsubscribe", json!({ "Arn": arn })).await?;

    for tenant in [TENANT, owner] {
        let filter = json!({ "tenant": tenant, "action": "Unsubscribe" });
        let records = admin.audit(filter).await?;
        assert_eq!(outcomes(&records), ["Unsubscribe Ok"], "{tenant}");
    }
    Ok(())
}

#[tokio::test(crate = "seeded")]
async fn no_spelling_of_an_admin_request_hides_its_queue() -> anyhow::Result<()> {
    let (_servers, mut admin) = start().await?;
    admin
        .sqs("CreateQueue", json!({ "QueueName": "jobs" }))
        .await?;
    for input in [
        format!(r#"{{"QueueUrl":"/{TENANT}/jobs/","MessageBody":"m"}}"#),
        r#"{"QueueUrl":"jobs","MessageBody":"m","Unknown":1e999}"#.to_owned(),
    ] {
        let request = SqsRequest {
            tenant: TENANT.to_owned(),
            action: "SendMessage".to_owned(),
            input: input.into(),
        };
        admin.client.sqs(request).await?;
    }

    let records = admin.audit(json!({ "action": "SendMessage" })).await?;
    let succeeded = records.iter().filter(|record| record["outcome"] == "Ok");
    let queues: Vec<_> = succeeded
        .map(|record| text(&record["details"]["queue"]))
        .collect();
    assert_eq!(queues, ["jobs"]);
    Ok(())
}
