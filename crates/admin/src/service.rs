//! The gRPC service: one function for each request.

use std::collections::BTreeMap;
use std::sync::Arc;

use hikyaku_cluster::{
    ControlUnavailable, FinalizeError, Founding, Node, RecoveryError, RecoveryOrder,
};
use hikyaku_metadata::{
    Command, Reply, SealingKeys, SetNodeState, SetNodeStateError, SetReplication,
    SetReplicationError,
};
use hikyaku_proto::admin as wire;
use hikyaku_proto::admin::admin_server::Admin;
use tokio::sync::{mpsc, oneshot, watch};
use tonic::{Request, Response, Status};

use crate::responses;
use crate::stop::StopOrder;
use crate::tenant_actions::{self, TenantActions};
use crate::tenants;

/// The state of this node's start.
#[derive(Clone)]
pub enum StartupState {
    /// It is opening its volume.
    Starting,
    /// It waits for a cluster to join, or to be founded.
    Waiting(Arc<Founding>),
    /// It is part of a cluster.
    Member(Arc<Node>),
}

/// The implementation of the service.
pub struct AdminService {
    startup_state: watch::Receiver<StartupState>,
    /// What the node waits for until it is part of a cluster.
    startup_status: watch::Receiver<String>,
    orders: mpsc::Sender<StopOrder>,
    /// Seals the secrets of new access keys; `None` if the node has no sealing keys.
    sealing: Option<SealingKeys>,
    /// Runs SQS actions for operators; `None` if the node answers none.
    actions: Option<Arc<dyn TenantActions>>,
}

impl AdminService {
    /// A service for the node in `startup_state`; until that is part of a cluster, `startup_status` says what it waits
    /// for. Orders to stop the process go to `orders`.
    pub fn new(
        startup_state: watch::Receiver<StartupState>,
        startup_status: watch::Receiver<String>,
        orders: mpsc::Sender<StopOrder>,
    ) -> Self {
        Self {
            startup_state,
            startup_status,
            orders,
            sealing: None,
            actions: None,
        }
    }

    /// Seals the secrets of new access keys with these keys. `None`: access keys cannot be created.
    #[must_use]
    pub fn with_sealing_keys(mut self, sealing: Option<SealingKeys>) -> Self {
        self.sealing = sealing;
        self
    }

    /// Runs SQS actions for operators with these.
    #[must_use]
    pub fn with_tenant_actions(mut self, actions: Arc<dyn TenantActions>) -> Self {
        self.actions = Some(actions);
        self
    }

    /// The state of the node's start, and its changes.
    pub(crate) fn startup_state(&self) -> watch::Receiver<StartupState> {
        self.startup_state.clone()
    }

    /// The bytes that each tenant has stored, by its id.
    pub(crate) async fn stored_bytes(&self) -> Result<BTreeMap<String, u64>, Status> {
        let stored = self.node()?.stored_bytes_by_tenant().await.into_iter();
        Ok(stored
            .map(|(tenant, bytes)| (tenant.to_string(), bytes))
            .collect())
    }

    fn node(&self) -> Result<Arc<Node>, Status> {
        match &*self.startup_state.borrow() {
            StartupState::Member(node) => Ok(Arc::clone(node)),
            StartupState::Starting | StartupState::Waiting(_) => {
                let status = self.startup_status.borrow();
                let text = format!("this node is not part of a cluster yet: {}", *status);
                Err(Status::unavailable(text))
            }
        }
    }

    /// Runs a command on the leader of the metadata.
    async fn execute(&self, command: Command) -> Result<Reply, Status> {
        let executed = self.node()?.control().execute(command).await;
        match executed {
            Ok(executed) => Ok(executed.reply),
            // The command may have had its effect. All of these commands may be repeated.
            Err(error @ ControlUnavailable) => Err(Status::unavailable(error.to_string())),
        }
    }
}

#[tonic::async_trait]
impl Admin for AdminService {
    async fn survey(
        &self,
        _: Request<wire::SurveyRequest>,
    ) -> Result<Response<wire::Survey>, Status> {
        let node = self.node()?;
        let survey = node.cluster_status().await;
        let survey =
            survey.ok_or_else(|| Status::unavailable("this node knows of no cluster yet"))?;
        Ok(Response::new(responses::survey(node.id(), &survey)))
    }

    async fn set_node_state(
        &self,
        request: Request<wire::SetNodeStateRequest>,
    ) -> Result<Response<wire::SetNodeStateResponse>, Status> {
        let wire::SetNodeStateRequest { node, state } = request.into_inner();
        let state = responses::state_of(state);
        let state = state.ok_or_else(|| Status::invalid_argument("there is no such state"))?;
        let command = Command::SetNodeState(SetNodeState { node, state });
        let Reply::NodeStateSet(set) = self.execute(command).await? else {
            return Err(answered_otherwise());
        };
        let now = set.map_err(|error| state_refused(&error))?;
        let node = format_args!("{node:016x}");
        tracing::info!(node, wanted = %state, %now, "an operator set a node's state");
        Ok(Response::new(wire::SetNodeStateResponse {
            state: responses::state(now).into(),
        }))
    }

    async fn set_replication(
        &self,
        request: Request<wire::SetReplicationRequest>,
    ) -> Result<Response<wire::SetReplicationResponse>, Status> {
        let wanted = request.into_inner().replication;
        let replication = u8::try_from(wanted);
        let replication = replication
            .map_err(|_| Status::invalid_argument(format!("{wanted} replicas are too many")))?;
        let command = Command::SetReplication(SetReplication { replication });
        let Reply::ReplicationSet(set) = self.execute(command).await? else {
            return Err(answered_otherwise());
        };
        set.map_err(|error| replication_refused(&error))?;
        tracing::info!(replication, "an operator set the replication");
        Ok(Response::new(wire::SetReplicationResponse {}))
    }

    async fn finalize(
        &self,
        request: Request<wire::FinalizeRequest>,
    ) -> Result<Response<wire::FinalizeResponse>, Status> {
        let result = self.node()?.finalize(request.into_inner().dry_run).await;
        let result = result.map_err(|error| match error {
            FinalizeError::Unavailable(_) | FinalizeError::Unconfirmed => {
                Status::unavailable(error.to_string())
            }
            FinalizeError::OutdatedRouter(_) => Status::failed_precondition(error.to_string()),
        })?;
        Ok(Response::new(responses::finalization(result)))
    }

    async fn found(
        &self,
        _: Request<wire::FoundRequest>,
    ) -> Result<Response<wire::FoundResponse>, Status> {
        let startup_state = self.startup_state.borrow().clone();
        let founding = match startup_state {
            StartupState::Waiting(founding) => founding,
            StartupState::Starting => return Err(Status::unavailable("this node is starting")),
            StartupState::Member(_) => {
                return Err(Status::failed_precondition(
                    "this node is part of a cluster already",
                ));
            }
        };
        // Blocks on a small file; this node has no other work yet.
        let founded = founding.found_alone();
        let founded = founded.map_err(|error| Status::internal(error.to_string()))?;
        let cluster = founded.map_err(|error| Status::failed_precondition(error.to_string()))?;
        let id = cluster.cluster_id;
        tracing::warn!(
            cluster = format_args!("{id:032x}"),
            "an operator founded a cluster by hand"
        );
        Ok(Response::new(wire::FoundResponse {
            cluster_id: id.to_be_bytes().to_vec().into(),
        }))
    }

    async fn recover(
        &self,
        request: Request<wire::RecoverRequest>,
    ) -> Result<Response<wire::RecoverResponse>, Status> {
        let node = self.node()?;
        let request = request.into_inner();
        let order = RecoveryOrder {
            lost: request.lost.into_iter().collect(),
            start_empty: request.start_empty,
            plan_only: request.plan_only,
        };
        if !order.plan_only {
            tracing::warn!(?order, "an operator gives up lost nodes");
        }
        let recovered = node.recover(&order).await;
        let recovered = recovered.map_err(|error| recovery_failed(&error))?;
        Ok(Response::new(wire::RecoverResponse {
            groups: recovered.into_iter().map(responses::recovered).collect(),
        }))
    }

    async fn stop(
        &self,
        request: Request<wire::StopRequest>,
    ) -> Result<Response<wire::StopReport>, Status> {
        let (report, reported) = oneshot::channel();
        let order = StopOrder::new(request.into_inner(), report)?;
        tracing::info!("an operator stops this node");
        let stopping = || Status::failed_precondition("this node is stopping already");
        self.orders.try_send(order).map_err(|_| stopping())?;
        // The order is dropped if the node was stopped for another reason at the same time.
        let report = reported.await.map_err(|_| stopping())?;
        Ok(Response::new(report.into()))
    }

    async fn sqs(
        &self,
        request: Request<wire::SqsRequest>,
    ) -> Result<Response<wire::SqsResponse>, Status> {
        let node = self.node()?;
        let run = tenant_actions::run(&node, self.actions.as_ref(), request.into_inner());
        run.await.map(Response::new)
    }

    async fn create_tenant(
        &self,
        request: Request<wire::CreateTenantRequest>,
    ) -> Result<Response<wire::CreateTenantResponse>, Status> {
        let node = self.node()?;
        let created = tenants::create_tenant(&node, request.into_inner());
        created.await.map(Response::new)
    }

    async fn list_tenants(
        &self,
        _: Request<wire::ListTenantsRequest>,
    ) -> Result<Response<wire::ListTenantsResponse>, Status> {
        let node = self.node()?;
        tenants::list_tenants(&node).await.map(Response::new)
    }

    async fn set_tenant_state(
        &self,
        request: Request<wire::SetTenantStateRequest>,
    ) -> Result<Response<wire::SetTenantStateResponse>, Status> {
        let node = self.node()?;
        let set = tenants::set_tenant_state(&node, request.into_inner());
        set.await.map(Response::new)
    }

    async fn create_access_key(
        &self,
        request: Request<wire::CreateAccessKeyRequest>,
    ) -> Result<Response<wire::CreateAccessKeyResponse>, Status> {
        let (node, sealing) = (self.node()?, self.sealing.as_ref());
        let created = tenants::create_access_key(&node, sealing, request.into_inner());
        created.await.map(Response::new)
    }

    async fn list_access_keys(
        &self,
        request: Request<wire::ListAccessKeysRequest>,
    ) -> Result<Response<wire::ListAccessKeysResponse>, Status> {
        let node = self.node()?;
        let listed = tenants::list_access_keys(&node, request.into_inner());
        listed.await.map(Response::new)
    }

    async fn change_access_key(
        &self,
        request: Request<wire::ChangeAccessKeyRequest>,
    ) -> Result<Response<wire::ChangeAccessKeyResponse>, Status> {
        let node = self.node()?;
        let changed = tenants::change_access_key(&node, request.into_inner());
        changed.await.map(Response::new)
    }
}

fn recovery_failed(error: &RecoveryError) -> Status {
    let text = error.to_string();
    match error {
        RecoveryError::NoSuchNode(_) => Status::not_found(text),
        RecoveryError::Unfounded | RecoveryError::Opening | RecoveryError::Metadata => {
            Status::unavailable(text)
        }
        RecoveryError::NotLost(_)
        | RecoveryError::Silent(_)
        | RecoveryError::MetadataLost
        | RecoveryError::NothingLeft(_)
        | RecoveryError::NoPlace(_)
        | RecoveryError::Replica { .. }
        | RecoveryError::Refused { .. }
        | RecoveryError::Node(_) => Status::failed_precondition(text),
    }
}

fn state_refused(error: &SetNodeStateError) -> Status {
    let text = error.to_string();
    match error {
        SetNodeStateError::NoSuchNode(_) => Status::not_found(text),
        SetNodeStateError::Decommissioned(_) | SetNodeStateError::TooFewNodes { .. } => {
            Status::failed_precondition(text)
        }
    }
}

fn replication_refused(error: &SetReplicationError) -> Status {
    let text = error.to_string();
    match error {
        SetReplicationError::NotFounded => Status::unavailable(text),
        SetReplicationError::OutOfRange(_) => Status::invalid_argument(text),
    }
}

/// The reply was not that of the command: a bug, which is reported to the operator instead of a panic.
fn answered_otherwise() -> Status {
    Status::internal("the metadata answered another question than was asked")
}
