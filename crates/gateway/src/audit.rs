//! Audits the requests of all services: an intent before an action runs, and then its outcome. A service only describes them.

use hikyaku_aws::error::{AwsError, CommonCode};
use hikyaku_aws::protocol::ServiceError;
use hikyaku_queue::QueueId;
use hikyaku_records::{AUDIT_OK, AuditActor, AuditError, AuditRecord, AuditRule, AuditTrail};

use crate::context::RequestContext;
use crate::service::{ContextOf, Service};

/// The kind of actor that is named by the subject of its token.
pub(crate) const WEB_IDENTITY: &str = "web_identity";

/// What the audit log records of a service.
pub(crate) trait Audited: Service {
    /// The rule of an action that is audited.
    fn audit_rule(action: Self::Action) -> Option<AuditRule>;

    /// Adds the target and the parameters of such an action to its audit record. Secrets must be left out.
    fn describe<'a>(
        _request: &Self::Request<'a>,
        _context: &ContextOf<'a, Self>,
        _record: &mut AuditRecord,
    ) {
    }

    /// Whether an authorised request of such an action gets a record.
    fn recording<'a>(
        _request: &Self::Request<'a>,
        _context: &ContextOf<'a, Self>,
    ) -> impl Future<Output = Result<Recording, Self::Error>> + Send {
        async { Ok(Recording::Always) }
    }
}

/// Which requests are audited. Those that clients repeat without effect would push all others out of the log.
pub(crate) enum Recording {
    Always,
    Never,
    /// Only if it fails, or if this queue has been deleted meanwhile.
    UnlessKept(QueueId),
}

/// Records a request that could not be parsed.
pub(crate) fn malformed<S: Audited>(call: &ContextOf<'_, S>, error: &S::Error) {
    if S::audit_rule(call.action).is_some() {
        trail(call, S::label(call.action)).finish_now(error.shape().name);
    }
}

/// Starts the record of a parsed request, with its target.
pub(crate) fn described<'a, S: Audited>(
    request: &S::Request<'a>,
    call: &ContextOf<'a, S>,
) -> AuditTrail {
    let mut trail = trail(call, S::label(call.action));
    S::describe(request, call, &mut trail.record);
    trail
}

/// Runs an authorised request of an audited action.
pub(crate) async fn run<'a, S: Audited>(
    request: S::Request<'a>,
    call: &'a ContextOf<'a, S>,
    rule: AuditRule,
) -> Result<Vec<u8>, S::Error> {
    let existing = match S::recording(&request, call).await? {
        Recording::Never => return S::run(request, call).await,
        Recording::Always => None,
        Recording::UnlessKept(queue) => Some(queue),
    };
    let mut trail = described::<S>(&request, call);
    let begun = match existing {
        Some(_) => Ok(()),
        None => trail.begin(rule).await,
    };
    let result = match begun {
        Ok(()) => S::run(request, call).await,
        Err(AuditError::Unavailable) => {
            tracing::info!(
                action = S::label(call.action),
                "request rejected, because the audit log is unavailable"
            );
            Err(AwsError::service_unavailable().into())
        }
        Err(error @ AuditError::OverQuota) => {
            let message = format!("The request was throttled: {error}.");
            Err(AwsError::new(CommonCode::Throttling, message).into())
        }
    };
    let is_kept = existing.is_some_and(|queue| call.node.catalogue().get(queue).is_some());
    if result.is_err() || !is_kept {
        let outcome = result
            .as_ref()
            .map_or_else(|error| error.shape().name, |_| AUDIT_OK);
        trail.finish(outcome).await;
    }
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
