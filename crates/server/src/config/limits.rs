//! The configured limits for clients and tenants, and the times of an orderly stop.

use crate::shutdown::StopTimes;
use std::time::Duration;

/// Limits for clients and tenants, and the times of an orderly stop.
#[derive(Clone, Debug)]
pub struct Limits {
    /// Threads that run the node. `None`: half as many as there are processors.
    pub threads: Option<usize>,
    /// Memory for the state of queues, in bytes; sends are refused before it is used up.
    pub memory_bytes: usize,
    /// Client connections at one time.
    pub connections: usize,
    /// Client connections at one time from one address, or one /64 network of IPv6.
    pub connections_per_address: usize,
    /// File descriptors for connections whose rejection is delayed. It is not a key, but follows from the open file limit.
    pub delayed_rejections: usize,
    /// The body of one request, in bytes. SQS messages have up to 1 MiB, and the request some more.
    pub request_bytes: usize,
    /// The bodies of all requests and answers under way, in bytes; what exceeds it waits or is throttled.
    pub bodies_bytes: usize,
    /// Requests that are not authenticated yet, in bytes; a connection that exceeds it is closed.
    pub unproved_bytes: usize,
    /// Requests of one tenant per second; more are throttled. `None`: no limit.
    pub tenant_requests_per_second: Option<u32>,
    /// Queues of one tenant; one more is refused. `None`: no limit.
    pub tenant_queues: Option<u32>,
    /// Stored messages of one tenant, in bytes; sends beyond it are refused. `None`: no limit.
    pub tenant_stored_bytes: Option<u64>,
    /// The headers of one request, in bytes.
    pub header_bytes: usize,
    /// The headers of one request.
    pub header_fields: usize,
    /// How long a client may take to send the head of a request, in ms.
    pub header_timeout_ms: u64,
    /// How long a client may send nothing in the middle of a body, in ms.
    pub body_stall_timeout_ms: u64,
    /// How long a client may take to send a request, in ms.
    pub read_timeout_ms: u64,
    /// How long a client's connection may stay without a request, in ms.
    pub idle_timeout_ms: u64,
    /// How long a request is retried within the cluster before the client gets an error, in ms.
    pub request_budget_ms: u64,
    /// How long a node that is to stop keeps its port open, in ms: until load balancers have noticed that it is not ready.
    pub stop_delay_ms: u64,
    /// How long requests under way and the transfer of leaderships may take after that, in ms; then the rest is cut off.
    pub stop_timeout_ms: u64,
}

/// The size of the largest message, which has to fit in a request.
pub(super) const MESSAGE_BYTES: usize = 1 << 20;

impl Limits {
    /// The times of an orderly stop.
    pub(crate) fn stop_times(&self) -> StopTimes {
        StopTimes {
            delay: Duration::from_millis(self.stop_delay_ms),
            limit: Duration::from_millis(self.stop_timeout_ms),
        }
    }
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            threads: None,
            memory_bytes: 1 << 30,
            connections: 20_000,
            connections_per_address: 10_000,
            delayed_rejections: 1_024,
            request_bytes: MESSAGE_BYTES + (256 << 10),
            bodies_bytes: 256 << 20,
            unproved_bytes: 64 << 20,
            tenant_requests_per_second: None,
            tenant_queues: None,
            tenant_stored_bytes: None,
            header_bytes: 16 << 10,
            header_fields: 100,
            header_timeout_ms: 10_000,
            body_stall_timeout_ms: 10_000,
            read_timeout_ms: 30_000,
            idle_timeout_ms: 3_900_000,
            request_budget_ms: 20_000,
            stop_delay_ms: 0,
            // Kubernetes kills a pod after 30 s.
            stop_timeout_ms: 25_000,
        }
    }
}
