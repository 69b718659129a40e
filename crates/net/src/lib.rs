//! Outgoing connections. Callers set their own time limits.

mod connection;
mod endpoint;
mod grpc;
pub mod tcp;
pub mod tls;

pub use connection::{HttpConnection, SendError, Stream};
pub use endpoint::{Endpoint, EndpointError};
pub use grpc::GrpcConnector;
