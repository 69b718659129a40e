//! The task that reports this process's samples after each slot.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use hikyaku_proto::node as wire;
use hikyaku_tasks::{Task, blocking};
use tokio::sync::Mutex;
use tokio::time::sleep;

use super::partitions::PartitionSampler;
use super::slots::{SLOT_MS, Slot, slot_at, start_ms};
use crate::Records;

/// How long a collector may take to accept a report. Well within a slot.
const REPORT_LIMIT: Duration = Duration::from_millis(SLOT_MS / 2);

/// How long the last report may delay a graceful shutdown.
const LAST_REPORT_LIMIT: Duration = Duration::from_millis(200);

/// Measures what the operating system knows of this process.
pub trait Resources: Send + 'static {
    /// The name of the machine or pod.
    fn host(&self) -> String;

    /// Named values, of which averages cover the time since the last call. May block.
    fn measure(&mut self) -> Vec<(&'static str, Option<f64>)>;
}

/// The sampling task of a process. Dropping it cancels the task.
pub struct Sampling {
    sampler: Arc<Mutex<Sampler>>,
    task: Task,
}

struct Sampler {
    records: Arc<Records>,
    resources: Box<dyn Resources>,
    started_at_ms: u64,
    /// The slot that has not ended yet.
    current: Slot,
    requests: u64,
    /// By partition and term.
    partitions: BTreeMap<(u32, u64), PartitionSampler>,
    full_samples_needed: BTreeSet<u32>,
}

impl Sampling {
    /// Starts the task.
    pub fn start(records: Arc<Records>, resources: Box<dyn Resources>) -> Self {
        let supervisor = records.node.supervisor().clone();
        let sampler = Sampler {
            current: slot_at(records.time_series().now_ms()),
            started_at_ms: records.time_series().now_ms(),
            records,
            resources,
            requests: 0,
            partitions: BTreeMap::new(),
            full_samples_needed: BTreeSet::new(),
        };
        let sampler = Arc::new(Mutex::new(sampler));
        let task = supervisor.spawn_restarting("time_series", Arc::clone(&sampler), run);
        Self { sampler, task }
    }

    /// Reports the remaining traffic and ends the task. Call it after the last response, and before the node stops.
    pub async fn stop(self) {
        Task::stop_all([self.task]).await;
        let mut sampler = self.sampler.lock().await;
        let current = sampler.current;
        let mut report = sampler.sample_process(current);
        report.is_last = true;
        sampler
            .records
            .time_series()
            .publish(&report, LAST_REPORT_LIMIT)
            .await;
    }
}

async fn run(sampler: Arc<Mutex<Sampler>>) {
    let mut sampler = sampler.lock_owned().await;
    let records = Arc::clone(&sampler.records);
    let series = records.time_series();
    loop {
        let rest_ms = start_ms(sampler.current + 1).saturating_sub(series.now_ms());
        sleep(Duration::from_millis(rest_ms)).await;
        sampler.current = slot_at(series.now_ms()).max(sampler.current + 1);
        let slot = sampler.current - 1;
        let sample = move || {
            let mut report = sampler.sample_process(slot);
            report.partitions = sampler.sample_partitions(slot);
            (sampler, report)
        };
        let report;
        (sampler, report) = blocking(sample).await;
        series.close(slot, records.node.running_processes()).await;
        sampler.full_samples_needed = series.publish(&report, REPORT_LIMIT).await;
    }
}

impl Sampler {
    fn sample_process(&mut self, slot: Slot) -> wire::SamplesRequest {
        let (records, earlier_requests) = (&self.records, self.requests);
        let traffic = records.time_series().traffic.take();
        self.requests += traffic.last().map_or(0, |total| total.requests);
        let is_router = !records.node.has_storage();
        let state = [
            ("state_bytes", records.node.state_bytes()),
            ("state_bytes_max", records.node.state_bytes_max()),
        ];
        let state = state.map(|(name, bytes)| (name, (!is_router).then_some(bytes as f64)));
        let resources = self.resources.measure().into_iter().chain(state);
        let resources = resources.map(|(name, value)| wire::Gauge {
            name: name.to_owned(),
            value,
        });
        let process = wire::ProcessSample {
            node: records.node.id(),
            started_at_ms: self.started_at_ms,
            uptime_ms: records.time_series().now_ms() - self.started_at_ms,
            is_router,
            host: self.resources.host(),
            release: records.node.release().to_owned(),
            resources: resources.collect(),
            age_ms: 0,
        };
        wire::SamplesRequest {
            process: Some(process),
            slot,
            earlier_requests,
            traffic,
            ..Default::default()
        }
    }

    fn sample_partitions(&mut self, slot: Slot) -> Vec<wire::PartitionSample> {
        let mut previous = std::mem::take(&mut self.partitions);
        let mut samples = Vec::new();
        for handle in self.records.node.partitions() {
            let (partition, leadership) = (handle.partition().0, handle.leadership());
            if leadership.serving && !handle.is_cut_off() {
                let key = (partition, leadership.term);
                let mut sampler = previous.remove(&key).unwrap_or_default();
                let is_full = self.full_samples_needed.contains(&partition);
                samples.push(sampler.sample(&handle, leadership.term, slot, is_full));
                self.partitions.insert(key, sampler);
            }
        }
        samples
    }
}
