//! The gateway's counters, and the page `/metrics`, which shows them with the node's metrics.
//!
//! The number of series is bounded: by actions, error codes and partitions, and by the queues that the
//! configuration names. All other queues share their series.

mod exchanges;
mod messages;
mod requests;
mod ticks;
mod topics;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use hikyaku_cluster::{ConditionKind, Node, PartitionHandle, Shortage};
use hikyaku_delivery::Delivery;
use hikyaku_prometheus::write_metrics;
use hikyaku_records::Records;
use tokio::runtime::Handle;

use self::exchanges::ExchangeMetrics;
use self::messages::MessageMetrics;
use self::requests::RequestMetrics;
pub(crate) use self::requests::{SUCCESS, UNKNOWN_ACTION};
pub(crate) use self::topics::{write_events, write_webhooks};
use crate::action_label::ActionLabel;
use crate::config::ShownQueue;
use crate::limits::connections::TooManyConnections;

/// Adds metrics of another part of the server to the page, in Prometheus's text format.
pub type MetricsSource = Arc<dyn Fn(&mut String) + Send + Sync>;

/// The gateway's counters.
pub(crate) struct Metrics {
    pub(crate) messages: MessageMetrics,
    pub(crate) requests: RequestMetrics,
    pub(crate) exchanges: ExchangeMetrics,
    connections_refused: [AtomicU64; RefusedConnection::ALL.len()],
    handshakes_failed: AtomicU64,
    /// Long polls answered early, since the server stops.
    polls_ended: AtomicU64,
}

/// The limit for which a connection was closed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RefusedConnection {
    /// The limit of all connections.
    Total,
    /// The limit of one address.
    PerAddress,
    /// The limit of memory for requests that are not authenticated yet.
    PreAuthMemory,
}

impl RefusedConnection {
    const ALL: [Self; 3] = [Self::Total, Self::PerAddress, Self::PreAuthMemory];

    /// The limit's name in the configuration.
    const fn limit(self) -> &'static str {
        match self {
            Self::Total => "connections",
            Self::PerAddress => "connections_per_address",
            Self::PreAuthMemory => "unproved_bytes",
        }
    }
}

impl From<TooManyConnections> for RefusedConnection {
    fn from(too_many: TooManyConnections) -> Self {
        match too_many {
            TooManyConnections::Total => Self::Total,
            TooManyConnections::PerAddress => Self::PerAddress,
        }
    }
}

impl Metrics {
    /// Counters for the actions of each service, with series of their own for these queues.
    pub(crate) fn new(
        services: impl IntoIterator<Item = impl Iterator<Item = ActionLabel>>,
        queues: &[ShownQueue],
    ) -> Self {
        Self {
            messages: MessageMetrics::showing(queues),
            requests: RequestMetrics::new(services),
            exchanges: ExchangeMetrics::default(),
            connections_refused: Default::default(),
            handshakes_failed: AtomicU64::default(),
            polls_ended: AtomicU64::default(),
        }
    }

    /// Counts a connection that was closed because of a limit.
    pub(crate) fn count_refused_connection(&self, by: RefusedConnection) {
        self.connections_refused[by as usize].fetch_add(1, Ordering::Relaxed);
    }

    /// Counts a failed TLS handshake.
    pub(crate) fn count_failed_handshake(&self) {
        self.handshakes_failed.fetch_add(1, Ordering::Relaxed);
    }

    /// Counts a long poll that was answered early, since the server stops.
    pub(crate) fn count_ended_poll(&self) {
        self.polls_ended.fetch_add(1, Ordering::Relaxed);
    }

    /// Long polls that were answered early.
    pub(crate) fn ended_polls(&self) -> u64 {
        self.polls_ended.load(Ordering::Relaxed)
    }

    /// Writes the page.
    pub(crate) fn page(&self, delivery: &Delivery, is_ready: bool, connections: usize) -> String {
        let (node, records) = (delivery.node(), delivery.records());
        let mut page = String::with_capacity(16 << 10);
        self.requests.write(&mut page);
        let refused = RefusedConnection::ALL.map(|by| {
            let count = &self.connections_refused[by as usize];
            (by.limit(), count.load(Ordering::Relaxed))
        });
        let conditions = ConditionKind::ALL
            .map(|kind| (kind.name(), u8::from(node.conditions().is_raised(kind))));
        let refused_sends = Shortage::ALL.map(|of| (of.name(), node.refusals().of(of)));
        write_metrics! { &mut page;
            counter hikyaku_connections_refused_total[limit]
                "Connections closed because a limit was reached, by limit." => refused;
            gauge hikyaku_connections "Open client connections." => connections;
            counter hikyaku_tls_handshakes_failed_total "Failed TLS handshakes of client connections." =>
                self.handshakes_failed.load(Ordering::Relaxed);
            gauge hikyaku_runtime_tasks "Asynchronous tasks in this process." =>
                Handle::current().metrics().num_alive_tasks();
            gauge hikyaku_ready "Whether /readyz reports this node or router as ready." => u8::from(is_ready);
            gauge hikyaku_condition[kind] "Whether a health condition is raised on this node or router, by kind." =>
                conditions;
            gauge hikyaku_encryption_enabled "Whether the cluster encrypts the messages of all tenants." =>
                u8::from(node.catalogue().activation().is_some());
            counter hikyaku_encryption_key_errors_total[reason]
                "Failed attempts of this node or router to wrap or unwrap a data key, by reason." => node.key_errors();
            counter hikyaku_issuer_key_fetches_total[result]
                "Fetches of issuers' keys by this node as metadata leader, by result: ok or failed." => node.issuer_key_fetches();
            gauge hikyaku_queues "Queues in the cluster." => node.catalogue().queue_count();
            gauge hikyaku_state_bytes "Memory used by queue state on this node." => node.state_bytes();
            gauge hikyaku_body_memory_bytes "Memory used by message bodies of requests and responses in progress." =>
                node.body_memory_bytes();
            gauge hikyaku_state_bytes_max
                "Memory limit for queue state (limits.memory_bytes); sends are throttled near it." =>
                node.state_bytes_max();
            gauge hikyaku_time_series_bytes "Memory used by the console's time series on this node." =>
                records.time_series().bytes();
            gauge hikyaku_time_series_bytes_max "Memory limit for the console's time series." =>
                records.time_series().bytes_max();
            counter hikyaku_sends_refused_total[shortage]
                "Sends rejected by this node as leader, by the exhausted resource: disk space or memory." => refused_sends;
            counter hikyaku_messages_expired_total[reason]
                "Messages that expired in the partitions that this node leads, by reason: retention or ttl." => node.expired_messages();
            counter hikyaku_placement_changes_total[kind]
                "Changes of placement begun by this node as metadata leader, by kind: replica, leader or spread." => node.placement_changes();
            counter hikyaku_peer_requests_total[kind]
                "Requests sent to other nodes, apart from replication, by kind: forward (commands for partitions, and the probes and counts of receives) or rpc (all others)." => node.peer_requests();
        }
        self.messages.write(&mut page, node);
        topics::write(&mut page, delivery);
        ticks::write(&mut page, delivery);
        write_audit(&mut page, records);
        write_backup(&mut page, node);
        write_membership(&mut page, node);
        write_partitions(&mut page, node);
        page
    }
}

fn write_backup(page: &mut String, node: &Node) {
    write_metrics! { page;
        gauge hikyaku_restores_unfinished "Backups whose restore into the cluster is running or was interrupted." =>
            node.catalogue().unfinished_restores().len();
    }
    if let Some(at_ms) = node.last_backup_ms() {
        write_metrics! { page;
            gauge hikyaku_backup_last_success_timestamp_seconds "When the latest complete backup of the cluster ended." =>
                at_ms / 1_000;
        }
    }
}

fn write_audit(page: &mut String, records: &Records) {
    let stats = records.audit_stats();
    let dropped = [
        ("buffer_full", stats.dropped_buffer_full),
        ("quota", stats.dropped_quota),
        ("rate_limit", stats.dropped_rate_limit),
    ];
    write_metrics! { page;
        gauge hikyaku_audit_records_pending "Audit records in this process's memory that are not stored yet." =>
            stats.pending;
        counter hikyaku_audit_records_delayed_total "Audited requests that ran before their record was stored." =>
            stats.delayed;
        counter hikyaku_audit_records_dropped_total[reason]
            "Audit records dropped or counted without their names or policy, by reason: a full buffer, or a caller's rate limit or quota." => dropped;
    }
}

/// Lets alerts notice nodes that have vanished from service discovery.
fn write_membership(page: &mut String, node: &Node) {
    let Some(cluster) = node.catalogue().cluster() else {
        return;
    };
    let members = cluster
        .nodes
        .iter()
        .filter(|it| it.storage && it.is_member());
    let addresses: BTreeSet<&str> = members.map(|it| &*it.address).collect();
    write_metrics! { page;
        gauge hikyaku_nodes "Storage nodes of the cluster, up or down. A node and its replacement count once." =>
            addresses.len();
        gauge hikyaku_replication_factor "Configured replication factor." => cluster.replication;
    }
}

fn write_partitions(page: &mut String, node: &Node) {
    let partitions = node.partitions();
    let leads = |partition: &PartitionHandle| {
        let leads = partition.leadership().leader_node == Some(node.id());
        u64::from(leads && !partition.is_cut_off())
    };
    let each = |number: &dyn Fn(&PartitionHandle) -> u64| {
        let numbers = partitions.iter().map(|it| (it.partition().0, number(it)));
        numbers.collect::<Vec<_>>()
    };
    write_metrics! { page;
        gauge hikyaku_replicas "Replicas assigned to this node." =>
            node.catalogue().replicas_on(node.id()).len();
        gauge hikyaku_moves "Raft groups in the cluster with a replica move in progress." => node.catalogue().moves();
        gauge hikyaku_raft_applied_index[partition] "Last log index applied by this node's replica." =>
            each(&|it| it.applied_index());
        gauge hikyaku_raft_leader[partition] "Whether this node leads the partition and can reach a quorum." =>
            each(&leads);
        gauge hikyaku_raft_term[partition]
            "Current Raft term of this node's replica; increases with each election." =>
            each(&|it| it.leadership().term);
    }
}
