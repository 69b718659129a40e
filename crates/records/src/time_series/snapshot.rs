//! A collector's state as JSON, which carries it across a graceful restart. It is a cache: a release that cannot decode it
//! starts without it.

use std::io;

use super::collector::Collector;
use super::slots::Slot;

/// Raise it when a saved field changes its meaning.
const VERSION: u32 = 1;

pub fn write(
    writer: impl io::Write,
    cluster: u128,
    now: Slot,
    collector: &Collector,
) -> io::Result<()> {
    Ok(serde_json::to_writer(
        writer,
        &(VERSION, cluster, now, collector),
    )?)
}

pub fn read(
    reader: impl io::Read,
    cluster: u128,
    now: Slot,
    bytes_max: usize,
) -> io::Result<Collector> {
    let (version, saved_by, saved_at, mut collector): (u32, u128, Slot, Collector) =
        serde_json::from_reader(reader)?;
    if (version, saved_by) != (VERSION, cluster) {
        return Err(io::Error::other("saved by another release or cluster"));
    }
    // Samples from the future would block new ones.
    if saved_at > now + 1 {
        return Err(io::Error::other("the clock was set back"));
    }
    collector.set_limit(bytes_max, now);
    Ok(collector)
}
