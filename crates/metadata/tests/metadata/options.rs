//! Queue options: the level that they need, the spread of a queue with priorities, and the start of a history.

use hikyaku_metadata::{
    AttributeError, Attributes, Command, CreateQueueError, FormatLevel, RaiseFormats,
    ReplaceReplay, Reply, SetAttributesError, WidenSpread,
};
use hikyaku_queue::{ExtensionTag, QueueId, QueueOptions};

use crate::harness::{Cluster, SECOND, create, delay};

const QUEUE: QueueId = QueueId(1);

pub fn at_level(formats: FormatLevel) -> Cluster {
    let mut cluster = Cluster::founded();
    let known_by = cluster.metadata.members().collect();
    cluster.ask(0, Command::RaiseFormats(RaiseFormats { formats, known_by }));
    cluster
}

pub fn option(tag: ExtensionTag, value: &str) -> Attributes {
    let mut attributes = Attributes::default();
    attributes.tagged.set(tag, Some(value.into()));
    attributes
}

#[test]
fn options_need_level_9() {
    let mut cluster = at_level(FormatLevel(8));
    let priorities = option(QueueOptions::PRIORITIES, "true");
    let error = AttributeError::RequiresLevel(FormatLevel(9));
    assert_eq!(
        cluster.ask(1, create("jobs", priorities.clone())),
        Reply::QueueCreated(Err(CreateQueueError::Attributes(error)))
    );
    let queue = cluster.create(2, "jobs");
    assert_eq!(
        cluster.set(3, queue, priorities),
        Reply::AttributesSet(Err(SetAttributesError::Attributes(error)))
    );
    assert_eq!(cluster.record(queue).options(), QueueOptions::NONE);
}

#[test]
fn a_queue_is_not_widened_while_it_has_priorities() {
    let mut cluster = at_level(FormatLevel::LATEST);
    let queue = cluster.create(0, "jobs");
    for (priorities, width) in [("true", 1), ("", 2)] {
        cluster.set(1, queue, option(QueueOptions::PRIORITIES, priorities));
        let version = cluster.record(queue).descriptor.version;
        cluster.ask(1, Command::WidenSpread(WidenSpread { queue, version }));
        assert_eq!(cluster.record(queue).descriptor.spread.len(), width);
    }
}

#[test]
fn a_history_starts_where_it_has_every_message() {
    let mut cluster = at_level(FormatLevel::LATEST);
    cluster.create(0, "jobs");
    let start = |cluster: &Cluster, second: u64| {
        let start_ms = cluster.record(QUEUE).history_start_ms(second * SECOND);
        start_ms.map(|it| it / SECOND)
    };
    let set = |cluster: &mut Cluster, second: u64, value: &str| {
        cluster.set(second * SECOND, QUEUE, option(QueueOptions::HISTORY, value));
    };
    assert_eq!(start(&cluster, 50), None);

    set(&mut cluster, 100, "60");
    assert_eq!(start(&cluster, 110), Some(100), "when it was turned on");
    set(&mut cluster, 120, "60");
    cluster.set(120 * SECOND, QUEUE, delay(5));
    assert_eq!(start(&cluster, 130), Some(100), "it has not changed");
    assert_eq!(start(&cluster, 200), Some(140));

    set(&mut cluster, 200, "1000");
    assert_eq!(start(&cluster, 210), Some(140), "the rest was trimmed");
    set(&mut cluster, 300, "10");
    assert_eq!(start(&cluster, 300), Some(290));
    set(&mut cluster, 310, "1000");
    assert_eq!(start(&cluster, 320), Some(300));

    set(&mut cluster, 400, "");
    assert_eq!(start(&cluster, 410), None);
    assert!(cluster.record(QUEUE).descriptor.extensions.is_empty());
    set(&mut cluster, 500, "1000");
    assert_eq!(start(&cluster, 510), Some(500));
}

#[test]
fn rolled_back_metadata_takes_the_options_that_a_partition_holds() {
    let [mut lost, mut restored] = [(); 2].map(|()| at_level(FormatLevel::LATEST));
    lost.create(0, "jobs");
    restored.create(0, "jobs");
    lost.set(SECOND, QUEUE, option(QueueOptions::HISTORY, "3600"));
    lost.set(SECOND, QUEUE, option(QueueOptions::REPLAYS, "an order"));
    let held = &lost.record(QUEUE).descriptor;

    let plan = restored.metadata.plan_catch_up(held);
    restored.ask_all(9 * SECOND, plan);
    let record = restored.record(QUEUE);
    assert!(record.descriptor.version > held.version);
    assert_eq!(record.descriptor.extensions, held.extensions);
    assert_eq!(record.history_start_ms(10 * SECOND), Some(SECOND));
}

#[test]
fn a_replay_order_replaces_only_the_one_that_was_read_and_needs_level_11() {
    for (level, expected) in [(10, [false; 3]), (11, [true, false, true])] {
        let mut cluster = at_level(FormatLevel(level));
        let queue = cluster.create(0, "jobs");
        let replaced = [(None, 1), (None, 2), (Some(vec![1]), 3)].map(|(current, order)| {
            let order = Some(vec![order]);
            cluster.ask(
                1,
                Command::ReplaceReplay(ReplaceReplay {
                    queue,
                    current,
                    order,
                }),
            ) != Reply::ReplayReplaced(None)
        });
        assert_eq!(replaced, expected);
    }
}
