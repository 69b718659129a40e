//! A connection to the operators' port of a node, with a function for each request.

use super::channel::{AdminEndpoint, Client};
use super::context::Context as Chosen;
use super::failover::{Failover, Failure};
use super::{ConnectionArgs, DEFAULT_ADDRESS};
use crate::output::{escape, names};
use anyhow::{Context, Error, anyhow, bail, ensure};
use hikyaku_admin::{Operation, with_client_level};
use hikyaku_admin_api::Declaration;
use hikyaku_admin_api::RequestKind::{self, Once, Repeatable};
use hikyaku_admin_api::operations::QueueOperation;
use hikyaku_admin_api::v1::ApiOperation;
use hikyaku_client::retry::Transient;
use hikyaku_proto::admin as wire;
use hikyaku_proto::admin::sqs_response::Result as SqsResult;
use serde_json::Value;
use std::time::Duration;
use tokio::time::{Instant, sleep};
use tonic::{Code, Response, Status};

/// The time between two attempts to connect.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// The error for an answer without the expected value.
pub const INCOMPLETE_ANSWER: &str = "the node returned an incomplete response";

/// A connection to a node.
pub struct Connection {
    nodes: Failover,
}

/// An action of the SQS API that was refused.
#[derive(Debug, thiserror::Error)]
#[error("{}: {}", escape::line(.code), escape::line(.message))]
pub struct RefusedAction {
    pub code: String,
    pub message: String,
}

impl RefusedAction {
    /// Whether the error is a rejection with this code.
    pub fn is(error: &Error, code: &str) -> bool {
        matches!(error.downcast_ref::<Self>(), Some(refused) if refused.code == code)
    }
}

/// The node cannot answer now, because it is starting or no leader is known. It has this reason.
#[derive(Debug, thiserror::Error)]
#[error("{0}; try again")]
pub struct NotReady(String);

/// The node rejected an admin request, with this code.
#[derive(Debug, thiserror::Error)]
#[error("{1}")]
pub struct Rejected(Code, String);

impl Rejected {
    /// Whether the error is a rejection with this code.
    pub fn is(error: &Error, code: Code) -> bool {
        error.downcast_ref::<Self>().is_some_and(|it| it.0 == code)
    }
}

/// The node runs a release without the operation. The request had no effect.
#[derive(Debug, thiserror::Error)]
#[error("the node's version does not support this command; upgrade the node")]
pub struct Unsupported;

impl Connection {
    /// Connects to the first address that responds.
    pub async fn open(args: &ConnectionArgs) -> anyhow::Result<Self> {
        Self::open_within(args, Duration::ZERO).await
    }

    /// The same, but tries for so long: a network policy of Kubernetes lets a new pod through seconds after its start.
    pub async fn open_within(args: &ConnectionArgs, limit: Duration) -> anyhow::Result<Self> {
        let chosen = args.chosen()?;
        Self::open_any(&chosen, &addresses(&chosen)?, limit).await
    }

    /// Connects to one address. The error is the cause alone.
    pub async fn open_at(chosen: &Chosen, address: &str) -> anyhow::Result<Self> {
        let endpoints = AdminEndpoint::all(chosen, &[address.to_owned()])?;
        let nodes = Failover::connect(endpoints).await?;
        Ok(Self { nodes })
    }

    /// Connects to the first address alone, for commands that affect the node that answers: repeating one must not affect
    /// another node.
    pub async fn open_first(args: &ConnectionArgs) -> anyhow::Result<Self> {
        let chosen = args.chosen()?;
        let addresses = addresses(&chosen)?;
        let opened = Self::open_any(&chosen, &addresses[..1], Duration::ZERO).await;
        match addresses.len() {
            1 => opened,
            _ => opened.context("this command uses only the first admin address"),
        }
    }

    async fn open_any(
        chosen: &Chosen,
        addresses: &[String],
        limit: Duration,
    ) -> anyhow::Result<Self> {
        let endpoints = AdminEndpoint::all(chosen, addresses)?;
        let began = Instant::now();
        loop {
            match Failover::connect(endpoints.clone()).await {
                Ok(nodes) => return Ok(Self { nodes }),
                Err(_) if began.elapsed() < limit => sleep(RETRY_INTERVAL).await,
                Err(error) => bail!("{error}; set --admin to a node's admin port (admin.listen)"),
            }
        }
    }

    /// Sends a request, with the retries and failover that its declaration allows.
    pub async fn call<R: Operation + Clone>(
        &mut self,
        method: impl AsyncFn(&mut Client, R) -> Result<Response<R::Response>, Status>,
        request: R,
    ) -> anyhow::Result<R::Response> {
        let kind = request.declaration().kind;
        let send = async |mut client| method(&mut client, request.clone()).await;
        let result = self.nodes.call(kind, send, |_| None).await;
        self.explain(kind, result).await
    }

    /// Runs an operation of the HTTP admin API.
    pub async fn request<O: ApiOperation>(&mut self, request: &O) -> anyhow::Result<O::Response> {
        let Declaration { name, kind, .. } = O::DECLARATION;
        let request = wire::CallRequest {
            operation: name.to_owned(),
            input: serde_json::to_vec(request)?.into(),
        };
        let send =
            async |mut client| Client::call(&mut client, with_client_level(request.clone())).await;
        let result = self.nodes.call(kind, send, |_| None).await;
        let output = self.explain(kind, result).await?.output;
        serde_json::from_slice(&output).with_context(|| format!("invalid response to {name}"))
    }

    /// The response, or an error that says what to do.
    async fn explain<T>(
        &mut self,
        kind: RequestKind,
        result: Result<Response<T>, Failure>,
    ) -> anyhow::Result<T> {
        match result {
            Ok(response) => Ok(response.into_inner()),
            Err(failure) => Err(self.explain_failure(kind, failure).await),
        }
    }

    async fn explain_failure(&mut self, kind: RequestKind, failure: Failure) -> Error {
        let endpoint = self.nodes.endpoint().clone();
        let address = &endpoint.address;
        let status = match failure {
            Failure::Status(status) => status,
            Failure::Unreachable(error) => return Error::new(NotReady(error.to_string())),
            Failure::NoResponse(cause) if kind == Repeatable => {
                return Error::new(NotReady(format!("no response from {address}: {cause}")));
            }
            Failure::NoResponse(cause) => {
                return anyhow!(
                    "no response from {address}: {cause}; the request may still take effect, so it was not sent again"
                );
            }
        };
        let message = status.message();
        match status.code() {
            Code::Unauthenticated if endpoint.has_token() => {
                anyhow!("the node at {address} rejected the admin token ({message})")
            }
            Code::Unauthenticated => anyhow!("{message}; pass the token with --token-file"),
            Code::NotFound
            | Code::AlreadyExists
            | Code::PermissionDenied
            | Code::FailedPrecondition
            | Code::InvalidArgument => Error::new(Rejected(status.code(), message.to_owned())),
            Code::Unimplemented => {
                // Every version answers this one.
                match self.nodes.call(Once, survey, |_| None).await {
                    Err(Failure::Status(status)) if status.code() == Code::Unimplemented => {
                        anyhow!(
                            "{address} is the peer port (cluster.peer_listen); use the admin port (admin.listen)"
                        )
                    }
                    Ok(_) | Err(_) => Error::new(Unsupported),
                }
            }
            Code::Unavailable if !message.is_empty() => Error::new(NotReady(message.to_owned())),
            code => anyhow!("the request to {address} failed: {code}: {message}"),
        }
    }

    /// The status of the cluster.
    pub async fn survey(&mut self) -> anyhow::Result<wire::Survey> {
        self.call(Client::survey, wire::SurveyRequest {}).await
    }

    /// The status of the cluster, and the time of the node that answers as the header `Date` has it. Not retried.
    pub async fn dated_survey(&mut self) -> anyhow::Result<(wire::Survey, Option<String>)> {
        let answer = self.nodes.call(Once, survey, |_| None).await;
        let date = answer.as_ref().ok().and_then(|answer| {
            let date = answer.metadata().get("date")?.to_str();
            date.ok().map(str::to_owned)
        });
        Ok((self.explain(Repeatable, answer).await?, date))
    }

    /// Sets the wanted state of a node, and gives its current state.
    pub async fn set_node_state(
        &mut self,
        node: u64,
        state: wire::NodeState,
    ) -> anyhow::Result<wire::NodeState> {
        let state = state.into();
        let request = wire::SetNodeStateRequest { node, state };
        Ok(self.call(Client::set_node_state, request).await?.state())
    }

    /// Stops the node within a limit in ms; 0 for the limit of its configuration.
    pub async fn stop(&mut self, timeout_ms: u64) -> anyhow::Result<wire::StopReport> {
        let request = wire::StopRequest { timeout_ms };
        self.call(Client::stop, request).await
    }

    /// Founds a cluster of this node alone, and gives its id.
    pub async fn found(&mut self) -> anyhow::Result<String> {
        let answer = self.call(Client::found, wire::FoundRequest {}).await?;
        Ok(names::cluster_id(&answer.cluster_id))
    }

    /// Has groups go on without lost nodes, or plans it. Gives those that cannot by themselves.
    pub async fn recover(
        &mut self,
        request: wire::RecoverRequest,
    ) -> anyhow::Result<Vec<wire::RecoveredGroup>> {
        Ok(self.call(Client::recover, request).await?.groups)
    }

    /// Finalizes an upgrade, or only checks whether that is possible.
    pub async fn finalize(&mut self, dry_run: bool) -> anyhow::Result<wire::FinalizeResponse> {
        let request = wire::FinalizeRequest { dry_run };
        self.call(Client::finalize, request).await
    }

    /// Accepts a step of the wall clocks. Returns the nodes that could not be told.
    pub async fn accept_time(&mut self) -> anyhow::Result<Vec<u64>> {
        let response = self.call(Client::accept_time, wire::AcceptTimeRequest {});
        Ok(response.await?.unreachable_nodes)
    }

    /// Raises `controller_blocked` on the node, or clears it if `detail` is empty.
    pub async fn set_blocked(&mut self, detail: String) -> anyhow::Result<()> {
        let request = wire::SetBlockedRequest { detail };
        self.call(Client::set_blocked, request).await.map(drop)
    }

    /// Sets the number of replicas of each group.
    pub async fn set_replication(&mut self, replication: u32) -> anyhow::Result<()> {
        let request = wire::SetReplicationRequest { replication };
        self.call(Client::set_replication, request).await.map(drop)
    }

    /// Runs an action of the SQS API for a tenant, given by its id or name. Gives its output, `null` if it has none.
    pub async fn sqs(
        &mut self,
        tenant: &str,
        action: &str,
        input: &Value,
    ) -> anyhow::Result<Value> {
        let request = wire::SqsRequest {
            tenant: tenant.to_owned(),
            action: action.to_owned(),
            input: input.to_string().into(),
        };
        let kind = request.declaration().kind;
        let send = async |mut client: Client| client.sqs(request.clone()).await;
        let transient = |response: &wire::SqsResponse| match &response.result {
            Some(SqsResult::Error(error)) => Transient::of_code(&error.code),
            Some(SqsResult::Output(_)) | None => None,
        };
        let result = self.nodes.call(kind, send, transient).await;
        match self
            .explain(kind, result)
            .await?
            .result
            .context(INCOMPLETE_ANSWER)?
        {
            SqsResult::Output(output) if output.is_empty() => Ok(Value::Null),
            SqsResult::Output(output) => serde_json::from_slice(&output).context(INCOMPLETE_ANSWER),
            SqsResult::Error(wire::SqsError { code, message }) => {
                Err(Error::new(RefusedAction { code, message }))
            }
        }
    }

    /// Runs an admin operation on the queues of a tenant, given by its id or name.
    pub async fn operate<O: QueueOperation>(
        &mut self,
        tenant: &str,
        request: &O,
    ) -> anyhow::Result<O::Response> {
        let (name, input) = (O::DECLARATION.name, serde_json::to_value(request)?);
        let output = self.sqs(tenant, name, &input).await?;
        serde_json::from_value(output).with_context(|| format!("invalid response to {name}"))
    }
}

async fn survey(mut client: Client) -> Result<Response<wire::Survey>, Status> {
    client.survey(wire::SurveyRequest {}).await
}

/// The addresses to connect to, at least one.
fn addresses(chosen: &Chosen) -> anyhow::Result<Vec<String>> {
    if !chosen.admin.is_empty() {
        return Ok(chosen.admin.clone());
    }
    ensure!(
        chosen.endpoint_url.is_none(),
        "this command requires the admin port, but the context has only an SQS endpoint: pass --admin"
    );
    Ok(vec![DEFAULT_ADDRESS.to_owned()])
}
