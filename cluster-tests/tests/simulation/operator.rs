//! Carries operations on queues to the gateways, without the admin port.

use std::sync::Arc;
use std::time::Duration;

use hikyaku_admin_api::operations::QueueOperation;
use hikyaku_chaos::recorder::TENANT;
use hikyaku_gateway::Gateway;
use hikyaku_metadata::TenantId;
use tokio::sync::{Mutex, mpsc, oneshot};

/// As the clients' timeout.
const TIMEOUT: Duration = Duration::from_secs(5);

/// The processes that run take the requests in turn. Clones share them.
#[derive(Clone)]
pub struct Operator {
    sender: mpsc::Sender<Request>,
    requests: Arc<Mutex<mpsc::Receiver<Request>>>,
}

struct Request {
    tenant: TenantId,
    action: &'static str,
    json: Vec<u8>,
    response: oneshot::Sender<anyhow::Result<Vec<u8>>>,
}

impl Operator {
    pub fn new() -> Self {
        let (sender, requests) = mpsc::channel(1);
        let requests = Arc::new(Mutex::new(requests));
        Self { sender, requests }
    }

    /// Makes one attempt. After an error, the operation may still take effect.
    pub async fn call<O: QueueOperation>(&self, operation: &O) -> anyhow::Result<O::Response> {
        let tenant = TenantId::parse(TENANT).expect("twelve digits");
        self.call_as(tenant, operation).await
    }

    /// The same for another tenant than the default one.
    pub async fn call_as<O: QueueOperation>(
        &self,
        tenant: TenantId,
        operation: &O,
    ) -> anyhow::Result<O::Response> {
        let (response, responded) = oneshot::channel();
        let request = Request {
            tenant,
            action: O::DECLARATION.name,
            json: serde_json::to_vec(operation)?,
            response,
        };
        let call = async {
            drop(self.sender.send(request).await);
            responded.await
        };
        let json = tokio::time::timeout(TIMEOUT, call).await???;
        // An operation without a result has an empty response.
        let json: &[u8] = if json.is_empty() { b"null" } else { &json };
        Ok(serde_json::from_slice(json)?)
    }

    /// Runs requests in a process; never ends.
    pub async fn serve(&self, gateway: &Gateway) {
        loop {
            let request = self.requests.lock().await.recv().await;
            let request = request.expect("this has a sender");
            let result = gateway
                .operate(request.tenant, request.action, &request.json)
                .await;
            let result = result.map_err(|error| anyhow::anyhow!("{error:?}"));
            drop(request.response.send(result));
        }
    }
}
