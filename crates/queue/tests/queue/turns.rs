//! The limits of a queue on three partitions, judged by one ledger while rival handovers overlap, stall and meet new descriptors.

use std::collections::VecDeque;

use hikyaku_queue::{
    Command, Delivery, Descriptor, ExtensionTag, FormatLevel, LimitUsage, Operation, Partition,
    PartitionId, QueueKind, QueueOptions, Reply, RequestId, SendMessage, TurnCommand, TurnStatus,
    VisibilityChange, encode_head_with_level,
};
use proptest::collection::vec;
use proptest::prelude::*;

use crate::support::{FIFO, HOUR, MINUTE, QUEUE, SECOND, descriptor, grouped};

const PARTITIONS: usize = 3;
/// Of the queue and of each group. A rate is so many per ten seconds, which is also its burst.
const LIMITS: [usize; 2] = [3, 1];

struct Cluster {
    partitions: Vec<Partition>,
    descriptor: Descriptor,
    now: u64,
    commands: u128,
    /// The group of each message, by its partition and entry.
    groups: Vec<((usize, u64), String)>,
    /// Every delivery, with its group, its time, and until when its consumer holds it.
    ledger: Vec<(Delivery, String, u64, u64)>,
}

/// A handover that proceeds one command at a time.
struct Handover {
    version: u64,
    to: usize,
    fence: u64,
    buckets_from: u64,
    number: u64,
    usage: LimitUsage,
    /// Where it has yet to revoke, and after which group.
    left: VecDeque<(usize, Option<std::sync::Arc<str>>)>,
}

impl Cluster {
    fn new(kind: QueueKind, limits: &[(ExtensionTag, &str)]) -> Self {
        let mut descriptor = Descriptor {
            spread: vec![PartitionId(0)],
            guests: vec![PartitionId(1), PartitionId(2)],
            ..descriptor(QUEUE, kind)
        };
        for (tag, value) in limits {
            descriptor.extensions.set(*tag, Some(Vec::from(*value)));
        }
        descriptor.set_exact_limits(true);
        let partitions = (0..)
            .map(PartitionId)
            .map(Partition::new)
            .take(PARTITIONS)
            .collect();
        Self {
            partitions,
            descriptor,
            now: MINUTE,
            commands: 0,
            groups: vec![],
            ledger: vec![],
        }
    }

    /// Applies a command as a leader does, which fetches a descriptor that is needed.
    fn apply(&mut self, at: usize, descriptor_version: u64, operation: Operation) -> Reply {
        self.commands += 1;
        let command = Command {
            request_id: RequestId(self.commands),
            not_after: u64::MAX,
            queue: QUEUE,
            descriptor_version,
            operation,
        };
        let partition = &mut self.partitions[at];
        // Each partition has a log time of its own.
        let head = encode_head_with_level(
            self.now + at as u64 * HOUR,
            0,
            FormatLevel::LATEST,
            std::slice::from_ref(&command),
        );
        match partition
            .apply_entry(partition.applied().index + 1, &head)
            .unwrap()
            .remove(0)
            .reply
        {
            Reply::DescriptorNeeded { .. } => {
                self.apply(at, 0, Operation::PutDescriptor(self.descriptor.clone()));
                self.apply(at, descriptor_version, command.operation)
            }
            reply => reply,
        }
    }

    fn add(&mut self, at: usize, groups: impl Iterator<Item = String>) {
        let messages: Vec<(u64, SendMessage)> = (self.commands as u64 * 10_000 + 1..)
            .zip(groups.map(|group| grouped(&group, "m")))
            .collect();
        let group = messages[0].1.message_group.clone().unwrap();
        let deliver = hikyaku_queue::Deliver {
            source: PartitionId(9),
            messages,
            capacity: None,
            after: None,
            split: None,
            pasts: Default::default(),
        };
        self.apply(at, self.descriptor.version, Operation::Deliver(deliver));
        self.groups
            .push(((at, self.partitions[at].applied().index), group));
    }

    /// The request comes from a router with any older descriptor.
    fn receive(&mut self, at: usize, max: u16) -> Vec<Delivery> {
        match self.apply(
            at,
            1,
            Operation::Receive {
                max,
                visibility_timeout_ms: Some(90 * SECOND),
                attempt_id: None,
                limit: None,
            },
        ) {
            Reply::Received(deliveries) => deliveries,
            other => panic!("{other:?}"),
        }
    }

    fn status(&mut self, at: usize) -> Option<TurnStatus> {
        match self.apply(
            at,
            self.descriptor.version,
            Operation::Turn(TurnCommand::Read),
        ) {
            Reply::Turn(status) => Some(status),
            _ => None,
        }
    }

    fn begin_handover(&mut self, to: usize) -> Option<Handover> {
        let visited: Vec<usize> = self
            .descriptor
            .visited()
            .map(|partition| partition.0 as usize)
            .collect();
        let numbers = visited.iter().map(|at| Some(self.status(*at)?.number));
        let buckets_from = numbers.collect::<Option<Vec<_>>>()?.into_iter().max()?;
        let TurnStatus { fence, number, .. } = self.status(to).filter(|_| visited.contains(&to))?;
        let left = visited
            .into_iter()
            .filter(|at| *at != to)
            .map(|at| (at, None))
            .collect();
        Some(Handover {
            version: self.descriptor.version,
            to,
            fence,
            buckets_from,
            number,
            usage: LimitUsage::default(),
            left,
        })
    }

    /// Takes the next step; `None` after the last.
    fn continue_handover(&mut self, mut handover: Handover) -> Option<Handover> {
        let Some((at, after)) = handover.left.pop_front() else {
            let grant = TurnCommand::Grant {
                fence: handover.fence,
                is_first: true,
                number: Some(handover.number + 1),
                usage: handover.usage,
            };
            self.apply(handover.to, handover.version, Operation::Turn(grant));
            return None;
        };
        let revoke = TurnCommand::Revoke {
            buckets_from: handover.buckets_from,
            after,
        };
        let Reply::Revoked {
            number,
            usage,
            next,
        } = self.apply(at, handover.version, Operation::Turn(revoke))
        else {
            return None;
        };
        handover.number = handover.number.max(number);
        handover.usage.add(usage);
        handover.left.extend(next.map(|last| (at, Some(last))));
        Some(handover)
    }

    fn hand_over(&mut self, to: usize) {
        let mut handover = self.begin_handover(to);
        while let Some(unfinished) = handover {
            handover = self.continue_handover(unfinished);
        }
    }

    /// Narrows the queue to its first partition as far as the others are empty, or widens it again.
    fn change_partitions(&mut self, is_narrowed: bool) {
        self.descriptor.version += 1;
        let guests = (1..PARTITIONS).filter(|at| {
            !is_narrowed
                || self.apply(*at, 1, Operation::AskEmpty) != Reply::Emptiness { empty: true }
        });
        self.descriptor.guests = guests.map(|at| PartitionId(at as u32)).collect();
    }

    fn check(&self, limits: &[(ExtensionTag, &str)]) {
        let (_, group, ..) = self.ledger.last().unwrap();
        for (tag, _) in limits {
            let is_per_group = [
                QueueOptions::MAX_IN_FLIGHT_PER_GROUP,
                QueueOptions::RATE_PER_GROUP,
            ]
            .contains(tag);
            let limit = LIMITS[usize::from(is_per_group)];
            let covered = self
                .ledger
                .iter()
                .rev()
                .filter(|(_, other, ..)| !is_per_group || other == group);
            if [QueueOptions::RATE, QueueOptions::RATE_PER_GROUP].contains(tag) {
                for (count, (.., at, _)) in (1..).zip(covered) {
                    assert!(
                        count <= limit + (self.now - at) as usize * limit / 10_000,
                        "{count} deliveries since {at}"
                    );
                }
            } else {
                assert!(
                    covered.filter(|(.., until)| *until > self.now).count() <= limit,
                    "too many holders"
                );
            }
        }
    }
}

const ALL_LIMITS: [(ExtensionTag, &str); 4] = [
    (QueueOptions::MAX_IN_FLIGHT, "3"),
    (QueueOptions::RATE, "3/10:3"),
    (QueueOptions::RATE_PER_GROUP, "1/10"),
    (QueueOptions::MAX_IN_FLIGHT_PER_GROUP, "1"),
];

fn play(is_fifo: bool, limits: &[(ExtensionTag, &str)], steps: &[(u8, usize, usize)]) {
    let mut cluster = Cluster::new(if is_fifo { FIFO } else { QueueKind::Standard }, limits);
    cluster.descriptor.retention_ms = MINUTE;
    let mut rivals: [Option<Handover>; 2] = [None, None];
    for &(step, at, choice) in steps {
        let held = (0..cluster.ledger.len())
            .rev()
            .filter(|entry| cluster.ledger[*entry].3 > cluster.now)
            .nth(choice % 2);
        match (step, held) {
            (0..6, _) => cluster.add(at, std::iter::repeat_n(format!("g{}", choice % 4), 2)),
            (6..14, _) => {
                for at in 0..PARTITIONS {
                    for delivery in cluster.receive(at, 1 + choice as u16 % 3) {
                        let (_, group) = cluster
                            .groups
                            .iter()
                            .find(|(place, _)| *place == (at, delivery.name.index))
                            .unwrap();
                        cluster.ledger.push((
                            delivery,
                            group.clone(),
                            cluster.now,
                            cluster.now + 90 * SECOND,
                        ));
                        cluster.check(limits);
                    }
                }
            }
            (14..26, _) => {
                let rival = &mut rivals[choice % 2];
                *rival = match rival.take() {
                    Some(handover) => cluster.continue_handover(handover),
                    None => cluster.begin_handover(at),
                };
            }
            (26..29, _) => cluster.hand_over(at),
            (29..33, Some(entry)) => {
                let handle = cluster.ledger[entry].0.receipt;
                let (operation, until) = match step {
                    29 => (
                        Operation::ChangeVisibility {
                            changes: vec![VisibilityChange {
                                handle,
                                timeout_ms: 2 * MINUTE,
                            }],
                        },
                        cluster.now + 2 * MINUTE,
                    ),
                    _ => (
                        Operation::Delete {
                            handles: vec![handle],
                        },
                        cluster.now,
                    ),
                };
                let reply = cluster.apply(handle.partition.0 as usize, 1, operation);
                if step != 29 || reply == Reply::VisibilityChanged(vec![Ok(())]) {
                    cluster.ledger[entry].3 = until;
                }
            }
            (33, _) => cluster.change_partitions(choice % 2 == 0),
            (34, _) if choice < 4 => {
                (cluster.descriptor.version, cluster.descriptor.purge_epoch) = (
                    cluster.descriptor.version + 1,
                    cluster.descriptor.purge_epoch + 1,
                )
            }
            (35, _) => {
                cluster.partitions[at] =
                    Partition::decode(&cluster.partitions[at].encode()).unwrap()
            }
            _ => cluster.now += [300, 4 * SECOND, 35 * SECOND][choice % 3],
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 300, ..ProptestConfig::default() })]
    #[test]
    fn no_limit_is_exceeded_across_partitions(is_fifo: bool, limits in prop::sample::subsequence(&ALL_LIMITS[..], 1..3), steps in vec((0..39_u8, 0..PARTITIONS, 0..12_usize), 50..200)) {
        let limits: Vec<_> = limits.into_iter().filter(|(tag, _)| !is_fifo || *tag != QueueOptions::MAX_IN_FLIGHT_PER_GROUP).collect();
        play(is_fifo, &limits, &steps);
    }
}

#[test]
fn a_handover_carries_the_usage_of_more_groups_than_fit_on_a_page() {
    for limit in [
        (QueueOptions::MAX_IN_FLIGHT_PER_GROUP, "1"),
        (QueueOptions::RATE_PER_GROUP, "1/3600"),
    ] {
        let mut cluster = Cluster::new(
            QueueKind::Standard,
            &[limit, (QueueOptions::MAXIMUM_BATCH_SIZE, "1000")],
        );
        cluster.add(0, (0..1_200).map(|group| group.to_string()));
        cluster.add(1, (0..1_201).map(|group| group.to_string()));
        let deliveries = [0, 1].map(|at| {
            cluster.hand_over(at);
            cluster.receive(at, 1_000).len() + cluster.receive(at, 1_000).len()
        });
        assert_eq!(deliveries, [1_200, 1]);
    }
}

#[test]
fn a_group_alternates_between_the_partitions_that_have_its_messages() {
    let mut cluster = Cluster::new(
        QueueKind::Standard,
        &[(QueueOptions::MAX_IN_FLIGHT_PER_GROUP, "1")],
    );
    for at in [0, 1] {
        cluster.add(at, std::iter::repeat_n("g".to_owned(), 5));
    }
    let mut served = Vec::new();
    for _ in 0..4 {
        // The first partition always gets the first chance.
        let (at, delivery) = [0, 1]
            .into_iter()
            .find_map(|at| {
                cluster.hand_over(at);
                Some((at, cluster.receive(at, 1).pop()?))
            })
            .unwrap();
        cluster.hand_over(1 - at);
        cluster.apply(
            at,
            1,
            Operation::Delete {
                handles: vec![delivery.receipt],
            },
        );
        served.push(at);
    }
    assert_eq!(served, [0, 1, 0, 1]);
}
