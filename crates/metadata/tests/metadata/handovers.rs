//! When a FIFO queue changes its spread, and when a handover ends.

use hikyaku_metadata::{
    AdoptGenerations, AttributeError, AttributeName, Attributes, Command, Feature,
    FifoThroughputLimit, FormatLevel, HANDOVERS_MAX, HandoverReported, KeptWidth, RaiseFormats,
    Reply, Respread, SetAttributesError, decode_entry, encode_entry,
};
use hikyaku_queue::{
    DeduplicationScope, Descriptor, PartitionId, QueueId, QueueOptions, Remainder,
};

use crate::fixtures::{PARTITIONS, envelope};
use crate::harness::{Cluster, create};

const QUEUE: QueueId = QueueId(1);
const BEFORE: FormatLevel = FormatLevel(Feature::FifoHandover.level().0 - 1);

fn raise(cluster: &mut Cluster, formats: FormatLevel) {
    let known_by = cluster.metadata.members().collect();
    cluster.ask(1, RaiseFormats { formats, known_by }.into());
}

fn with_queue(level: FormatLevel, attributes: Attributes) -> Cluster {
    let mut cluster = Cluster::founded();
    raise(&mut cluster, level);
    cluster.ask(1, create("orders.fifo", attributes));
    cluster
}

fn scope(scope: DeduplicationScope) -> Attributes {
    Attributes {
        deduplication_scope: Some(scope),
        ..Attributes::default()
    }
}

fn spread(width: u32) -> Attributes {
    Attributes {
        spread_width: Some(width),
        ..scope(DeduplicationScope::MessageGroup)
    }
}

fn descriptor(cluster: &Cluster) -> &Descriptor {
    &cluster.record(QUEUE).descriptor
}

/// The width, and the number of handovers.
fn shape(cluster: &Cluster) -> (usize, usize) {
    (
        descriptor(cluster).spread.len(),
        descriptor(cluster).former_spreads().len(),
    )
}

fn report_nothing(cluster: &mut Cluster, generation: u64, former: u64) {
    let report = HandoverReported {
        queue: QUEUE,
        generation,
        remainders: [(former, Remainder::NOTHING)].into(),
    };
    cluster.ask(1, report.into());
}

#[test]
fn high_throughput_gives_the_width_of_a_new_queue() {
    let high_throughput = Attributes {
        fifo_throughput_limit: Some(FifoThroughputLimit::PerMessageGroupId),
        ..scope(DeduplicationScope::MessageGroup)
    };
    let (width, _) = shape(&with_queue(FormatLevel::LATEST, high_throughput.clone()));
    assert!(width > 1);
    let mut cluster = with_queue(FormatLevel::LATEST, Attributes::default());
    for _ in 0..2 {
        cluster.set(1, QUEUE, high_throughput.clone());
        assert_eq!(shape(&cluster), (width, 1));
    }
}

#[test]
fn nothing_changes_before_the_level_and_finalizing_narrows_a_queue_with_the_scope_queue() {
    let mut cluster = with_queue(BEFORE, scope(DeduplicationScope::MessageGroup));
    let before = shape(&cluster);
    let rejected =
        SetAttributesError::Attributes(AttributeError::StandardOnly(AttributeName::Spread));
    assert_eq!(
        cluster.set(1, QUEUE, spread(5)),
        Reply::AttributesSet(Err(rejected))
    );
    let by_load = Respread {
        queue: QUEUE,
        version: descriptor(&cluster).version,
        spread: descriptor(&cluster).spread[..1].to_vec(),
    };
    cluster.ask(1, by_load.into());
    cluster.set(1, QUEUE, scope(DeduplicationScope::Queue));
    assert_eq!(shape(&cluster), before);
    raise(&mut cluster, FormatLevel::LATEST);
    assert_eq!(shape(&cluster), (1, 1));
}

#[test]
fn a_change_of_scope_keeps_all_ids_from_its_level_on() {
    for (level, keeps_all_ids) in [
        (Feature::FifoHandover.level(), false),
        (Feature::ConvertedIds.level(), true),
    ] {
        let mut cluster = with_queue(level, Attributes::default());
        assert!(!descriptor(&cluster).keeps_all_ids());
        cluster.set(1, QUEUE, scope(DeduplicationScope::MessageGroup));
        assert_eq!(descriptor(&cluster).keeps_all_ids(), keeps_all_ids);
    }
}

#[test]
fn load_widens_only_a_queue_without_a_spread_of_its_own() {
    for (attributes, changes) in [(spread(0), 1), (spread(1), 0), (Attributes::default(), 0)] {
        let mut cluster = with_queue(FormatLevel::LATEST, attributes);
        let mut wider = descriptor(&cluster).spread.clone();
        wider.extend(
            (0..PARTITIONS)
                .map(PartitionId)
                .find(|other| !wider.contains(other)),
        );
        let by_load = Respread {
            queue: QUEUE,
            version: descriptor(&cluster).version,
            spread: wider,
        };
        cluster.ask(1, by_load.into());
        assert_eq!(descriptor(&cluster).generation_number(), changes);
    }
}

#[test]
fn handovers_end_oldest_first_and_only_by_current_reports() {
    let mut cluster = with_queue(FormatLevel::LATEST, spread(1));
    cluster.set(1, QUEUE, spread(3));
    cluster.set(1, QUEUE, spread(2));
    report_nothing(&mut cluster, 1, 0);
    report_nothing(&mut cluster, 2, 1);
    assert_eq!(shape(&cluster), (2, 2));
    assert_eq!(cluster.metadata.handing_over().count(), 1);
    report_nothing(&mut cluster, 2, 0);
    assert_eq!(shape(&cluster), (2, 0));
    assert_eq!(cluster.metadata.handing_over().count(), 0);
}

#[test]
fn a_spread_waits_behind_too_many_handovers_but_the_scope_queue_does_not() {
    let mut cluster = with_queue(FormatLevel::LATEST, spread(3));
    for change in 0..HANDOVERS_MAX as u32 {
        cluster.set(1, QUEUE, spread(2 + change % 2));
    }
    cluster.set(1, QUEUE, spread(4));
    assert_eq!(shape(&cluster), (2, HANDOVERS_MAX));
    assert_eq!(
        cluster.record(QUEUE).kept_width(),
        Some(KeptWidth::Handovers)
    );
    report_nothing(&mut cluster, HANDOVERS_MAX as u64, 0);
    assert_eq!(shape(&cluster), (4, HANDOVERS_MAX));
    cluster.set(1, QUEUE, scope(DeduplicationScope::Queue));
    assert_eq!(shape(&cluster), (1, HANDOVERS_MAX + 1));
}

#[test]
fn a_switch_to_high_throughput_waits_for_the_end_of_a_limit() {
    let mut cluster = with_queue(FormatLevel::LATEST, Attributes::default());
    let rate = |value: &str| {
        let mut attributes = scope(DeduplicationScope::MessageGroup);
        attributes
            .tagged
            .set(QueueOptions::RATE, Some(value.into()));
        attributes
    };
    cluster.set(1, QUEUE, rate("5/1"));
    assert_eq!(shape(&cluster), (1, 0));
    cluster.set(1, QUEUE, rate(""));
    assert!(shape(&cluster).0 > 1);
    assert!(!descriptor(&cluster).is_widening_due());
}

#[test]
fn the_scope_queue_removes_the_spread_even_if_the_request_repeats_it() {
    let mut cluster = with_queue(FormatLevel::LATEST, spread(3));
    let repeated = Attributes {
        spread_width: Some(3),
        ..scope(DeduplicationScope::Queue)
    };
    cluster.set(1, QUEUE, repeated);
    assert_eq!(shape(&cluster), (1, 1));
    assert_eq!(cluster.record(QUEUE).settings.spread_width, 0);
}

#[test]
fn rolled_back_metadata_takes_the_generations_of_a_partition() {
    for attributes in [Attributes::default(), spread(2)] {
        let mut lost = with_queue(FormatLevel::LATEST, attributes.clone());
        let mut restored = with_queue(FormatLevel::LATEST, attributes);
        lost.set(1, QUEUE, spread(4));
        lost.set(1, QUEUE, spread(3));
        let held = descriptor(&lost);
        for _ in 0..2 {
            let plan = restored.metadata.plan_catch_up(held);
            restored.ask_all(2, plan);
        }
        assert!(!restored.metadata.is_behind(held));
        let version = held.version;
        let mut adopted = Descriptor {
            version,
            ..descriptor(&restored).clone()
        };
        // A partition that only the lost descriptor had becomes a guest.
        adopted.draining.append(&mut adopted.guests);
        let mut expected = held.clone();
        // A guest may get messages of any group.
        expected.allow_split_groups();
        adopted.allow_split_groups();
        assert_eq!(adopted, expected);
    }
}

#[test]
fn the_encodings_are_pinned() {
    let report = HandoverReported {
        queue: QueueId(5),
        generation: 6,
        remainders: [(7, Remainder::UNKNOWN)].into(),
    };
    let stored_report = [
        &[81][..],
        &5_u64.to_le_bytes(),
        &6_u64.to_le_bytes(),
        &[1, 0, 0, 0],
        &7_u64.to_le_bytes(),
        &[4, 0, 0, 0, 1, 1, 0, 1],
    ];
    let held = Descriptor::of_a_gone_queue(QueueId(5));
    let stored_adoption = [
        &[82][..],
        &(held.encode().len() as u32).to_le_bytes(),
        &held.encode(),
    ]
    .concat();
    let commands: [(Command, Vec<u8>); 2] = [
        (report.into(), stored_report.concat()),
        (AdoptGenerations { held }.into(), stored_adoption),
    ];
    for (command, stored) in commands {
        let envelopes = [envelope(1, 2, command)];
        let bytes = encode_entry(3, &envelopes);
        assert!(bytes.ends_with(&stored), "{bytes:?}");
        assert_eq!(decode_entry(&bytes).unwrap(), (3, envelopes.to_vec()));
    }
}
