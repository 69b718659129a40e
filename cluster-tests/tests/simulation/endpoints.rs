//! The endpoints of HTTP subscriptions. A connection is a pipe inside the process that opens it, and ends with it.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use hikyaku_delivery::ports::{Dialer, EnvelopeKey, Ports};
use hikyaku_net::Stream;
use http::{Request, Response, StatusCode};
use http_body_util::{BodyExt, Empty};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio::time::sleep;

/// The file descriptors that a node usually has for HTTP subscriptions.
pub const DESCRIPTORS: usize = 10;

const PIPE_BYTES: usize = 16 << 10;

const STALL_CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// All endpoints of a run. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct Endpoints(Arc<Mutex<BTreeMap<u16, Endpoint>>>);

/// What an endpoint does with a notification. Confirmations always get a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Behaviour {
    Responds,
    Hangs,
    /// With a status that is not retried.
    Rejects,
    /// With a status that is retried.
    Fails,
    RespondsAfter(Duration),
    /// Responds with success once the endpoint has another behaviour.
    Stalls,
}

#[derive(Debug)]
struct Endpoint {
    behaviour: Behaviour,
    bodies: Vec<String>,
    /// The machine of each connection, while it is open.
    connections: Vec<Weak<u64>>,
}

#[derive(Debug)]
struct EndpointDialer {
    endpoints: Endpoints,
    machine: u64,
}

/// Makes signatures of the usual length, which no simulated client verifies.
struct ConstantKey;

impl Endpoints {
    /// How a machine reaches these endpoints.
    pub fn ports(&self, machine: u64) -> Ports {
        let endpoints = self.clone();
        Ports {
            dialer: Arc::new(EndpointDialer { endpoints, machine }),
            signing_key: Some(|| Box::new(ConstantKey)),
        }
    }

    /// Adds an endpoint, and returns its port.
    pub fn add(&self, behaviour: Behaviour) -> u16 {
        let mut endpoints = self.lock();
        let port = 1 + endpoints.len() as u16;
        endpoints.insert(
            port,
            Endpoint {
                behaviour,
                bodies: Vec::new(),
                connections: Vec::new(),
            },
        );
        port
    }

    /// Applies to later requests.
    pub fn set_behaviour(&self, port: u16, behaviour: Behaviour) {
        self.update(port, |endpoint| endpoint.behaviour = behaviour);
    }

    /// Removes and returns the bodies that were posted to an endpoint.
    pub fn take_bodies(&self, port: u16) -> Vec<String> {
        self.update(port, |endpoint| std::mem::take(&mut endpoint.bodies))
    }

    /// The first body with this text that was posted to an endpoint.
    pub fn find(&self, port: u16, text: &str) -> Option<String> {
        let endpoints = self.lock();
        endpoints[&port]
            .bodies
            .iter()
            .find(|body| body.contains(text))
            .cloned()
    }

    /// The open connections of each machine that has some.
    pub fn connections(&self) -> BTreeMap<u64, usize> {
        let mut counts = BTreeMap::new();
        for endpoint in self.lock().values() {
            for machine in endpoint.connections.iter().filter_map(Weak::upgrade) {
                *counts.entry(*machine).or_default() += 1;
            }
        }
        counts
    }

    /// How many requests wait for a response.
    pub fn hanging(&self) -> usize {
        let endpoints = self.lock();
        let connections = endpoints
            .values()
            .flat_map(|endpoint| &endpoint.connections);
        // A request holds a second reference to its connection.
        connections
            .filter(|connection| connection.strong_count() > 1)
            .count()
    }

    async fn respond(
        &self,
        port: u16,
        request: Request<Incoming>,
        _connection: Arc<u64>,
    ) -> hyper::Result<Response<Empty<Bytes>>> {
        let is_notification = request.headers()["x-amz-sns-message-type"] == "Notification";
        let body = request.into_body().collect().await?.to_bytes();
        let behaviour = self.update(port, |endpoint| {
            endpoint
                .bodies
                .push(String::from_utf8_lossy(&body).into_owned());
            endpoint.behaviour
        });
        let mut response = Response::default();
        if !is_notification {
            return Ok(response);
        }
        match behaviour {
            Behaviour::Responds => {}
            Behaviour::Hangs => std::future::pending::<()>().await,
            Behaviour::Rejects => *response.status_mut() = StatusCode::BAD_REQUEST,
            Behaviour::Fails => *response.status_mut() = StatusCode::SERVICE_UNAVAILABLE,
            Behaviour::RespondsAfter(delay) => sleep(delay).await,
            Behaviour::Stalls => {
                while self.update(port, |endpoint| endpoint.behaviour) == Behaviour::Stalls {
                    sleep(STALL_CHECK_INTERVAL).await;
                }
            }
        }
        Ok(response)
    }

    fn update<T>(&self, port: u16, change: impl FnOnce(&mut Endpoint) -> T) -> T {
        change(self.lock().get_mut(&port).expect("the endpoint was added"))
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<u16, Endpoint>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Dialer for EndpointDialer {
    fn connect(&self, addresses: Vec<SocketAddr>) -> BoxFuture<'_, io::Result<Box<dyn Stream>>> {
        let (endpoints, port) = (self.endpoints.clone(), addresses[0].port());
        let (client, server) = tokio::io::duplex(PIPE_BYTES);
        let connection = Arc::new(self.machine);
        endpoints.update(port, |endpoint| {
            endpoint.connections.push(Arc::downgrade(&connection))
        });
        let service = service_fn(move |request: Request<Incoming>| {
            let (endpoints, connection) = (endpoints.clone(), Arc::clone(&connection));
            async move { endpoints.respond(port, request, connection).await }
        });
        // The task ends when the client closes the pipe.
        tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(server), service));
        let client: Box<dyn Stream> = Box::new(client);
        Box::pin(std::future::ready(Ok(client)))
    }
}

impl EnvelopeKey for ConstantKey {
    fn certificate_pem(&self) -> &str {
        "simulated"
    }

    fn sign(&self, _: bool, _: &[u8]) -> String {
        "A".repeat(344)
    }
}
