//! Rules between the values of a configuration, and the limits of single values.

use std::collections::BTreeSet;

use hikyaku_aws::arn::is_region;
use hikyaku_metadata::{MAX_REPLICATION, REMOVAL_MEMORY_MS};
use hikyaku_storage::FIRST_SEGMENT_MIN;

use super::cluster::PeerAddress;
use super::encryption::is_segment;
use super::limits::MESSAGE_BYTES;
use super::metrics::QUEUES_MAX as SHOWN_QUEUES_MAX;
use super::node_config::Config;

/// The shortest interval between two reads of the certificate files.
const RELOAD_MIN_MS: u64 = 100;

/// The longest interval: a certificate that is renewed shortly before its end has to be in use in time.
const RELOAD_MAX_MS: u64 = 3_600_000;

/// The longest timeout of a handshake, which takes memory that only the limit of connections bounds.
const HANDSHAKE_TIMEOUT_MAX_MS: u64 = 60_000;

/// The shortest time after which a silent node may be replaced, in ms. Nodes report to the metadata leader once a second, and a
/// busy machine may miss several reports.
const REPLACE_AFTER_MIN_MS: u64 = 10_000;

/// The highest number of partitions; more have not been tested.
const PARTITIONS_MAX: u64 = 256;

/// The longest time for retries: partitions keep the answers to requests for as long.
const REQUEST_BUDGET_MAX_MS: u64 = 60_000;

/// The longest delay of a stop: load balancers notice within seconds that a node is not ready, and `hikyaku drain` waits.
const STOP_DELAY_MAX_MS: u64 = 60_000;

/// The highest number of threads: the runtime has memory for each from its start.
const THREADS_MAX: u64 = 1_024;

use Counterpart::{Key, Limit, Nothing};

/// A rule that a configuration breaks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Disagreement {
    /// The key whose value breaks the rule.
    pub key: &'static str,
    /// The text of the rule, which is printed between the two values.
    pub rule: &'static str,
    /// The other key or the limit that the value was compared with.
    pub with: Counterpart,
}

/// The other side of a comparison.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Counterpart {
    /// The value of another key.
    Key(&'static str),
    /// A fixed limit.
    Limit(u64),
    /// None: the rule is about one value.
    Nothing,
}

impl Config {
    /// Finds the first rule that the values break.
    pub(crate) fn check(&self) -> Result<(), Disagreement> {
        let rule =
            "may contain only letters, digits, hyphens and underscores, as in ARNs and signatures";
        holds(is_region(&self.region), "region", rule, Nothing)?;
        self.check_cluster()?;
        self.check_auth()?;
        self.check_transit()?;
        self.check_tls()?;
        self.check_admin()?;
        self.check_limits()?;
        self.check_raft()?;
        self.check_storage()?;
        at_least("topics.backlog_messages", self.topics.backlog_messages, 1)?;
        let queues = self.metrics.queues.len();
        let rule = "lists too many queues; the maximum is";
        let most = Limit(SHOWN_QUEUES_MAX as u64);
        holds(queues <= SHOWN_QUEUES_MAX, "metrics.queues", rule, most)
    }

    fn check_auth(&self) -> Result<(), Disagreement> {
        let auth = &self.auth;
        let (keys, users) = ("auth.keys", "auth.users");
        let once = "must not list an access key more than once";
        let ids: BTreeSet<&str> = auth.keys.iter().map(|key| &*key.access_key_id).collect();
        holds(ids.len() == auth.keys.len(), keys, once, Nothing)?;
        let one = auth.keys.is_empty() || !auth.accept_any_credentials;
        let any = Key("auth.accept_any_credentials");
        holds(one, keys, "cannot be combined with", any)?;
        let of_users: BTreeSet<&str> = auth.users.iter().map(|it| &*it.access_key_id).collect();
        holds(of_users.len() == auth.users.len(), users, once, Nothing)?;
        let known = of_users.is_subset(&ids);
        holds(known, users, "may only refer to access keys in", Key(keys))
    }

    /// Checks that there are access keys, or that any credentials are accepted explicitly.
    pub(crate) fn check_has_credentials(&self) -> Result<(), Disagreement> {
        let auth = &self.auth;
        let has_credentials =
            auth.accept_any_credentials || !auth.keys.is_empty() || auth.sealing_key_file.is_some();
        let rule = "must contain at least one access key; alternatively, set auth.sealing_key_file to create keys with \
                    `hikyaku key`, or turn off authentication by changing";
        let any = Key("auth.accept_any_credentials");
        holds(has_credentials, "auth.keys", rule, any)
    }

    fn check_transit(&self) -> Result<(), Disagreement> {
        let transit = &self.encryption.transit;
        together(&[
            (transit.address.is_some(), "encryption.transit.address"),
            (
                transit.token_file.is_some(),
                "encryption.transit.token_file",
            ),
        ])?;
        let rule = "must begin with a letter or digit, and may contain only letters, digits, hyphens, underscores and dots";
        holds(
            is_segment(&transit.key_prefix),
            "encryption.transit.key_prefix",
            rule,
            Nothing,
        )?;
        let is_path = |it: &str| it.trim_matches('/').split('/').all(is_segment);
        let rule = "must be a path of letters, digits, hyphens, underscores and dots";
        holds(
            is_path(&transit.mount),
            "encryption.transit.mount",
            rule,
            Nothing,
        )?;
        holds(
            transit.namespace.as_deref().is_none_or(is_path),
            "encryption.transit.namespace",
            rule,
            Nothing,
        )
    }

    fn check_tls(&self) -> Result<(), Disagreement> {
        let tls = &self.tls;
        together(&[
            (tls.cert_file.is_some(), "tls.cert_file"),
            (tls.key_file.is_some(), "tls.key_file"),
        ])?;
        at_least("tls.reload_ms", tls.reload_ms, RELOAD_MIN_MS)?;
        at_most("tls.reload_ms", tls.reload_ms, RELOAD_MAX_MS)?;
        let (timeout, ms) = ("tls.handshake_timeout_ms", tls.handshake_timeout_ms);
        at_least(timeout, ms, 1)?;
        at_most(timeout, ms, HANDSHAKE_TIMEOUT_MAX_MS)
    }

    fn check_raft(&self) -> Result<(), Disagreement> {
        let raft = &self.raft;
        let (heartbeat, least, most) = (
            "raft.heartbeat_ms",
            "raft.election_min_ms",
            "raft.election_max_ms",
        );
        at_least(heartbeat, raft.heartbeat_ms, 1)?;
        let calm = raft.election_min_ms > 2 * raft.heartbeat_ms;
        holds(calm, least, "must be more than twice", Key(heartbeat))?;
        let range = raft.election_max_ms > raft.election_min_ms;
        holds(range, most, "must be greater than", Key(least))?;
        let entries = raft.checkpoint_every_entries;
        at_least("raft.checkpoint_every_entries", entries, 1)
    }

    fn check_storage(&self) -> Result<(), Disagreement> {
        let storage = &self.storage;
        let (segment, first) = ("storage.segment_bytes", "storage.first_segment_bytes");
        for (key, bytes) in [
            (segment, storage.segment_bytes),
            (first, storage.first_segment_bytes),
        ] {
            let rule = "must be a multiple of";
            holds(bytes.is_multiple_of(4096), key, rule, Limit(4096))?;
        }
        at_least(first, storage.first_segment_bytes, FIRST_SEGMENT_MIN)?;
        at_most(segment, storage.segment_bytes, 1 << 30)?;
        let most = storage.max_entry_bytes.max(storage.max_batch_bytes);
        let whole = storage.segment_bytes / 4 >= most;
        holds(whole, segment, "must be at least four times", Limit(most))?;
        let budget = storage.purge_budget_bytes >= storage.segment_bytes;
        let key = "storage.purge_budget_bytes";
        holds(budget, key, "must be at least", Key(segment))?;
        let rate = storage.compaction_bytes_per_second;
        at_least("storage.compaction_bytes_per_second", rate, 1)
    }

    fn check_cluster(&self) -> Result<(), Disagreement> {
        let cluster = &self.cluster;
        let (listen, peers) = ("cluster.peer_listen", "cluster.peers");
        at_least("cluster.partitions", cluster.partitions, 1)?;
        at_most("cluster.partitions", cluster.partitions, PARTITIONS_MAX)?;
        let cooldown = cluster.cooldown_ms.unwrap_or(0);
        at_most("cluster.cooldown_ms", cooldown, REMOVAL_MEMORY_MS)?;
        together(&[
            (cluster.tls.name.is_some(), "cluster.tls.name"),
            (cluster.tls.cert_file.is_some(), "cluster.tls.cert_file"),
            (cluster.tls.key_file.is_some(), "cluster.tls.key_file"),
            (cluster.tls.ca_file.is_some(), "cluster.tls.ca_file"),
        ])?;
        if !self.roles.storage {
            let rule = "must list the storage nodes when this node is only a router";
            holds(!cluster.peers.is_empty(), peers, rule, Nothing)?;
            return self.check_encryption();
        }
        at_least("cluster.replication", cluster.replication, 1)?;
        let most = MAX_REPLICATION.into();
        at_most("cluster.replication", cluster.replication, most)?;
        let patience = cluster.replace_after_ms;
        at_least("cluster.replace_after_ms", patience, REPLACE_AFTER_MIN_MS)?;
        let elsewhere = cluster.peer_listen != Some(self.listen) || self.listen.port() == 0;
        holds(elsewhere, listen, "must differ from", Key("listen"))?;
        let addresses: BTreeSet<&PeerAddress> = cluster.peers.iter().collect();
        let once = addresses.len() == cluster.peers.len();
        holds(once, peers, "must not list a node more than once", Nothing)?;
        let reachable = cluster.peers.len() < 2 || cluster.peer_listen.is_some();
        let rule = "lists several nodes, so it requires";
        holds(reachable, peers, rule, Key(listen))?;
        self.check_encryption()?;
        let address = cluster.peer_listen;
        let one_place = address.is_none_or(|address| !address.ip().is_unspecified());
        let reachable = one_place || cluster.advertise.is_some();
        let rule = "is a wildcard address that other nodes cannot connect to, so it requires";
        holds(reachable, listen, rule, Key("cluster.advertise"))
    }

    /// Without TLS nodes may only use loopback addresses.
    fn check_encryption(&self) -> Result<(), Disagreement> {
        let cluster = &self.cluster;
        if cluster.tls.files().is_some() {
            return Ok(());
        }
        let tls = Key("cluster.tls.cert_file");
        let rule = "is not a loopback address, so it requires";
        let listen = cluster.peer_listen;
        let private = listen.is_none_or(|listen| listen.ip().is_loopback());
        holds(private, "cluster.peer_listen", rule, tls)?;
        let advertise = cluster.advertise.as_ref();
        let private = advertise.is_none_or(PeerAddress::is_loopback);
        holds(private, "cluster.advertise", rule, tls)?;
        let private = cluster.peers.iter().all(PeerAddress::is_loopback);
        let rule = "includes a non-loopback address, so it requires";
        holds(private, "cluster.peers", rule, tls)
    }

    fn check_limits(&self) -> Result<(), Disagreement> {
        let limits = &self.limits;
        let request = "limits.request_bytes";
        let room = limits.request_bytes >= MESSAGE_BYTES;
        let message = Limit(MESSAGE_BYTES as u64);
        let rule = "must be at least the maximum message size of";
        holds(room, request, rule, message)?;
        let memory = limits.memory_bytes > limits.request_bytes;
        let rule = "must be greater than";
        holds(memory, "limits.memory_bytes", rule, Key(request))?;
        let threads = limits.threads.map_or(1, |threads| threads as u64);
        at_most("limits.threads", threads, THREADS_MAX)?;
        let addresses = limits.connections_per_address as u64;
        let requests = limits.tenant_requests_per_second.unwrap_or(1);
        for (key, value) in [
            ("limits.threads", threads),
            ("limits.connections", limits.connections as u64),
            ("limits.connections_per_address", addresses),
            ("limits.tenant_requests_per_second", requests.into()),
            (
                "limits.tenant_queues",
                limits.tenant_queues.unwrap_or(1).into(),
            ),
            (
                "limits.tenant_stored_bytes",
                limits.tenant_stored_bytes.unwrap_or(1),
            ),
            ("limits.header_fields", limits.header_fields as u64),
            ("limits.header_timeout_ms", limits.header_timeout_ms),
            ("limits.body_stall_timeout_ms", limits.body_stall_timeout_ms),
            ("limits.read_timeout_ms", limits.read_timeout_ms),
            ("limits.idle_timeout_ms", limits.idle_timeout_ms),
            ("limits.stop_timeout_ms", limits.stop_timeout_ms),
        ] {
            at_least(key, value, 1)?;
        }
        // Escapes make a form up to three times as long.
        let form = 3 * limits.request_bytes;
        let rule = "must fit a form-encoded request, which can be three times";
        for (bytes, key) in [
            (limits.bodies_bytes, "limits.bodies_bytes"),
            (limits.unproved_bytes, "limits.unproved_bytes"),
        ] {
            holds(bytes >= form, key, rule, Key(request))?;
        }
        at_least("limits.header_bytes", limits.header_bytes as u64, 8 << 10)?;
        at_most(
            "limits.stop_delay_ms",
            limits.stop_delay_ms,
            STOP_DELAY_MAX_MS,
        )?;
        let (key, budget) = ("limits.request_budget_ms", limits.request_budget_ms);
        at_most(key, budget, REQUEST_BUDGET_MAX_MS)?;
        let outlasts = budget > 2 * self.raft.election_max_ms;
        let rule = "must be longer than a leader election, which can take twice";
        holds(outlasts, key, rule, Key("raft.election_max_ms"))
    }

    fn check_admin(&self) -> Result<(), Disagreement> {
        let admin = &self.admin;
        together(&[
            (admin.cert_file.is_some(), "admin.cert_file"),
            (admin.key_file.is_some(), "admin.key_file"),
        ])?;
        let (readers, all) = ("admin.metrics_token_file", "admin.token_file");
        let kept_out = admin.token_file.is_some() || admin.metrics_token_file.is_none();
        holds(kept_out, readers, "requires", Key(all))?;
        let Some(listen) = admin.listen else {
            return Ok(());
        };
        let key = "admin.listen";
        let rule = "must differ from";
        let elsewhere = listen != self.listen || listen.port() == 0;
        holds(elsewhere, key, rule, Key("listen"))?;
        let elsewhere = Some(listen) != self.cluster.peer_listen || listen.port() == 0;
        holds(elsewhere, key, rule, Key("cluster.peer_listen"))?;
        let rule = "is not a loopback address, so it requires";
        let private = listen.ip().is_loopback();
        holds(private || admin.token_file.is_some(), key, rule, Key(all))?;
        let encrypted = admin.files().is_some() || self.tls.files().is_some();
        holds(private || encrypted, key, rule, Key("admin.cert_file"))
    }
}

fn holds(
    held: bool,
    key: &'static str,
    rule: &'static str,
    with: Counterpart,
) -> Result<(), Disagreement> {
    if held {
        Ok(())
    } else {
        Err(Disagreement { key, rule, with })
    }
}

fn at_least(key: &'static str, value: impl Into<u64>, least: u64) -> Result<(), Disagreement> {
    holds(value.into() >= least, key, "must be at least", Limit(least))
}

fn at_most(key: &'static str, value: impl Into<u64>, most: u64) -> Result<(), Disagreement> {
    holds(value.into() <= most, key, "must be at most", Limit(most))
}

/// Checks that all of these are given, or none.
fn together(parts: &[(bool, &'static str)]) -> Result<(), Disagreement> {
    let given = parts.iter().find(|(given, _)| *given);
    let absent = parts.iter().find(|(given, _)| !given);
    match (given, absent) {
        (Some((_, key)), Some((_, without))) => holds(false, key, "requires", Key(without)),
        _ => Ok(()),
    }
}
