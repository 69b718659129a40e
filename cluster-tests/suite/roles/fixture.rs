//! A node and a router with tenants, and the clients of both ports.

use std::fs;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::SystemTime;

use anyhow::{Context, ensure};
use aws_sdk_sqs::config::Credentials;
use aws_sigv4::http_request::{SignableBody, SignableRequest, SigningSettings, sign};
use aws_sigv4::sign::v4::SigningParams;
use bytes::Bytes;
use hikyaku_cluster_tests::process::{Server, connect};
use hikyaku_proto::admin as wire;
use hikyaku_proto::admin::admin_client::AdminClient;
use hikyaku_test_support::wait::{Wait, retry_unless};
use http_body_util::Full;
use serde_json::{Value, json};
use tempfile::TempDir;
use tonic::transport::{Channel, Endpoint};

/// Planted in the foreign tenant's labels, keys, queue names, tags and messages.
pub const MARKER: &str = "planted-marker";

pub const ADMIN_TOKEN: &str = "cGxhbnRlZC10b2tlbi1vZi10aGUtdGVzdHM";
const METRICS_TOKEN: &str = "bWV0cmljcy10b2tlbi1vZi10aGUtdGVzdHM";

/// Every kind of caller. The first four have no named token.
pub const CALLERS: [&str; 9] = [
    "nobody",
    "forged",
    "metrics",
    "configured",
    "admin",
    "provisioning",
    "billing",
    "read_only",
    "tenant",
];

const WAIT: Wait = Wait::for_secs(120).every_ms(20);

pub struct Fixture {
    /// The node, which has no admin token, and the router, which gets all requests.
    pub servers: Vec<Server>,
    pub grpc: AdminClient<Channel>,
    pub foreign: Tenant,
    /// Has the form of a tenant, but none of it exists.
    pub missing: Tenant,
    serial: AtomicU32,
    _files: TempDir,
}

/// A tenant with the queue `orders`, its dead-letter queue `failed`, and the topic `events`, to which `orders` is subscribed.
#[derive(Clone, Default)]
pub struct Tenant {
    pub id: String,
    pub name: String,
    pub key: String,
    pub secret: String,
    /// Of a message in flight.
    pub receipt_handle: String,
    /// Of a move task.
    pub task_handle: String,
    /// The last part of the subscription's ARN.
    pub subscription_id: String,
}

/// A response of either port.
#[derive(Clone, Debug, Default)]
pub struct Outcome {
    /// `Ok`, or the error code.
    pub code: String,
    pub text: String,
}

impl Tenant {
    pub fn url(&self, queue: &str) -> String {
        format!("http://localhost/{}/{queue}", self.id)
    }

    pub fn arn(&self, queue: &str) -> String {
        format!("arn:aws:sqs:us-east-1:{}:{queue}", self.id)
    }

    pub fn subscription_arn(&self) -> String {
        let (tenant, subscription) = (&self.id, &self.subscription_id);
        format!("arn:aws:sns:us-east-1:{tenant}:events:{subscription}")
    }

    /// The text of a response without the identifiers that the request had.
    fn anonymise(&self, outcome: &Outcome) -> String {
        let identifiers = [&self.task_handle, &self.id, &self.name, &self.key];
        let text = format!("{}: {}", outcome.code, outcome.text);
        identifiers
            .iter()
            .fold(text, |text, it| text.replace(*it, "_"))
    }
}

impl Outcome {
    pub fn of_grpc<T>(result: tonic::Result<tonic::Response<T>>, text: fn(T) -> String) -> Self {
        let (code, text) = match result {
            Ok(response) => (tonic::Code::Ok, text(response.into_inner())),
            Err(status) => (status.code(), status.message().to_owned()),
        };
        Self {
            code: format!("{code:?}"),
            text,
        }
    }

    /// The JSON of a success.
    pub fn json(self) -> anyhow::Result<Value> {
        ensure!(self.code == "Ok", "{self:?}");
        Ok(serde_json::from_str(&self.text).unwrap_or_default())
    }

    /// A string in the JSON of a success.
    pub fn string(self, pointer: &str) -> anyhow::Result<String> {
        let json = self.json()?;
        let found = json.pointer(pointer).and_then(Value::as_str);
        Ok(found
            .with_context(|| format!("no {pointer} in {json}"))?
            .to_owned())
    }

    /// Checks that the caller was rejected exactly if it is not among the `roles`. Returns whether it is among them.
    pub fn check_access(&self, what: &str, caller: &str, roles: &str) -> anyhow::Result<bool> {
        let expected = match caller {
            _ if is_allowed(caller, roles) => None,
            "nobody" | "forged" | "metrics" => Some("Unauthenticated"),
            _ => Some("PermissionDenied"),
        };
        let rejections = ["Unauthenticated", "PermissionDenied"];
        let rejection = rejections.into_iter().find(|it| *it == self.code);
        ensure!(rejection == expected, "{what} as {caller}: {self:?}");
        let may_see_marker = expected.is_none() && caller != "tenant";
        ensure!(
            may_see_marker || !self.text.contains(MARKER),
            "{what} as {caller}: {self:?}"
        );
        Ok(expected.is_none())
    }
}

/// `roles` lists those besides the admins.
pub fn is_allowed(caller: &str, roles: &str) -> bool {
    ["configured", "admin"].contains(&caller) || roles.split(' ').any(|it| it == caller)
}

pub fn authorised<T>(token: &str, message: T) -> tonic::Request<T> {
    let mut request = tonic::Request::new(message);
    if !token.is_empty() {
        let header = format!("Bearer {token}").parse().expect("a token is ASCII");
        request.metadata_mut().insert("authorization", header);
    }
    request
}

/// Repeats a request until it has this code.
pub async fn until(
    code: &str,
    request: impl AsyncFn() -> anyhow::Result<Outcome>,
) -> anyhow::Result<Outcome> {
    WAIT.poll(async || {
        let outcome = request().await?;
        retry_unless(outcome.code == code, format!("not {code}: {outcome:?}"))?;
        Ok(outcome)
    })
    .await
}

/// Sends `METHOD /path` to an admin port, with no token if it is empty.
pub async fn http(
    port: SocketAddr,
    token: &str,
    line: &str,
    body: &Value,
) -> anyhow::Result<Outcome> {
    Ok(http_with(port, token, line, &[], body).await?.1)
}

/// The same with further headers, and with the head of the response.
pub async fn http_with(
    port: SocketAddr,
    token: &str,
    line: &str,
    headers: &[(&str, &str)],
    body: &Value,
) -> anyhow::Result<(http::response::Parts, Outcome)> {
    let (method, path) = line.split_once(' ').context("a method and a path")?;
    let mut request = http::Request::builder()
        .method(method)
        .uri(path)
        .header("host", "localhost")
        .header("content-type", "application/json");
    if !token.is_empty() {
        request = request.header("authorization", format!("Bearer {token}"));
    }
    for (name, value) in headers {
        request = request.header(*name, *value);
    }
    let body = if body.is_null() {
        Bytes::new()
    } else {
        body.to_string().into()
    };
    let (head, body) = connect(port)
        .await?
        .exchange(request.body(Full::new(body))?)
        .await?;
    let json: Value = serde_json::from_slice(&body).unwrap_or_default();
    let code = match head.status.as_u16() {
        200..300 => "Ok",
        401 => "Unauthenticated",
        403 => "PermissionDenied",
        _ => json["code"].as_str().unwrap_or(head.status.as_str()),
    };
    let outcome = Outcome {
        code: code.to_owned(),
        text: String::from_utf8(body.into())?,
    };
    Ok((head, outcome))
}

impl Fixture {
    pub async fn start() -> anyhow::Result<Self> {
        let files = tempfile::tempdir()?;
        let file = |name: &str, text: &str| {
            let path = files.path().join(name);
            fs::write(&path, text).map(|()| path)
        };
        let mut servers = Server::cluster(1)?;
        servers.push(Server::routing(&servers)?);
        servers.iter_mut().try_for_each(Server::require_keys)?;
        servers[1].argue(&[
            "--topics-allowed-networks",
            "127.0.0.0/8",
            "--admin-token-file",
            &file("token", ADMIN_TOKEN)?.display().to_string(),
            "--admin-metrics-token-file",
            &file("metrics-token", METRICS_TOKEN)?.display().to_string(),
        ]);
        Server::restart_all(&mut servers).await?;
        let endpoint = Endpoint::from_shared(format!("http://{}", servers[1].admin()))?;
        let mut fixture = Self {
            grpc: AdminClient::new(endpoint.connect_lazy()),
            servers,
            foreign: Tenant::default(),
            missing: Tenant::default(),
            serial: AtomicU32::new(0),
            _files: files,
        };
        fixture.foreign = fixture.tenant_with(MARKER).await?;
        let marked = json!({ "QueueName": MARKER });
        fixture
            .sqs(ADMIN_TOKEN, &fixture.foreign.id, "CreateQueue", &marked)
            .await
            .json()?;
        let former = fixture.tenant().await?;
        let failed = json!({ "QueueUrl": former.url("failed") });
        fixture
            .sqs(ADMIN_TOKEN, &former.id, "DeleteQueue", &failed)
            .await
            .json()?;
        fixture.missing = Tenant {
            id: "999999999999".to_owned(),
            name: "absent".to_owned(),
            key: "HIKYAAAAAAAAAAAAAAAA".to_owned(),
            task_handle: former.task_handle,
            ..fixture.foreign.clone()
        };
        Ok(fixture)
    }

    pub fn unique_name(&self) -> String {
        format!("name-{:04}", self.serial.fetch_add(1, Ordering::Relaxed))
    }

    pub async fn tenant(&self) -> anyhow::Result<Tenant> {
        self.tenant_with("own").await
    }

    async fn tenant_with(&self, text: &str) -> anyhow::Result<Tenant> {
        let name = self.unique_name();
        let create = json!({ "name": name, "labels": { "note": text } });
        let id = self
            .admin("POST /v1/tenants", &create)
            .await?
            .string("/id")?;
        let tenant = Tenant {
            id,
            name,
            ..Tenant::default()
        };
        let mut tenant = self
            .with_key(&tenant, &json!({ "description": text }))
            .await?;
        let (id, orders, failed) = (
            tenant.id.clone(),
            tenant.url("orders"),
            tenant.arn("failed"),
        );
        let sqs =
            async |action: &str, input: Value| self.sqs(ADMIN_TOKEN, &id, action, &input).await;
        sqs("CreateQueue", json!({ "QueueName": "failed" }))
            .await
            .json()?;
        let redrive = json!({ "deadLetterTargetArn": failed, "maxReceiveCount": 100 });
        let attributes =
            json!({ "RedrivePolicy": redrive.to_string(), "VisibilityTimeout": "3600" });
        sqs(
            "CreateQueue",
            json!({ "QueueName": "orders", "Attributes": attributes, "tags": { "note": text } }),
        )
        .await
        .json()?;
        for _ in 0..2 {
            sqs(
                "SendMessage",
                json!({ "QueueUrl": orders, "MessageBody": text }),
            )
            .await
            .json()?;
        }
        let received = sqs(
            "ReceiveMessage",
            json!({ "QueueUrl": orders, "WaitTimeSeconds": 20 }),
        )
        .await;
        tenant.receipt_handle = received.string("/Messages/0/ReceiptHandle")?;
        let task = sqs("StartMessageMoveTask", json!({ "SourceArn": failed })).await;
        tenant.task_handle = task.string("/TaskHandle")?;
        let topic = json!({ "Name": "events", "Tags": { "note": text } });
        sqs("CreateTopic", topic).await.json()?;
        let subscription = json!({ "Topic": "events", "Endpoint": "orders" });
        let arn = sqs("Subscribe", subscription).await.string("/Arn")?;
        tenant.subscription_id = arn.rsplit(':').next().context("an ARN")?.to_owned();
        Ok(tenant)
    }

    /// The same tenant with a new key.
    pub async fn with_key(&self, tenant: &Tenant, key: &Value) -> anyhow::Result<Tenant> {
        let created = self
            .admin(&format!("POST /v1/tenants/{}/keys", tenant.id), key)
            .await?;
        Ok(Tenant {
            key: created.clone().string("/id")?,
            secret: created.string("/secret")?,
            ..tenant.clone()
        })
    }

    /// The bearer token of one of [`CALLERS`].
    pub async fn token(&self, caller: &str, own: &Tenant) -> anyhow::Result<String> {
        let role = match caller {
            "nobody" => return Ok(String::new()),
            "metrics" => return Ok(METRICS_TOKEN.to_owned()),
            "configured" => return Ok(ADMIN_TOKEN.to_owned()),
            "forged" => "admin",
            role => role,
        };
        let (name, tenant) = (self.unique_name(), (role == "tenant").then_some(&own.name));
        let create = json!({ "name": name, "role": role, "tenant": tenant });
        let secret = self
            .admin("POST /v1/tokens", &create)
            .await?
            .string("/secret")?;
        until("Ok", async || {
            self.http(&secret, "GET /v1/identity", &Value::Null).await
        })
        .await?;
        Ok(match caller {
            "forged" => format!("hkt_{name}_{ADMIN_TOKEN}"),
            _ => secret,
        })
    }

    pub async fn http(&self, token: &str, line: &str, body: &Value) -> anyhow::Result<Outcome> {
        http(self.servers[1].admin(), token, line, body).await
    }

    pub async fn admin(&self, line: &str, body: &Value) -> anyhow::Result<Outcome> {
        self.http(ADMIN_TOKEN, line, body).await
    }

    /// Runs an action through the `Sqs` RPC.
    pub async fn sqs(&self, token: &str, tenant: &str, action: &str, input: &Value) -> Outcome {
        let request = wire::SqsRequest {
            tenant: tenant.to_owned(),
            action: action.to_owned(),
            input: input.to_string().into(),
        };
        let result = self.grpc.clone().sqs(authorised(token, request)).await;
        let (code, text) = match result.map(|it| it.into_inner().result.expect("a result")) {
            Ok(wire::sqs_response::Result::Output(it)) => {
                ("Ok".to_owned(), String::from_utf8_lossy(&it).into_owned())
            }
            Ok(wire::sqs_response::Result::Error(error)) => (error.code, error.message),
            Err(status) => (format!("{:?}", status.code()), status.message().to_owned()),
        };
        Outcome { code, text }
    }

    /// Sends a signed request to the client port.
    pub async fn signed(
        &self,
        signer: &Tenant,
        action: &str,
        input: &Value,
    ) -> anyhow::Result<Outcome> {
        let (body, target) = (input.to_string(), format!("AmazonSQS.{action}"));
        let headers = [
            ("host", "localhost"),
            ("content-type", "application/x-amz-json-1.0"),
            ("x-amz-target", &target),
        ];
        let identity = Credentials::new(&signer.key, &signer.secret, None, None, "tests").into();
        let parameters = SigningParams::builder()
            .identity(&identity)
            .region("us-east-1")
            .name("sqs")
            .time(SystemTime::now())
            .settings(SigningSettings::default())
            .build()?;
        let payload = SignableBody::Bytes(body.as_bytes());
        let signable =
            SignableRequest::new("POST", "http://localhost/", headers.into_iter(), payload)?;
        let (signature, _) = sign(signable, &parameters.into())?.into_parts();
        let mut request = http::Request::post("/");
        for (name, value) in headers.into_iter().chain(signature.headers()) {
            request = request.header(name, value);
        }
        let mut connection = self.servers[1].connect().await?;
        let (_, body) = connection.exchange(request.body(Full::from(body))?).await?;
        let json: Value = serde_json::from_slice(&body).unwrap_or_default();
        let code = json["__type"].as_str().and_then(|it| it.rsplit('#').next());
        Ok(Outcome {
            code: code.unwrap_or("Ok").to_owned(),
            text: String::from_utf8(body.into())?,
        })
    }

    /// Checks that a request gets the same response for the foreign tenant as for one that does not exist.
    pub async fn check_hidden(
        &self,
        what: &str,
        request: impl AsyncFn(&Tenant) -> anyhow::Result<Outcome>,
    ) -> anyhow::Result<()> {
        let foreign = self.foreign.anonymise(&request(&self.foreign).await?);
        let missing = self.missing.anonymise(&request(&self.missing).await?);
        ensure!(
            foreign == missing,
            "{what}: {foreign} differs from {missing}"
        );
        ensure!(!foreign.contains(MARKER), "{what}: {foreign}");
        Ok(())
    }

    /// What a request could have changed in the foreign tenant.
    pub async fn foreign_state(&self) -> anyhow::Result<Value> {
        let id = &self.foreign.id;
        let get = async |path: String| {
            self.admin(&format!("GET /v1/{path}"), &Value::Null)
                .await?
                .json()
        };
        let mut queues = get(format!("queues?tenant={id}")).await?;
        for queue in queues["items"].as_array_mut().context("a page")? {
            for changing in [
                "oldest_seconds",
                "sent_per_second",
                "deleted_per_second",
                "growing",
            ] {
                queue[changing].take();
            }
        }
        let mut state = vec![
            queues,
            get(format!("tenants/{id}")).await?,
            get(format!("tenants/{id}/keys")).await?,
        ];
        let url = self.foreign.url("orders");
        for (action, input) in [
            ("ListQueueTags", json!({ "QueueUrl": url })),
            ("DescribeTopic", json!({ "Name": "events" })),
            (
                "GetQueueAttributes",
                json!({ "QueueUrl": url, "AttributeNames": ["All"] }),
            ),
        ] {
            state.push(self.sqs(ADMIN_TOKEN, id, action, &input).await.json()?);
        }
        let state = Value::from(state);
        ensure!(state.to_string().matches(MARKER).count() == 5, "{state}");
        Ok(state)
    }
}
