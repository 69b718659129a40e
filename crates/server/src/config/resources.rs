//! Derives the defaults of budgets from the memory limit and the size of the volume. Defaults are only ever lowered.

use super::node_config::Config;
use crate::memory_limit;
use std::path::Path;

const MIB: u64 = 1 << 20;

/// The memory that the default budgets need. A restart peaks at 1.75 times the state of queues.
const NODE_BYTES: u64 = 2_048 * MIB;
const ROUTER_BYTES: u64 = 1_024 * MIB;

/// Memory outside all budgets: the program, its threads, what the allocator retains and, on a node, the segment that
/// recovery reads.
const NODE_OVERHEAD_BYTES: u64 = 160 * MIB;
const ROUTER_OVERHEAD_BYTES: u64 = 96 * MIB;

/// The smallest budget for requests: a dozen of the largest messages.
const REQUESTS_MIN_BYTES: u64 = 16 * MIB;

/// The smallest budget for the state of queues.
const STATE_MIN_BYTES: u64 = 8 * MIB;

/// A volume holds at least so many segments, of which four are spares.
const SEGMENTS_PER_VOLUME: u64 = 64;

/// At most one part in so many of a volume is kept free.
const FREE_PART: u64 = 8;

/// The resources of a process; `None` where unknown.
#[derive(Clone, Copy, Debug, Default)]
pub struct Resources {
    /// The memory limit, in bytes.
    pub memory_bytes: Option<u64>,
    /// The size of the file system of the data directory, in bytes.
    pub volume_bytes: Option<u64>,
}

impl Resources {
    /// Queries the operating system. The data directory need not exist yet.
    pub(super) fn detect(data_dir: &Path) -> Self {
        let existing = data_dir.ancestors().find(|it| it.exists());
        let volume = rustix::fs::statvfs(existing.unwrap_or(Path::new("."))).ok();
        let volume_bytes = volume.map(|it| it.f_blocks.saturating_mul(it.f_frsize));
        Self {
            memory_bytes: memory_limit::detect(),
            volume_bytes: volume_bytes.filter(|bytes| *bytes > 0),
        }
    }
}

/// The budgets, by key, whose defaults do not fit a memory limit. All shrink by the same factor.
pub(super) fn memory_budgets(config: &Config, limit_bytes: u64) -> Vec<(&'static str, u64)> {
    let Config {
        limits, storage, ..
    } = Config::default();
    // Escapes make a form up to three times as long.
    let form = (config.limits.request_bytes as u64).saturating_mul(3);
    let requests = REQUESTS_MIN_BYTES.max(form);
    let mut budgets = vec![
        ("limits.bodies_bytes", limits.bodies_bytes, requests),
        ("limits.unproved_bytes", limits.unproved_bytes, requests),
    ];
    if config.roles.storage {
        budgets.extend([
            (
                "limits.memory_bytes",
                limits.memory_bytes,
                STATE_MIN_BYTES.max(form),
            ),
            ("storage.cache_bytes", storage.cache_bytes, MIB),
            (
                "storage.footer_cache_bytes",
                storage.footer_cache_bytes,
                MIB,
            ),
            ("storage.read_ahead_bytes", storage.read_ahead_bytes, MIB),
        ]);
    }
    let (needed, overhead) = if config.roles.storage {
        (NODE_BYTES, NODE_OVERHEAD_BYTES)
    } else {
        (ROUTER_BYTES, ROUTER_OVERHEAD_BYTES)
    };
    if limit_bytes >= needed {
        return Vec::new();
    }
    let mut available = limit_bytes.saturating_sub(overhead);
    if config.roles.storage {
        // A small budget is easily filled by one partition, whose checkpoint then more than doubles the state.
        available = available / 4 * 3;
    }
    let lowered = budgets.into_iter().filter_map(|(key, default, least)| {
        let scaled = default as u64 / MIB * available / (needed - overhead) * MIB;
        let bytes = scaled.max(least);
        (bytes < default as u64).then_some((key, bytes))
    });
    lowered.collect()
}

/// The free space to keep on a volume, if the default is too much for it.
pub(super) fn min_free_bytes(volume_bytes: u64) -> Option<u64> {
    let bytes = (volume_bytes / FREE_PART).next_multiple_of(MIB);
    (bytes < Config::default().storage.min_free_bytes).then_some(bytes)
}

/// The largest segment that suits a volume: a power of two.
pub(super) fn segment_cap_bytes(volume_bytes: u64) -> u64 {
    1 << (volume_bytes / SEGMENTS_PER_VOLUME).max(MIB).ilog2()
}
