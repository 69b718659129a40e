//! Decides whether a token may assume a role.
//!
//! Only the role's own issuer can grant it. But an error must not reveal whether the role or its tenant exists, so it
//! follows from the token alone: an invalid token gets its own error, and a valid one gets `AccessDenied`.

use std::sync::Arc;

use hikyaku_cluster::Node;
use hikyaku_identity::{Rejection, Token, check_issuer, check_subject};
use hikyaku_metadata::{IamRoleKey, IamRoleRecord, IssuerRecord, KeySource};

use super::api::StsError;
use crate::auth::sessions::{catch_up, is_active};

/// A token may assume this role.
pub(super) struct Grant<'t> {
    pub(super) role: Arc<IamRoleRecord>,
    pub(super) issuer: Arc<IssuerRecord>,
    pub(super) audience: &'t str,
}

/// A rejected exchange.
pub(super) struct Denial {
    /// For the operator.
    pub(super) rejection: Rejection,
    /// For the client.
    pub(super) error: Box<StsError>,
    /// Whether a registered issuer signed the token, so that its subject is not forged.
    pub(super) is_authentic: bool,
}

/// A rejection that the client may know.
impl From<Rejection> for Denial {
    fn from(rejection: Rejection) -> Self {
        use Rejection::{Audience, Duration, Expired, NotYetValid};
        Self {
            error: Box::new(StsError::from(&rejection)),
            is_authentic: matches!(
                rejection,
                Audience { .. } | Duration(_) | Expired(_) | NotYetValid(_)
            ),
            rejection,
        }
    }
}

pub(super) async fn decide<'t>(
    node: &Node,
    token: &'t Token<'_>,
    role: &IamRoleKey,
) -> Result<Grant<'t>, Denial> {
    let issuer = likeliest_issuer(node, token)
        .ok_or_else(|| Rejection::UnknownIssuer(token.issuer().to_owned()))?;
    let verified = verify(node, token, &issuer).await;
    // A stale catalogue would deny a new role, or issue a session that is already revoked. Without a leader it still grants.
    let caught_up = if verified.is_ok() {
        catch_up(node).await
    } else {
        Ok(())
    };
    match &verified {
        Ok(_) => node.record_token_key(&issuer, true),
        // Anyone can forge a token, so only one that would otherwise get its role counts.
        Err(Denial {
            rejection: Rejection::UnknownKey(_),
            ..
        }) if find_role(node, role).is_ok_and(|(role, trusted)| {
            trusted.id == issuer.id && check_subject(token.subject(), &role).is_ok()
        }) =>
        {
            node.record_token_key(&issuer, false);
        }
        Err(_) => {}
    }
    let granted = async {
        let (role, trusted) = find_role(node, role)?;
        let audience = if Arc::ptr_eq(&trusted, &issuer) {
            *verified
                .as_ref()
                .map_err(|denial| denial.rejection.clone())?
        } else {
            verify(node, token, &trusted)
                .await
                .map_err(|denial| denial.rejection)?
        };
        check_subject(token.subject(), &role)?;
        Ok::<_, Rejection>(Grant {
            role,
            issuer: trusted,
            audience,
        })
    }
    .await;
    granted.map_err(|rejection| match verified {
        Err(denial) => denial,
        Ok(_) => Denial {
            rejection,
            error: Box::new(caught_up.map_or_else(StsError::from, |()| StsError::access_denied())),
            is_authentic: true,
        },
    })
}

/// Many issuers may share a URL. Choosing one by its key ids and audiences bounds the cost of a forged token.
fn likeliest_issuer(node: &Node, token: &Token<'_>) -> Option<Arc<IssuerRecord>> {
    let key_id = format!("\"{}\"", token.key_id().unwrap_or_default());
    let audience = token.audiences().first();
    let issuers = node.catalogue().issuers_with_url(token.issuer());
    issuers.into_iter().max_by_key(|issuer| {
        let has_key = issuer
            .keys
            .as_ref()
            .is_some_and(|keys| keys.contains(&key_id));
        (
            has_key,
            audience.is_some_and(|audience| issuer.settings.audiences.contains(audience)),
        )
    })
}

/// Verifies a token, with fresh keys if its own is unknown. Returns its audience.
async fn verify<'t>(
    node: &Node,
    token: &'t Token<'_>,
    issuer: &IssuerRecord,
) -> Result<&'t str, Denial> {
    let verified = check_issuer(token, issuer, node.clock().wall_ms());
    if !matches!(verified, Err(Rejection::UnknownKey(_))) {
        return Ok(verified?);
    }
    let refreshed = node.refresh_issuer_keys(issuer).await;
    let verified = match node.catalogue().issuer(&issuer.name) {
        Some(current) if current.id == issuer.id && current.keys != issuer.keys => {
            check_issuer(token, &current, node.clock().wall_ms())
        }
        Some(_) | None => verified,
    };
    verified.map_err(|rejection| {
        let mut denial = Denial::from(rejection);
        let is_static = matches!(issuer.settings.source, KeySource::Static { .. });
        if !is_static && matches!(denial.rejection, Rejection::UnknownKey(_)) {
            *denial.error = match refreshed {
                Ok(()) => StsError::key_not_fetched(),
                Err(_) => StsError::issuer_unavailable(),
            };
        }
        denial
    })
}

fn find_role(
    node: &Node,
    key: &IamRoleKey,
) -> Result<(Arc<IamRoleRecord>, Arc<IssuerRecord>), Rejection> {
    let catalogue = node.catalogue();
    let role = catalogue
        .iam_role(key.tenant, &key.name)
        .ok_or(Rejection::UnknownRole)?;
    if !is_active(node, key.tenant) {
        return Err(Rejection::InactiveTenant);
    }
    catalogue
        .iam_role_with_issuer(key)
        .ok_or_else(|| Rejection::MissingIssuer(role.settings.issuer.clone()))
}
