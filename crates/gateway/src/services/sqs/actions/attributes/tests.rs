//! Attributes are the same in the protocol and the metadata, and after a conversion in both directions.

use hikyaku_metadata::{
    ClusterRecord, Command, CreateQueue, Envelope, FormatLevel, Found, Metadata, NodeRecord,
    RaiseFormats, Reply, SetAttributes, TenantId, encode_entry,
};
use hikyaku_queue::{QueueId, RequestId};
use hikyaku_sqs::message::QueueFacts;
use hikyaku_sqs::queue_attributes::QueueAttributes;
use hikyaku_sqs::queue_attributes::changes::AttributeChanges;
use hikyaku_sqs::queue_attributes::definition::ValueType;
use hikyaku_sqs::queue_attributes::table::QueueAttributeName as Name;
use hikyaku_sqs::queue_name::QueueName;
use proptest::prelude::*;

use super::{facts_of, of_record, to_metadata, to_update};

const VALUES: [(&str, &[&str]); 11] = [
    ("VisibilityTimeout", &["0", "43200"]),
    ("DelaySeconds", &["0", "900"]),
    ("MaximumMessageSize", &["1024", "1048576"]),
    ("MessageRetentionPeriod", &["60", "1209600"]),
    ("ReceiveMessageWaitTimeSeconds", &["0", "20"]),
    (
        "Policy",
        &[
            "",
            r#"{"Statement":{"Effect":"Deny","Principal":"*","Action":"sqs:*"}}"#,
        ],
    ),
    (
        "RedrivePolicy",
        &[
            "",
            r#"{ "maxReceiveCount":3,"deadLetterTargetArn":"arn:aws:sqs:r:000000000000:dead"}"#,
        ],
    ),
    (
        "RedriveAllowPolicy",
        &["", r#"{"redrivePermission":"denyAll"}"#],
    ),
    ("KmsMasterKeyId", &["", "alias/key"]),
    ("KmsDataKeyReusePeriodSeconds", &["60", "300"]),
    ("SqsManagedSseEnabled", &["true", "false"]),
];

const FIFO_VALUES: [(&str, &[&str]); 4] = [
    ("FifoQueue", &["true"]),
    ("ContentBasedDeduplication", &["true", "false"]),
    ("DeduplicationScope", &["queue", "messageGroup"]),
    ("FifoThroughputLimit", &["perQueue", "perMessageGroupId"]),
];

const STANDARD_VALUES: [(&str, &[&str]); 1] = [("Hikyaku.Spread", &["", "1", "32"])];

/// Some attributes with values of the protocol, and some that only this kind of queue has.
fn asked(fifo: bool, creates: bool) -> impl Strategy<Value = AttributeChanges> {
    let of_kind: &[_] = if fifo { &FIFO_VALUES } else { &STANDARD_VALUES };
    let table = VALUES.iter().chain(of_kind);
    let choices: Vec<_> = table
        .map(|(name, values)| {
            proptest::option::of(proptest::sample::select(*values))
                .prop_map(|value| value.map(|value| (*name, value)))
        })
        .collect();
    let kind = (fifo && creates).then_some(("FifoQueue", "true"));
    choices.prop_map(move |pairs| {
        AttributeChanges::parse(pairs.into_iter().flatten().chain(kind)).unwrap()
    })
}

fn asked_twice() -> impl Strategy<Value = (bool, AttributeChanges, AttributeChanges)> {
    any::<bool>().prop_flat_map(|fifo| (Just(fifo), asked(fifo, true), asked(fifo, false)))
}

fn ask(metadata: &mut Metadata, index: u64, command: Command) -> Reply {
    let envelope = Envelope {
        request_id: RequestId(index.into()),
        not_after: 1_000,
        command,
    };
    let entry = encode_entry(1, &[envelope]);
    let mut outcomes = metadata.apply_entry(index, &entry).unwrap();
    outcomes.remove(0).reply
}

fn founded() -> Metadata {
    let mut metadata = Metadata::new();
    let cluster = ClusterRecord {
        cluster_id: 1,
        partitions: 1,
        replication: 1,
        handle_keys: vec![(1, [1; 64])],
        nodes: vec![NodeRecord::storage(1, "")],
    };
    let reply = ask(&mut metadata, 1, Command::Found(Found::everywhere(cluster)));
    assert_eq!(reply, Reply::Founded(Ok(())));
    metadata
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(200))]

    #[test]
    fn what_is_created_and_changed_reads_back((fifo, first, second) in asked_twice()) {
        let name = if fifo { "orders.fifo" } else { "orders" };
        let name = QueueName::parse(name).unwrap();
        let created = QueueAttributes::create(&name, &first);
        prop_assume!(created.is_ok());
        let created = created.unwrap();

        let mut metadata = founded();
        let create = CreateQueue {
            tenant: TenantId::DEFAULT,
            name: name.to_string(),
            fifo,
            attributes: to_metadata(&first, &created),
            tags: [].into(),
        };
        let Reply::QueueCreated(Ok(queue)) = ask(&mut metadata, 2, Command::CreateQueue(create))
        else {
            panic!("what the protocol allows is allowed")
        };
        let record = metadata.queue(queue.queue).unwrap();
        prop_assert_eq!(&of_record(record), &created);
        prop_assert_eq!(facts_of(record), QueueFacts::from(&created));

        let changed = created.with(&second);
        prop_assume!(changed.is_ok());
        let attributes = to_update(&second, changed.as_ref().unwrap());
        let set = SetAttributes { queue: queue.queue, attributes };
        let reply = ask(&mut metadata, 3, Command::SetAttributes(set));
        prop_assert!(matches!(reply, Reply::AttributesSet(Ok(_))), "{:?}", reply);
        prop_assert_eq!(of_record(metadata.queue(queue.queue).unwrap()), changed.unwrap());
    }
}

#[test]
fn the_protocol_lets_through_what_the_metadata_can_do() {
    assert_eq!(
        hikyaku_sqs::queue_attributes::MAX_SPREAD,
        hikyaku_metadata::SPREAD_MAX
    );
    assert_eq!(
        hikyaku_sqs::queue_attributes::table::MAX_IN_FLIGHT,
        hikyaku_metadata::IN_FLIGHT_LIMIT
    );
}

/// Valid values of a type. Policies are covered above.
fn samples(value_type: ValueType) -> Vec<String> {
    match value_type {
        ValueType::Integer(lowest, highest) => vec![lowest.to_string(), highest.to_string()],
        ValueType::Bytes(highest) => vec!["1".to_owned(), highest.to_string()],
        ValueType::Boolean => vec!["false".to_owned(), "true".to_owned()],
        ValueType::OneOf(strings) => strings.iter().map(ToString::to_string).collect(),
        ValueType::String => vec!["sample".to_owned()],
        ValueType::Backoff => vec![r#"{"minSeconds":2,"maxSeconds":60}"#.to_owned()],
        ValueType::Debounce => vec!["5:60".to_owned()],
        ValueType::Rate => vec!["10/1".to_owned(), "100/60:5".to_owned()],
        ValueType::Policy | ValueType::RedrivePolicy | ValueType::RedriveAllowPolicy => Vec::new(),
    }
}

/// Fails for a new row of the table that has no tag, or the tag of another row.
#[test]
fn every_attribute_of_the_table_survives_a_checkpoint() {
    const REDRIVE: &str =
        r#"{"deadLetterTargetArn":"arn:aws:sqs:us-east-1:000000000000:dead","maxReceiveCount":3}"#;
    for fifo in [false, true] {
        let mut metadata = founded();
        let raise = RaiseFormats {
            formats: FormatLevel::LATEST,
            known_by: vec![1],
        };
        ask(&mut metadata, 2, raise.into());
        let create = CreateQueue {
            tenant: TenantId::DEFAULT,
            name: "orders".to_owned(),
            fifo,
            attributes: hikyaku_metadata::Attributes::default(),
            tags: [].into(),
        };
        ask(&mut metadata, 3, create.into());
        let (queue, mut index) = (QueueId(1), 3);
        let mut expected = QueueAttributes::defaults(fifo);
        assert_eq!(of_record(metadata.queue(queue).unwrap()), expected);

        let is_changeable =
            |name: &Name| name.definition().is_settable(fifo) && *name != Name::FifoQueue;
        for name in Name::ALL.into_iter().filter(is_changeable) {
            for value in samples(name.definition().value_type.unwrap()) {
                let required = match name {
                    Name::OnExpiry => Some(("RedrivePolicy", REDRIVE)),
                    Name::MaxInFlight if !fifo => Some(("Hikyaku.Spread", "1")),
                    Name::DebounceSeconds => Some(("Hikyaku.DeduplicationSeconds", "")),
                    Name::MaxInFlightPerGroup => Some(("Hikyaku.Priorities", "false")),
                    _ => None,
                };
                let pairs = [(name.as_str(), &*value)].into_iter().chain(required);
                let changes = AttributeChanges::parse(pairs).unwrap();
                expected = expected.with(&changes).unwrap();
                let attributes = to_update(&changes, &expected);
                index += 1;
                ask(
                    &mut metadata,
                    index,
                    SetAttributes { queue, attributes }.into(),
                );
                metadata = Metadata::decode(&metadata.encode()).unwrap();
                let read = of_record(metadata.queue(queue).unwrap());
                assert_eq!(
                    read.get(name).map(ToString::to_string),
                    Some(value),
                    "{name:?}"
                );
                assert_eq!(read, expected, "{name:?}");
            }
        }
    }
}

#[test]
fn concurrent_changes_of_encryption_attributes_all_take_effect() {
    let mut pairs = [
        ("KmsMasterKeyId", "new"),
        ("KmsDataKeyReusePeriodSeconds", "60"),
        ("SqsManagedSseEnabled", "false"),
    ];
    for _ in 0..pairs.len() {
        pairs.rotate_left(1);
        let (mut metadata, queue) = (founded(), QueueId(1));
        let first = AttributeChanges::parse([("KmsMasterKeyId", "old")]).unwrap();
        let read = QueueAttributes::defaults(false).with(&first).unwrap();
        let create = CreateQueue {
            tenant: TenantId::DEFAULT,
            name: "orders".to_owned(),
            fifo: false,
            attributes: to_metadata(&first, &read),
            tags: [].into(),
        };
        ask(&mut metadata, 2, create.into());
        for (index, pair) in (3..).zip(pairs) {
            let changes = AttributeChanges::parse([pair]).unwrap();
            let attributes = to_update(&changes, &read.with(&changes).unwrap());
            ask(
                &mut metadata,
                index,
                SetAttributes { queue, attributes }.into(),
            );
        }
        let expected = read.with(&AttributeChanges::parse(pairs).unwrap()).unwrap();
        assert_eq!(of_record(metadata.queue(queue).unwrap()), expected);
    }
}
