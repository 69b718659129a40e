//! Servers that answer as a cluster or an endpoint with a fault does.

use hikyaku_proto::admin as wire;
use std::future::{Ready, ready};
use std::io::{Read, Write};
use std::net::{Ipv4Addr, TcpListener};
use std::task::{Context, Poll};
use std::thread;
use tonic::body::Body;
use tonic::codegen::{BoxFuture, Service, http};
use tonic::server::{Grpc, NamedService, UnaryService};
use tonic::transport::Server;
use tonic::transport::server::TcpIncoming;
use tonic::{Request, Response, Status};
use tonic_prost::ProstCodec;

/// Answers operators with a status that the test made up.
#[derive(Clone)]
struct FakeAdmin {
    survey: wire::Survey,
    date: Option<&'static str>,
}

impl NamedService for FakeAdmin {
    const NAME: &'static str = "hikyaku.admin.v1.Admin";
}

struct Answer(wire::Survey);

impl UnaryService<wire::SurveyRequest> for Answer {
    type Response = wire::Survey;
    type Future = Ready<Result<Response<wire::Survey>, Status>>;

    fn call(&mut self, _: Request<wire::SurveyRequest>) -> Self::Future {
        ready(Ok(Response::new(self.0.clone())))
    }
}

impl Service<http::Request<Body>> for FakeAdmin {
    type Response = http::Response<Body>;
    type Error = !;
    type Future = BoxFuture<Self::Response, !>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), !>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        let Self { survey, date } = self.clone();
        Box::pin(async move {
            let mut grpc = Grpc::new(ProstCodec::default());
            let mut response = grpc.unary(Answer(survey), request).await;
            if let Some(date) = date {
                let date = http::HeaderValue::from_static(date);
                response.headers_mut().insert(http::header::DATE, date);
            }
            Ok(response)
        })
    }
}

/// Answers operators with this status until the test ends. Gives the address.
pub fn cluster(survey: wire::Survey, date: Option<&'static str>) -> String {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    let address = listener.local_addr().unwrap().to_string();
    listener.set_nonblocking(true).unwrap();
    thread::spawn(move || {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build();
        runtime.unwrap().block_on(async {
            let listener = tokio::net::TcpListener::from_std(listener).unwrap();
            let server = Server::builder().add_service(FakeAdmin { survey, date });
            let incoming = TcpIncoming::from(listener);
            server.serve_with_incoming(incoming).await.unwrap();
        });
    });
    address
}

/// Answers each request with this status and JSON until the test ends. Gives the address.
pub fn endpoint(status: &str, body: &str) -> String {
    let length = body.len();
    let answer = format!("HTTP/1.1 {status}\r\ncontent-length: {length}\r\n\r\n{body}");
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    let address = listener.local_addr().unwrap().to_string();
    thread::spawn(move || {
        for connection in listener.incoming() {
            let mut connection = connection.unwrap();
            // A check that the port is open sends nothing.
            if connection.read(&mut [0; 4096]).is_ok_and(|bytes| bytes > 0) {
                connection.write_all(answer.as_bytes()).unwrap();
            }
        }
    });
    address
}
