//! The gRPC service of the admin port, on the simulated network.

use std::io;
use std::net::Ipv4Addr;
use std::sync::Arc;

use futures_util::stream;
use hikyaku_admin::{AdminService, Authenticator, StartupState};
use hikyaku_proto::admin::admin_client::AdminClient;
use hikyaku_proto::admin::admin_server::AdminServer;
use hikyaku_raft::BoxedStream;
use hikyaku_records::Records;
use hyper_util::rt::TokioIo;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tonic::transport::{Channel, Endpoint, Server, Uri};
use turmoil::net::{TcpListener, TcpStream};

const PORT: u16 = 9326;

/// Accepts connections until the result is dropped.
pub async fn open(records: &Arc<Records>) -> io::Result<JoinSet<()>> {
    let listener = TcpListener::bind((Ipv4Addr::UNSPECIFIED, PORT)).await?;
    let connections = stream::unfold(listener, |listener| async move {
        let accepted = listener.accept().await;
        Some((
            accepted.map(|(stream, _)| BoxedStream::new(stream)),
            listener,
        ))
    });
    let (_, state) = watch::channel(StartupState::Member(Arc::clone(records)));
    let (_, status) = watch::channel(String::new());
    let (stop_orders, _) = mpsc::channel(1);
    let service = AdminService::new(state, status, stop_orders)
        .with_sealing_keys(records.node().wrapping_keys().sealing.clone());
    let service = AdminServer::with_interceptor(service, Authenticator::new(None));
    let server = Server::builder().add_service(service);
    let mut serving = JoinSet::new();
    serving.spawn(async move {
        let served = server.serve_with_incoming(connections).await;
        served.expect("the admin port does not fail");
    });
    Ok(serving)
}

/// A client that connects with its first request.
pub fn client(host: &'static str) -> AdminClient<Channel> {
    let connector = tower::service_fn(move |_: Uri| async move {
        TcpStream::connect((host, PORT)).await.map(TokioIo::new)
    });
    AdminClient::new(
        Endpoint::from_static("http://simulated").connect_with_connector_lazy(connector),
    )
}
