//! Metrics of the log.

use hikyaku_prometheus::write_metrics;
use hikyaku_storage::{Grade, LogStats};

/// Writes them to the page `/metrics`.
pub fn write(stats: &LogStats, page: &mut String) {
    write_metrics! { page;
        counter hikyaku_log_rounds_total "Write batches flushed to the log, each with one write and one fdatasync." =>
            stats.batches;
        counter hikyaku_log_syncs_total "Calls to fdatasync." => stats.syncs;
        counter hikyaku_log_operations_total "Entries, votes and markers submitted to the log." => stats.operations;
        counter hikyaku_log_appended_bytes_total "Bytes written for entries, votes and markers." =>
            stats.bytes_appended;
        counter hikyaku_log_compacted_bytes_total "Bytes copied by compaction." => stats.bytes_compacted;
        counter hikyaku_log_segments_freed_total "Log segments freed for reuse." => stats.segments_freed;
        counter hikyaku_log_cache_hits_total "Log reads served from memory." => stats.cache_hits;
        counter hikyaku_log_cache_misses_total "Log reads served from disk." => stats.cache_misses;
        counter hikyaku_log_checkpoints_total "Checkpoints written." => stats.checkpoints;
        counter hikyaku_log_full_disk_waits_total "Times that a write had to wait for free disk space." =>
            stats.full_disk_waits;
        counter hikyaku_damage_total[grade]
            "Corruptions detected on disk, by grade: derived (no data lost), body (repaired from another replica), \
             log (the replica is lost), checkpoint (the previous checkpoint is used)." =>
            Grade::ALL.iter().zip(stats.damage.found);
        counter hikyaku_damage_healed_total
            "Corrupted message bodies, checkpoints, segment footers and replicas that were repaired." =>
            stats.damage.repaired;
        gauge hikyaku_damage_open
            "Corrupted message bodies, checkpoints and replicas awaiting repair." => stats.damage.open;
        counter hikyaku_scrub_bytes_total
            "Bytes read by the background scrubber to detect corruption." => stats.scrubbed_bytes;
        gauge hikyaku_disk_free_bytes "Free space on the data directory's disk, in bytes." => stats.space.free_bytes;
        gauge hikyaku_disk_short
            "Whether the disk is too full to accept new messages while keeping storage.min_free_bytes free." =>
            u64::from(stats.space.refuses_sends());
        gauge hikyaku_log_segments_hot "Log segments with unpurged entries or recently written message bodies." =>
            stats.segments_hot;
        gauge hikyaku_log_segments_cold "Log segments that hold live data copied by compaction." => stats.segments_cold;
        gauge hikyaku_log_segments_spare "Preallocated log segments not yet in use." => stats.segments_spare;
        gauge hikyaku_log_disk_bytes "Disk space used by the log, in bytes." => stats.disk_bytes;
        gauge hikyaku_log_unpurged_bytes "Size of the log entries not yet purged, in bytes." => stats.unpurged_bytes;
        gauge hikyaku_log_cache_bytes "Memory used by the cache of recent log entries, in bytes." => stats.cache_bytes;
    }
}
