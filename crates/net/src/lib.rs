//! Outgoing connections. Callers set their own time limits.

mod connection;
mod endpoint;
pub mod tls;

pub use connection::{HttpConnection, SendError, Stream};
pub use endpoint::{Endpoint, EndpointError};
