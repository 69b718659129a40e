//! Operations on plans.

use hikyaku_admin_api::v1;
use hikyaku_cluster::AuditRule;
use hikyaku_metadata::{PlanRecord, SetPlan, SetPlanError};
use tonic::Status;

use super::limits;
use crate::operations::request::{invalid, page, page_size, reply, unavailable};
use crate::service::Call;

pub(crate) async fn put(call: &mut Call<'_>, request: v1::PutPlan) -> Result<v1::Plan, Status> {
    let (name, limits) = (request.name, limits::from_json(request.plan.limits)?);
    call.audit.record("plan", &name);
    for (limit, value) in limits.iter() {
        limits::audit(call, limit, Some(value));
    }
    call.audit.begin(AuditRule::Buffered).await?;
    let set = SetPlan {
        name: name.clone(),
        limits: Some(limits),
    };
    let result = reply(call.service.node()?.set_plan(set).await)?;
    result.map_err(|error| rejected(&name, error))?;
    Ok(v1::Plan {
        name,
        limits: limits::to_json(limits),
    })
}

pub(crate) async fn get(call: &Call<'_>, request: v1::GetPlan) -> Result<v1::Plan, Status> {
    let node = call.service.node()?;
    node.read_barrier().await.map_err(unavailable)?;
    let plan = node.catalogue().plan(&request.name);
    plan.as_deref()
        .map(to_json)
        .ok_or_else(|| no_such_plan(&request.name))
}

pub(crate) async fn list(
    call: &Call<'_>,
    request: v1::ListPlans,
) -> Result<v1::Page<v1::Plan>, Status> {
    let size = page_size(request.limit)?;
    let node = call.service.node()?;
    node.read_barrier().await.map_err(unavailable)?;
    let plans = node.catalogue().plans_after(request.cursor, size + 1);
    let plans = plans.iter().map(|it| to_json(it)).collect();
    Ok(page(plans, size, |plan: &v1::Plan| plan.name.clone()))
}

pub(crate) async fn delete(call: &mut Call<'_>, request: v1::DeletePlan) -> Result<(), Status> {
    call.audit.record("plan", &request.name);
    call.audit.begin(AuditRule::Buffered).await?;
    let set = SetPlan {
        name: request.name.clone(),
        limits: None,
    };
    let result = reply(call.service.node()?.set_plan(set).await)?;
    result
        .map(drop)
        .map_err(|error| rejected(&request.name, error))
}

fn to_json(record: &PlanRecord) -> v1::Plan {
    v1::Plan {
        name: record.name.clone(),
        limits: limits::to_json(record.limits),
    }
}

fn no_such_plan(name: &str) -> Status {
    Status::not_found(format!("plan {name:?} does not exist"))
}

fn rejected(name: &str, error: SetPlanError) -> Status {
    match error {
        SetPlanError::InvalidName => invalid("name", error),
        SetPlanError::InvalidLimit(_) => invalid("limits", error),
        SetPlanError::NoSuchPlan => no_such_plan(name),
        SetPlanError::NotFinalized | SetPlanError::TooMany | SetPlanError::InUse(_) => {
            Status::failed_precondition(error.to_string())
        }
    }
}
