//! What the audit records of all services have in common.

use hikyaku_aws::error::AwsError;
use hikyaku_aws::protocol::ServiceError;
use hikyaku_records::{AUDIT_OK, AuditActor, AuditRecord, AuditRule, AuditTrail};

use crate::context::RequestContext;

/// The kind of actor that is named by the subject of its token.
pub(crate) const WEB_IDENTITY: &str = "web_identity";

/// Runs an action between the records of its intent and its outcome.
pub(crate) async fn audited<T, E: ServiceError>(
    mut trail: AuditTrail,
    rule: AuditRule,
    action: impl Future<Output = Result<T, E>>,
) -> Result<T, E> {
    let result = match trail.begin(rule).await {
        Ok(()) => action.await,
        Err(_) => Err(AwsError::service_unavailable().into()),
    };
    let outcome = result
        .as_ref()
        .map_or_else(|error| error.shape().name, |_| AUDIT_OK);
    trail.finish(outcome).await;
    result
}

/// Starts the record of a request, with its caller.
pub(crate) fn trail<A, G>(call: &RequestContext<'_, A, G>, action: &str) -> AuditTrail {
    let is_anonymous = call.tenant.principal.is_anonymous();
    let actor = AuditActor {
        kind: call
            .access_key
            .map_or("anonymous", |_| "access_key")
            .to_owned(),
        name: call.access_key.map(str::to_owned),
        role: None,
        tenant: (!is_anonymous).then(|| call.tenant.id.to_string()),
        source: (!call.source.client_unknown).then_some(call.source.address),
    };
    let mut record = AuditRecord::new(actor, action);
    if let Some(session) = &call.tenant.session {
        record.actor.kind = WEB_IDENTITY.to_owned();
        record.actor.name = Some(session.subject.clone());
        record.actor.role = Some(session.role.name.clone());
        record.set_detail("session", &session.name);
    }
    AuditTrail::new(call.records(), record)
}

/// Adds a detail of several items, unless there are none.
pub(crate) fn set_list<'a>(
    record: &mut AuditRecord,
    name: &str,
    items: impl Iterator<Item = &'a str>,
) {
    let items: Vec<&str> = items.collect();
    if !items.is_empty() {
        record.set_detail(name, items.join(","));
    }
}
