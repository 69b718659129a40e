//! Outgoing connections. Callers set their own time limits.

mod connection;
mod endpoint;
mod grpc;
mod proxy;
pub mod tcp;
pub mod tls;
mod validity;
mod verifier;

pub use connection::{HttpConnection, SendError, Stream};
pub use endpoint::{Endpoint, EndpointError};
pub use grpc::GrpcConnector;
pub use proxy::{HttpsProxy, malformed_proxy_variables};
pub use validity::{Moment, Validity};
pub use verifier::ServerVerifier;
