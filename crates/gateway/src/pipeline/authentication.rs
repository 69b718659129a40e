//! The first stage: authenticates a request and reads its body.
//!
//! A token exchange has its credentials in its form, and names its action there. So while an issuer exists, a small form
//! without a valid signature is read too. It waits in the queue of exchanges, and is rejected unless it is one.

use bytes::Bytes;
use hikyaku_aws::error::{AwsError, CommonCode};
use hikyaku_aws::protocol::Protocol;
use hikyaku_cluster::{BYTES_PER_COST, BodyPermit};
use http::header::AUTHORIZATION;

use super::{Pipeline, Target};
use crate::auth::authenticate::{Caller, CheckedHead};
use crate::auth::key_holder::KeyError;
use crate::auth::sessions::catch_up;
use crate::http::connection::{BodyError, RequestBody};
use crate::http::cors;
use crate::http::link::is_link;
use crate::http::timeouts::Phase;
use crate::limits::tenant_limits::admit_connection;
use crate::services::{SIGNING_NAMES, ServiceId};

/// The longest form of an exchange. A token has up to 20,000 bytes.
const EXCHANGE_BYTES_MAX: usize = 32 << 10;

/// The caller, the body, and the memory that is reserved for the body.
type Authenticated = (Caller, Bytes, Option<BodyPermit>);

impl Pipeline<'_> {
    /// Verifies the signature, or admits a token exchange.
    pub(super) async fn authenticate(
        &self,
        target: &mut Target,
        body: RequestBody,
    ) -> Result<Authenticated, AwsError> {
        let (gateway, outer_host) = (self.gateway, self.client.outer_host);
        // Only the default tenant's configured keys are known during startup. Its requests wait after their body is read,
        // when no read timeout runs.
        if !gateway.startup_gate.is_open() && matches!(self.check_head(), Err(KeyError::Unknown)) {
            gateway.startup_gate.wait().await?;
        }
        let mut checked = self.check_head();
        if matches!(checked, Err(KeyError::NewSession))
            && let Some(node) = gateway.node()
        {
            Box::pin(catch_up(node)).await?;
            checked = self.check_head();
        }
        let is_form = matches!(target.protocol, Protocol::Query | Protocol::QueryJson);
        let checked = match checked.map_err(AwsError::from) {
            Err(error) if is_form && self.may_be_exchange() => {
                return Box::pin(self.read_exchange(target, body, error)).await;
            }
            checked => checked?,
        };
        let (origins, headers) = (&gateway.config.cors_origins, &self.head.headers);
        let is_signed = checked.is_signed() || cors::has_signature_header(headers);
        if !is_signed
            && !is_link(self.head)
            && cors::is_from_foreign_page(origins, self.head, outer_host)
        {
            return Err(cross_site_request());
        }
        let holder = self.holder_of(&checked);
        let memory = gateway.limiter.reserve_body(holder, body.most_bytes())?;
        let phase = body.phase();
        let body = body.read().await.map_err(body_error)?;
        if is_form && checked.is_anonymous() && self.is_exchange(&body) {
            drop(memory);
            target.service = ServiceId::Sts;
            Box::pin(self.queue_exchange(&phase)).await?;
            return Ok((Caller::of_exchange(), body, None));
        }
        let memory = gateway.limiter.shrink_body(memory, body.len());
        let caller = if body.len() < BYTES_PER_COST {
            checked.verify(&body)?
        } else {
            phase.release_pre_auth_memory();
            self.verify_in_turn(checked, holder, &body).await?
        };
        if caller.is_known() {
            phase.authenticated();
            let node = gateway.node().map(|node| &**node);
            admit_connection(node, self.connection, caller.tenant().id)?;
        }
        Ok((caller, body, Some(memory)))
    }

    fn check_head(&self) -> Result<CheckedHead, KeyError> {
        let node = self.gateway.node().map(|node| &**node);
        let access = self.gateway.access();
        access.check_head(self.head, self.client.outer_host, SIGNING_NAMES, node)
    }

    /// Whether a rejected head may be that of an exchange. Some clients sign one, even with the session that has expired.
    fn may_be_exchange(&self) -> bool {
        let signature = self.header(AUTHORIZATION.as_str());
        signature.is_none_or(|signature| signature.contains("/sts/aws4_request"))
            && self
                .gateway
                .node()
                .is_none_or(|node| node.catalogue().has_issuers() || !node.has_recent_catalogue())
    }

    /// A form cannot name a second action, so this decides without parsing it.
    fn is_exchange(&self, body: &[u8]) -> bool {
        let query = self.head.uri.query().unwrap_or_default();
        body.len() <= EXCHANGE_BYTES_MAX
            && [query.as_bytes(), body]
                .iter()
                .flat_map(|form| form.split(|byte| *byte == b'&'))
                .any(|parameter| parameter == b"Action=AssumeRoleWithWebIdentity")
    }

    /// Reads a request whose head was rejected with this error, which stands unless it is an exchange.
    async fn read_exchange(
        &self,
        target: &mut Target,
        body: RequestBody,
        error: AwsError,
    ) -> Result<Authenticated, AwsError> {
        let phase = body.phase();
        let body = match body.limited_to(EXCHANGE_BYTES_MAX).read().await {
            Err(BodyError::TooLong { .. }) => return Err(error),
            body => body.map_err(body_error)?,
        };
        let admitted = self.queue_exchange(&phase).await;
        if !self.is_exchange(&body) {
            return Err(error);
        }
        target.service = ServiceId::Sts;
        admitted.map(|()| (Caller::of_exchange(), body, None))
    }

    async fn queue_exchange(&self, phase: &Phase) -> Result<(), AwsError> {
        let limiter = &self.gateway.limiter;
        let is_scarce = limiter.pre_auth_memory.is_scarce();
        limiter
            .exchanges
            .admit(self.client.source.address, is_scarce)
            .await?;
        // Otherwise the bytes would add up on a proxy's connection that carries only exchanges.
        phase.release_pre_auth_memory();
        Ok(())
    }
}

fn cross_site_request() -> AwsError {
    let message =
        "Unsigned cross-site requests are rejected. Add the origin of the page to cors_origins.";
    AwsError::new(CommonCode::AccessDenied, message)
}

fn body_error(error: BodyError) -> AwsError {
    match error {
        BodyError::TooLong { limit_bytes } => AwsError::request_too_large(limit_bytes),
        BodyError::OutOfPreAuthMemory => AwsError::throttled(),
        // The connection is closed, so no client reads this response.
        BodyError::Broken => {
            AwsError::new(CommonCode::Serialization, "the request body is incomplete")
        }
    }
}
