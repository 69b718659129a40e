//! A model of a cluster's load, on top of real metadata.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use hikyaku_metadata::{
    Attributes, ClusterRecord, Command, CreateQueue, Envelope, Feature, FormatLevel, Found,
    GroupKey, Hint, Metadata, NodeRecord, PartitionEmptied, PlaceQueue, RaiseFormats, Reply,
    Respread, TenantId, encode_entry, founding_leaders, founding_placement,
};
use hikyaku_proto::node as wire;
use hikyaku_queue::{PartitionId, QueueId, RequestId};
use tokio::time::Instant;

use crate::load::{ClusterLoad, Planner, SpreadChange};

pub(super) const PARTITIONS: u32 = 32;
pub(super) const ROUND: Duration = Duration::from_secs(5);

/// The work per second, as leader and follower, that takes one core.
const CORE_WORK: f64 = 100_000.0;

/// A cluster whose nodes report the work that its queues demand.
pub(super) struct Model {
    pub(super) metadata: Metadata,
    entries: u64,
    pub(super) leaders: BTreeMap<GroupKey, u64>,
    planner: Planner,
    now: Instant,
    /// The work per second of each queue, over all its partitions.
    pub(super) demand: BTreeMap<QueueId, f64>,
    /// The visible messages of each queue, over all its partitions.
    pub(super) backlogs: BTreeMap<QueueId, u64>,
    pub(super) with_statistics: BTreeSet<QueueId>,
    /// The CPU limit of each node.
    pub(super) millicores: u64,
    /// The cores that every node uses for something else.
    pub(super) other_cores: f64,
    pub(super) commit_seconds: f64,
    pub(super) silent: Option<u64>,
}

impl Model {
    pub(super) fn new(nodes: u64) -> Self {
        Self::at_level(nodes, FormatLevel::LATEST)
    }

    pub(super) fn at_level(nodes: u64, formats: FormatLevel) -> Self {
        let zones = (1..=nodes).map(|node| (node, String::new())).collect();
        let placement = founding_placement(&zones, PARTITIONS, 3);
        let now = Instant::now();
        let mut model = Self {
            metadata: Metadata::new(),
            entries: 0,
            leaders: founding_leaders(&placement),
            planner: Planner::new(now),
            now,
            demand: BTreeMap::new(),
            backlogs: BTreeMap::new(),
            with_statistics: BTreeSet::new(),
            millicores: 1_000,
            other_cores: 0.0,
            commit_seconds: 0.001,
            silent: None,
        };
        let records = (1..=nodes).map(|node| NodeRecord::storage(node, format!("node-{node}")));
        let cluster = ClusterRecord {
            cluster_id: 1,
            partitions: PARTITIONS,
            replication: 3,
            handle_keys: vec![(1, [7; 64])],
            nodes: records.collect(),
        };
        model.apply(Found { cluster, placement }.into());
        let known_by = (1..=nodes).collect();
        model.apply(RaiseFormats { formats, known_by }.into());
        model
    }

    pub(super) fn apply(&mut self, command: Command) -> Reply {
        self.entries += 1;
        let envelope = Envelope {
            request_id: RequestId(self.entries.into()),
            not_after: u64::MAX,
            command,
        };
        let outcomes = self
            .metadata
            .apply_entry(self.entries, &encode_entry(1, &[envelope]));
        outcomes.unwrap().remove(0).reply
    }

    /// A queue of the default tenant on this partition, which demands so many cores of a leader.
    pub(super) fn queue(&mut self, partition: u32, cores: f64) -> QueueId {
        self.queue_of(
            TenantId::DEFAULT,
            Attributes::default(),
            &[partition],
            cores,
        )
    }

    pub(super) fn queue_of(
        &mut self,
        tenant: TenantId,
        attributes: Attributes,
        spread: &[u32],
        cores: f64,
    ) -> QueueId {
        let create = CreateQueue {
            tenant,
            name: format!("queue-{}", self.entries),
            fifo: false,
            attributes,
            tags: BTreeMap::new(),
        };
        let place = PlaceQueue {
            create,
            limit: None,
            hint: Hint::Restore(spread.iter().copied().map(PartitionId).collect()),
        };
        let Reply::QueueCreated(Ok(created)) = self.apply(place.into()) else {
            panic!("the queue was not created");
        };
        self.set_cores(created.queue, cores);
        created.queue
    }

    pub(super) fn set_cores(&mut self, queue: QueueId, cores: f64) {
        self.demand.insert(queue, cores * CORE_WORK / 2.0);
    }

    pub(super) fn spread(&self, queue: QueueId) -> Vec<PartitionId> {
        self.metadata
            .queue(queue)
            .unwrap()
            .descriptor
            .spread
            .clone()
    }

    pub(super) fn leaders_of(&self, queue: QueueId) -> BTreeSet<u64> {
        let spread = self.spread(queue).into_iter();
        spread
            .map(|id| self.leaders[&GroupKey::Partition(id)])
            .collect()
    }

    /// Each measurement has an error of up to 3 %.
    fn partition_load(&self, id: PartitionId) -> wire::PartitionLoad {
        let mut queues = Vec::new();
        for (queue, demand) in &self.demand {
            let spread = self.spread(*queue);
            if spread.contains(&id) && *demand > 0.0 {
                let mut noise = [0];
                seeded::fill_bytes(&mut noise);
                let factor = 0.97 + 0.06 * f64::from(noise[0]) / 255.0;
                queues.push(wire::QueueLoad {
                    queue: queue.0,
                    work_per_second: (factor * demand / spread.len() as f64) as u64,
                    visible_messages: self.backlogs.get(queue).unwrap_or(&0) / spread.len() as u64,
                    has_statistics: self.with_statistics.contains(queue),
                });
            }
        }
        queues.sort_by_key(|queue| std::cmp::Reverse(queue.work_per_second));
        let work_per_second = queues.iter().map(|queue| queue.work_per_second).sum();
        wire::PartitionLoad {
            partition: id.0,
            work_per_second,
            work_in_flight: (work_per_second as f64 * self.commit_seconds) as u64,
            queues,
        }
    }

    pub(super) fn load(&self) -> ClusterLoad {
        let members = self.metadata.members();
        let mut reports: BTreeMap<u64, wire::NodeLoad> = members
            .map(|node| (node, wire::NodeLoad::default()))
            .collect();
        for id in (0..PARTITIONS).map(PartitionId) {
            let report = reports
                .get_mut(&self.leaders[&GroupKey::Partition(id)])
                .unwrap();
            report.partitions.push(self.partition_load(id));
        }
        let work = ClusterLoad::new(reports.clone(), self.metadata.groups()).node_work();
        // Clients wait for their responses, so the busiest node slows all of them.
        let most_cores = work.values().copied().fold(0.0, f64::max) / CORE_WORK;
        let limit = self.millicores as f64 / 1_000.0;
        let speed = (limit / most_cores).min(1.0);
        for (node, report) in &mut reports {
            let cores = (speed * work[node] / CORE_WORK + self.other_cores).min(limit);
            report.cpu = Some(wire::CpuUse {
                used_millicores: (cores * 1_000.0) as u64,
                limit_millicores: self.millicores,
            });
        }
        reports.retain(|node, _| self.silent != Some(*node));
        ClusterLoad::new(reports, self.metadata.groups())
    }

    /// Plans and applies changes for this time, and returns the changes of each round that had some.
    pub(super) fn run(&mut self, time: Duration) -> Vec<Vec<SpreadChange>> {
        let end = self.now + time;
        let mut rounds = Vec::new();
        while self.now < end {
            self.now += ROUND;
            let load = self.load();
            let changes = self.planner.plan(&self.metadata, &load, self.now);
            for change in &changes {
                self.change(change);
            }
            rounds.extend((!changes.is_empty()).then_some(changes));
        }
        rounds
    }

    /// The former partitions are empty at once.
    fn change(&mut self, change: &SpreadChange) {
        let queue = change.queue;
        let respread = Respread {
            queue,
            version: change.version,
            spread: change.spread.clone(),
        };
        self.apply(respread.into());
        if self.metadata.formats().supports(Feature::LoadPlacement) {
            assert_eq!(
                self.spread(queue),
                change.spread,
                "the metadata allows every planned change"
            );
        }
        for partition in self
            .metadata
            .queue(queue)
            .unwrap()
            .descriptor
            .draining
            .clone()
        {
            let version = self.metadata.queue(queue).unwrap().descriptor.version;
            self.apply(
                PartitionEmptied {
                    queue,
                    version,
                    partition,
                }
                .into(),
            );
        }
    }

    /// The work of the busiest node, as a multiple of the mean.
    pub(super) fn imbalance(&self) -> f64 {
        let work = self.load().node_work();
        let mean = work.values().sum::<f64>() / work.len() as f64;
        work.into_values().fold(0.0, f64::max) / mean
    }
}
