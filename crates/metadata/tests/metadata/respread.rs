//! `Respread`: the metadata leader's choice of partitions.

use std::collections::BTreeMap;

use hikyaku_metadata::{
    AcceptTransfers, Attributes, Command, CreateSource, CreateTopic, Envelope, Feature,
    FormatLevel, PartitionEmptied, RaiseFormats, RedriveTarget, Reply, Respread, SourceKind,
    decode_entry, encode_entry,
};
use hikyaku_queue::{Descriptor, PartitionId, QueueId, QueueOptions};

use crate::fixtures::{PARTITIONS, envelope, tenant};
use crate::harness::{Cluster, create};

fn at_level(formats: FormatLevel) -> Cluster {
    let mut cluster = Cluster::founded();
    let known_by = cluster.metadata.members().collect();
    cluster.ask(1, RaiseFormats { formats, known_by }.into());
    cluster
}

fn created(cluster: &mut Cluster, command: Command) -> QueueId {
    match cluster.ask(1, command) {
        Reply::QueueCreated(Ok(created)) => created.queue,
        Reply::TopicCreated(Ok(queue)) | Reply::SourceCreated(Ok(queue)) => queue,
        reply => panic!("{reply:?}"),
    }
}

/// The partition so many numbers after the queue's first one.
fn after_home(cluster: &Cluster, queue: QueueId, distance: u32) -> PartitionId {
    PartitionId((cluster.record(queue).descriptor.spread[0].0 + distance) % PARTITIONS)
}

fn respread(cluster: &mut Cluster, queue: QueueId, spread: &[PartitionId]) -> Descriptor {
    let command = Respread {
        queue,
        version: cluster.record(queue).descriptor.version,
        spread: spread.to_vec(),
    };
    cluster.ask(1, command.into());
    cluster.record(queue).descriptor.clone()
}

#[test]
fn a_moved_queue_drains_its_former_partition_and_later_its_guests() {
    let mut cluster = at_level(FormatLevel::LATEST);
    let queue = cluster.create(1, "orders");
    let [former, next] = [0, 1].map(|distance| after_home(&cluster, queue, distance));
    let moved = respread(&mut cluster, queue, &[next]);
    assert_eq!((moved.spread, moved.draining), (vec![next], vec![former]));

    // A delivery that was addressed before the move.
    let partition = former;
    cluster.ask(1, AcceptTransfers { queue, partition }.into());
    assert_eq!(cluster.record(queue).descriptor.guests, [former]);
    assert!(cluster.metadata.releases_guests(cluster.record(queue)));
    let released = respread(&mut cluster, queue, &[next]);
    assert_eq!((released.guests, released.draining), (vec![], vec![former]));

    let version = released.version;
    cluster.ask(
        1,
        PartitionEmptied {
            queue,
            version,
            partition,
        }
        .into(),
    );
    assert!(cluster.record(queue).descriptor.visited().eq([next]));
}

#[test]
fn a_dead_letter_queue_stays_in_the_partitions_of_its_sources() {
    let mut cluster = at_level(FormatLevel::LATEST);
    let dead = cluster.create(1, "dead");
    let target = RedriveTarget {
        queue: "dead".to_owned(),
        max_receive_count: 3,
    };
    let attributes = Attributes {
        redrive_policy: Some("{}".to_owned()),
        redrive_target: Some(Some(target)),
        ..Attributes::default()
    };
    let source = created(&mut cluster, create("source", attributes));
    let [home, second, third] = [0, 1, 2].map(|distance| after_home(&cluster, dead, distance));
    respread(&mut cluster, source, &[second]);
    let moved = respread(&mut cluster, dead, &[third]);
    assert!(moved.accepts_transfers(home) && moved.accepts_transfers(second));
    assert!(!cluster.metadata.releases_guests(cluster.record(dead)));
}

#[test]
fn a_topic_stays_a_guest_where_it_has_outboxes_and_statistics() {
    let mut cluster = at_level(FormatLevel::LATEST);
    let Command::CreateQueue(topic) = create("news", Attributes::default()) else {
        unreachable!("that is what it creates");
    };
    let queue_limit = None;
    let topic = created(&mut cluster, CreateTopic { topic, queue_limit }.into());
    let [former, next] = [0, 1].map(|distance| after_home(&cluster, topic, distance));
    let moved = respread(&mut cluster, topic, &[next]);
    assert_eq!(
        (moved.spread, moved.guests, moved.draining),
        (vec![next], vec![former], vec![])
    );
    let back = respread(&mut cluster, topic, &[former]);
    assert_eq!((back.spread, back.guests), (vec![former], vec![next]));
}

#[test]
fn a_bus_keeps_its_first_partition_and_a_queue_with_a_history_keeps_all() {
    let mut cluster = at_level(FormatLevel::LATEST);
    let bus = CreateSource {
        kind: SourceKind::Bus,
        tenant: tenant(0),
        name: "events".to_owned(),
        definition: "{}".to_owned(),
        tags: BTreeMap::new(),
    };
    let bus = created(&mut cluster, bus.into());
    let mut attributes = Attributes::default();
    attributes
        .tagged
        .set(QueueOptions::HISTORY, Some(b"60".to_vec()));
    let recording = created(&mut cluster, create("recording", attributes));
    for (queue, narrows) in [(bus, true), (recording, false)] {
        let [home, other] = [0, 1].map(|distance| after_home(&cluster, queue, distance));
        assert_eq!(respread(&mut cluster, queue, &[other]).spread, [home]);
        assert_eq!(respread(&mut cluster, queue, &[other, home]).spread, [home]);
        assert_eq!(
            respread(&mut cluster, queue, &[home, other]).spread,
            [home, other]
        );
        assert_eq!(
            respread(&mut cluster, queue, &[home]).spread == [home],
            narrows
        );
    }
}

#[test]
fn it_changes_nothing_that_it_may_not() {
    let mut cluster = at_level(FormatLevel::LATEST);
    let fixed = Attributes {
        spread_width: Some(1),
        ..Attributes::default()
    };
    for command in [
        create("fixed", fixed),
        create("ordered.fifo", Attributes::default()),
    ] {
        let queue = created(&mut cluster, command);
        let other = after_home(&cluster, queue, 1);
        assert_eq!(respread(&mut cluster, queue, &[other]).version, 1);
    }
    let queue = cluster.create(1, "orders");
    let other = after_home(&cluster, queue, 1);
    for invalid in [&[][..], &[other, other], &[PartitionId(PARTITIONS)]] {
        assert_eq!(respread(&mut cluster, queue, invalid).version, 1);
    }
    let stale = Respread {
        queue,
        version: 0,
        spread: vec![other],
    };
    cluster.ask(1, stale.into());
    assert_eq!(cluster.record(queue).descriptor.version, 1);

    let mut earlier = at_level(FormatLevel(Feature::LoadPlacement.level().0 - 1));
    let queue = earlier.create(1, "orders");
    let other = after_home(&earlier, queue, 1);
    assert_eq!(respread(&mut earlier, queue, &[other]).version, 1);
}

#[test]
fn its_encoding_is_pinned() {
    let command = Respread {
        queue: QueueId(5),
        version: 6,
        spread: vec![PartitionId(7), PartitionId(8)],
    };
    let envelopes: [Envelope; 1] = [envelope(1, 2, command.into())];
    let bytes = encode_entry(3, &envelopes);
    let stored = [
        &[80][..],
        &5_u64.to_le_bytes(),
        &6_u64.to_le_bytes(),
        &[2, 0, 0, 0, 7, 0, 0, 0, 8, 0, 0, 0],
    ];
    assert!(bytes.ends_with(&stored.concat()), "{bytes:?}");
    assert_eq!(decode_entry(&bytes).unwrap(), (3, envelopes.to_vec()));
}
