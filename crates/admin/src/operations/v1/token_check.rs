//! Explains whether a token can assume an IAM role, which the response of STS hides from its caller.

use hikyaku_admin_api::v1::{self, time};
use hikyaku_cluster::Node;
use hikyaku_identity::{Rejection, Token};
use hikyaku_metadata::{IamRoleRecord, TenantState};
use tonic::Status;

use super::{iam_roles, issuers, keys};
use crate::operations::request::unavailable;
use crate::service::Call;

pub(crate) async fn check(
    call: &mut Call<'_>,
    request: v1::CheckIamRole,
) -> Result<v1::TokenCheck, Status> {
    let node = &call.service.node()?;
    let key = iam_roles::role_key(call, &request.tenant, &request.name).await?;
    node.read_barrier().await.map_err(unavailable)?;
    let role = iam_roles::find(node, &key)?;
    keys::sealing_keys(call.service)?;
    let (name, token) = (&role.settings.issuer, &request.check.token);
    if let Err(Rejection::UnknownKey(_)) = decide(node, &role, token)
        && let Some(issuer) = node.catalogue().issuer(name)
    {
        // As for an exchange. A failure is reported below, with its cause.
        let _ = node.refresh_issuer_keys(&issuer).await;
    }
    let decision = decide(node, &role, token);
    let message = match &decision {
        Ok(token) => {
            let (subject, expiry) = (token.subject(), time::format(token.expires_at_ms()));
            format!("{subject:?} can assume the role with this token, which expires at {expiry}")
        }
        Err(rejection @ Rejection::Subject(_)) => {
            let subjects = Vec::from_iter(&role.settings.subjects);
            format!("{rejection}; it allows {subjects:?}")
        }
        Err(rejection @ (Rejection::Expired(_) | Rejection::NotYetValid(_))) => {
            let now = time::format(node.clock().wall_ms());
            format!("{rejection}; this node's time is {now}")
        }
        Err(rejection @ Rejection::UnknownKey(_)) => {
            let issuer = issuers::with_status(node, &*issuers::find(call, node, name)?).await;
            let known = format!("{rejection}; its key ids are {:?}", issuer.key_ids);
            match issuer.fetch_error {
                Some(error) => format!("{known}, and the latest fetch failed: {error}"),
                None => known,
            }
        }
        Err(rejection) => rejection.to_string(),
    };
    Ok(v1::TokenCheck {
        accepted: decision.is_ok(),
        reason: decision.err().map(|error| error.reason().to_owned()),
        message,
    })
}

fn decide<'t>(node: &Node, role: &IamRoleRecord, token: &'t str) -> Result<Token<'t>, Rejection> {
    let (token, catalogue) = (Token::parse(token)?, node.catalogue());
    let issuer = catalogue.issuer(&role.settings.issuer);
    hikyaku_identity::check(&token, role, issuer.as_deref(), node.clock().wall_ms())?;
    let tenant = catalogue.tenant_or_default(role.key.tenant);
    let is_active = tenant.is_some_and(|tenant| tenant.state == TenantState::Active);
    is_active.then_some(token).ok_or(Rejection::InactiveTenant)
}
