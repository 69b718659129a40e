//! The port of operators. It opens before the node is part of a cluster, so that operators can ask what it waits for, and
//! closes last, so that the report of a stop can still be sent.

use crate::config::Config;
use crate::error::RunError;
use crate::listeners::clients::ClientListener;
use crate::platform::Platform;
use futures_util::future::BoxFuture;
use hikyaku_admin::{
    AdminService, Assessment, BusSummary, QueueRequest, QueueResponse, StartupState, StopOrder,
    TenantActions, TopicSummary,
};
use hikyaku_cluster::Founding;
use hikyaku_gateway::Gateway;
use hikyaku_metadata::{QueueRecord, SealingKeys, TenantId};
use hikyaku_records::Records;
use hikyaku_sqs::error::SqsError;
use hikyaku_tasks::Task;
use rustls::ServerConfig;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot, watch};

/// How long a starting development server leaves admin connections in the backlog. After that, operators can query why
/// it is not ready.
const STARTUP_WAIT: Duration = Duration::from_secs(10);

/// Runs SQS actions for operators in the gateway.
struct GatewayActions {
    gateway: Arc<Gateway>,
    /// The tenant that actions for the default tenant run as.
    default_tenant: TenantId,
}

impl GatewayActions {
    fn effective(&self, tenant: TenantId) -> TenantId {
        if tenant == TenantId::DEFAULT {
            self.default_tenant
        } else {
            tenant
        }
    }
}

impl TenantActions for GatewayActions {
    fn admit(&self, tenant: TenantId, operation: &str, bytes: u64) -> Result<(), String> {
        let admitted = self
            .gateway
            .admit_operation(self.effective(tenant), operation, bytes);
        admitted.map_err(|error| error.message.into_owned())
    }

    fn is_configured(&self, tenant: TenantId) -> bool {
        self.gateway.is_configured_tenant(tenant)
    }

    fn summarise_topics<'a>(
        &'a self,
        topics: &'a [Arc<QueueRecord>],
    ) -> BoxFuture<'a, Option<Vec<TopicSummary>>> {
        Box::pin(self.gateway.summarise_topics(topics))
    }

    fn summarise_buses<'a>(
        &'a self,
        buses: &'a [Arc<QueueRecord>],
    ) -> BoxFuture<'a, Option<Vec<BusSummary>>> {
        Box::pin(self.gateway.summarise_buses(buses))
    }

    fn assess_queues<'a>(
        &'a self,
        queues: &'a [Arc<QueueRecord>],
    ) -> BoxFuture<'a, Option<Vec<Assessment>>> {
        Box::pin(self.gateway.assess_queues(queues))
    }

    fn run<'a>(
        &'a self,
        tenant: TenantId,
        source: Option<IpAddr>,
        request: QueueRequest<'a>,
    ) -> BoxFuture<'a, Result<QueueResponse, SqsError>> {
        Box::pin(async move {
            // A node that is not ready may need an operator, and the command line begins each command with an action.
            if self.gateway.is_node_ready() {
                self.gateway.startup_gate().wait().await?;
            }
            self.gateway
                .operate_from(source, self.effective(tenant), request)
                .await
        })
    }
}

/// The port of operators, if the configuration has one.
pub(crate) struct OperatorListener {
    startup_state: watch::Sender<StartupState>,
    stop_orders: mpsc::Receiver<StopOrder>,
    stop: oneshot::Sender<()>,
    serving: Option<Task>,
}

impl OperatorListener {
    /// Opens the port, if the configuration has one.
    pub(crate) fn open(
        platform: &dyn Platform,
        config: &Config,
        tls: Option<Arc<ServerConfig>>,
        sealing: Option<SealingKeys>,
        clients: &ClientListener,
    ) -> Result<Self, RunError> {
        let startup_state = watch::Sender::new(StartupState::Starting);
        let (order, stop_orders) = mpsc::channel(1);
        let (stop, stopped) = oneshot::channel();
        let serving = platform
            .open_admin_port(config, tls, clients.gateway.clone())?
            .map(|serve| {
                let startup_status = clients.startup_status.subscribe();
                let service = AdminService::new(startup_state.subscribe(), startup_status, order)
                    .with_sealing_keys(sealing)
                    .with_tenant_actions(Arc::new(GatewayActions {
                        gateway: clients.gateway.clone(),
                        default_tenant: config.auth.default_tenant(),
                    }));
                let stop = async {
                    // An error means that the sender is gone, which is taken as a request to stop.
                    stopped.await.ok();
                };
                let gate = clients.gateway.startup_gate().clone();
                platform
                    .supervisor()
                    .spawn_critical("admin_listener", async move {
                        tokio::time::timeout(STARTUP_WAIT, gate.wait()).await.ok();
                        serve(service, Box::pin(stop)).await;
                    })
            });
        Ok(Self {
            startup_state,
            stop_orders,
            stop,
            serving,
        })
    }

    /// From now on requests are answered with this node.
    pub(crate) fn set_node(&self, records: &Arc<Records>) {
        self.startup_state
            .send_replace(StartupState::Member(Arc::clone(records)));
    }

    /// From now on an operator may found the cluster.
    pub(crate) fn set_founding(&self, founding: &Arc<Founding>) {
        self.startup_state
            .send_replace(StartupState::Waiting(Arc::clone(founding)));
    }

    /// Orders to stop this process. Without a port there are none.
    pub(crate) fn stop_orders(&mut self) -> &mut mpsc::Receiver<StopOrder> {
        &mut self.stop_orders
    }

    /// Answers the requests under way, and closes the port.
    pub(crate) async fn close(mut self) {
        // Without a port there is no receiver.
        self.stop.send(()).ok();
        if let Some(serving) = &mut self.serving {
            serving.join().await;
        }
    }
}
