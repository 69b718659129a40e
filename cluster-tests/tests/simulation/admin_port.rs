//! The gRPC service of the admin port, on the simulated network.

use std::net::Ipv4Addr;

use futures_util::stream;
use hikyaku_admin::{AdminService, Authenticator};
use hikyaku_proto::admin::admin_client::AdminClient;
use hikyaku_proto::admin::admin_server::AdminServer;
use hikyaku_raft::BoxedStream;
use hyper_util::rt::TokioIo;
use tonic::transport::{Channel, Endpoint, Server, Uri};
use turmoil::net::{TcpListener, TcpStream};

const PORT: u16 = 9326;

/// Serves operators until `stop` completes.
pub async fn serve(service: AdminService, stop: impl Future<Output = ()>) {
    let listener = TcpListener::bind((Ipv4Addr::UNSPECIFIED, PORT))
        .await
        .expect("it is free");
    let connections = stream::unfold(listener, |listener| async move {
        let accepted = listener.accept().await;
        Some((
            accepted.map(|(stream, _)| BoxedStream::new(stream)),
            listener,
        ))
    });
    let service = AdminServer::with_interceptor(service, Authenticator::new(None));
    let server = Server::builder().add_service(service);
    tokio::select! {
    served = server.serve_with_incoming(connections) => served.expect("the admin port works"),
    () = stop => {}
    }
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
