//! An HTTP endpoint that hands each request to the test, which chooses the response.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use http::{Request, Response};
use http_body_util::{BodyExt, Empty};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use serde_json::Value;
use tokio::net::TcpListener;
use tokio::sync::{mpsc, oneshot};

/// The longest wait for an event that must happen.
pub const PATIENCE: Duration = Duration::from_secs(30);

/// A server on a loopback port.
pub struct Receiver {
    pub url: String,
    requests: mpsc::UnboundedReceiver<Pending>,
}

/// A request as it arrived.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Post {
    pub target: String,
    pub headers: BTreeMap<String, String>,
    pub body: String,
}

/// A request without a response yet. Dropping it closes the connection.
pub struct Pending {
    pub post: Post,
    status: oneshot::Sender<u16>,
}

impl Receiver {
    pub async fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}/hook?key=a%20b", listener.local_addr().unwrap());
        let (sender, requests) = mpsc::unbounded_channel();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let sender = sender.clone();
                let service = service_fn(move |request| hand_over(request, sender.clone()));
                tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(stream), service));
            }
        });
        Self { url, requests }
    }

    pub async fn pending(&mut self) -> Pending {
        let next = tokio::time::timeout(PATIENCE, self.requests.recv()).await;
        next.expect("no request arrived").unwrap()
    }

    /// Waits for a request, and responds with `status`.
    pub async fn respond(&mut self, status: u16) -> Post {
        self.pending().await.respond(status)
    }

    pub fn has_request(&self) -> bool {
        !self.requests.is_empty()
    }
}

impl Pending {
    pub fn respond(self, status: u16) -> Post {
        self.status.send(status).expect("the client has gone");
        self.post
    }
}

impl Post {
    pub fn envelope(&self) -> Value {
        serde_json::from_str(&self.body).unwrap()
    }

    /// A member of the envelope.
    pub fn member(&self, name: &str) -> String {
        self.envelope()[name].as_str().expect(name).to_owned()
    }
}

async fn hand_over(
    request: Request<Incoming>,
    test: mpsc::UnboundedSender<Pending>,
) -> Result<Response<Empty<Bytes>>, oneshot::error::RecvError> {
    let (head, body) = request.into_parts();
    let body = body.collect().await.unwrap().to_bytes();
    let headers = head.headers.iter();
    let post = Post {
        target: format!("{} {}", head.method, head.uri),
        headers: headers
            .map(|(name, value)| (name.to_string(), value.to_str().unwrap().to_owned()))
            .collect(),
        body: String::from_utf8(body.into()).unwrap(),
    };
    let (status, chosen) = oneshot::channel();
    test.send(Pending { post, status }).ok();
    // A redirect leads back to this server, so a client that follows it is noticed.
    let response = Response::builder().header("Location", "/moved");
    Ok(response.status(chosen.await?).body(Empty::new()).unwrap())
}
