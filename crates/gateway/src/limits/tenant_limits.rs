//! The cluster-wide limits on a tenant's rates and connections, as throttling errors that SDKs retry.

use hikyaku_aws::error::{AwsError, CommonCode};
use hikyaku_cluster::{LimitExceeded, Node, RequestClass};
use hikyaku_metadata::TenantId;

use super::connections::CountedConnection;

/// Charges an authorised request of `bytes` bytes to the owner of its resource.
pub(crate) fn admit_request(
    node: &Node,
    owner: TenantId,
    class: RequestClass,
    bytes: u64,
) -> Result<(), AwsError> {
    // One bucket for all anonymous requests would let any client block the links of every tenant.
    if owner == TenantId::NONE {
        return Ok(());
    }
    node.admit_request(owner, class, bytes).map_err(throttled)
}

/// Charges an invalid or unauthorised request to its caller, so that nobody can use up another tenant's rate. Returns
/// the error to respond with.
pub(crate) fn charge_failure<E: From<AwsError>>(node: &Node, caller: TenantId, error: E) -> E {
    admit_request(node, caller, RequestClass::Other, 0).map_or_else(E::from, |()| error)
}

/// Counts a connection for the tenant that has authenticated on it, or closes it if the tenant has too many.
pub(crate) fn admit_connection(
    node: Option<&Node>,
    connection: &CountedConnection,
    tenant: TenantId,
) -> Result<(), AwsError> {
    if connection.tenant() == tenant {
        return Ok(());
    }
    connection.attribute_to(tenant);
    let admitted = node.map_or(Ok(()), |node| node.admit_connection(tenant));
    if admitted.is_err() {
        connection.attribute_to(TenantId::NONE);
        connection.reject(tenant);
    }
    admitted.map_err(throttled)
}

/// Lets a long poll occupy its connection, or rejects it and closes the connection. If it evicted another poll instead,
/// that one's client would reconnect at once and evict the next; SDKs back off after a throttling error.
pub(crate) fn admit_long_poll(node: &Node, connection: &CountedConnection) -> Result<(), AwsError> {
    if connection.is_in_reserve(|tenant| node.catalogue().limits_of(tenant).weight()) {
        connection.reject(connection.tenant());
        let message = "The tenant's long polls exceed its share of this server's connections.";
        return Err(AwsError::new(CommonCode::Throttling, message));
    }
    connection.set_busy(false);
    Ok(())
}

fn throttled(LimitExceeded { limit, value }: LimitExceeded) -> AwsError {
    let message = format!("The request exceeds the tenant's limit ({limit} = {value}).");
    AwsError::new(CommonCode::Throttling, message)
}
