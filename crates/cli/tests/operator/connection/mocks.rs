//! Scripted servers that record their requests, and a proxy that injects faults.

use hikyaku_proto::admin as wire;
use hikyaku_proto::admin::sqs_response::Result as SqsResult;
use std::future::{Ready, ready};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::mpsc::{Receiver, channel};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll};
use std::thread;
use tonic::body::Body;
use tonic::codegen::{BoxFuture, Service, http};
use tonic::server::{Grpc, NamedService, UnaryService};
use tonic::transport::Server;
use tonic::transport::server::TcpIncoming;
use tonic::{Request, Response, Status};
use tonic_prost::ProstCodec;

const OUTPUT: &str = r#"{"MessageId":"1"}"#;

/// A port that completes TCP handshakes and nothing else, like that of a frozen process.
pub fn listen() -> (TcpListener, String) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    (listener, address)
}

/// An SQS endpoint that returns these statuses and error codes, then succeeds. Returns its URL and the request headers.
pub fn endpoint(errors: &'static [(u16, &str)]) -> (String, Receiver<String>) {
    let (listener, address) = listen();
    let (record, requests) = channel();
    thread::spawn(move || {
        for (index, stream) in listener.incoming().enumerate() {
            let mut stream = BufReader::new(stream.unwrap());
            let mut head = String::new();
            while stream.read_line(&mut head).unwrap() > 2 {}
            let length = head
                .lines()
                .find_map(|it| it.strip_prefix("content-length: "));
            stream
                .read_exact(&mut vec![0; length.unwrap_or("0").parse().unwrap()])
                .unwrap();
            record.send(head).ok();
            let (status, body) = match errors.get(index) {
                Some((status, code)) => (*status, format!(r#"{{"__type":"{code}"}}"#)),
                None => (200, OUTPUT.to_owned()),
            };
            write!(
                stream.get_mut(),
                "HTTP/1.1 {status} X\r\nconnection: close\r\n\r\n{body}"
            )
            .unwrap();
        }
    });
    (format!("http://{address}"), requests)
}

/// An admin port that rejects sends with these codes, the last one first. An empty code is the gRPC status `Unavailable`.
#[derive(Clone)]
pub struct RejectingAdmin(pub Arc<Mutex<Vec<&'static str>>>);

impl RejectingAdmin {
    /// Serves until the test ends. Returns the address.
    pub fn serve(self) -> String {
        let (listener, address) = listen();
        listener.set_nonblocking(true).unwrap();
        thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread()
                .enable_all()
                .build();
            runtime.unwrap().block_on(async {
                let incoming =
                    TcpIncoming::from(tokio::net::TcpListener::from_std(listener).unwrap());
                Server::builder()
                    .add_service(self)
                    .serve_with_incoming(incoming)
                    .await
                    .unwrap();
            });
        });
        address
    }
}

impl NamedService for RejectingAdmin {
    const NAME: &'static str = "hikyaku.admin.v1.Admin";
}

impl UnaryService<wire::SqsRequest> for RejectingAdmin {
    type Response = wire::SqsResponse;
    type Future = Ready<Result<Response<wire::SqsResponse>, Status>>;

    fn call(&mut self, request: Request<wire::SqsRequest>) -> Self::Future {
        let is_send = request.get_ref().action == "SendMessage";
        let result = Some(match self.0.lock().unwrap().pop_if(|_| is_send) {
            Some("") => return ready(Err(Status::unavailable("starting"))),
            Some(code) => SqsResult::Error(wire::SqsError {
                code: code.to_owned(),
                message: String::new(),
            }),
            None => SqsResult::Output(OUTPUT.into()),
        });
        ready(Ok(Response::new(wire::SqsResponse { result })))
    }
}

impl Service<http::Request<Body>> for RejectingAdmin {
    type Response = http::Response<Body>;
    type Error = !;
    type Future = BoxFuture<Self::Response, !>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), !>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        let service = self.clone();
        Box::pin(async move {
            Ok(Grpc::new(ProstCodec::default())
                .unary(service, request)
                .await)
        })
    }
}

/// What a proxy does in place of forwarding a response.
#[derive(Clone, Copy, PartialEq)]
pub enum Fault {
    Freeze,
    Disconnect,
}

/// Two addresses of `server`, as a value for `--admin`. The first fails at the response that contains `marker`. The second
/// serves only from then on, so that it cannot win the first connection on a busy machine.
pub fn failing_pair(server: &str, marker: &'static str, fault: Fault) -> String {
    let ((first, one), (second, other)) = (listen(), listen());
    let server = server.to_owned();
    thread::spawn(move || {
        let (mut client, _) = first.accept().unwrap();
        let mut upstream = TcpStream::connect(&server).unwrap();
        forward(&client, &upstream);
        let mut buffer = [0; 16 << 10];
        while let Ok(length @ 1..) = upstream.read(&mut buffer)
            && !String::from_utf8_lossy(&buffer[..length]).contains(marker)
        {
            client.write_all(&buffer[..length]).unwrap();
        }
        if fault == Fault::Disconnect {
            client.shutdown(Shutdown::Both).unwrap();
        }
        for client in second.incoming().map(Result::unwrap) {
            let upstream = TcpStream::connect(&server).unwrap();
            forward(&client, &upstream);
            forward(&upstream, &client);
        }
    });
    format!("{one},{other}")
}

fn forward(from: &TcpStream, to: &TcpStream) {
    let (mut from, mut to) = (from.try_clone().unwrap(), to.try_clone().unwrap());
    thread::spawn(move || io::copy(&mut from, &mut to));
}
