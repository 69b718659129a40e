//! The endpoint of an HTTP subscription, which a test serves one request at a time.

use std::time::Duration;

use hikyaku_client::query::Form;
use hikyaku_cluster_tests::process::Server;
use serde_json::Value;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpListener;
use tokio::time::timeout;

use crate::backup::node::text;

const DEADLINE: Duration = Duration::from_secs(120);

pub struct Webhook {
    pub url: String,
    listener: TcpListener,
}

impl Webhook {
    pub async fn bind() -> anyhow::Result<Self> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let url = format!("http://{}/", listener.local_addr()?);
        Ok(Self { url, listener })
    }

    /// Confirms the subscription that the next request announces.
    pub async fn confirm(&self, server: &Server) -> anyhow::Result<()> {
        let confirmation = self.respond(200).await?;
        let confirm = Form::new("ConfirmSubscription")
            .with("TopicArn", text(&confirmation, "TopicArn")?)
            .with("Token", text(&confirmation, "Token")?);
        server.connect().await?.query(confirm).await?;
        Ok(())
    }

    /// Responds to the next request with this status, and returns its JSON.
    pub async fn respond(&self, status: u16) -> anyhow::Result<Value> {
        Ok(self.respond_traced(status).await?.0)
    }

    /// Also returns the request's header `traceparent`.
    pub async fn respond_traced(&self, status: u16) -> anyhow::Result<(Value, Option<String>)> {
        let mut traceparent = None;
        let mut stream = BufReader::new(timeout(DEADLINE, self.listener.accept()).await??.0);
        let (mut line, mut length) = (String::new(), 0);
        while stream.read_line(&mut line).await? > 2 {
            if let Some(value) = line.to_lowercase().strip_prefix("content-length:") {
                length = value.trim().parse()?;
            }
            if let Some(value) = line.strip_prefix("traceparent:") {
                traceparent = Some(value.trim().to_owned());
            }
            line.clear();
        }
        let mut body = vec![0; length];
        stream.read_exact(&mut body).await?;
        let response =
            format!("HTTP/1.1 {status} X\r\ncontent-length: 0\r\nconnection: close\r\n\r\n");
        stream.write_all(response.as_bytes()).await?;
        Ok((serde_json::from_slice(&body)?, traceparent))
    }
}
