//! Operations on the cluster and its nodes.

use std::time::Duration;

use hikyaku_cluster::{ConditionKind, FinalizeError, RecoveryError, RecoveryOrder};
use hikyaku_metadata::{
    SetNodeState, SetNodeStateError, SetReplication, SetReplicationError, TypedCommand,
};
use hikyaku_proto::admin as wire;
use hikyaku_records::{AUDIT_OK, AuditRule};
use tokio::sync::oneshot;
use tonic::Status;

use super::request::unavailable;
use crate::responses;
use crate::service::{Call, StartupState};
use crate::stop::StopOrder;

/// How long `controller_blocked` outlasts the controller's last report, which it repeats every minute.
const BLOCKED_LIFETIME: Duration = Duration::from_secs(150);

pub(super) async fn status(
    call: &Call<'_>,
    _: wire::SurveyRequest,
) -> Result<wire::Survey, Status> {
    let node = call.service.node()?;
    let status = node.cluster_status().await;
    let status =
        status.ok_or_else(|| Status::unavailable("this node has no cluster metadata yet"))?;
    Ok(responses::survey(node.id(), &status))
}

pub(super) async fn set_node_state(
    call: &mut Call<'_>,
    wire::SetNodeStateRequest { node, state }: wire::SetNodeStateRequest,
) -> Result<wire::SetNodeStateResponse, Status> {
    let state = responses::state_of(state);
    let state = state.ok_or_else(|| Status::invalid_argument("unknown node state"))?;
    call.audit.record("node", format_args!("{node:016x}"));
    call.audit.record("state", state);
    call.audit.begin(AuditRule::Always).await?;
    let set = execute(call, SetNodeState { node, state }).await?;
    let now = set.map_err(|error| state_refused(&error))?;
    Ok(wire::SetNodeStateResponse {
        state: responses::state(now).into(),
    })
}

pub(super) async fn set_replication(
    call: &mut Call<'_>,
    wire::SetReplicationRequest { replication }: wire::SetReplicationRequest,
) -> Result<wire::SetReplicationResponse, Status> {
    call.audit.record("replication", replication);
    let too_high =
        |_| Status::invalid_argument(format!("replication factor {replication} is too high"));
    let replication = u8::try_from(replication).map_err(too_high)?;
    call.audit.begin(AuditRule::Always).await?;
    let set = execute(call, SetReplication { replication }).await?;
    set.map_err(|error| replication_refused(&error))?;
    Ok(wire::SetReplicationResponse {})
}

pub(super) async fn finalize(
    call: &mut Call<'_>,
    request: wire::FinalizeRequest,
) -> Result<wire::FinalizeResponse, Status> {
    call.audit.record("dry_run", request.dry_run);
    call.audit.begin(AuditRule::Always).await?;
    let result = call.service.node()?.finalize(request.dry_run).await;
    let result = result.map_err(|error| match error {
        FinalizeError::Unavailable(_) | FinalizeError::Unconfirmed => {
            Status::unavailable(error.to_string())
        }
        FinalizeError::OutdatedRouter(_) => Status::failed_precondition(error.to_string()),
    })?;
    Ok(responses::finalization(result))
}

pub(super) async fn accept_time(
    call: &mut Call<'_>,
    _: wire::AcceptTimeRequest,
) -> Result<wire::AcceptTimeResponse, Status> {
    call.audit.begin(AuditRule::Always).await?;
    let unreachable_nodes = call.service.node()?.accept_time().await;
    Ok(wire::AcceptTimeResponse { unreachable_nodes })
}

pub(super) async fn set_blocked(
    call: &mut Call<'_>,
    wire::SetBlockedRequest { detail }: wire::SetBlockedRequest,
) -> Result<wire::SetBlockedResponse, Status> {
    call.audit.record("detail", &detail);
    call.audit.begin(AuditRule::Always).await?;
    let node = call.service.node()?;
    let (conditions, kind) = (node.conditions(), ConditionKind::ControllerBlocked);
    if detail.is_empty() {
        conditions.clear(kind);
    } else {
        conditions.raise_for(kind, detail, BLOCKED_LIFETIME);
    }
    Ok(wire::SetBlockedResponse {})
}

pub(super) async fn bootstrap(
    call: &Call<'_>,
    _: wire::FoundRequest,
) -> Result<wire::FoundResponse, Status> {
    let startup_state = call.service.startup_state().borrow().clone();
    let founding = match startup_state {
        StartupState::Waiting(founding) => founding,
        StartupState::Starting => return Err(Status::unavailable("this node is starting")),
        StartupState::Member(_) => {
            return Err(Status::failed_precondition(
                "this node is already a cluster member",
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
        "bootstrapped a new cluster on an operator's request"
    );
    call.service.audit_once_member(&call.caller, "Bootstrap");
    Ok(wire::FoundResponse {
        cluster_id: id.to_be_bytes().to_vec().into(),
    })
}

pub(super) async fn recover(
    call: &mut Call<'_>,
    request: wire::RecoverRequest,
) -> Result<wire::RecoverResponse, Status> {
    call.audit.record("dry_run", request.plan_only);
    let lost: Vec<String> = request.lost.iter().map(|it| format!("{it:016x}")).collect();
    call.audit.record("lost", lost.join(","));
    call.audit.record("start_empty", request.start_empty);
    let node = call.service.node()?;
    let order = RecoveryOrder {
        lost: request.lost.into_iter().collect(),
        start_empty: request.start_empty,
        plan_only: request.plan_only,
    };
    if !order.plan_only {
        tracing::warn!(?order, "starting a forced recovery");
    }
    call.audit.begin(AuditRule::Always).await?;
    let recovered = node.recover(&order).await;
    let recovered = recovered.map_err(|error| recovery_failed(&error))?;
    Ok(wire::RecoverResponse {
        groups: recovered.into_iter().map(responses::recovered).collect(),
    })
}

pub(super) async fn stop(
    call: &mut Call<'_>,
    request: wire::StopRequest,
) -> Result<wire::StopReport, Status> {
    let (report, reported) = oneshot::channel();
    let order = StopOrder::new(request, report)?;
    call.audit.begin(AuditRule::Always).await?;
    tracing::info!("graceful shutdown requested on the admin port");
    let stopping = || Status::failed_precondition("this node is already shutting down");
    call.service
        .orders
        .try_send(order)
        .map_err(|_| stopping())?;
    call.audit.finish_early(AUDIT_OK);
    // The order is dropped if the node was stopped for another reason at the same time.
    let report = reported.await.map_err(|_| stopping())?;
    Ok(report.into())
}

/// Runs a command on the metadata leader.
async fn execute<C: TypedCommand>(call: &Call<'_>, command: C) -> Result<C::Reply, Status> {
    let reply = call.service.node()?.control().execute(command).await;
    // The command may have taken effect. All of these commands are idempotent.
    reply.map_err(unavailable)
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
        | RecoveryError::SilentUnlisted(_)
        | RecoveryError::MetadataLost
        | RecoveryError::NothingLeft(_)
        | RecoveryError::NoPlace(_)
        | RecoveryError::Unreplicable(_)
        | RecoveryError::Replica { .. }
        | RecoveryError::Refused { .. }
        | RecoveryError::Several(_)
        | RecoveryError::Node(_) => Status::failed_precondition(text),
    }
}

fn state_refused(error: &SetNodeStateError) -> Status {
    let text = error.to_string();
    match error {
        SetNodeStateError::NoSuchNode(_) => Status::not_found(text),
        SetNodeStateError::Decommissioned(_) => Status::failed_precondition(text),
        SetNodeStateError::TooFewNodes { .. } => Status::failed_precondition(format!(
            "{text}: first start a replacement with an empty volume, and wait until `hikyaku node list` shows it as active"
        )),
    }
}

fn replication_refused(error: &SetReplicationError) -> Status {
    let text = error.to_string();
    match error {
        SetReplicationError::NotFounded => Status::unavailable(text),
        SetReplicationError::OutOfRange(_) => Status::invalid_argument(text),
    }
}
