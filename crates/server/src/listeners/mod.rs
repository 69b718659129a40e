//! The ports of this process: for clients, for operators and for other nodes.

pub(crate) mod admin_socket;
pub(crate) mod clients;
pub(crate) mod operators;
pub(crate) mod peers;
mod resettable;
pub(crate) mod tcp;

pub(crate) use tcp::close_peer_connections;
