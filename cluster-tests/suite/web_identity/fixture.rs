//! A cluster that trusts an issuer on loopback, with two tenants that each have a role `orders`.

use std::time::UNIX_EPOCH;

use hikyaku_cluster_tests::process::Server;
use hikyaku_cluster_tests::web_identity::{
    Credentials, Response, SUBJECT, SigningKey, assume_role, claims, key_set,
};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

use crate::backup::node::Node;

/// The role that allows [`SUBJECT`], and the other tenant's, which does not.
pub const ROLE: &str = "arn:aws:iam::111111111111:role/orders";
pub const FOREIGN_ROLE: &str = "arn:aws:iam::222222222222:role/orders";
pub const FOREIGN_SUBJECT: &str = "system:serviceaccount:other:orders";

/// The issuer's only key.
pub const KEY: SigningKey = SigningKey(1);

pub struct Fixture {
    /// The nodes, and last a router.
    pub processes: Vec<Node>,
    pub issuer_url: String,
    _issuer: JoinSet<()>,
}

impl Fixture {
    pub async fn start(nodes: usize) -> anyhow::Result<Self> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let issuer_url = format!("http://{}", listener.local_addr()?);
        let mut issuer = JoinSet::new();
        issuer.spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                // A node abandons its fetch when it loses the leadership.
                respond_as_issuer(stream).await.ok();
            }
        });
        let mut servers = Server::partitioned_cluster(nodes, 1)?;
        servers.push(Server::routing(&servers)?);
        let fixture = Self {
            processes: start_cluster(servers).await?,
            issuer_url,
            _issuer: issuer,
        };
        fixture.router().run_all(&[
            "tenant create acme --id 111111111111",
            "tenant create other --id 222222222222",
            "queue create orders --tenant acme",
            &fixture.create_issuer(),
            &create_role(),
            &format!("iam-role create other orders --issuer k8s --subject {FOREIGN_SUBJECT} --full-access"),
        ]).await?;
        Ok(fixture)
    }

    pub fn router(&self) -> &Node {
        self.processes.last().expect("there is a router")
    }

    /// The command that creates the issuer.
    pub fn create_issuer(&self) -> String {
        format!("issuer create k8s --url {}", self.issuer_url)
    }

    /// Those of a token that may assume [`ROLE`].
    pub fn claims(&self) -> Value {
        claims(&self.issuer_url, now_s())
    }

    /// A token with a valid signature, and another value for one claim.
    pub fn token_with(&self, claim: &str, value: impl Into<Value>) -> String {
        let mut claims = self.claims();
        claims[claim] = value.into();
        KEY.sign(&claims)
    }

    /// A new session of [`ROLE`].
    pub async fn session(&self, node: &Node) -> anyhow::Result<Credentials> {
        exchange(node, ROLE, &KEY.sign(&self.claims()))
            .await?
            .credentials()
    }
}

/// The command that creates [`ROLE`].
pub fn create_role() -> String {
    format!("iam-role create acme orders --issuer k8s --subject {SUBJECT} --send orders*")
}

/// Starts servers that require credentials. All clusters have the same sealing key.
pub async fn start_cluster(mut servers: Vec<Server>) -> anyhow::Result<Vec<Node>> {
    servers.iter_mut().try_for_each(Server::require_keys)?;
    Server::restart_all(&mut servers).await?;
    let mut nodes = Vec::new();
    for server in servers {
        nodes.push(Node::finalized(server).await?);
    }
    Ok(nodes)
}

pub fn now_s() -> u64 {
    UNIX_EPOCH.elapsed().unwrap_or_default().as_secs()
}

pub async fn exchange(node: &Node, role: &str, token: &str) -> anyhow::Result<Response> {
    assume_role(node.server.connect().await?, role, token).await
}

pub async fn call(
    node: &Node,
    session: &Credentials,
    action: &str,
    parameters: &[(&str, &str)],
) -> anyhow::Result<Response> {
    session
        .call(node.server.connect().await?, action, parameters, now_s())
        .await
}

/// The outcome of a send that [`ROLE`] allows.
pub async fn send(node: &Node, session: &Credentials) -> anyhow::Result<String> {
    let parameters = [
        ("QueueUrl", "http://localhost/111111111111/orders"),
        ("MessageBody", "text"),
    ];
    Ok(call(node, session, "sqs:SendMessage", &parameters)
        .await?
        .outcome())
}

async fn respond_as_issuer(stream: TcpStream) -> anyhow::Result<()> {
    let url = format!("http://{}", stream.local_addr()?);
    let (mut stream, mut head) = (BufReader::new(stream), String::new());
    while stream.read_line(&mut head).await? > 2 {}
    let body = match head.split(' ').nth(1) {
        Some("/.well-known/openid-configuration") => {
            json!({ "issuer": url, "jwks_uri": format!("{url}/keys") }).to_string()
        }
        Some("/keys") => key_set(&[KEY]),
        path => anyhow::bail!("no document at {path:?}"),
    };
    let response = format!("HTTP/1.1 200 OK\r\nconnection: close\r\n\r\n{body}");
    Ok(stream.write_all(response.as_bytes()).await?)
}
