//! A node with its gateway, and clients that speak HTTP over streams in memory.

use std::io;
use std::net::IpAddr;
use std::sync::Arc;

use bytes::Bytes;
use hikyaku_cluster::{Clock, Node};
use hikyaku_delivery::Delivery;
use hikyaku_gateway::{Access, Gateway, GatewayConfig, GatewayLimits, Listener, MetricsSource};
use hikyaku_records::Records;
use hikyaku_storage::{LogConfig, SimDisk};
use hikyaku_test_node::{NodeBuilder, PausedClock};
use hikyaku_test_support::wait::until;
use http_body_util::{BodyExt, Full};
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper_util::rt::TokioIo;
use rustls::ServerConfig;
use serde_json::{Value, json};
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt, DuplexStream};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;

const PIPE_BYTES: usize = 64 << 10;

/// The settings that a test may change.
pub struct Setup {
    pub disk: Arc<SimDisk>,
    pub log: LogConfig,
    pub memory_bytes: usize,
    pub cooldown_ms: Option<u64>,
    pub config: GatewayConfig,
    pub access: Access,
    pub tls: Option<Arc<ServerConfig>>,
    pub metrics: Option<MetricsSource>,
    pub clock: Arc<dyn Clock>,
}

impl Default for Setup {
    fn default() -> Self {
        Self {
            disk: Arc::new(SimDisk::new(1)),
            log: LogConfig::small(),
            memory_bytes: 1 << 30,
            cooldown_ms: None,
            config: GatewayConfig::default(),
            access: Access::anyone(),
            tls: None,
            metrics: None,
            clock: PausedClock::start(),
        }
    }
}

/// The default configuration with other limits.
pub fn limited(limits: GatewayLimits) -> GatewayConfig {
    GatewayConfig {
        limits,
        ..GatewayConfig::default()
    }
}

/// A node with its gateway.
pub struct TestServer {
    pub node: Arc<Node>,
    pub records: Arc<Records>,
    pub delivery: Arc<Delivery>,
    pub delivering: Vec<hikyaku_tasks::Task>,
    pub gateway: Arc<Gateway>,
    pub stop: watch::Sender<bool>,
    pub serving: JoinHandle<()>,
    connect: mpsc::UnboundedSender<(DuplexStream, IpAddr)>,
}

/// Connections that a test opens.
struct TestConnections(mpsc::UnboundedReceiver<(DuplexStream, IpAddr)>);

impl Listener for TestConnections {
    type Io = DuplexStream;

    async fn accept(&mut self) -> io::Result<(DuplexStream, IpAddr)> {
        match self.0.recv().await {
            Some(connection) => Ok(connection),
            None => std::future::pending().await,
        }
    }
}

impl TestServer {
    pub async fn start() -> Self {
        Self::start_as(Setup::default()).await
    }

    pub async fn start_with(config: GatewayConfig) -> Self {
        Self::start_guarded(Access::anyone(), config).await
    }

    pub async fn start_guarded(access: Access, config: GatewayConfig) -> Self {
        let setup = Setup {
            config,
            access,
            ..Setup::default()
        };
        Self::start_as(setup).await
    }

    pub async fn start_as(setup: Setup) -> Self {
        let mut builder = NodeBuilder::standalone(&setup.disk);
        builder.log = setup.log.clone();
        builder.clock = Arc::clone(&setup.clock);
        builder.settings.memory_bytes = setup.memory_bytes;
        builder.settings.cooldown_ms = setup.cooldown_ms;
        let node = builder.start().await;
        until("the node is ready", || node.is_ready()).await;
        Self::in_front_of(node, setup)
    }

    /// Ignores the settings of the node.
    pub fn in_front_of(node: Arc<Node>, setup: Setup) -> Self {
        let (_, status) = watch::channel(String::new());
        let mut gateway = Gateway::without_node(status, setup.config, setup.access);
        if let Some(tls) = setup.tls {
            gateway = gateway.with_tls(tls);
        }
        if let Some(metrics) = setup.metrics {
            gateway.add_metrics(metrics);
        }
        let stop = watch::Sender::new(false);
        let (connect, accepted) = mpsc::unbounded_channel();
        let records = Records::start(Arc::clone(&node));
        let delivery = gateway.set_node(&records);
        let gateway = Arc::new(gateway);
        let serving = Arc::clone(&gateway).serve(TestConnections(accepted), stop.subscribe());
        Self {
            node,
            records,
            delivering: hikyaku_delivery::start(&delivery),
            delivery,
            gateway,
            serving: tokio::spawn(serving),
            stop,
            connect,
        }
    }

    /// Runs a part of a test in which the next task of this name panics, and checks that it is restarted.
    pub async fn despite_panic<T>(&self, task: &'static str, part: impl Future<Output = T>) -> T {
        self.node.supervisor().inject_panic(task);
        let result = part.await;
        assert_eq!(self.node.supervisor().watch_restarts().borrow()[task], 1);
        result
    }

    /// A raw connection to the gateway.
    pub fn connect(&self) -> DuplexStream {
        self.connect_from([127, 0, 0, 1])
    }

    /// A raw connection from an address.
    pub fn connect_from(&self, address: impl Into<IpAddr>) -> DuplexStream {
        let (client, accepted) = tokio::io::duplex(PIPE_BYTES);
        // After the stop the listener is gone, and the connection is closed.
        self.connect.send((accepted, address.into())).ok();
        client
    }

    /// Writes a receive to a new connection, and reads nothing.
    pub async fn receive_without_reading(&self, members: Value) -> DuplexStream {
        let (mut io, body) = (self.connect(), members.to_string());
        let request = format!(
            "POST / HTTP/1.1\r\nHost: h\r\nX-Amz-Target: AmazonSQS.ReceiveMessage\r\n\
             Content-Length: {}\r\n\r\n{body}",
            body.len()
        );
        io.write_all(request.as_bytes()).await.unwrap();
        io
    }

    /// Whether new connections are accepted.
    pub fn accepts(&self) -> bool {
        !self.connect.is_closed()
    }

    pub async fn client(&self) -> Client {
        Client::over(self.connect()).await
    }

    /// A client and the URL of a new standard queue `orders`.
    pub async fn client_with_queue(&self) -> (Client, String) {
        let mut client = self.client().await;
        let url = client.create("orders", json!({})).await;
        (client, url)
    }
}

/// A connection of a client.
pub struct Client(SendRequest<Full<Bytes>>);

/// An answer.
#[derive(Debug)]
pub struct Answer {
    pub status: u16,
    pub headers: http::HeaderMap,
    pub body: String,
}

impl Answer {
    /// The JSON output of an action that has to succeed, or null.
    pub fn output(&self, action: &str) -> Value {
        assert_eq!(self.status, 200, "{action}: {self:?}");
        if self.body.is_empty() {
            return Value::Null;
        }
        serde_json::from_str(&self.body).unwrap()
    }
}

impl Client {
    pub async fn over(io: impl AsyncRead + AsyncWrite + Send + Unpin + 'static) -> Self {
        let (sender, connection) = handshake(TokioIo::new(io)).await.unwrap();
        tokio::spawn(connection);
        Self(sender)
    }

    pub async fn send(
        &mut self,
        request: http::request::Builder,
        body: impl Into<Bytes>,
    ) -> Answer {
        self.0.ready().await.unwrap();
        let request = request.body(Full::new(body.into())).unwrap();
        let (parts, body) = self.0.send_request(request).await.unwrap().into_parts();
        let body = body.collect().await.unwrap().to_bytes();
        Answer {
            status: parts.status.as_u16(),
            headers: parts.headers,
            body: String::from_utf8(body.into()).unwrap(),
        }
    }

    pub async fn get(&mut self, path: &str) -> Answer {
        self.send(http::Request::get(path), "").await
    }

    /// The value of a series of `/metrics`.
    pub async fn metric(&mut self, series: &str) -> f64 {
        let (page, prefix) = (self.get("/metrics").await.body, format!("{series} "));
        let value = page.lines().find_map(|line| line.strip_prefix(&prefix));
        value.expect(series).parse().unwrap()
    }

    /// Sends a request for an action.
    pub async fn ask(&mut self, action: &str, members: Value) -> Answer {
        let request = http::Request::post("/")
            .header("Host", "queues.example:9324")
            .header("Content-Type", "application/x-amz-json-1.0")
            .header("X-Amz-Target", format!("AmazonSQS.{action}"));
        self.send(request, members.to_string()).await
    }

    /// The output of an action that succeeds, or null.
    pub async fn act(&mut self, action: &str, members: Value) -> Value {
        self.ask(action, members).await.output(action)
    }

    /// Status, query code and message of an action that fails.
    pub async fn refused(&mut self, action: &str, members: Value) -> (u16, String, String) {
        let answer = self.ask(action, members).await;
        let body: Value = serde_json::from_str(&answer.body).unwrap();
        let code = answer.headers["x-amzn-query-error"].to_str().unwrap();
        let code = code.split(';').next().unwrap().to_owned();
        (
            answer.status,
            code,
            body["message"].as_str().unwrap().to_owned(),
        )
    }

    pub async fn create(&mut self, name: &str, attributes: Value) -> String {
        let members = json!({ "QueueName": name, "Attributes": attributes });
        let output = self.act("CreateQueue", members).await;
        output["QueueUrl"].as_str().unwrap().to_owned()
    }

    /// Receives up to ten messages without waiting.
    pub async fn receive(&mut self, url: &str) -> Vec<Value> {
        let members = json!({
            "QueueUrl": url,
            "MaxNumberOfMessages": 10,
            "MessageSystemAttributeNames": ["All"],
            "MessageAttributeNames": ["All"],
        });
        let mut output = self.act("ReceiveMessage", members).await;
        match output["Messages"].take() {
            Value::Array(messages) => messages,
            none => {
                assert!(none.is_null());
                Vec::new()
            }
        }
    }
}

/// The bodies of messages.
pub fn bodies(messages: &[Value]) -> Vec<&str> {
    messages
        .iter()
        .map(|message| message["Body"].as_str().unwrap())
        .collect()
}
