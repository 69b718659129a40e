//! Keeps peers connected when the network between them is only partly broken.
//!
//! Every node and router probes each node once a second ([`monitor`], [`service`]). When the direct probe fails while a probe
//! over a [`tunnel`] succeeds, all connections to that node use the tunnel ([`dial`]) until direct probes succeed again.
//!
//! A tunnel carries the bytes of an ordinary connection. TLS and the checks of the request head run end to end inside
//! it, so a relay can neither read nor forge requests, and nothing above the transport knows of it. Only nodes that
//! respond to probes are asked for tunnels; the target of a relay may run an earlier release.

mod dial;
mod monitor;
pub mod service;
pub mod tunnel;
