//! What stands before the services for members: a request waits until its sender's process is known.

use std::task::{Context, Poll};

use futures_util::future::BoxFuture;
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::http;
use tonic::server::NamedService;
use tower::Service;

use super::identity::Sender;
use super::peers::Peers;

/// A service that answers the processes that nodes are, and no copies of them. The heads of its requests
/// were accepted before ([`Peers::admit`]).
#[derive(Clone)]
pub struct Admission<S> {
    service: S,
    peers: Peers,
}

impl<S> Admission<S> {
    pub fn new(service: S, peers: Peers) -> Self {
        Self { service, peers }
    }
}

impl<S: NamedService> NamedService for Admission<S> {
    const NAME: &'static str = S::NAME;
}

impl<S> Service<http::Request<Body>> for Admission<S>
where
    S: Service<http::Request<Body>, Response = http::Response<Body>, Error = !>,
    S: Clone + Send + 'static,
    S::Future: Send,
{
    type Response = http::Response<Body>;
    type Error = !;
    type Future = BoxFuture<'static, Result<Self::Response, !>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), !>> {
        self.service.poll_ready(context)
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        // The one that is ready takes the request; its clone gets ready for the next.
        let next = self.service.clone();
        let mut service = std::mem::replace(&mut self.service, next);
        let peers = self.peers.clone();
        Box::pin(async move {
            match check_process(&peers, request.extensions()).await {
                Ok(()) => service.call(request).await,
                Err(refusal) => Ok(refusal.into_http()),
            }
        })
    }
}

/// Refuses a request whose head was accepted, but whose sender is a copy of the node.
pub async fn check_process(peers: &Peers, request: &http::Extensions) -> Result<(), Status> {
    let Some(Sender {
        node,
        process: Some(process),
    }) = request.get::<Sender>().cloned()
    else {
        return Ok(());
    };
    let checked = peers.is_node(node, &process).await;
    checked.map_err(|refusal| Status::permission_denied(refusal.to_string()))
}
