//! Seeds for the metadata machine: the commands and records of topics.

use std::collections::BTreeMap;

use hikyaku_metadata::{
    AddCertificate, Attributes, CertificateRecord, ChangeSubscription, ClusterState, Command,
    CreateQueue, CreateTopic, DeleteQueue, Endpoint, FormatLevel, QueueRole, RaiseFormats,
    Subscribe, SubscriptionChange, SubscriptionKey, SubscriptionRecord, SubscriptionState,
    TenantId, UpdateTopic,
};
use hikyaku_queue::{QueueId, SubscriptionId};

/// Finalizes the prepared state, and adds a topic and a certificate.
pub fn first_entry() -> Vec<Command> {
    let finalize = Command::RaiseFormats(RaiseFormats {
        formats: FormatLevel::LATEST,
        known_by: vec![6, 7, 8, 9],
    });
    vec![finalize, create("events"), add_certificate("a")]
}

/// Adds both kinds of subscription to that topic.
pub fn second_entry(state: &ClusterState) -> Vec<Command> {
    let topic = topic(state);
    vec![subscribe(topic, 1), subscribe(topic, 2)]
}

pub fn topic(state: &ClusterState) -> QueueId {
    let record = state.queue_by_name(TenantId::DEFAULT, &QueueRole::Topic.record_name("events"));
    record.expect("the topic was created").descriptor.id
}

/// One of each command and change, for the state after [`second_entry`].
pub fn commands(state: &ClusterState) -> Vec<Command> {
    let topic = topic(state);
    let changes = [
        SubscriptionChange::Attributes(BTreeMap::new()),
        SubscriptionChange::Confirm { authenticate: true },
        SubscriptionChange::Renew,
        SubscriptionChange::Deactivate { token: 9 },
        SubscriptionChange::Remove,
    ];
    let record = state.subscriptions_of(topic).nth(1);
    let record = record.expect("the topic has two subscriptions");
    let changes = changes.map(|change| {
        Command::ChangeSubscription(ChangeSubscription {
            key: record.key,
            revision: record.revision,
            change,
        })
    });
    let others = [
        create("events.fifo"),
        Command::UpdateTopic(UpdateTopic {
            topic,
            revision: None,
            attributes: Attributes {
                max_message_bytes: Some(2_048),
                ..Attributes::default()
            },
        }),
        subscribe(topic, 3),
        subscribe(topic, 4),
        add_certificate("b"),
        Command::DeleteQueue(DeleteQueue { queue: topic }),
    ];
    changes.into_iter().chain(others).collect()
}

/// A confirmed subscription of a queue if `id` is odd, or else a pending one of a URL.
pub fn subscription(topic: QueueId, id: u8) -> SubscriptionRecord {
    let (endpoint, state) = if id % 2 == 1 {
        let arn = format!("arn:aws:sqs:local:000000000000:q{id}");
        (Endpoint::Queue(arn), SubscriptionState::Confirmed)
    } else {
        let url = format!("http://127.0.0.1/{id}");
        (Endpoint::Url(url), SubscriptionState::Pending { until: 0 })
    };
    SubscriptionRecord {
        key: SubscriptionKey {
            topic,
            id: SubscriptionId([id; 16]),
        },
        owner: TenantId::DEFAULT,
        principal: "p".to_owned(),
        endpoint,
        attributes: BTreeMap::from([("FilterPolicy".to_owned(), r#"{"a":[1]}"#.to_owned())]),
        state,
        token: 7,
        is_authenticated: false,
        revision: 0,
    }
}

pub fn certificate(id: &str) -> CertificateRecord {
    CertificateRecord {
        id: id.to_owned(),
        pem: "pem".to_owned(),
        expires_at_ms: 1_800_000_000_000,
        revision: 0,
    }
}

fn create(name: &str) -> Command {
    Command::CreateTopic(CreateTopic {
        topic: CreateQueue {
            tenant: TenantId::DEFAULT,
            name: name.to_owned(),
            fifo: name.ends_with(".fifo"),
            attributes: Attributes {
                // A topic with a queue's default size cannot have HTTP subscriptions.
                max_message_bytes: Some(256 << 10),
                ..Attributes::default()
            },
            tags: BTreeMap::new(),
        },
        queue_limit: None,
    })
}

fn subscribe(topic: QueueId, id: u8) -> Command {
    Command::Subscribe(Subscribe {
        record: subscription(topic, id),
        queue_limit: Some(100),
    })
}

fn add_certificate(id: &str) -> Command {
    let record = certificate(id);
    Command::AddCertificate(AddCertificate { record })
}
