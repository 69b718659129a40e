//! Every key of the configuration: its name, what it means, how it is read and shown.
//!
//! `raft.heartbeat_ms` in a file is `heartbeat_ms` under `[raft]`, `HIKYAKU_RAFT_HEARTBEAT_MS` in
//! the environment and `--raft-heartbeat-ms` as a flag. A key whose name ends in `_bytes` takes
//! `64MiB` and the like, and one that ends in `_ms` takes `90s`.

use super::node_config::Config;
use super::value::Value;

/// One key of the configuration.
pub struct Key {
    /// Its name, with its section before a dot.
    pub name: &'static str,
    /// Its description, with the unit and without a final period.
    pub help: &'static str,
    set: fn(&mut Config, &str) -> Result<(), String>,
    show: fn(&Config) -> String,
}

/// Makes the keys: each has the name of its field in [`Config`].
macro_rules! keys {
    ($($section:ident $(.$part:ident)* => $help:literal;)*) => {
        /// All keys, in the order in which they are shown.
        pub const KEYS: &[Key] = &[$(Key {
            name: concat!(stringify!($section) $(, ".", stringify!($part))*),
            help: $help,
            set: |config, text| {
                config.$section$(.$part)* = Value::parse(text)?;
                Ok(())
            },
            show: |config| Value::show(&config.$section$(.$part)*),
        },)*];
    };
}

keys! {
    listen =>
        "Listen address of the client port, ADDRESS:PORT. On every port, [::] listens on IPv4 and, where available, \
         IPv6";
    public_url =>
        "Scheme and host to use in queue URLs, http[s]://HOST[:PORT]. If empty, the host of each request is used";
    trusted_proxies =>
        "Proxies whose X-Forwarded-For, -Proto and -Host headers are trusted (ADDRESS[/BITS],...). They must \
         overwrite or remove these headers when clients send them. If empty, no proxy is trusted";
    cors_origins => "Allowed CORS origins (http[s]://HOST[:PORT],...), or * for any origin. If empty, CORS is disabled";
    region => "Region used in queue ARNs";
    data_dir => "Directory where the node stores all its data";
    roles => "Either `storage,router`, to store replicas and serve requests, or `router`, to only serve requests";
    cluster.partitions => "Number of partitions (Raft groups that store messages), fixed at bootstrap";
    cluster.auto_finalize =>
        "Finalize an upgrade as soon as all members run the new release. Finalizing prevents a rollback";
    cluster.grow_queues => "Widen, move and narrow standard queues, topics and buses by their load. The metadata leader's value applies";
    cluster.cooldown_ms =>
        "Time before a deleted queue's name can be reused, and minimum time between purges of a queue, in ms. Applies \
         to the whole cluster; the last node to start sets it. If empty, the cluster keeps its current value, \
         initially 60000. Below 15000, a lagging node can send the copies of a publish to the deleted queue, where they are lost";
    cluster.peer_listen =>
        "Listen address of the peer port, ADDRESS:PORT. Required on storage nodes of a multi-node cluster";
    cluster.advertise =>
        "Address that other nodes use to reach this node, HOST:PORT. If empty, cluster.peer_listen is used. Not needed \
         on routers";
    cluster.replication =>
        "Replication factor of a new cluster: replicas per Raft group, limited by the number of nodes";
    cluster.replace_after_ms => "Time a node can be unreachable before its replicas are rebuilt on other nodes, in ms";
    cluster.zone =>
        "Failure domain of this node, such as a rack or an availability zone. If empty, the zone is unknown";
    cluster.leader_zone =>
        "Zone whose nodes lead the partitions while they can. Use the same value on all nodes. If empty, all nodes \
         share the leaders";
    cluster.peers =>
        "Peer addresses used to bootstrap or join the cluster (HOST:PORT,...). Include this node if it is a storage \
         node. If empty, this node forms a single-node cluster";
    cluster.tls.name =>
        "DNS name of the cluster, which every peer certificate must contain in addition to the node's host name. If \
         empty, peer TLS is disabled and all nodes must use loopback addresses";
    cluster.tls.cert_file => "PEM file with this node's peer certificate and its chain";
    cluster.tls.key_file => "PEM file with the private key for cluster.tls.cert_file";
    cluster.tls.ca_file => "PEM file with the CA certificates used to verify other nodes";
    auth.accept_any_credentials =>
        "Disable authentication: signatures are not verified, and any client that can reach the client port has full \
         access";
    auth.keys =>
        "Configured access keys (TENANT:ACCESS_KEY_ID:SECRET,...). Use @FILE in place of SECRET to read it from a file";
    auth.users =>
        "Access keys restricted by an IAM user policy (ACCESS_KEY_ID:NAME:POLICY_FILE,...). Other keys have full \
         access to their tenant's queues";
    auth.sealing_key_file =>
        "File with the key that encrypts data keys and the secrets of access keys created by `hikyaku key`: 128 \
         hexadecimal digits, identical on every node. During a rotation, put the previous key on a second line. If \
         empty, such access keys are disabled";
    auth.strict_region => "Reject requests signed for any region other than the configured one";
    auth.anonymous => "Allow unsigned requests where a queue's policy grants access to Principal \"*\"";
    auth.organisation_id =>
        "Value of aws:PrincipalOrgID in policies, for all accounts. If empty, a condition on that key never matches in \
         an Allow and always matches in a Deny";
    encryption.on_bootstrap =>
        "Encrypt the messages of a new cluster if auth.sealing_key_file or encryption.transit.address is set. Has no \
         effect on an existing cluster";
    encryption.transit.address =>
        "Vault or OpenBao server that wraps data keys, https://HOST[:PORT]. Plain http requires a loopback host. If \
         empty, the sealing key wraps them";
    encryption.transit.token_file => "File with the token for encryption.transit.address. It is read for every request";
    encryption.transit.mount => "Path of the Transit secrets engine";
    encryption.transit.key_prefix => "Prefix of the Transit key names. Each tenant's key is this prefix and its id";
    encryption.transit.ca_file =>
        "PEM file with the CA certificates used to verify the server. If empty, those of the system are used";
    encryption.transit.namespace => "Namespace of the Transit secrets engine. If empty, the root namespace is used";
    admin.listen =>
        "Listen address of the admin port, ADDRESS:PORT. A non-loopback address requires a token and TLS. If empty, \
         the admin port is disabled";
    admin.token_file =>
        "File with the token that admin clients must present. If empty, no token is required and admin.listen must be \
         a loopback address";
    admin.metrics_token_file =>
        "File with a token that grants access only to /metrics, /metrics/queues and /metrics/tenants on the admin port";
    admin.cert_file => "PEM file with the admin port's certificate and its chain. If empty, tls.cert_file is used";
    admin.key_file => "PEM file with the private key for admin.cert_file";
    tls.cert_file => "PEM file with the client port's certificate and its chain. If empty, TLS is disabled";
    tls.key_file => "PEM file with the private key for tls.cert_file";
    tls.reload_ms =>
        "Interval between checks for changed certificate files (including cluster.tls) and sealing keys, in ms. \
         Changed files are reloaded without a restart";
    tls.handshake_timeout_ms => "Timeout for a client's TLS handshake, in ms";
    limits.threads =>
        "Number of worker threads, not counting disk I/O threads. If empty, TOKIO_WORKER_THREADS or half the number \
         of CPUs is used";
    limits.memory_bytes =>
        "Memory budget for queue state, excluding message bodies, in bytes. The default is lowered if the process's \
         memory limit is below 2GiB";
    limits.connections => "Maximum number of concurrent client connections";
    limits.connections_per_address =>
        "Maximum number of concurrent client connections from one IP address or IPv6 /64 network";
    limits.request_bytes => "Maximum size of a request body, in bytes";
    limits.bodies_bytes =>
        "Memory budget for the bodies of all requests and responses in progress, in bytes";
    limits.unproved_bytes => "Memory budget for all requests whose signature is not yet verified, in bytes";
    limits.tenant_requests_per_second =>
        "Rate limit per tenant on this node, in requests per second. Excess requests are throttled. If empty, there \
         is no limit";
    limits.tenant_queues => "Maximum number of queues per tenant. If empty, there is no limit";
    limits.tenant_stored_bytes =>
        "Storage quota per tenant, in bytes of message bodies and attributes. Sends over the quota are rejected. If \
         empty, there is no limit";
    limits.header_bytes => "Maximum total size of a request's headers, in bytes";
    limits.header_fields => "Maximum number of headers in a request";
    limits.header_timeout_ms => "Timeout for reading a request's headers, in ms";
    limits.body_stall_timeout_ms => "Maximum time a client can pause while sending a request body, in ms";
    limits.read_timeout_ms => "Timeout for reading an entire request, in ms";
    limits.idle_timeout_ms =>
        "Timeout for idle client connections, in ms. Keep it above your load balancer's idle timeout";
    limits.request_budget_ms => "Maximum time a request is retried within the cluster, in ms";
    limits.stop_delay_ms =>
        "Shutdown delay, in ms, during which the node reports not ready but still serves requests";
    limits.stop_timeout_ms =>
        "Timeout for a graceful shutdown to finish requests and transfer leadership, in ms. Starts after \
         limits.stop_delay_ms";
    topics.certificate_url =>
        "Scheme and host to use in the SigningCertURL of SNS messages, http[s]://HOST[:PORT]. If empty, public_url or \
         the host of the request is used";
    topics.require_queue_policy =>
        "Deliver to a queue only if its policy allows the topic, as AWS does. Otherwise, a queue without a policy \
         accepts its own tenant's topics";
    topics.allowed_networks =>
        "Private, loopback and other internal networks that every tenant's HTTP subscriptions may connect to \
         (ADDRESS[/BITS],...). If empty, only public addresses are allowed";
    topics.backlog_messages =>
        "Maximum number of undelivered messages per subscription and partition. Beyond it, messages go to the \
         subscription's dead-letter queue, or matching publishes are throttled";
    topics.inherited_grace_ms =>
        "Has no effect, and is accepted for older configurations";
    topics.await_delivery =>
        "Delay the response to a publish briefly, until its messages are in the subscribed queues";
    raft.heartbeat_ms => "Interval between leader heartbeats, in ms";
    raft.election_min_ms => "Shortest silence after which a node loses its leaderships; also the minimum random delay added to raft.election_max_ms to form the election timeout, in ms";
    raft.election_max_ms => "Base election timeout, and the maximum random delay added to it, in ms";
    raft.checkpoint_every_entries => "Most log entries a Raft group applies between checkpoints; fewer if they hold many messages";
    storage.segment_bytes => "Size of a log segment, in bytes";
    storage.first_segment_bytes =>
        "Initial size of log segments, in bytes. Segments grow with the log, up to storage.segment_bytes";
    storage.purge_budget_bytes =>
        "Size of the log retained for lagging followers, in bytes. Capped at a quarter of the volume";
    storage.cache_bytes => "Size of the in-memory cache of recent log entries, in bytes";
    storage.footer_cache_bytes =>
        "Size of the in-memory cache of segment footers, which locate older message bodies, in bytes";
    storage.read_ahead_bytes =>
        "Size of the read-ahead buffer that prefetches older log entries for receives, in bytes";
    storage.compaction_bytes_per_second => "Rate limit for compaction, in bytes per second";
    storage.scrub_bytes_per_second =>
        "Rate limit for the background scrub that detects corruption, in bytes per second. 0 disables scrubbing";
    storage.scrub_pause_ms => "Pause between the end of one scrub pass and the start of the next, in ms";
    storage.min_free_bytes =>
        "Free disk space required to accept sends, in addition to one log segment, in bytes. Twice the largest checkpoint \
         applies if that is more. The default is capped at one eighth of the volume";
    log.format => "Log format: json or text";
    log.level =>
        "Log level: off, error, warn, info, debug or trace. Per-module levels can follow, as in info,MODULE=debug";
    metrics.on_client_port =>
        "Serve /metrics on the client port, without authentication. The admin port always serves it";
    metrics.queues =>
        "Up to 100 queues that get their own series in /metrics (TENANT/NAME,...). All other queues are aggregated as \
         _other";
    traces.endpoint => "OTLP/gRPC collector to export traces to, http[s]://HOST:PORT. If empty, tracing is disabled";
    traces.sample_ratio =>
        "Fraction of requests to trace, from 0 to 1. Requests that carry a trace context follow the client's sampling \
         decision";
}

impl Key {
    /// Whether its text holds secrets, and is not to be shown as it came.
    pub(crate) fn is_secret(&self) -> bool {
        self.name == "auth.keys"
    }

    /// Finds a key by its name.
    pub(crate) fn named(name: &str) -> Option<&'static Key> {
        KEYS.iter().find(|key| key.name == name)
    }

    /// The name of its flag, without the dashes before it.
    pub fn flag(&self) -> String {
        self.name.replace(['.', '_'], "-")
    }

    /// The name of its environment variable.
    pub fn variable(&self) -> String {
        format!("HIKYAKU_{}", self.name.replace('.', "_").to_uppercase())
    }

    /// The default as one would write it: `64MiB`, not 67108864. Empty for none.
    pub fn default_text(&self) -> String {
        let shown = self.show(&Config::default());
        let bytes = shown
            .parse()
            .ok()
            .filter(|bytes: &u64| self.is_size() && *bytes > 0);
        let units = [(30, "GiB"), (20, "MiB"), (10, "KiB")];
        let whole = bytes.and_then(|bytes| {
            let (shift, unit) = units.iter().find(|(shift, _)| bytes % (1 << shift) == 0)?;
            Some(format!("{}{unit}", bytes >> shift))
        });
        whole.unwrap_or(shown)
    }

    /// Whether its value is a number of bytes, which may have a unit.
    fn is_size(&self) -> bool {
        self.name.ends_with("bytes") || self.name.ends_with("bytes_per_second")
    }

    /// Shows the value that a configuration has.
    pub fn show(&self, config: &Config) -> String {
        (self.show)(config)
    }

    pub(crate) fn set(&self, config: &mut Config, text: &str) -> Result<(), String> {
        let number: Result<u64, _> = match text {
            "" => return (self.set)(config, text),
            _ if self.is_size() => hikyaku_units::bytes(text),
            _ if self.name.ends_with("_ms") => hikyaku_units::milliseconds(text),
            _ => return (self.set)(config, text),
        };
        let number = number.map_err(|error| error.to_string())?;
        (self.set)(config, &number.to_string())
    }

    /// Finds the key that was probably meant.
    pub(crate) fn resembling(name: &str) -> Option<&'static Key> {
        let last = |name: &'static str| name.rsplit('.').next().unwrap_or(name);
        let similarity = |key: &Key| {
            let whole = strsim::jaro_winkler(name, key.name);
            whole.max(strsim::jaro_winkler(name, last(key.name)))
        };
        // Of several that are as similar, the first in the table.
        let best = KEYS
            .iter()
            .rev()
            .max_by(|one, other| similarity(one).total_cmp(&similarity(other)))?;
        (similarity(best) > RESEMBLES).then_some(best)
    }
}

/// Below this similarity (0 to 1) a suggestion would rather confuse.
const RESEMBLES: f64 = 0.85;
