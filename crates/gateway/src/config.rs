//! The configuration of the gateway, and its limits for clients.

use std::num::{NonZeroU32, NonZeroU64};
use std::time::Duration;

use hikyaku_aws::network::Network;
use hikyaku_delivery::TopicConfig;
use hikyaku_metadata::TenantId;

/// The configuration of the gateway.
#[derive(Clone, Debug)]
pub struct GatewayConfig {
    /// Scheme, host and port that queue URLs begin with, without a slash at the end. `None`: the scheme and host of
    /// the request.
    pub public_url: Option<String>,
    /// Networks of proxies whose `X-Forwarded-For`, `X-Forwarded-Proto` and `X-Forwarded-Host` are trusted.
    pub trusted_proxies: Vec<Network>,
    /// The origins of web pages that may send requests, `scheme://host[:port]`; `*` for all.
    pub cors_origins: Vec<String>,
    /// The region in the ARNs of queues.
    pub region: String,
    /// The organisation that all accounts belong to, for `aws:PrincipalOrgID` in policies. `None`: no condition on
    /// it can be met.
    pub organisation_id: Option<String>,
    /// Whether requests that only emulators of AWS accept are served, such as those with ARNs of any region. Only for
    /// servers that accept any credentials.
    pub imitates_emulators: bool,
    /// Whether a client's first use of a queue creates it. Only for servers that accept any credentials, because it
    /// precedes authorisation.
    pub creates_queues: bool,
    /// Limits for clients.
    pub limits: GatewayLimits,
    /// Whether `/metrics` is served on the client port.
    pub serves_metrics: bool,
    /// Queues with metrics of their own; all others are counted together.
    pub shown_queues: Vec<ShownQueue>,
    /// The part of the requests that are traced, from 0 to 1, unless their clients decide it. `None`: no request is.
    pub traced_ratio: Option<f64>,
    /// Settings of topics.
    pub topics: TopicConfig,
}

/// A queue with metrics of its own.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShownQueue {
    /// The owner.
    pub tenant: TenantId,
    /// The name.
    pub name: String,
}

/// Limits for clients. What exceeds one is refused at once.
#[derive(Clone, Debug)]
pub struct GatewayLimits {
    /// Connections at one time; one more evicts another, or is closed as soon as it is accepted.
    pub connections: usize,
    /// Connections at one time from one address, or from one /64 network of IPv6. High, since a load balancer or a
    /// NAT gateway is one address for many clients.
    pub connections_per_address: usize,
    /// Rejected connections that may stay open beyond those limits, while their response is delayed.
    pub delayed_rejections: usize,
    /// The size of a request without escapes, in bytes: a batch has 1 MiB, and its JSON some more. Escapes make a
    /// body longer, see [`GatewayLimits::wire_bytes`].
    pub request_bytes: usize,
    /// The bodies of all requests and answers under way together, in bytes: they take more memory when disks or
    /// clients are slow. A request beyond the limit is throttled before its body is read; a receive waits a little
    /// first.
    pub bodies_bytes: usize,
    /// The memory for requests that are not authenticated yet, in bytes, over all connections. A connection that
    /// would exceed it is closed.
    pub unproved_bytes: usize,
    /// Requests of one tenant per second, of any action; more are throttled. `None`: no limit.
    pub tenant_requests_per_second: Option<NonZeroU32>,
    /// Queues of one tenant; one more is refused. Queues that are created at the same time may exceed it. `None`: no
    /// limit.
    pub tenant_queues: Option<NonZeroU32>,
    /// Stored messages of one tenant in bytes, as SQS measures them; sends beyond it are refused. What other nodes
    /// accept within about a second may exceed it. `None`: no limit.
    pub tenant_stored_bytes: Option<NonZeroU64>,
    /// The headers of one request, in bytes.
    pub header_bytes: usize,
    /// The headers of one request.
    pub header_fields: usize,
    /// How long a client may take for the TLS handshake, where there is one.
    pub handshake_timeout: Duration,
    /// How long a client may take to send the head of a request, from its first byte or the start of the connection.
    /// A connection without an authenticated request may be unused for as long.
    pub header_timeout: Duration,
    /// How long a client may send nothing in the middle of a body.
    pub body_stall_timeout: Duration,
    /// How long a client may take to send a request, from its first byte to its last.
    pub read_timeout: Duration,
    /// How long a client may read nothing of an answer that is ready.
    pub write_timeout: Duration,
    /// How long a connection may be unused. Longer than clients and load balancers keep one (up to an hour), so that
    /// they close it, and no request is sent into a connection that the server is closing.
    pub idle_timeout: Duration,
    /// How long an orderly stop waits for requests under way.
    pub drain_timeout: Duration,
}

/// The most bytes that an escaped byte of a message takes in JSON; in a form it takes fewer.
const ESCAPED_BYTES: usize = 6;

impl GatewayLimits {
    /// The longest body of a request as it is sent, in bytes. It never exceeds what all bodies may take.
    pub fn wire_bytes(&self) -> usize {
        let longest = self.request_bytes.saturating_mul(ESCAPED_BYTES);
        longest.min(self.bodies_bytes)
    }
}

impl Default for GatewayConfig {
    fn default() -> Self {
        Self {
            public_url: None,
            trusted_proxies: Vec::new(),
            cors_origins: Vec::new(),
            region: "us-east-1".to_owned(),
            organisation_id: None,
            imitates_emulators: false,
            creates_queues: false,
            limits: GatewayLimits::default(),
            serves_metrics: true,
            shown_queues: Vec::new(),
            traced_ratio: None,
            topics: TopicConfig::default(),
        }
    }
}

impl Default for GatewayLimits {
    fn default() -> Self {
        Self {
            connections: 20_000,
            connections_per_address: 10_000,
            delayed_rejections: 1_024,
            request_bytes: (1 << 20) + (256 << 10),
            bodies_bytes: 256 << 20,
            unproved_bytes: 64 << 20,
            tenant_requests_per_second: None,
            tenant_queues: None,
            tenant_stored_bytes: None,
            header_bytes: 16 << 10,
            header_fields: 100,
            handshake_timeout: Duration::from_secs(10),
            header_timeout: Duration::from_secs(10),
            body_stall_timeout: Duration::from_secs(10),
            read_timeout: Duration::from_secs(30),
            write_timeout: Duration::from_secs(30),
            idle_timeout: Duration::from_secs(3_900),
            drain_timeout: Duration::from_secs(20),
        }
    }
}
