//! Metrics of the log.

use hikyaku_prometheus::{write_family, write_histogram, write_metrics};
use hikyaku_storage::{FLUSH_BOUNDS_US, Grade, LogStats};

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
    write_flushes(stats, page);
}

fn write_flushes(stats: &LogStats, page: &mut String) {
    let name = "hikyaku_log_flush_duration_seconds";
    let help = "Time to write one batch to the log and flush it to the disk.";
    write_family::<&str, u64>(page, ("histogram", name, help), []);
    let seconds = |duration_us: u64| duration_us as f64 / 1e6;
    let mut so_far = 0;
    let buckets = FLUSH_BOUNDS_US.into_iter().zip(stats.flushes);
    let buckets = buckets.map(|(bound_us, count)| {
        so_far += count;
        (seconds(bound_us), so_far)
    });
    write_histogram(
        page,
        name,
        "",
        buckets,
        seconds(stats.flush_us),
        stats.batches,
    );
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flushes_are_a_cumulative_histogram_in_seconds() {
        let stats = LogStats {
            batches: 4,
            flush_us: 4_000_800,
            flushes: [2, 1, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1],
            ..LogStats::default()
        };
        let mut page = String::new();

        write(&stats, &mut page);

        for end in [
            r#"bucket{le="0.00025"} 2"#,
            r#"bucket{le="0.0005"} 3"#,
            r#"bucket{le="3"} 3"#,
            r#"bucket{le="+Inf"} 4"#,
            "sum 4.0008",
            "count 4",
        ] {
            let line = format!("\nhikyaku_log_flush_duration_seconds_{end}\n");
            assert!(page.contains(&line), "no {line} in\n{page}");
        }
    }
}
