//! Binds the admin port, and reads its tokens.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use hikyaku_admin::{AdminPort, AdminService};
use hikyaku_gateway::{Gateway, bind_tcp};
use rustls::ServerConfig;
use tokio::net::TcpListener;

use crate::config::AdminConfig;
use crate::credentials::operator_token;
use crate::error::RunError;

/// Serves an open admin port until the future completes.
pub type ServeOperators =
    Box<dyn FnOnce(AdminService, BoxFuture<'static, ()>) -> BoxFuture<'static, ()> + Send>;

pub(crate) fn open(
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
