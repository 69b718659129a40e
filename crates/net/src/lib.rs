//! Outgoing connections. Callers set their own time limits.

mod connection;
mod endpoint;
mod grpc;
pub mod tcp;
pub mod tls;
mod validity;

pub use connection::{HttpConnection, SendError, Stream};
pub use endpoint::{Endpoint, EndpointError};
pub use grpc::GrpcConnector;
pub use validity::{Moment, Validity};
