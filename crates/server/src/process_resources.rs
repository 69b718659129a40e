//! Measures this process for the console. What only Linux provides is unknown elsewhere.

use std::fs;
use std::sync::Arc;
use std::time::Instant;

use hikyaku_cluster::Processor;
use hikyaku_gateway::Gateway;
use hikyaku_records::Resources;
use hikyaku_storage::{Log, LogStats};
use rustix::process::{Resource, getrlimit};

use crate::config::Config;
use crate::memory_limit;
use crate::processor::SystemProcessor;

struct ProcessResources {
    gateway: Arc<Gateway>,
    log: Option<Log>,
    host: String,
    limits: [(&'static str, Option<u64>); 3],
    processor: SystemProcessor,
    last: Counters,
}

#[derive(Clone, Copy)]
struct Counters {
    at: Instant,
    cpu_seconds: f64,
    log: Option<LogStats>,
}

pub(crate) fn of(config: &Config, gateway: Arc<Gateway>, log: Option<Log>) -> Box<dyn Resources> {
    let host = fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
    let processor = SystemProcessor::detect();
    Box::new(ProcessResources {
        last: Counters::read(&processor, log.as_ref()),
        processor,
        gateway,
        log,
        host: host.trim().to_owned(),
        limits: [
            ("resident_bytes_max", memory_limit::detect()),
            ("connections_max", Some(config.limits.connections as u64)),
            ("descriptors_max", getrlimit(Resource::Nofile).current),
        ],
    })
}

impl Resources for ProcessResources {
    fn host(&self) -> String {
        self.host.clone()
    }

    fn measure(&mut self) -> Vec<(&'static str, Option<f64>)> {
        let now = Counters::read(&self.processor, self.log.as_ref());
        let last = std::mem::replace(&mut self.last, now);
        let cores = (now.cpu_seconds - last.cpu_seconds) / (now.at - last.at).as_secs_f64();
        let flushed = now
            .log
            .zip(last.log)
            .filter(|(now, last)| now.batches > last.batches);
        let flush_us = flushed
            .map(|(now, last)| (now.flush_us - last.flush_us) / (now.batches - last.batches));
        let averages = [
            ("cpu_cores", Some(cores)),
            ("cpu_cores_max", Some(self.processor.cores())),
            ("flush_ms", flush_us.map(|us| us as f64 / 1_000.0)),
        ];
        let counts = [
            ("resident_bytes", resident_bytes()),
            ("connections", Some(self.gateway.connections() as u64)),
            ("descriptors", descriptors()),
            ("disk_used_bytes", now.log.map(|log| log.disk_bytes)),
            ("disk_free_bytes", now.log.map(|log| log.space.free_bytes)),
        ];
        let counts = counts.into_iter().chain(self.limits);
        let counts = counts.map(|(name, count)| (name, count.map(|count| count as f64)));
        counts.chain(averages).collect()
    }
}

impl Counters {
    fn read(processor: &SystemProcessor, log: Option<&Log>) -> Self {
        Self {
            at: Instant::now(),
            cpu_seconds: processor.time_used().as_secs_f64(),
            log: log.map(Log::stats),
        }
    }
}

pub(crate) fn resident_bytes() -> Option<u64> {
    let status = fs::read_to_string("/proc/self/status").ok()?;
    memory_limit::field(&status, "VmRSS:").map(|kib| kib << 10)
}

fn descriptors() -> Option<u64> {
    const DIRECTORY: &str = "/proc/self/fd";
    // Since Linux 6.2, its size is the number of its entries.
    match fs::metadata(DIRECTORY).ok()?.len() {
        0 => Some(fs::read_dir(DIRECTORY).ok()?.count() as u64),
        count => Some(count),
    }
}
