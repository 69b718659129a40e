//! `hikyaku dev reset`: returns a development server to its state at startup.

use crate::commands::block_on;
use crate::connection::connector::ConnectorArgs;
use crate::connection::port::connection_fault;
use crate::output::{escape, note};
use anyhow::{Context, anyhow, ensure};
use clap::Args;
use hikyaku_net::{Endpoint, HttpConnection};
use hikyaku_server::RESET_PATH;
use std::time::Duration;
use tonic::codegen::http::Request;
use tonic::codegen::http::header::HOST;

/// Longer than the server's own limits for a shutdown and a start.
const TIMEOUT: Duration = Duration::from_secs(90);

/// How much of an unexpected response is shown.
const SHOWN_CHARACTERS: usize = 500;

#[derive(Debug, Args)]
pub struct Reset {
    #[command(flatten)]
    connector: ConnectorArgs,
}

impl Reset {
    pub fn run(self) -> anyhow::Result<()> {
        let target = self.connector.target()?;
        let url = target.sqs_url();
        let endpoint = target.trust().endpoint(url)?;
        block_on(async {
            let result = tokio::time::timeout(TIMEOUT, request_reset(&endpoint)).await;
            let result = result.unwrap_or_else(|_| Err(anyhow!("no response in time")));
            result.with_context(|| format!("cannot reset {url}"))
        })?;
        note(&format!("reset {url}"));
        Ok(())
    }
}

async fn request_reset(endpoint: &Endpoint) -> anyhow::Result<()> {
    let stream = endpoint.connect().await;
    let stream = stream.map_err(|error| anyhow!(connection_fault(&error, "--ca-file")))?;
    let request = Request::post(RESET_PATH).header(HOST, endpoint.authority());
    let mut connection = HttpConnection::open(stream).await?;
    let (head, body) = connection
        .exchange(request.body(Default::default())?)
        .await?;
    let text = String::from_utf8_lossy(&body);
    let text: String = text.trim().chars().take(SHOWN_CHARACTERS).collect();
    ensure!(
        head.status.is_success(),
        "{}: {}",
        head.status,
        escape::line(&text)
    );
    Ok(())
}
