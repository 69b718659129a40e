//! When the format level rises, and how a cluster treats peers of older releases.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use hikyaku_cluster::{ControlError, ControlUnavailable, Node, PartitionHandle};
use hikyaku_metadata::{self as metadata, Envelope, JoinNode, JoinNodeError, Reply};
use hikyaku_proto::node as wire;
use hikyaku_proto::node::submit_response::Result as Submitted;
use hikyaku_queue::{
    Command, ExtensionTag, Feature, FormatLevel, Operation, QueueId, QueueOptions, RequestId,
};
use hikyaku_raft::{Identity, Peers};
use hikyaku_records::{JournalError, UsageQuery};
use hikyaku_test_node::delivery_of;
use hikyaku_test_node::{NodeBuilder, Wires, address};
use hikyaku_test_support::wait::until;
use tokio::time::sleep;

use super::failover::metadata_leader;
use super::support::{
    cluster, command, disks, hosted, message, new_queue, queue, queue_with, records, send,
    start_founders, stop_all,
};

const SETTLE: Duration = Duration::from_secs(10);

/// The id of a peer that is no member.
const OUTSIDER: u64 = 9;

/// A new cluster, and connections to it on which a test writes the requests of another release.
pub async fn cluster_and_outsider() -> (Vec<Arc<Node>>, Peers) {
    let wires = Wires::default();
    let nodes = cluster(&wires, &disks()).await;
    sleep(SETTLE).await;
    let identity = Identity::new(OUTSIDER);
    identity.belongs_to(nodes[0].cluster_id()).expect("is new");
    let addresses = (1..=3).map(|node| (node, address(node)));
    (nodes, Peers::new(Arc::new(wires), identity, addresses))
}

/// Submits a command to the leader of a partition, as a router that knows the formats up to a level.
pub async fn submit_as_outsider(
    outsider: &Peers,
    replica: &PartitionHandle,
    command: Command,
    known_formats: u32,
) -> Submitted {
    let request = wire::SubmitRequest {
        partition: replica.partition().0,
        command: command.encode().into(),
        budget_ms: 5_000,
        known_formats,
        ..Default::default()
    };
    let leader = replica.leadership().leader_node.expect("elected");
    let response = outsider.submit(leader, request, SETTLE).await;
    response.expect("responds").result.expect("has a result")
}

/// The same for a command to the leader of the metadata.
async fn execute_as_outsider(
    outsider: &Peers,
    leader: u64,
    request_id: u128,
    command: metadata::Command,
    known_formats: u32,
) -> Result<Reply, metadata::DecodeError> {
    let envelope = Envelope {
        request_id: RequestId(request_id),
        not_after: u64::MAX,
        command,
    };
    let request = wire::ControlRequest {
        command: envelope.encode().into(),
        known_formats,
        ..Default::default()
    };
    let response = outsider.control(leader, request, SETTLE).await;
    let result = response.expect("responds").result;
    let Some(wire::control_response::Result::Answer(answer)) = result else {
        panic!("{result:?}");
    };
    Reply::decode(&answer.reply)
}

/// Makes a founder leave the cluster at the level at which an earlier release bootstraps it.
fn of_earlier_release(mut builder: NodeBuilder) -> NodeBuilder {
    builder.settings.bootstrapped_at_latest_level = false;
    builder
}

/// The level in a partition's own state after a send.
async fn level_after_send(node: &Node) -> FormatLevel {
    let orders = queue(node, "orders", false).await;
    send(node, &orders, vec![message(1)]).await;
    sleep(SETTLE).await;
    let partition = node.router().partition(orders.descriptor.spread[0]);
    let partition = partition.expect("hosted");
    partition.group().with_machine(|it| it.0.format_level())
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_new_cluster_needs_no_finalization() {
    let (nodes, _) = cluster_and_outsider().await;
    assert_eq!(level_after_send(&nodes[0]).await, FormatLevel::LATEST);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_new_cluster_needs_no_finalization_while_a_founder_is_down() {
    let wires = Wires::default();
    let disks = disks();
    let nodes = start_founders(&wires, &disks[..2], |builder| builder).await;
    sleep(9 * SETTLE).await;
    assert_eq!(level_after_send(&nodes[0]).await, FormatLevel::LATEST);

    let late = NodeBuilder::founder(&wires, 3, &disks[2]).start().await;
    sleep(SETTLE).await;
    assert_eq!(level_after_send(&late).await, FormatLevel::LATEST);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_new_cluster_needs_no_finalization_under_a_leader_that_did_not_bootstrap_it() {
    let disks = disks();
    let founders = start_founders(&Wires::default(), &disks[..2], |builder| builder).await;
    until("the bootstrap", || {
        founders[0].catalogue().cluster().is_some()
    })
    .await;
    stop_all(founders).await;

    let wires = Wires::default();
    let mut nodes = Vec::new();
    for (disk, node) in disks.iter().zip(1..) {
        let mut builder = NodeBuilder::member(&wires, node, &Arc::new(disk.image()));
        builder.settings.founds_groups = node == 3;
        builder.settings.bootstrapped_at_latest_level = false;
        nodes.push(builder.start().await);
    }
    sleep(SETTLE).await;
    assert_eq!(level_after_send(&nodes[0]).await, FormatLevel::LATEST);
}

/// A founder that missed the bootstrap and returns with this release takes itself for one of a new cluster.
#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_cluster_of_an_earlier_release_is_not_raised_by_founders_of_this_one() {
    let disks = disks();
    let earlier = start_founders(&Wires::default(), &disks[..2], of_earlier_release).await;
    sleep(SETTLE).await;
    assert_eq!(earlier[0].catalogue().formats(), FormatLevel::FIRST);
    stop_all(earlier).await;

    let images = Vec::from_iter(disks.iter().map(|disk| Arc::new(disk.image())));
    let nodes = start_founders(&Wires::default(), &images, |builder| builder).await;
    sleep(9 * SETTLE).await;
    assert_eq!(nodes[0].catalogue().formats(), FormatLevel::LAST_AUTOMATIC);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn an_idle_partition_logs_the_level_that_holds_outages() {
    let nodes = start_founders(&Wires::default(), &disks(), of_earlier_release).await;
    sleep(SETTLE).await;
    let orders = queue(&nodes[0], "orders", false).await;
    send(&nodes[0], &orders, vec![message(1)]).await;
    sleep(SETTLE).await;
    let partition = nodes[0].router().partition(orders.descriptor.spread[0]);
    let partition = partition.expect("hosted");
    let level = || {
        partition
            .group()
            .with_machine(|machine| machine.0.format_level())
    };
    assert!(!level().supports(Feature::HeldOutages));

    nodes[2].finalize(false).await.expect("has a leader");
    sleep(SETTLE).await;
    assert_eq!(level(), FormatLevel::LATEST);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn the_level_is_held_until_it_is_finalized_with_all_members() {
    let (wires, disks) = (Wires::default(), disks());
    let start = |node: u64| {
        let builder = NodeBuilder::founder(&wires, node, &disks[node as usize - 1]);
        of_earlier_release(builder).start()
    };
    let nodes = [start(1).await, start(2).await];
    sleep(SETTLE).await;
    let blocked = nodes[0].finalize(false).await.expect("has a leader");
    let blockers = blocked.blockers.iter().map(|it| (it.node, it.supported));
    assert_eq!(blockers.collect::<Vec<_>>(), [(3, None)]);

    let late = start(3).await;
    sleep(SETTLE).await;
    let held = FormatLevel::LAST_AUTOMATIC;
    let checked = late.finalize(true).await.expect("has a leader");
    assert_eq!((checked.level, checked.blockers), (held, vec![]));
    assert!(level_after_send(&nodes[0]).await <= held);
    assert!(late.digest_prefix(1 << 20, || [1; 16]).is_empty());

    // Rejected before it is logged: the state machine would report the missing queue.
    let tag = ExtensionTag::new(Feature::Extensions, 1);
    let mut attributes = metadata::Attributes::default();
    attributes.tagged.set(tag, Some(vec![1]));
    let queue = QueueId(99);
    let delivery = delivery_of(&late);
    let update = delivery.update_topic(metadata::UpdateTopic {
        topic: queue,
        revision: None,
        attributes: attributes.clone(),
    });
    let set = late.set_attributes(metadata::SetAttributes { queue, attributes });
    let rejected = metadata::AttributeError::RequiresLevel(tag.level());
    let of_topic = metadata::TopicError::Queue(rejected.into());
    assert_eq!(update.await, Err(ControlError::Refused(of_topic)));
    assert_eq!(set.await, Err(ControlError::Refused(rejected.into())));
    let rejected = metadata::AttributeError::RequiresLevel(Feature::OptionTags.level());
    assert_eq!(
        late.check_option_tags().await,
        Err(ControlError::Refused(rejected.into()))
    );

    check_conditions_before_finalizing(&late).await;
    super::event_sources::check_before_finalizing(&late).await;

    for previous in [held, FormatLevel::LATEST] {
        let done = late.finalize(false).await.expect("has a leader");
        assert_eq!((done.previous, done.level), (previous, FormatLevel::LATEST));
    }
    sleep(SETTLE).await;
    assert_eq!(level_after_send(&nodes[0]).await, FormatLevel::LATEST);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn usage_blames_the_level_only_if_the_node_can_confirm_it() {
    let (wires, disks) = (Wires::default(), disks());
    let start = |node: u64| {
        let builder = NodeBuilder::founder(&wires, node, &disks[node as usize - 1]);
        of_earlier_release(builder).start()
    };
    let query = UsageQuery {
        tenant: None,
        hours: 0..1,
        period_hours: None,
        by_queue: false,
        after: None,
        limit: 1,
    };
    let first = start(1).await;
    let without_quorum = records(&first).usage(query.clone()).await;
    assert_eq!(without_quorum, Err(JournalError::Unavailable.into()));

    let _second = start(2).await;
    sleep(SETTLE).await;
    assert_eq!(
        records(&first).usage(query).await,
        Err(JournalError::NotFinalized.into())
    );
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_router_without_a_catalogue_does_not_blame_the_level() {
    let wires = Wires::default();
    let router = NodeBuilder::router(Arc::new(wires.clone()), 9)
        .start()
        .await;
    let unavailable = ControlError::Unavailable(ControlUnavailable);
    assert_eq!(router.check_option_tags().await, Err(unavailable));
    assert_eq!(router.supports_restore().await, Err(ControlUnavailable));
    assert_eq!(router.record_backup().await, Err(ControlUnavailable));

    let _nodes = cluster(&wires, &disks()).await;
    assert_eq!(router.check_option_tags().await, Ok(()));
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn an_older_node_cannot_join_a_finalized_cluster() {
    let (nodes, outsider) = cluster_and_outsider().await;
    let leader = metadata_leader(&nodes);
    let join = metadata::Command::JoinNode(JoinNode {
        node: OUTSIDER,
        address: address(OUTSIDER),
        zone: String::new(),
        certificate_name: None,
        storage: true,
    });
    let level = FormatLevel::LATEST.0;
    let replies = [
        (0, Err(metadata::DecodeError::UnknownVersion(level as u8))),
        (4, Ok(Err(JoinNodeError::ReleaseTooOld(level)))),
        (level, Ok(Ok(metadata::Joined::New))),
    ];
    for (known_formats, expected) in replies {
        let reply = execute_as_outsider(&outsider, leader, 1, join.clone(), known_formats);
        assert_eq!(reply.await, expected.map(Reply::NodeJoined));
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn an_older_router_cannot_separate_an_option_from_its_tag() {
    const OPTION: &str = "Hikyaku.Spread";
    let (nodes, outsider) = cluster_and_outsider().await;
    let leader = nodes.iter().find(|node| node.control().leads().is_some());
    let leader = leader.expect("elected");
    let queue = queue(leader, "orders", false).await.descriptor.id;
    let tags = |key: &str| BTreeMap::from([(key.to_owned(), "1".to_owned())]);
    let tag = |key: &str| {
        metadata::Command::TagQueue(metadata::TagQueue {
            queue,
            tags: tags(key),
        })
    };
    let keys = [OPTION.to_owned()].into();
    let untag = metadata::Command::UntagQueue(metadata::UntagQueue { queue, keys });
    let set = |spread_width: Option<u32>| {
        let attributes = metadata::Attributes {
            spread_width,
            ..Default::default()
        };
        metadata::Command::SetAttributes(metadata::SetAttributes { queue, attributes })
    };
    let create = |key: &str| {
        metadata::Command::CreateQueue(metadata::CreateQueue {
            tags: tags(key),
            ..new_queue(metadata::TenantId::DEFAULT, "jobs")
        })
    };
    let steps = [
        (create(OPTION), 12, true),
        (create("team"), 12, false),
        (tag(OPTION), 12, true),
        (tag("team"), 12, false),
        (set(Some(1)), 12, false),
        (tag(OPTION), 13, false),
        (untag, 12, true),
        (set(Some(2)), 12, true),
        (set(None), 12, false),
    ];
    for (id, (command, known_formats, is_rejected)) in (1..).zip(steps) {
        let reply = execute_as_outsider(&outsider, leader.id(), id, command, known_formats);
        let reply = reply.await.expect("is valid");
        assert_eq!(reply == Reply::Late, is_rejected, "step {id}: {reply:?}");
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn an_older_router_is_rejected_only_for_queues_with_newer_fields() {
    use Submitted::{Answer, Refused};
    let (nodes, outsider) = cluster_and_outsider().await;
    let orders = queue(&nodes[0], "orders", false).await;
    let mut descriptor = orders.descriptor.clone();
    let replica = hosted(&nodes[0], descriptor.spread[0]);
    let submit = async |id, operation, known_formats| {
        let command = Command {
            descriptor_version: 1,
            ..command(&orders, id, operation)
        };
        submit_as_outsider(&outsider, &replica, command, known_formats).await
    };
    assert!(matches!(submit(1, Operation::AskEmpty, 0).await, Answer(_)));

    descriptor.version += 1;
    let tag = ExtensionTag::new(Feature::Extensions, 1);
    descriptor.extensions.set(tag, Some(Vec::new()));
    submit(2, Operation::PutDescriptor(descriptor), 5).await;
    assert!(matches!(
        submit(3, Operation::AskEmpty, 0).await,
        Refused(_)
    ));
    assert!(matches!(submit(4, Operation::AskEmpty, 5).await, Answer(_)));
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn an_older_router_gets_a_new_route_without_the_fields_that_it_cannot_decode() {
    let (nodes, outsider) = cluster_and_outsider().await;
    let orders = queue(&nodes[0], "orders.fifo", true).await;
    let mut descriptor = orders.descriptor.clone();
    let replica = hosted(&nodes[0], descriptor.spread[0]);
    descriptor.begin_generation(&orders.descriptor.spread);
    descriptor.keep_all_ids();
    descriptor.version += 1;
    let put = command(&orders, 1, Operation::PutDescriptor(descriptor));
    submit_as_outsider(&outsider, &replica, put, FormatLevel::LATEST.0).await;

    for level in [Feature::FifoHandover.level(), Feature::ConvertedIds.level()] {
        let messages = Vec::new();
        let stale = command(&orders, level.0.into(), Operation::Send { messages });
        let result = submit_as_outsider(&outsider, &replica, stale, level.0).await;
        let Submitted::Answer(answer) = result else {
            panic!("{result:?}");
        };
        let reply = hikyaku_queue::Reply::decode(&answer.reply);
        let Ok(hikyaku_queue::Reply::StaleRoute(route)) = reply else {
            panic!("{reply:?}");
        };
        assert_eq!(route.generation_number(), 1);
        assert_eq!(route.extensions.required_level(), level);
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn an_older_router_gets_expired_dead_letters_in_a_form_that_it_can_decode() {
    /// The first tag of a reply that level 8 does not know.
    const FIRST_NEWER_TAG: u8 = 31;
    let (nodes, outsider) = cluster_and_outsider().await;
    let dead = queue(&nodes[0], "dead", false).await;
    let mut attributes = metadata::Attributes {
        redrive_target: Some(Some(metadata::RedriveTarget {
            queue: "dead".to_owned(),
            max_receive_count: 1,
        })),
        ..Default::default()
    };
    let on_expiry = Some("DeadLetter".into());
    attributes.tagged.set(QueueOptions::ON_EXPIRY, on_expiry);
    let jobs = queue_with(&nodes[0], "jobs", false, attributes).await;
    let mut expiring = message(1);
    expiring.options.ttl_seconds = Some(1);
    send(&nodes[0], &jobs, vec![expiring]).await;
    sleep(SETTLE).await;

    let replica = hosted(&nodes[0], dead.descriptor.spread[0]);
    for (known_formats, is_expired) in [(8_u32, false), (9, true)] {
        let receive = Operation::Receive {
            max: 1,
            visibility_timeout_ms: Some(1_000),
            attempt_id: None,
            limit: None,
        };
        let receive = command(&dead, known_formats.into(), receive);
        let result = submit_as_outsider(&outsider, &replica, receive, known_formats).await;
        let Submitted::Answer(answer) = result else {
            panic!("{result:?}");
        };
        assert_eq!(answer.reply[1] >= FIRST_NEWER_TAG, is_expired);
        let reply = hikyaku_queue::Reply::decode(&answer.reply);
        let Ok(hikyaku_queue::Reply::Received(deliveries)) = reply else {
            panic!("{reply:?}");
        };
        let origin = deliveries[0].origin.as_ref().expect("a dead letter");
        let found = (origin.source.as_deref(), origin.is_expired);
        assert_eq!(found, (Some("jobs"), is_expired));
        sleep(SETTLE).await;
    }
}

/// Clients of earlier releases may send idempotency keys and `*`, but know no versions.
async fn check_conditions_before_finalizing(node: &Node) {
    use metadata::{Change, ChangeError, Conditional, IdempotencyKey, Precondition, Resource};

    let tenant = metadata::TenantId::from_random(1);
    let name = "acme".to_owned();
    let created = node.create_tenant(metadata::CreateTenant { tenant, name });
    created.await.expect("the name is free");
    let state = metadata::TenantState::Suspended;
    let condition = |versions, must_match| {
        vec![Precondition {
            versions,
            must_match,
        }]
    };
    for (preconditions, expected) in [
        (Vec::new(), Ok(false)),
        (condition(None, true), Ok(false)),
        (condition(None, false), Err(ChangeError::PreconditionFailed)),
        (
            condition(Some(vec![1]), true),
            Err(ChangeError::NotFinalized),
        ),
    ] {
        let changed = node.change(Conditional {
            resource: Some(Resource::Tenant(tenant)),
            preconditions,
            idempotency_key: Some(IdempotencyKey {
                scope: None,
                key: 1,
                request: 1,
            }),
            changes: vec![Change::SetTenantState(metadata::SetTenantState {
                tenant,
                state,
            })],
        });
        assert_eq!(changed.await, expected.map_err(ControlError::Refused));
    }
    let record = node.catalogue().tenant(tenant).expect("it was created");
    assert_eq!(record.state, state);
}
