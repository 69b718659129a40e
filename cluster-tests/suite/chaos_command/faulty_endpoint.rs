//! An SQS endpoint in front of a real server that mishandles one message among thousands, and has no SNS API.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use hikyaku_chaos::client::{CallError, Connection};
use hikyaku_cluster_tests::process::connect;
use http::{Request, Response};
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio::sync::{Mutex, watch};
use tokio::task::JoinSet;

/// Well above the 1,000 messages that a verdict needs.
const ONE_IN: u64 = 3_000;

/// The id that the endpoint invents for a message that it loses.
pub const MARKER: &str = "<script>\u{1b}[2J";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Bug {
    /// Acknowledges a send that it does not store.
    Loses,
    /// Swaps two messages of a group in a response.
    Reorders,
    /// Acknowledges a delete on a standard queue that it does not perform.
    Resurrects,
}

pub struct FaultyEndpoint {
    pub address: SocketAddr,
    shared: Arc<Shared>,
    _server: JoinSet<()>,
}

struct Shared {
    bug: Bug,
    /// Messages sent since the last one that was mishandled.
    sent: AtomicU64,
    mishandled: watch::Sender<u64>,
}

impl FaultyEndpoint {
    pub async fn start(server: SocketAddr, bug: Bug) -> anyhow::Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let address = listener.local_addr()?;
        let shared = Arc::new(Shared {
            bug,
            sent: AtomicU64::new(0),
            mishandled: watch::Sender::new(0),
        });
        let (mut tasks, state) = (JoinSet::new(), Arc::clone(&shared));
        tasks.spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((stream, _)) = listener.accept().await {
                let state = Arc::clone(&state);
                connections.spawn(async move {
                    let upstream = Mutex::new(connect(server).await?);
                    let service = service_fn(|request| state.respond(&upstream, request));
                    anyhow::Ok(
                        http1::Builder::new()
                            .serve_connection(TokioIo::new(stream), service)
                            .await?,
                    )
                });
            }
        });
        Ok(Self {
            address,
            shared,
            _server: tasks,
        })
    }

    /// Waits until a message has been mishandled.
    pub async fn mishandled(&self) -> anyhow::Result<()> {
        self.shared
            .mishandled
            .subscribe()
            .wait_for(|count| *count > 0)
            .await?;
        Ok(())
    }
}

impl Shared {
    async fn respond(
        &self,
        upstream: &Mutex<Connection>,
        request: Request<Incoming>,
    ) -> anyhow::Result<Response<Full<Bytes>>> {
        let Some(target) = request.headers().get("x-amz-target") else {
            let error = json!({ "__type": "InvalidAction" }).to_string();
            return Ok(Response::builder().status(400).body(error.into())?);
        };
        let action = target.to_str()?.replace("AmazonSQS.", "");
        let mut input: Value = serde_json::from_slice(&request.collect().await?.to_bytes())?;
        let dropped = self.drop_entry(&action, &mut input);
        let (status, output) = match upstream.lock().await.call(&action, &input).await {
            Ok(mut output) => {
                if let (Some(id), Some(successful)) = (
                    dropped,
                    output.get_mut("Successful").and_then(Value::as_array_mut),
                ) {
                    successful.push(json!({ "Id": id, "MessageId": MARKER }));
                }
                self.reorder(&mut output);
                (200, output)
            }
            Err(CallError::Refused { status, code, .. }) => (status, json!({ "__type": code })),
            Err(error) => return Err(error.into()),
        };
        Ok(Response::builder()
            .status(status)
            .body(output.to_string().into())?)
    }

    /// Removes an entry from a batch for a standard queue, and returns its id.
    fn drop_entry(&self, action: &str, input: &mut Value) -> Option<Value> {
        let is_fifo = input["QueueUrl"].as_str()?.ends_with(".fifo");
        let entries = input.get_mut("Entries")?.as_array_mut()?;
        if action == "SendMessageBatch" {
            self.sent.fetch_add(entries.len() as u64, Ordering::Relaxed);
        }
        let is_hit = matches!(
            (self.bug, action),
            (Bug::Loses, "SendMessageBatch") | (Bug::Resurrects, "DeleteMessageBatch")
        );
        (is_hit && !is_fifo && entries.len() > 1 && self.take_turn())
            .then(|| entries.remove(0)["Id"].take())
    }

    fn reorder(&self, output: &mut Value) {
        let group = |message: &Value| {
            message["Attributes"]["MessageGroupId"]
                .as_str()
                .map(str::to_owned)
        };
        if let Some([first, second, ..]) = output
            .get_mut("Messages")
            .and_then(Value::as_array_mut)
            .map(Vec::as_mut_slice)
            && self.bug == Bug::Reorders
            && group(first).is_some()
            && group(first) == group(second)
            && self.take_turn()
        {
            std::mem::swap(first, second);
        }
    }

    fn take_turn(&self) -> bool {
        let due = self
            .sent
            .try_update(Ordering::Relaxed, Ordering::Relaxed, |sent| {
                sent.checked_sub(ONE_IN)
            });
        due.inspect(|_| self.mishandled.send_modify(|count| *count += 1))
            .is_ok()
    }
}
