//! `AssumeRoleWithWebIdentity`: issues a session, and records the outcome for operators.
//!
//! A server that accepts any credentials returns a placeholder instead, also for `AssumeRole`.

use hikyaku_aws::error::{AwsError, CommonCode};
use hikyaku_aws::policy::Principal;
use hikyaku_aws::protocol::ServiceError;
use hikyaku_cluster::RequestClass;
use hikyaku_identity::{Rejection, SESSION_KEY_PREFIX, Session, Token, principal_id};
use hikyaku_metadata::{IamRoleKey, SealingKeys, TenantId};
use hikyaku_records::{AUDIT_OK, AuditActor, AuditRecord, AuditTrail};

use super::api::{
    Action, AssumedRole, AssumedRoleUser, Credentials, Exchange, Exchanged, SessionRequest,
    StsError, Timestamp,
};
use super::decision::{Denial, Grant, decide};
use crate::audit::WEB_IDENTITY;
use crate::context::RequestContext;
use crate::limits::tenant_limits::admit_request;

/// The duration of a session, unless the request or a lower maximum of the role sets it.
const DEFAULT_DURATION_S: u32 = 3600;

/// The characters of a client's text that are logged.
const LOGGED_MAX: usize = 512;

/// Stands for each secret and claim of a session that no server checks.
const PLACEHOLDER: &str = "unauthenticated";

type Call<'a> = RequestContext<'a, Action, ()>;

pub(super) async fn run(call: &Call<'_>, request: &Exchange<'_>) -> Result<Vec<u8>, StsError> {
    if call.access.accepts_anyone() {
        return Ok(placeholder_exchange(call, &request.session));
    }
    let sealing = call.access.sealing_keys().ok_or_else(|| {
        let message = "This server cannot issue sessions, because it has no sealing key.";
        AwsError::new(CommonCode::ServiceUnavailable, message)
    })?;
    if !call.node.has_recent_catalogue() {
        return Err(AwsError::service_unavailable().into());
    }
    let tenant = TenantId::parse(request.session.role.account.as_str())
        .map_err(|_| StsError::access_denied())?;
    let role = IamRoleKey::new(tenant, &request.session.role.name);
    let token =
        Token::parse(request.token).map_err(|rejection| report(call, request, rejection.into()))?;
    let (grant, duration_s) = authorise(call, request, &token, &role)
        .await
        .map_err(|denial| {
            if denial.is_authentic {
                // The actor has no tenant, so that strangers cannot use up a tenant's share of the audit log.
                let mut record = audit_record(call, request, &token, None);
                record.tenant = call
                    .node
                    .catalogue()
                    .iam_role(tenant, &role.name)
                    .map(|_| tenant.to_string());
                record.set_detail("reason", denial.rejection.reason());
                record.set_detail("message", &denial.rejection);
                AuditTrail::new(call.records(), record).finish_now(denial.error.shape().name);
            }
            report(call, request, denial)
        })?;
    // Only now, so that strangers cannot use up a tenant's rate.
    call.limiter
        .map_or(Ok(()), |limiter| limiter.admit_request(tenant))?;
    admit_request(call.node, tenant, RequestClass::Other, 0)?;
    Ok(issue(call, request, &token, &grant, duration_s, sealing))
}

/// Also returns the duration of the session.
async fn authorise<'t>(
    call: &Call<'_>,
    request: &Exchange<'_>,
    token: &'t Token<'_>,
    role: &IamRoleKey,
) -> Result<(Grant<'t>, u32), Denial> {
    let grant = decide(call.node, token, role).await?;
    let max_s = grant.role.settings.max_session_seconds;
    let duration_s = request
        .session
        .duration_s
        .unwrap_or(DEFAULT_DURATION_S.min(max_s));
    if duration_s > max_s {
        return Err(Rejection::Duration(max_s).into());
    }
    Ok((grant, duration_s))
}

fn issue(
    call: &Call<'_>,
    request: &Exchange<'_>,
    token: &Token<'_>,
    grant: &Grant<'_>,
    duration_s: u32,
    sealing: &SealingKeys,
) -> Vec<u8> {
    let (node, role) = (call.node, &grant.role.key);
    let (now_ms, entropy) = (node.clock().wall_ms(), node.entropy());
    let key_id = format!("{SESSION_KEY_PREFIX}{:016X}", entropy.draw_nonzero_u64());
    let session = Session {
        cluster: node.cluster_id(),
        role_id: grant.role.id,
        issuer_id: grant.issuer.id,
        generation: grant.role.generation,
        issued_at_s: now_ms / 1000,
        expires_at_s: now_ms / 1000 + u64::from(duration_s),
        role: role.clone(),
        name: request.session.name.to_owned(),
        // 40 characters, as in AWS.
        secret: format!(
            "{:032x}{:08x}",
            entropy.draw_u128(),
            entropy.draw_u128() as u32
        )
        .into(),
        subject: token.subject().to_owned(),
    };
    if call
        .metrics
        .exchanges
        .count_session(session.role_id, now_ms)
    {
        let mut record = audit_record(call, request, token, Some(role));
        record.set_detail("key", &key_id);
        record.set_detail("duration_seconds", duration_s);
        // Without waiting: an outage of the audit log must not keep pods from renewing their sessions.
        AuditTrail::new(call.records(), record).finish_now(AUDIT_OK);
    }
    let response = Exchanged {
        credentials: Credentials {
            access_key_id: &key_id,
            secret_access_key: &session.secret,
            session_token: &session.seal(sealing, &key_id),
            expiration: Timestamp::new(session.expires_at_s, call.protocol),
        },
        subject_from_web_identity_token: token.subject(),
        assumed_role_user: assumed_role(&request.session, session.role_id),
        provider: token.issuer(),
        audience: grant.audience,
    };
    call.protocol.answer(call.action, &response)
}

/// A server that accepts any credentials accepts any token, so that an application runs with its production settings.
fn placeholder_exchange(call: &Call<'_>, request: &SessionRequest<'_>) -> Vec<u8> {
    call.answer(&Exchanged {
        credentials: placeholder_credentials(call, request),
        subject_from_web_identity_token: PLACEHOLDER,
        assumed_role_user: assumed_role(request, 0),
        provider: PLACEHOLDER,
        audience: PLACEHOLDER,
    })
}

/// The response of `AssumeRole`. Its credentials work only because the server accepts any.
pub(super) fn placeholder_session(call: &Call<'_>, request: &SessionRequest<'_>) -> Vec<u8> {
    call.answer(&AssumedRole {
        credentials: placeholder_credentials(call, request),
        assumed_role_user: assumed_role(request, 0),
    })
}

fn placeholder_credentials(call: &Call<'_>, request: &SessionRequest<'_>) -> Credentials<'static> {
    let duration_s = u64::from(request.duration_s.unwrap_or(DEFAULT_DURATION_S));
    let expires_at_s = call.node.clock().wall_ms() / 1000 + duration_s;
    Credentials {
        access_key_id: "ASIAUNAUTHENTICATED0",
        secret_access_key: PLACEHOLDER,
        session_token: PLACEHOLDER,
        expiration: Timestamp::new(expires_at_s, call.protocol),
    }
}

fn assumed_role(request: &SessionRequest<'_>, role_id: u128) -> AssumedRoleUser {
    let role = &request.role;
    // The ARN of a session omits the path of its role.
    let role_name = role.name.rsplit('/').next().unwrap_or_default();
    let principal = Principal::session(
        role.account.clone(),
        role_name,
        &principal_id(role_id),
        request.name,
    );
    AssumedRoleUser {
        assumed_role_id: principal.id().to_owned(),
        arn: principal.to_string(),
    }
}

fn audit_record(
    call: &Call<'_>,
    request: &Exchange<'_>,
    token: &Token<'_>,
    assumed: Option<&IamRoleKey>,
) -> AuditRecord {
    let actor = AuditActor {
        kind: WEB_IDENTITY.to_owned(),
        name: Some(token.subject().to_owned()),
        role: assumed.map(|role| role.name.clone()),
        tenant: assumed.map(|role| role.tenant.to_string()),
        source: (!call.source.client_unknown).then_some(call.source.address),
    };
    let mut record = AuditRecord::new(actor, call.action.name());
    record.set_detail("role_arn", &request.session.role);
    record.set_detail("session", request.session.name);
    record.set_detail("issuer", token.issuer());
    record
}

/// Counts and logs a denial, and returns the error for the client.
fn report(call: &Call<'_>, request: &Exchange<'_>, denial: Denial) -> StsError {
    let reason = denial.rejection.reason();
    if call
        .metrics
        .exchanges
        .count_rejection(reason, call.node.clock().wall_ms())
    {
        let [role, detail] = [
            request.session.role.to_string(),
            denial.rejection.to_string(),
        ]
        .map(|text| format!("{text:.LOGGED_MAX$}"));
        tracing::info!(reason, role, detail, source = %call.source.address, "web identity token rejected");
    }
    *denial.error
}
