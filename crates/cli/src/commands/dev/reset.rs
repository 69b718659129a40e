//! `hikyaku dev reset`: returns a development server to its state at startup.

use crate::commands::block_on;
use crate::connection::port::connection_fault;
use crate::output::escape;
use anyhow::{Context, anyhow, ensure};
use clap::Args;
use hikyaku_net::{Endpoint, HttpConnection};
use hikyaku_server::RESET_PATH;
use std::path::PathBuf;
use std::time::Duration;
use tonic::codegen::http::Request;
use tonic::codegen::http::header::HOST;

/// Longer than the server's own limits for a shutdown and a start.
const TIMEOUT: Duration = Duration::from_secs(90);

/// How much of an unexpected response is shown.
const SHOWN_CHARACTERS: usize = 200;

#[derive(Debug, Args)]
pub struct Reset {
    /// The server's client port.
    #[arg(
        long,
        value_name = "URL",
        env = "AWS_ENDPOINT_URL_SQS",
        default_value = "http://127.0.0.1:9324"
    )]
    endpoint_url: String,

    /// Trust the CA certificates in this PEM file.
    #[arg(long, value_name = "FILE")]
    ca_file: Option<PathBuf>,
}

impl Reset {
    pub fn run(self) -> anyhow::Result<()> {
        let url = &self.endpoint_url;
        let endpoint = Endpoint::parse(url, self.ca_file.as_deref())?;
        block_on(async {
            let result = tokio::time::timeout(TIMEOUT, request_reset(&endpoint)).await;
            let result = result.unwrap_or_else(|_| Err(anyhow!("no response in time")));
            result.with_context(|| format!("cannot reset {url}"))
        })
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
