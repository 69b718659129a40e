//! The format level of a partition, extension blocks, and the manual's table of features.

use hikyaku_queue::{
    DecodeError, Descriptor, ExtensionTag, Extensions, Feature, FormatLevel, Partition,
    PartitionId, QueueId, QueueState, encode_dated_head, encode_head, encode_head_with_level,
};
use proptest::collection::vec;
use proptest::prelude::*;
use std::collections::BTreeMap;

const FIVE: FormatLevel = FormatLevel(5);
const NEXT: u32 = FormatLevel::LATEST.0 + 1;

fn tag(number: u8) -> ExtensionTag {
    ExtensionTag::new(Feature::Extensions, number)
}

#[test]
fn the_manual_lists_exactly_the_features() {
    let page = include_str!("../../../../docs/formats.md");
    let header = "| level | version | feature | effect |\n|---|---|---|---|\n";
    let rows = Feature::ALL.iter().map(|feature| {
        let (level, summary) = (feature.level(), feature.summary());
        let version = level.first_version().unwrap();
        format!("| {level} | {version} | `{feature:?}` | {summary} |\n")
    });
    let table = format!("{header}{}\n", rows.collect::<String>());
    assert!(page.contains(&table), "expected this table:\n{table}");
    assert!(Feature::ALL.is_sorted_by_key(|feature| feature.level()));
}

#[test]
fn the_version_rises_with_the_level() {
    fn numbers(version: &str) -> Vec<u32> {
        version.split('.').map(|it| it.parse().unwrap()).collect()
    }
    let introduced = |level| numbers(FormatLevel(level).first_version().unwrap());
    let latest = FormatLevel::LATEST.0;
    assert!(introduced(latest - 1) < introduced(latest));
    // The checks of the sources compare the chart's version with the workspace's.
    let chart = concat!(env!("CARGO_MANIFEST_DIR"), "/../../helm/hikyaku/Chart.yaml");
    let chart = std::fs::read_to_string(chart).unwrap();
    let version = chart
        .lines()
        .find_map(|line| line.strip_prefix("appVersion: "));
    assert!(introduced(latest) <= numbers(version.unwrap()));
}

#[test]
fn the_level_follows_the_log_and_survives_a_checkpoint() {
    let mut partition = Partition::new(PartitionId(3));
    // Each head, with the level and the checkpoint version after it.
    let steps = [
        (encode_head(5, &[]), 1, 1),
        (encode_dated_head(6, 0, &[]), 2, 6),
        (encode_head_with_level(7, 0, FIVE, &[]), 5, 7),
        (encode_dated_head(8, 1, &[]), 5, 7),
        (encode_head(9, &[]), 5, 7),
    ];
    for (index, (head, level, version)) in (1..).zip(steps) {
        partition.apply_entry(index, &head).unwrap();
        let checkpoint = partition.encode();
        partition = Partition::decode(&checkpoint).unwrap();
        assert_eq!(
            (partition.format_level().0, checkpoint[0]),
            (level, version)
        );
    }
}

#[test]
fn a_newer_level_is_rejected_by_number_and_changes_nothing() {
    let mut partition = Partition::new(PartitionId(3));
    let mut head = encode_head_with_level(9, -2, FIVE, &[]);
    assert_eq!(head, [3, 9, 3, 5, 0]);
    partition.apply_entry(1, &head).unwrap();
    let mut checkpoint = partition.encode();
    assert_eq!(checkpoint[..3], [7, 5, 3]);

    let newer = DecodeError::NewerLevel(NEXT);
    head[3] = NEXT as u8;
    assert_eq!(partition.apply_entry(2, &head).unwrap_err(), newer);
    assert_eq!(partition.encode(), checkpoint);
    checkpoint[1] = NEXT as u8;
    assert_eq!(Partition::decode(&checkpoint).unwrap_err(), newer);
    assert_eq!(Extensions::decode(&[1, 1, NEXT as u8, 0, 0]), Err(newer));
}

#[test]
fn a_descriptor_is_downgraded_to_the_layout_that_a_router_reads() {
    let mut descriptor = Descriptor::of_a_gone_queue(QueueId(7));
    let plain = descriptor.encode();
    descriptor.paused.queue = true;
    let paused = descriptor.encode();
    descriptor.extensions.set(tag(2), Some(vec![42]));
    assert_eq!(descriptor.extensions.required_level(), FIVE);
    let extended = [&[6], &paused[1..], &[6, 1, 1, 5, 2, 1, 42]].concat();
    for (level, bytes) in [(5, extended), (4, paused), (0, plain)] {
        descriptor.downgrade(FormatLevel(level));
        assert_eq!(descriptor.encode(), bytes);
        assert_eq!(Descriptor::decode(&bytes).as_ref(), Ok(&descriptor));
    }
}

#[test]
fn repeated_and_unordered_tags_are_rejected() {
    for second in [1, 0] {
        let decoded = Extensions::decode(&[1, 2, 5, 1, 0, 5, second, 0]);
        assert_eq!(decoded, Err(DecodeError::Impossible("order of extensions")));
    }
}

proptest! {
    #[test]
    fn a_block_round_trips_like_a_map(changes in vec((0..6_u8, any::<Option<Vec<u8>>>()), 0..12)) {
        let mut block = Extensions::default();
        for (number, value) in changes.clone() {
            block.set(tag(number), value);
        }
        let decoded = Extensions::decode(&block.encode()).unwrap();
        for (number, value) in BTreeMap::from_iter(changes) {
            prop_assert_eq!(decoded.get(tag(number)), value.as_deref());
        }
        prop_assert_eq!(decoded, block);
    }

    #[test]
    fn a_corrupted_block_is_rejected_or_round_trips(flips in vec((0..11_usize, any::<u8>()), 1..3)) {
        let mut bytes = [1, 2, 5, 1, 1, 42, 5, 9, 2, 43, 44];
        for (position, byte) in flips {
            bytes[position] = byte;
        }
        if let Ok(block) = Extensions::decode(&bytes) {
            prop_assert_eq!(Extensions::decode(&block.encode()), Ok(block));
        }
    }
}

#[test]
fn only_a_deleted_queue_may_have_an_empty_spread() {
    let mut descriptor = Descriptor::of_a_gone_queue(QueueId(7));
    let decoded = Descriptor::decode(&descriptor.encode());
    assert_eq!(decoded.as_ref(), Ok(&descriptor));
    descriptor.state = QueueState::Active;
    assert_eq!(
        Descriptor::decode(&descriptor.encode()),
        Err(DecodeError::Impossible("an active queue with no spread"))
    );
}
