//! Startup hooks of a development server: setup that precedes all requests, and a callback once they are served.

use crate::error::RunError;
use futures_util::future::BoxFuture;
use hikyaku_gateway::Gateway;
use hikyaku_metadata::{FormatLevel, TenantId};
use hikyaku_sqs::error::{ErrorCode, SqsError};
use std::error::Error;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// Interval between readiness checks, and between attempts of a setup action.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Retries of a setup action while partitions elect leaders. Each attempt has the whole request budget.
const RETRIES: u32 = 5;

/// The running setup of a server.
pub type Setup = BoxFuture<'static, Result<(), Box<dyn Error + Send + Sync>>>;

/// What a development server does while its node starts.
pub struct StartupHook {
    /// Called once the ports are open. The returned setup runs when the node is ready. Requests wait until it completes; if
    /// it fails, the server exits.
    pub(crate) setup: Box<dyn FnOnce(LocalTenant) -> Setup + Send>,
    /// Whether the node raises its format level by itself, so that requests should wait for the latest features.
    pub(crate) awaits_finalization: bool,
    /// Called once requests are served.
    pub(crate) ready: Box<dyn FnOnce() + Send>,
}

impl StartupHook {
    /// Calls `setup`. The result runs it when the node is ready, and then opens the gate.
    pub(crate) fn start(
        self,
        tenant: LocalTenant,
        gate: watch::Sender<bool>,
    ) -> impl Future<Output = Result<(), RunError>> {
        let gateway = Arc::clone(&tenant.gateway);
        let (setup, ready) = ((self.setup)(tenant), self.ready);
        let awaits_finalization = self.awaits_finalization;
        async move {
            while !gateway.is_node_ready() {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
            if let Some(node) = gateway.node().filter(|_| awaits_finalization) {
                // After a timeout, each request that needs the level waits for it.
                node.wait_for_level(FormatLevel::LATEST).await;
            }
            setup.await.map_err(RunError::Setup)?;
            gate.send_replace(true);
            ready();
            Ok(())
        }
    }
}

/// In-process access to the queues of a tenant, without credentials or a port.
pub struct LocalTenant {
    pub(crate) gateway: Arc<Gateway>,
    pub(crate) tenant: TenantId,
}

impl LocalTenant {
    /// The same access to another tenant.
    #[must_use]
    pub fn of(&self, tenant: TenantId) -> Self {
        let gateway = Arc::clone(&self.gateway);
        Self { gateway, tenant }
    }

    /// Runs an idempotent SQS action. Input and output are JSON; the output is empty for an action without one.
    pub async fn run(&self, action: &str, input: &[u8]) -> Result<Vec<u8>, SqsError> {
        let mut retries = 0;
        loop {
            match self.gateway.operate(self.tenant, action, input).await {
                Err(error) if error.code == ErrorCode::ServiceUnavailable && retries < RETRIES => {
                    retries += 1;
                    tokio::time::sleep(POLL_INTERVAL).await;
                }
                result => return result,
            }
        }
    }
}
