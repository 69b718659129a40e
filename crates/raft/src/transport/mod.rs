//! Messages between nodes, and the connections that carry them.
//!
//! A node has four kinds of streams to a peer, each on a connection of its own so that no kind waits
//! for another's bytes: *control* (votes, heartbeats of all groups gathered, transfers of leadership),
//! *append* (entries, pipelined, a bounded number of bytes under way), *forward* (commands of its clients
//! for partitions that the peer leads), and one for each *snapshot*. Whatever else is asked of a peer
//! goes over a connection of its own ([`peer_requests`]).
//!
//! Before they are a cluster, nodes know each other by address only ([`founding`]). From then on,
//! every request to a peer starts with a head that names sender and receiver ([`identity`]), and copies
//! of a node's volume are not taken for the node ([`node_search`]). Every request has a deadline, and a
//! stream whose peer does not answer probes is closed ([`request_stream`]). Connections are routed around broken
//! links ([`reachability`]).

pub mod admission;
pub mod certificate;
pub mod clocks;
pub mod connection;
pub mod founding;
pub mod grpc_stream;
pub mod heartbeat_answers;
pub mod identity;
pub mod inbound_streams;
pub mod latency;
pub mod memory_pressure;
pub mod net;
pub mod node_search;
mod parked_receives;
mod peer_latency;
pub mod peer_requests;
pub mod peers;
pub mod plain;
pub mod processes;
pub mod progress;
pub mod reachability;
pub mod request_stream;
pub mod route;
pub mod send_window;
pub mod service;
pub mod sessions;
pub mod space;
pub mod stats;
pub mod stream_server;
#[cfg(test)]
pub mod tests;
pub mod tls;
mod trust;
