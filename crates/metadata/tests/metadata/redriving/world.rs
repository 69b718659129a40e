//! The cluster of the property: what is where, what is on its way, and who drives it.

use std::collections::BTreeMap;

use hikyaku_metadata::{
    Attributes, CancelMoveTask, Command as Order, CreateQueue, Created, DescriptorDelivered,
    Metadata, MoveProgress, MoveTaskBlocked, MoveTaskReported, PartitionEmptied, QueueRecord,
    RedriveTarget, Reply as Answer, StartMoveTask,
};
use hikyaku_queue::{
    Command, DeduplicationScope, Delivery, Descriptor, MessageId, MoveTaskId, Operation, Partition,
    PartitionId, QueueId, Reply, RequestId, SendMessage, VisibilityChange, encode_head,
};

use super::ledger::Ledger;
use super::script::{MAX_RECEIVE_COUNT, NAMES, POLICIES, Step};
use crate::fixtures::{PARTITIONS, tenant};
use crate::harness::Cluster;

const SECOND: u64 = 1_000;

/// Of a command on its way.
const BUDGET: u64 = 20 * SECOND;

/// Of the queue to which messages move that is nobody's source.
const BRIEF: u64 = 60 * SECOND;

/// A leader fetches so many descriptors for one command.
const FETCHES: usize = 6;

/// One partition: its state, and what a crash leaves of it.
struct Site {
    partition: Partition,
    ledger: Ledger,
    index: u64,
    checkpoint: Vec<u8>,
    log: Vec<(u64, Vec<u8>)>,
}

/// See the module.
pub struct World {
    cluster: Cluster,
    sites: Vec<Site>,
    now: u64,
    requests: u128,
    messages: u64,
    tasks: u128,
    carried: Vec<(usize, Command)>,
    arrived: Vec<(usize, Command)>,
    deliveries: Vec<(usize, Delivery)>,
    said: BTreeMap<(QueueId, MoveTaskId), BTreeMap<PartitionId, MoveProgress>>,
    blocked: Vec<MoveTaskBlocked>,
}

impl Site {
    fn new(at: u32) -> Self {
        let partition = Partition::new(PartitionId(at));
        Self {
            checkpoint: partition.encode(),
            partition,
            ledger: Ledger::default(),
            index: 0,
            log: Vec::new(),
        }
    }

    fn apply(&mut self, now: u64, command: &Command) -> Reply {
        self.ledger.pass(&self.partition, now);
        let before = Partition::decode(&self.partition.encode()).unwrap();
        self.index += 1;
        let head = encode_head(now, std::slice::from_ref(command));
        let outcomes = self.partition.apply_entry(self.index, &head);
        let reply = outcomes.unwrap().remove(0).reply;
        self.log.push((self.index, head));
        self.partition.validate();
        self.ledger.judge(&self.partition, &before, command, &reply);
        reply
    }

    fn checkpoint(&mut self) {
        self.checkpoint = self.partition.encode();
        self.log.clear();
    }

    /// All that a crash leaves is the checkpoint and the log.
    fn crash(&mut self) {
        let mut restored = Partition::decode(&self.checkpoint).unwrap();
        for (index, head) in &self.log {
            restored.apply_entry(*index, head).unwrap();
        }
        assert_eq!(restored.encode(), self.partition.encode());
        self.partition = restored;
    }
}

impl World {
    pub fn new() -> Self {
        let mut world = Self {
            cluster: Cluster::founded(),
            sites: (0..PARTITIONS).map(Site::new).collect(),
            now: SECOND,
            requests: 0,
            messages: 0,
            tasks: 0,
            carried: Vec::new(),
            arrived: Vec::new(),
            deliveries: Vec::new(),
            said: BTreeMap::new(),
            blocked: Vec::new(),
        };
        // Dead-letter queues first.
        for queue in (0..NAMES.len()).rev() {
            world.create(queue);
        }
        world
    }

    fn ask(&mut self, order: Order) -> Answer {
        self.cluster.ask(self.now, order)
    }

    fn record(&self, queue: usize) -> Option<&QueueRecord> {
        self.cluster.metadata.queue_by_name(tenant(0), NAMES[queue])
    }

    fn descriptor(&self, queue: usize) -> Option<Descriptor> {
        self.record(queue).map(|record| record.descriptor.clone())
    }

    fn create(&mut self, queue: usize) {
        let name = NAMES[queue];
        let fifo = name.ends_with(".fifo");
        let target = POLICIES.iter().find(|(source, _)| *source == queue);
        let attributes = Attributes {
            retention_ms: (name == "other").then_some(BRIEF),
            deduplication_scope: fifo.then_some(DeduplicationScope::MessageGroup),
            redrive_target: target.map(|(_, target)| Some(redrive_to(*target))),
            ..Attributes::default()
        };
        let create = CreateQueue {
            tenant: tenant(0),
            name: name.to_owned(),
            fifo,
            attributes,
            tags: BTreeMap::new(),
        };
        let answer = self.ask(Order::CreateQueue(create));
        let created = matches!(answer, Answer::QueueCreated(Ok(Created { .. }) | Err(_)));
        assert!(created, "{answer:?}");
    }

    pub fn step(&mut self, step: &Step) {
        match *step {
            Step::Send { queue, count } => self.send(queue, count),
            Step::Receive {
                queue,
                partition,
                max,
                timeout_s,
            } => {
                let receive = Operation::Receive {
                    max,
                    visibility_timeout_ms: Some(timeout_s * SECOND),
                    attempt_id: None,
                    limit: None,
                };
                self.issue_anywhere(queue, partition, receive);
            }
            Step::Delete(place) => self.act_on(place, |handle| Operation::Delete {
                handles: vec![handle],
            }),
            Step::Change {
                delivery,
                timeout_s,
            } => self.act_on(delivery, |handle| Operation::ChangeVisibility {
                changes: vec![VisibilityChange {
                    handle,
                    timeout_ms: timeout_s * SECOND,
                }],
            }),
            Step::Housekeep(site) => {
                let site = site % self.sites.len();
                let command = self.command(QueueId(0), 0, Operation::Housekeep);
                self.arrive(site, &command);
            }
            Step::Carry(place) => {
                if let Some(at) = place_in(&self.carried, place) {
                    let (site, command) = self.carried.remove(at);
                    self.arrived.push((site, command.clone()));
                    self.arrive(site, &command);
                }
            }
            Step::Repeat(place) => {
                if let Some(at) = place_in(&self.arrived, place) {
                    let (site, command) = self.arrived[at].clone();
                    self.arrive(site, &command);
                }
            }
            Step::Lose(place) => {
                if let Some(at) = place_in(&self.carried, place) {
                    self.carried.remove(at);
                }
            }
            Step::Advance(ms) => self.now += ms,
            Step::Checkpoint(site) => {
                let site = site % self.sites.len();
                self.sites[site].checkpoint();
            }
            Step::Crash(site) => {
                let site = site % self.sites.len();
                self.sites[site].crash();
            }
            Step::CrashMetadata => {
                let bytes = self.cluster.metadata.encode();
                self.cluster.metadata = Metadata::decode(&bytes).unwrap();
            }
            _ => self.rule(step),
        }
    }

    /// What owners and the metadata leader do.
    fn rule(&mut self, step: &Step) {
        match *step {
            Step::Purge(queue) => {
                if let Some(it) = self.descriptor(queue) {
                    let now = self.now;
                    self.cluster.purge(now, it.id);
                }
            }
            Step::DeleteQueue(queue) => {
                if let Some(it) = self.descriptor(queue) {
                    let now = self.now;
                    self.cluster.delete(now, it.id);
                }
            }
            Step::CreateQueue(queue) => self.create(queue),
            Step::Policy { source, there } => {
                let (source, target) = POLICIES[source];
                let attributes = Attributes {
                    redrive_target: Some(there.then(|| redrive_to(target))),
                    ..Attributes::default()
                };
                self.set(source, attributes);
            }
            Step::Spread { queue, width } => {
                let attributes = Attributes {
                    spread_width: Some(width),
                    ..Attributes::default()
                };
                self.set(queue, attributes);
            }
            Step::Deliver { pending, told } => self.deliver(pending, told),
            Step::ReleaseDrained(place) => self.release_drained(place),
            Step::StartTask { queue, destination } => self.start(queue, destination),
            Step::CancelTask(queue) => {
                if let Some((queue, task)) = self.active(queue) {
                    self.ask(Order::CancelMoveTask(CancelMoveTask { queue, task }));
                }
            }
            Step::Move {
                queue,
                partition,
                max,
            } => {
                if let Some((_, task)) = self.active(queue) {
                    self.issue_anywhere(queue, partition, Operation::MoveBack { task, max });
                }
            }
            Step::Report => self.report(),
            _ => unreachable!("the others are taken before"),
        }
    }

    fn set(&mut self, queue: usize, attributes: Attributes) {
        if let Some(it) = self.descriptor(queue) {
            let now = self.now;
            self.cluster.set(now, it.id, attributes);
        }
    }

    fn active(&self, queue: usize) -> Option<(QueueId, MoveTaskId)> {
        let record = self.record(queue)?;
        Some((record.descriptor.id, record.active_move()?.id))
    }

    fn start(&mut self, queue: usize, destination: Option<usize>) {
        let destination = match destination.map(|it| self.descriptor(it)) {
            Some(None) => return,
            Some(Some(it)) => Some(it.id),
            None => None,
        };
        if let Some(it) = self.descriptor(queue) {
            self.tasks += 1;
            let start = StartMoveTask {
                queue: it.id,
                task: MoveTaskId(self.tasks),
                destination,
                rate: None,
                to_move: 0,
            };
            self.ask(Order::StartMoveTask(start));
        }
    }

    fn command(
        &mut self,
        queue: QueueId,
        descriptor_version: u64,
        operation: Operation,
    ) -> Command {
        self.requests += 1;
        Command {
            request_id: RequestId(self.requests),
            not_after: self.now + BUDGET,
            queue,
            descriptor_version,
            operation,
        }
    }

    fn send(&mut self, queue: usize, count: u8) {
        let Some(descriptor) = self.descriptor(queue) else {
            return;
        };
        let fifo = NAMES[queue].ends_with(".fifo");
        self.messages += 1;
        let group = self.messages % 3;
        let messages = (0..count).map(|nth| SendMessage {
            id: MessageId([nth; 16]),
            size_bytes: 5,
            delay_ms: None,
            message_group: fifo.then(|| format!("group {group}")),
            deduplication_id: fifo.then(|| format!("{} {nth}", self.messages)),
            options: Default::default(),
        });
        let messages = messages.collect();
        let spread = &descriptor.spread;
        // A message group is always on the same one.
        let at = spread[group as usize % spread.len()];
        let send = Operation::Send { messages };
        let command = self.command(descriptor.id, descriptor.version, send);
        self.carried.push((at.0 as usize, command));
    }

    /// Sends a command on its way to one of the partitions that the queue visits.
    fn issue_anywhere(&mut self, queue: usize, place: usize, operation: Operation) {
        if let Some(descriptor) = self.descriptor(queue) {
            let visited: Vec<PartitionId> = descriptor.visited().collect();
            let at = visited[place % visited.len()].0 as usize;
            let command = self.command(descriptor.id, descriptor.version, operation);
            self.carried.push((at, command));
        }
    }

    fn act_on(&mut self, place: usize, act: impl Fn(hikyaku_queue::ReceiptHandle) -> Operation) {
        if let Some(at) = place_in(&self.deliveries, place) {
            let (site, delivery) = self.deliveries.remove(at);
            let handle = delivery.receipt;
            let command = self.command(handle.queue, 0, act(handle));
            self.carried.push((site, command));
        }
    }

    /// A command reaches a partition's leader, who fetches what descriptors it lacks.
    fn arrive(&mut self, site: usize, command: &Command) -> Reply {
        for _ in 0..FETCHES {
            let reply = self.sites[site].apply(self.now, command);
            let needed = match &reply {
                Reply::DescriptorNeeded { .. } => command.queue,
                Reply::TargetNeeded { target } => *target,
                _ => {
                    self.hear(site, command, &reply);
                    return reply;
                }
            };
            self.put(site, needed);
        }
        panic!("a leader that fetches for ever: {command:?}");
    }

    fn put(&mut self, site: usize, queue: QueueId) -> u64 {
        let found = self.cluster.metadata.descriptor(queue).cloned();
        let descriptor = found.unwrap_or_else(|| Descriptor::of_a_gone_queue(queue));
        let version = descriptor.version;
        let put = self.command(queue, 0, Operation::PutDescriptor(descriptor));
        self.sites[site].apply(self.now, &put);
        version
    }

    /// What the sender of a command makes of its answer.
    fn hear(&mut self, site: usize, command: &Command, reply: &Reply) {
        let partition = PartitionId(site as u32);
        let Operation::MoveBack { task, .. } = command.operation else {
            if let Reply::Received(deliveries) = reply {
                let here = deliveries.iter().map(|it| (site, it.clone()));
                self.deliveries.extend(here);
            }
            return;
        };
        match reply {
            Reply::MovedBack { total, done, .. } => {
                let said = self.said.entry((command.queue, task)).or_default();
                let (moved, done) = (*total, *done);
                said.insert(partition, MoveProgress { moved, done });
            }
            Reply::MoveBlocked(obstacle) => self.blocked.push(MoveTaskBlocked {
                queue: command.queue,
                task,
                partition,
                obstacle: obstacle.clone(),
            }),
            _ => {}
        }
    }

    fn report(&mut self) {
        for ((queue, task), progress) in std::mem::take(&mut self.said) {
            let reported = MoveTaskReported {
                queue,
                task,
                progress: progress.into_iter().collect(),
            };
            self.ask(Order::MoveTaskReported(reported));
        }
        for blocked in std::mem::take(&mut self.blocked) {
            self.ask(Order::MoveTaskBlocked(blocked));
        }
    }

    /// Brings one partition a version that it has not confirmed.
    fn deliver(&mut self, place: usize, told: bool) {
        let pending = self.cluster.pending();
        let Some(at) = place_in(&pending, place) else {
            return;
        };
        let (queue, _, partition) = pending[at];
        let version = self.put(partition.0 as usize, queue);
        if told {
            let delivered = DescriptorDelivered {
                queue,
                version,
                partition,
            };
            self.ask(Order::DescriptorDelivered(delivered));
        }
    }

    /// Lets a draining partition go if it is empty.
    fn release_drained(&mut self, place: usize) {
        let draining = self.cluster.metadata.draining();
        let draining: Vec<_> = draining.map(|(it, at)| (it.id, it.version, at)).collect();
        let Some(at) = place_in(&draining, place) else {
            return;
        };
        let (queue, version, partition) = draining[at];
        let command = self.command(queue, version, Operation::AskEmpty);
        let empty = Reply::Emptiness { empty: true };
        if self.arrive(partition.0 as usize, &command) == empty {
            let emptied = PartitionEmptied {
                queue,
                version,
                partition,
            };
            self.ask(Order::PartitionEmptied(emptied));
        }
    }

    /// Nothing is lost any more: every descriptor arrives, and every task ends.
    pub fn heal(&mut self) {
        self.carried.clear();
        self.said.clear();
        for round in 0.. {
            // Whatever is in flight or delayed is visible then.
            self.now += 600 * SECOND;
            while !self.cluster.pending().is_empty() {
                self.deliver(0, true);
            }
            let active: Vec<(Descriptor, MoveTaskId)> = self
                .cluster
                .metadata
                .moving()
                .filter_map(|it| Some((it.descriptor.clone(), it.active_move()?.id)))
                .collect();
            if active.is_empty() {
                break;
            }
            assert!(round < 40, "tasks that never end: {active:?}");
            for (descriptor, task) in active {
                let places: Vec<PartitionId> = descriptor.visited().collect();
                for at in places {
                    let step = Operation::MoveBack { task, max: 100 };
                    let command = self.command(descriptor.id, descriptor.version, step);
                    self.arrive(at.0 as usize, &command);
                }
            }
            self.report();
        }
        self.check_counts();
    }

    /// What a task says that it moved is what was seen to move.
    fn check_counts(&self) {
        for queue in 0..NAMES.len() {
            let Some(record) = self.record(queue) else {
                continue;
            };
            for task in &record.moves {
                let key = (record.descriptor.id, task.id);
                let seen = self
                    .sites
                    .iter()
                    .filter_map(|site| site.ledger.moved.get(&key));
                assert_eq!(task.moved(), seen.sum::<u64>(), "{task:?}");
            }
        }
    }

    /// How many messages all tasks moved.
    pub fn moved_back(&self) -> u64 {
        let moved = self
            .sites
            .iter()
            .flat_map(|site| site.ledger.moved.values());
        moved.sum()
    }
}

fn redrive_to(target: usize) -> RedriveTarget {
    RedriveTarget {
        queue: NAMES[target].to_owned(),
        max_receive_count: MAX_RECEIVE_COUNT,
    }
}

fn place_in<T>(among: &[T], place: usize) -> Option<usize> {
    (!among.is_empty()).then(|| place % among.len())
}
