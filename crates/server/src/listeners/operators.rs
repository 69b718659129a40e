//! The port of operators. It opens before the node is part of a cluster, so that operators can ask what it waits for, and
//! closes last, so that the report of a stop can still be sent.

use crate::config::{AdminConfig, Config};
use crate::credentials::operator_token;
use crate::error::RunError;
use crate::listeners::clients::ClientListener;
use crate::platform::{Platform, ServeOperators};
use futures_util::future::BoxFuture;
use hikyaku_admin::{ActionError, AdminPort, AdminService, StartupState, StopOrder, TenantActions};
use hikyaku_cluster::Founding;
use hikyaku_gateway::{Gateway, bind_tcp};
use hikyaku_metadata::{QueueRecord, SealingKeys, TenantId};
use hikyaku_records::Records;
use hikyaku_tasks::Task;
use rustls::ServerConfig;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpListener;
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

    fn topic_arn(&self, topic: &QueueRecord) -> String {
        self.gateway.topic_arn(topic)
    }

    fn run<'a>(
        &'a self,
        tenant: TenantId,
        source: Option<IpAddr>,
        action: &'a str,
        input: &'a [u8],
    ) -> BoxFuture<'a, Result<Vec<u8>, ActionError>> {
        Box::pin(async move {
            let tenant = self.effective(tenant);
            let output = match self.gateway.startup_gate().wait().await {
                Ok(()) => {
                    self.gateway
                        .operate_from(source, tenant, action, input)
                        .await
                }
                Err(error) => Err(error.into()),
            };
            output.map_err(|error| ActionError {
                code: error.code.shape().name.to_owned(),
                message: error.message.into_owned(),
            })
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
            .open_admin_port(config, tls, clients.gateway())?
            .map(|serve| {
                let startup_status = clients.startup_status();
                let service = AdminService::new(startup_state.subscribe(), startup_status, order)
                    .with_sealing_keys(sealing)
                    .with_tenant_actions(Arc::new(GatewayActions {
                        gateway: clients.gateway(),
                        default_tenant: config.auth.default_tenant(),
                    }));
                let stop = async {
                    // An error means that the sender is gone, which is taken as a request to stop.
                    stopped.await.ok();
                };
                let gate = clients.gateway().startup_gate().clone();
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

/// Opens the admin port of the operating system.
pub(crate) fn open_tcp(
    address: SocketAddr,
    config: &AdminConfig,
    tls: Option<Arc<ServerConfig>>,
    gateway: Arc<Gateway>,
) -> Result<ServeOperators, RunError> {
    let token = config
        .token_file
        .as_deref()
        .map(operator_token::read)
        .transpose()?;
    let metrics_token = config.metrics_token_file.as_deref();
    let metrics_token = metrics_token.map(operator_token::read).transpose()?;
    if token.is_none() {
        tracing::info!(
            %address,
            "no admin token is configured: any user of this machine can administer the cluster"
        );
    }
    let listener = listen(address, config.listener.as_deref())
        .map_err(|source| RunError::ListenForOperators { address, source })?;
    let port = AdminPort::new(listener, token, tls, move || gateway.metrics_page())
        .with_metrics_token(metrics_token);
    Ok(Box::new(|service, stop| {
        hikyaku_admin::serve(port, service, stop)
    }))
}

/// Binds the address, or takes over a socket that is bound to it already.
fn listen(address: SocketAddr, bound: Option<&std::net::TcpListener>) -> io::Result<TcpListener> {
    let Some(bound) = bound else {
        return bind_tcp(address);
    };
    bound.set_nonblocking(true)?;
    TcpListener::from_std(bound.try_clone()?)
}
