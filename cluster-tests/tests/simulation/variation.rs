//! What a run with random faults draws from its seed: its shape, its settings, and the format level at which it starts.
//!
//! Each setting has a few values: the usual one, and extremes that make other code run. All nodes of a run have the same.

use std::time::Duration;

use hikyaku_metadata::FormatLevel;
use hikyaku_server::Config;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::backlog::{Backlog, FILL_PERCENTS, FILL_TIME, WORKING_BYTES};
use super::one_of::one_of;
use super::random_shape;
use super::shape::zone_name;
use super::site::{Site, Topology};

/// When the operator begins to finalize: within the faults.
const FINALIZE_MS: std::ops::Range<u64> = 3_000..16_000;

/// The share of the runs in which queues, topics and buses keep changing their partitions.
const SPREAD_CHANGES_SHARE: f64 = 0.7;

/// A site with at least these nodes and at most these replicas, and with the seed's settings.
pub fn site(seed: u64, topology: Topology) -> Site {
    // The faults of a seed must not depend on its settings.
    let rng = &mut StdRng::seed_from_u64(seed.rotate_left(32) ^ 1);
    let most = topology.replication;
    let mut site = Site::new(Topology {
        founders: random_shape::draw_nodes(rng, topology.founders),
        replication: most - one_of(rng, [0, 0, 0, 0, 1, 2]),
        ..topology
    });
    site.shape = random_shape::draw(rng);
    let config = &mut site.config;
    draw_cluster(config, rng);
    // A larger cluster would otherwise have many nodes without a replica.
    config.cluster.partitions += (site.topology.founders / 3 - 1) as u32;
    config.cluster.leader_zone = site.shape.has_leader_zone.then(|| zone_name(0));
    draw_raft(config, rng);
    draw_storage(config, rng);
    // A cluster that encrypts from its start needs the latest level.
    if !topology.encrypts {
        let (oldest, latest) = (FormatLevel::LAST_AUTOMATIC.0, FormatLevel::LATEST.0);
        let any = rng.random_range(oldest..latest);
        let level = FormatLevel(one_of(rng, [latest, latest, latest - 1, any, any]));
        config.cluster.bootstrap_level = level;
        site.finalize_at = (level < FormatLevel::LATEST)
            .then(|| Duration::from_millis(rng.random_range(FINALIZE_MS)));
    }
    site.spread_changes.is_enabled = rng.random_bool(SPREAD_CHANGES_SHARE);
    println!(
        "settings spread_changes: {}",
        site.spread_changes.is_enabled
    );
    let config = &site.config;
    println!("settings {:?}", config.cluster);
    println!("settings {:?}", config.limits);
    println!("settings {:?}", config.raft);
    println!("settings {:?}", config.storage);
    site
}

/// Lets a backlog fill up to 80 % of a volume.
pub fn draw_backlog(site: &mut Site, rng: &mut StdRng) {
    let percent = one_of(rng, FILL_PERCENTS);
    site.backlog = Backlog::filling(percent);
    site.finalize_at = site.finalize_at.map(|at| at + FILL_TIME);
    let config = &mut site.config;
    config.storage.min_free_bytes = WORKING_BYTES / 16;
    // Each scrub reads the whole backlog.
    config.storage.scrub_pause_ms = config.storage.scrub_pause_ms.max(10_000);
    // At the lowest rate of other runs, a snapshot would take minutes.
    let rate = &mut config.raft.snapshot_bytes_per_second;
    *rate = (*rate).max(8 << 20);
    println!("settings backlog: {percent} %, snapshot_bytes_per_second: {rate}");
}

fn draw_cluster(config: &mut Config, rng: &mut StdRng) {
    let (cluster, limits) = (&mut config.cluster, &mut config.limits);
    cluster.partitions = one_of(rng, [1, 2, 3, 3, 3, 5]);
    cluster.replace_after_ms = one_of(rng, [10_000, cluster.replace_after_ms]);
    cluster.grow_queues = rng.random();
    limits.memory_bytes = one_of(rng, [2 << 20, limits.memory_bytes]);
    limits.bodies_bytes = one_of(rng, [3 * limits.request_bytes, limits.bodies_bytes]);
    limits.stop_timeout_ms = one_of(rng, [500, limits.stop_timeout_ms]);
    config.topics.await_delivery = rng.random_bool(0.25);
}

fn draw_raft(config: &mut Config, rng: &mut StdRng) {
    let (raft, limits) = (&mut config.raft, &mut config.limits);
    raft.heartbeat_ms = one_of(rng, [100, 200, 200, 300]);
    raft.election_min_ms = 3 * raft.heartbeat_ms;
    raft.election_max_ms = raft.election_min_ms + one_of(rng, [50, 400, 400]);
    // The server rejects a request budget that an election can outlast.
    let short_ms = u64::max(1_500, 2 * raft.election_max_ms + 100);
    let usual_ms = limits.request_budget_ms;
    limits.request_budget_ms = one_of(rng, [short_ms, usual_ms, usual_ms]);
    raft.rpc_timeout_ms = one_of(rng, [300, 1_000, 2_000]);
    raft.snapshot_bytes_per_second = one_of(rng, [64 << 10, 64 << 20]);
    raft.append_bytes = one_of(rng, [2 << 10, 1 << 20]);
    raft.maintenance_interval_ms = one_of(rng, [100, 500, 500]);
    raft.checkpoint_every_entries = one_of(rng, [30, 150, 150, 2_000]);
    raft.replay_bytes_max = one_of(rng, [64 << 10, 32 << 20, 32 << 20]);
}

fn draw_storage(config: &mut Config, rng: &mut StdRng) {
    let log = &mut config.storage;
    log.segment_bytes = log.max_entry_bytes * one_of(rng, [4, 4, 8]);
    log.first_segment_bytes = one_of(rng, [16 << 10, log.segment_bytes]);
    log.max_batch_bytes = one_of(rng, [1 << 10, log.max_batch_bytes]);
    // The server rejects a purge budget below one segment.
    let purge_budget_bytes = one_of(rng, [64 << 10, 192 << 10, 192 << 10, 1 << 20]);
    log.purge_budget_bytes = log.segment_bytes.max(purge_budget_bytes);
    log.cache_bytes = one_of(rng, [1 << 10, 64 << 10, 1 << 20]);
    log.footer_cache_bytes = one_of(rng, [1 << 10, 64 << 10]);
    log.read_ahead_bytes = one_of(rng, [1 << 10, 32 << 10]);
    log.compact_below_percent = one_of(rng, [10, 40, 90]);
    log.reserve_segments = one_of(rng, [2, 3]);
    log.reclaim_interval_ms = one_of(rng, [100, 1_000]);
    // With a long pause, a consumer or a restart can find corruption before the scrub does.
    log.scrub_pause_ms = one_of(rng, [3_000, 3_000, 20_000]);
    log.validate().expect("the settings agree");
}
