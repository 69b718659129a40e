//! HTTP/1.1 between clients and [`Gateway`](crate::Gateway): connections and their limits, TLS, and everything that is read from the
//! head of a request.

pub(crate) mod action_output;
pub(crate) mod client;
pub(crate) mod connection;
pub(crate) mod cors;
pub(crate) mod detach;
pub(crate) mod link;
pub(crate) mod listener;
pub(crate) mod peek;
pub(crate) mod responses;
pub(crate) mod route;
pub(crate) mod timeouts;
pub(crate) mod tls;
pub(crate) mod unsupported;
