//! A proxy for the admin port that changes or holds requests.

use super::Fixture;
use hikyaku_proto::admin::admin_client::AdminClient;
use hikyaku_proto::admin::{SqsRequest, SqsResponse};
use serde_json::Value;
use std::future::poll_fn;
use std::net::{Ipv4Addr, TcpListener};
use std::sync::Arc;
use std::task::{Context, Poll};
use std::thread;
use tonic::body::Body;
use tonic::codegen::{BoxFuture, Service, http};
use tonic::server::{Grpc, NamedService, UnaryService};
use tonic::transport::server::TcpIncoming;
use tonic::transport::{Channel, Endpoint, Server};
use tonic::{Request, Response, Status};
use tonic_prost::ProstCodec;

/// Gets the action and input of each request, and returns whether to forward it. Otherwise it gets no response.
type Hook = Arc<dyn Fn(&mut String, &mut Value) -> bool + Send + Sync>;

#[derive(Clone)]
struct Proxy {
    channel: Channel,
    hook: Hook,
    has_call_rpc: bool,
}

struct Intercepted(Channel, Hook);

impl Fixture {
    /// Sends all further commands through a proxy.
    pub fn intercept(&mut self, hook: impl Fn(&str, &mut Value) -> bool + Send + Sync + 'static) {
        self.proxy(Arc::new(move |action, input| hook(action, input)), true);
    }

    /// Makes the server look like a release that lacks an admin operation.
    pub fn remove_operation(&mut self, name: &'static str) {
        let rename = move |action: &mut String, _: &mut Value| {
            if action == name {
                action.push_str("Unknown");
            }
            true
        };
        self.proxy(Arc::new(rename), true);
    }

    /// Makes the server look like a release before 0.4.0.
    pub fn remove_call_rpc(&mut self) {
        self.proxy(Arc::new(|_, _| true), false);
    }

    fn proxy(&mut self, hook: Hook, has_call_rpc: bool) {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let upstream = std::mem::replace(&mut self.0.operators, address);
        thread::spawn(move || serve_proxy(listener, upstream, hook, has_call_rpc));
    }
}

impl NamedService for Proxy {
    const NAME: &'static str = "hikyaku.admin.v1.Admin";
}

impl UnaryService<SqsRequest> for Intercepted {
    type Response = SqsResponse;
    type Future = BoxFuture<Response<SqsResponse>, Status>;

    fn call(&mut self, request: Request<SqsRequest>) -> Self::Future {
        let (mut client, mut request) = (AdminClient::new(self.0.clone()), request.into_inner());
        let mut input: Value = serde_json::from_slice(&request.input).unwrap();
        if !self.1(&mut request.action, &mut input) {
            return Box::pin(std::future::pending());
        }
        request.input = input.to_string().into();
        Box::pin(async move { Ok(Response::new(client.sqs(request).await?.into_inner())) })
    }
}

impl Service<http::Request<Body>> for Proxy {
    type Response = http::Response<Body>;
    type Error = !;
    type Future = BoxFuture<Self::Response, !>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), !>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        let Self {
            mut channel,
            hook,
            has_call_rpc,
        } = self.clone();
        Box::pin(async move {
            if !has_call_rpc && request.uri().path().ends_with("/Call") {
                return Ok(Status::unimplemented("").into_http());
            }
            if request.uri().path().ends_with("/Sqs") {
                return Ok(Grpc::new(ProstCodec::default())
                    .unary(Intercepted(channel, hook), request)
                    .await);
            }
            poll_fn(|context| channel.poll_ready(context))
                .await
                .unwrap();
            Ok(Service::call(&mut channel, request).await.unwrap())
        })
    }
}

#[tokio::main(flavor = "current_thread")]
async fn serve_proxy(listener: TcpListener, upstream: String, hook: Hook, has_call_rpc: bool) {
    listener.set_nonblocking(true).unwrap();
    let incoming = TcpIncoming::from(tokio::net::TcpListener::from_std(listener).unwrap());
    let channel = Endpoint::from_shared(format!("http://{upstream}"))
        .unwrap()
        .connect_lazy();
    Server::builder()
        .add_service(Proxy {
            channel,
            hook,
            has_call_rpc,
        })
        .serve_with_incoming(incoming)
        .await
        .unwrap();
}
