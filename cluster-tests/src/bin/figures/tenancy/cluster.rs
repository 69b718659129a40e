//! The processes of a scenario, and its tenants.

use std::net::SocketAddr;
use std::time::{Duration, UNIX_EPOCH};

use anyhow::Context;
use hikyaku_aws::sigv4::Signer;
use hikyaku_chaos::client::Connection;
use hikyaku_client::{Credentials, SqsClient};
use hikyaku_cluster_tests::process::Server;
use hikyaku_proto::admin::admin_client::AdminClient;
use hikyaku_proto::admin::{CallRequest, SqsRequest, sqs_response};
use hikyaku_test_support::wait::{Wait, retry};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use tokio::time::sleep;
use tonic::transport::Channel;

const NODES: usize = 3;

/// As many as by default.
const PARTITIONS: u32 = 32;

/// How long the elections and transfers of leadership after a start are left out.
const SETTLE_TIME: Duration = Duration::from_secs(3);

/// How long the creation of a queue is retried: a router learns of a new key with a delay.
pub const SETUP_LIMIT: Duration = Duration::from_secs(30);
const SETUP: Wait = Wait::for_secs(SETUP_LIMIT.as_secs()).every_ms(50);

/// Three nodes and their routers, which accept only created keys.
pub struct Cluster {
    servers: Vec<Server>,
    admin: AdminClient<Channel>,
}

/// A tenant's access key, and the router that it uses.
#[derive(Clone)]
pub struct Tenant {
    id: String,
    key: String,
    secret: String,
    pub router: SocketAddr,
}

impl Cluster {
    /// Starts all processes with these additional flags.
    pub async fn start(routers: usize, flags: &[&str]) -> anyhow::Result<Self> {
        let mut servers = Server::partitioned_cluster(NODES, PARTITIONS)?;
        for _ in 0..routers {
            servers.push(Server::routing(&servers)?);
        }
        for server in &mut servers {
            server.require_keys()?;
            server.argue(flags);
        }
        Server::restart_all(&mut servers).await?;
        sleep(SETTLE_TIME).await;
        Ok(Self {
            admin: servers[0].admin_client().await?,
            servers,
        })
    }

    pub fn routers(&self) -> impl Iterator<Item = SocketAddr> {
        self.servers[NODES..].iter().map(Server::address)
    }

    pub fn processes(&self) -> Vec<u32> {
        self.servers.iter().map(Server::pid).collect()
    }

    /// Creates a tenant with these limits and a key. It uses the first router.
    pub async fn create_tenant(&self, name: &str, limits: Value) -> anyhow::Result<Tenant> {
        let tenant = json!({ "name": name, "limits": limits });
        let created = self.call("CreateTenant", tenant).await?;
        let key = json!({ "tenant": name, "key": {} });
        let key = self.call("CreateKey", key).await?;
        Ok(Tenant {
            id: text(&created, "id")?,
            key: text(&key, "id")?,
            secret: text(&key, "secret")?,
            router: self.servers[NODES].address(),
        })
    }

    pub async fn set_limits(&self, name: &str, limits: Value) -> anyhow::Result<()> {
        let update = json!({ "tenant": name, "changes": { "limits": limits } });
        self.call("UpdateTenant", update).await.map(drop)
    }

    /// Runs an operation on the queues of a tenant, as an operator.
    pub async fn operate(
        &self,
        tenant: &Tenant,
        action: &str,
        input: &Value,
    ) -> anyhow::Result<()> {
        let request = SqsRequest {
            tenant: tenant.id.clone(),
            action: action.to_owned(),
            input: input.to_string().into(),
        };
        let result = self.admin.clone().sqs(request).await?.into_inner().result;
        anyhow::ensure!(
            matches!(result, Some(sqs_response::Result::Output(_))),
            "{action} failed: {result:?}"
        );
        Ok(())
    }

    async fn call(&self, operation: &str, input: Value) -> anyhow::Result<Value> {
        let request = CallRequest {
            operation: operation.to_owned(),
            input: input.to_string().into(),
        };
        let response = self.admin.clone().call(request).await;
        let response = response.with_context(|| format!("{operation} failed"))?;
        Ok(serde_json::from_slice(&response.into_inner().output)?)
    }
}

impl Tenant {
    /// A client that connects with its first call. `timeout` is for each call.
    pub fn client(&self, timeout: Duration) -> anyhow::Result<SqsClient> {
        let (secret, region) = (self.secret.clone().into(), "us-east-1".to_owned());
        let credentials = Credentials::new(self.key.clone(), secret, None, region)?;
        let url = format!("http://{}", self.router);
        Ok(SqsClient::new(&url, None, credentials, timeout)?)
    }

    /// Calls an action of EventBridge, which the client of the commands lacks.
    pub async fn call_events(
        &self,
        connection: &mut Connection,
        action: &str,
        input: &Value,
    ) -> anyhow::Result<Value> {
        let signer = Signer::new(
            &self.key,
            &self.secret,
            "us-east-1",
            "events",
            UNIX_EPOCH.elapsed()?.as_secs(),
        );
        let (body, target) = (input.to_string(), format!("AWSEvents.{action}"));
        let headers = [
            ("content-type", "application/x-amz-json-1.1".as_bytes()),
            ("host", "localhost".as_bytes()),
            ("x-amz-date", signer.date().as_bytes()),
            ("x-amz-target", target.as_bytes()),
        ];
        let authorization = signer.authorization(&headers, &Sha256::digest(&body).into());
        let mut request = hyper::Request::post("/").header("authorization", authorization);
        for (name, value) in headers {
            request = request.header(name, value);
        }
        let (head, output) = connection.exchange(request.body(body.into())?).await?;
        anyhow::ensure!(head.status.is_success(), "{action} failed: {output:?}");
        Ok(serde_json::from_slice(&output)?)
    }

    /// Creates a queue, FIFO if its name says so, and returns its URL.
    pub async fn create_queue(&self, name: &str) -> anyhow::Result<String> {
        create_queue(&mut self.client(SETUP_LIMIT)?, name).await
    }
}

/// As [`Tenant::create_queue`], on an existing connection.
pub async fn create_queue(client: &mut SqsClient, name: &str) -> anyhow::Result<String> {
    let mut input = json!({ "QueueName": name });
    if name.ends_with(".fifo") {
        input["Attributes"] = json!({ "FifoQueue": "true" });
    }
    let created = SETUP.poll(async || client.call("CreateQueue", &input).await.map_err(retry));
    text(&created.await.context("CreateQueue failed")?, "QueueUrl")
}

fn text(output: &Value, field: &str) -> anyhow::Result<String> {
    let text = output[field].as_str().map(str::to_owned);
    text.with_context(|| format!("the response has no {field}"))
}
