//! What the sources of a dead-letter queue cost: counted, not timed.

use super::{UPDATES_PER_ENTRY, steps};
use crate::command::Command;
use crate::command::cluster::change_settings::ChangeSettings;
use crate::command::cluster::found::Found;
use crate::command::cluster::raise_formats::RaiseFormats;
use crate::command::queue::create_queue::CreateQueue;
use crate::command::queue::delete_queue::DeleteQueue;
use crate::command::queue::set_attributes::SetAttributes;
use crate::entry::{Envelope, encode_entry};
use crate::machine::Metadata;
use crate::record::attributes::Attributes;
use crate::record::cluster::{ClusterRecord, ClusterSettings};
use crate::record::node::NodeRecord;
use crate::record::queue::RedriveTarget;
use crate::record::tenant_id::TenantId;
use hikyaku_queue::mix;
use hikyaku_queue::{FormatLevel, QueueId, RequestId};
use std::collections::BTreeMap;

/// The first queue that is created.
const DEAD: QueueId = QueueId(1);

/// Longer than the name of a deleted queue stays taken, in ms.
const LATER: u64 = 3_600_000;

struct Cluster {
    metadata: Metadata,
    requests: u128,
}

impl Cluster {
    fn with_sources(sources: u64) -> Self {
        let mut cluster = Self {
            metadata: Metadata::new(),
            requests: 0,
        };
        let record = ClusterRecord {
            cluster_id: 1,
            partitions: 32,
            replication: 1,
            handle_keys: vec![(1, [7; 64])],
            nodes: vec![NodeRecord::storage(1, "a:1")],
        };
        cluster.steps(0, vec![Command::Found(Found::everywhere(record))]);
        let sources = (0..sources).map(|number| create(&format!("source{number}"), "dead"));
        let queues = std::iter::once(create("dead", "")).chain(sources);
        cluster.steps(0, queues.collect());
        cluster
    }

    /// Applies one entry and counts its steps.
    fn steps(&mut self, now: u64, commands: Vec<Command>) -> u64 {
        let envelopes = commands.into_iter().map(|command| {
            self.requests += 1;
            Envelope {
                request_id: RequestId(self.requests),
                not_after: now,
                command,
            }
        });
        let entry = encode_entry(now, &envelopes.collect::<Vec<_>>());
        let index = self.metadata.applied + 1;
        steps::take();
        self.metadata.apply_entry(index, &entry).unwrap();
        steps::take()
    }
}

fn attributes(target: &str) -> Attributes {
    let target = (!target.is_empty()).then(|| RedriveTarget {
        queue: target.to_owned(),
        max_receive_count: 3,
    });
    Attributes {
        redrive_target: Some(target),
        ..Attributes::default()
    }
}

fn create(name: &str, target: &str) -> Command {
    Command::CreateQueue(CreateQueue {
        tenant: TenantId::DEFAULT,
        name: name.to_owned(),
        fifo: false,
        attributes: attributes(target),
        tags: BTreeMap::new(),
    })
}

#[test]
fn a_new_source_costs_as_much_as_the_first() {
    let cost = |sources| {
        let mut cluster = Cluster::with_sources(sources);
        let created = cluster.steps(1, vec![create("another", "dead")]);
        let set = SetAttributes {
            queue: DEAD,
            attributes: Attributes {
                delay_ms: Some(1_000),
                ..Attributes::default()
            },
        };
        let changed = cluster.steps(1, vec![Command::SetAttributes(set)]);
        (created, changed)
    };
    assert_eq!(cost(300), cost(30));
}

#[test]
fn a_dead_letter_queue_that_goes_and_comes_back_looks_at_each_source_once() {
    let cost = |sources| {
        let mut cluster = Cluster::with_sources(sources);
        let delete = Command::DeleteQueue(DeleteQueue { queue: DEAD });
        let deleted = cluster.steps(1, vec![delete]);
        let created = cluster.steps(LATER, vec![create("dead", "")]);
        let found = cluster.metadata.queue_by_name(TenantId::DEFAULT, "dead");
        let anew = found.unwrap().descriptor.id;
        let sources = cluster.metadata.records.queues.values();
        let redrives = sources.filter_map(|it| it.descriptor.redrive.as_ref());
        let mut targets = redrives.map(|it| it.target);
        assert!(targets.all(|it| it == anew));
        deleted + created
    };
    let (few, many) = (cost(30), cost(300));
    assert!(many <= 10 * few, "{few} steps for 30, {many} for 300");
}

/// Few names for many commands: this gives chains and circles of policies, reused names, and
/// partitions that queues leave.
fn anything(draws: &mut u64, metadata: &Metadata) -> Command {
    let mut below = |limit: u64| {
        *draws = mix(*draws);
        *draws % limit
    };
    let (name, target) = (below(12), below(3));
    let name = format!("queue{name}");
    let queue = metadata.queue_by_name(TenantId::DEFAULT, &name);
    let Some(queue) = queue.map(|it| it.descriptor.id) else {
        return create(&name, &format!("queue{target}"));
    };
    match below(7) {
        0 => Command::DeleteQueue(DeleteQueue { queue }),
        1 => Command::Housekeep,
        2 => Command::SetAttributes(SetAttributes {
            queue,
            attributes: Attributes {
                spread_width: Some(below(9) as u32),
                ..Attributes::default()
            },
        }),
        3 => {
            let policies = ["", r#"{"redrivePermission":"denyAll"}"#];
            let policy = policies[below(2) as usize].to_owned();
            Command::SetAttributes(SetAttributes {
                queue,
                attributes: Attributes {
                    redrive_allow_policy: Some(policy),
                    ..Attributes::default()
                },
            })
        }
        _ => Command::SetAttributes(SetAttributes {
            queue,
            attributes: attributes(&format!("queue{target}")),
        }),
    }
}

fn raise() -> Command {
    Command::RaiseFormats(RaiseFormats {
        formats: FormatLevel::LATEST,
        known_by: vec![1],
    })
}

#[test]
fn queues_follow_a_few_at_a_time_and_all_in_the_end() {
    let sources = 40;
    let mut cluster = Cluster::with_sources(sources);
    cluster.steps(0, vec![raise()]);
    let delete = Command::DeleteQueue(DeleteQueue { queue: DEAD });
    for (now, command) in [(1, delete), (LATER, create("dead", ""))] {
        let before = cluster.metadata.revision;
        cluster.steps(now, vec![command]);
        let mut entries = 1;
        while !cluster.metadata.outdated.is_empty() {
            assert!(cluster.metadata.housekeeping_due(now));
            cluster.steps(now, vec![Command::Housekeep]);
            entries += 1;
            let changed = cluster.metadata.revision - before;
            assert!(changed <= 1 + entries * UPDATES_PER_ENTRY as u64);
        }
        assert!(entries >= sources / UPDATES_PER_ENTRY as u64);
        let dead = cluster.metadata.queue_by_name(TenantId::DEFAULT, "dead");
        let dead = dead.map(|it| it.descriptor.id);
        for record in cluster.metadata.records.queues.values() {
            let redrive = record.descriptor.redrive.as_ref();
            let expected = dead.filter(|it| *it != record.descriptor.id);
            assert_eq!(redrive.map(|it| it.target), expected);
        }
    }
}

#[test]
fn a_checkpoint_between_two_steps_knows_who_has_to_follow() {
    let mut outdated = 0;
    for seed in 1..9 {
        let mut draws = seed;
        let mut cluster = Cluster::with_sources(0);
        let settings = ClusterSettings { cooldown_ms: 0 };
        let settings = Command::ChangeSettings(ChangeSettings(settings));
        cluster.steps(0, vec![raise(), settings]);
        for now in 1..150 {
            let command = anything(&mut draws, &cluster.metadata);
            // Checks itself after each entry.
            cluster.steps(now, vec![command]);
            let read = Metadata::decode(&cluster.metadata.encode()).unwrap();
            assert_eq!(read, cluster.metadata, "seed {seed}, entry {now}");
            outdated += cluster.metadata.outdated.len();
        }
    }
    assert!(outdated > 50, "{outdated}");
}
