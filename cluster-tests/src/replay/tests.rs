//! A partition that reports what it applies, a client that sees all of it, and false reports of either.

use hikyaku_chaos::history::{
    self, Content, Operation as Call, Outcome as Known, Receive, SendEntry,
};
use hikyaku_cluster::ApplyObserver;
use hikyaku_queue::{
    Deliver, Descriptor, Destination, Extensions, Operation, Outcome, Partition, Paused, Publish,
    QueueId, QueueKind, QueueState, RequestId, Route, SendMessage, Subscriber, SubscriptionId,
    Target, encode_head,
};

use super::*;

const PARTITION: PartitionId = PartitionId(2);
const QUEUE: QueueId = QueueId(7);

struct Watched {
    machine: Partition,
    applied: AppliedEntries,
    history: History,
    index: u64,
}

/// Three messages were sent, and two of them received.
fn watched() -> Watched {
    let mut watched = Watched {
        machine: Partition::new(PARTITION),
        applied: AppliedEntries::default(),
        history: History::default(),
        index: 0,
    };
    watched.apply(Operation::PutDescriptor(Descriptor {
        id: QUEUE,
        version: 1,
        state: QueueState::Active,
        kind: QueueKind::Standard,
        visibility_timeout_ms: 30_000,
        delay_ms: 0,
        retention_ms: 1_000_000,
        purge_epoch: 0,
        in_flight_limit: 100,
        spread: vec![PARTITION],
        draining: Vec::new(),
        guests: Vec::new(),
        redrive: None,
        move_order: None,
        paused: Paused::default(),
        extensions: Extensions::default(),
    }));
    (1..=3).for_each(|number| watched.send(number));
    watched.receive();
    watched.receive();
    watched
}

impl Watched {
    fn apply(&mut self, operation: Operation) -> Vec<Outcome> {
        // Entries without commands are not reported.
        self.index += 2;
        let command = Command {
            request_id: RequestId(u128::from(self.index)),
            not_after: 1_000_000,
            queue: QUEUE,
            descriptor_version: 1,
            operation,
        };
        let head = encode_head(1_000 + self.index, &[command]);
        let applied = self.machine.apply_entry(self.index, &head);
        let outcomes = applied.expect("readable");
        let told = (PARTITION, self.index, &head[..], &outcomes[..]);
        // Two replicas, of which one was restarted.
        for _ in 0..3 {
            self.applied.applied(told.0, told.1, told.2, told.3);
        }
        outcomes
    }

    fn called(&mut self, action: Action) {
        self.history.operations.push(Call {
            client: 1,
            tenant: "tenant".to_owned(),
            queue: "watched".to_owned(),
            invoked_us: self.index * 10,
            returned_us: self.index * 10 + 5,
            action,
        });
    }

    fn send(&mut self, number: u8) {
        let messages = vec![message(number)];
        self.apply(Operation::Send { messages });
        self.called(sent(number));
    }

    fn receive(&mut self) {
        let outcomes = self.apply(Operation::Receive {
            max: 1,
            visibility_timeout_ms: None,
            attempt_id: None,
            limit: None,
        });
        let Reply::Received(deliveries) = &outcomes[0].reply else {
            panic!("{outcomes:?}");
        };
        let [delivery] = &deliveries[..] else {
            panic!("{deliveries:?}");
        };
        // The first send was the second entry.
        let number = u8::try_from(delivery.name.index / 2 - 1).expect("few");
        self.called(received(number, delivery.receive_count));
    }

    /// The result when all replicas report another reply to the command at `index`.
    fn judged_with(&self, index: u64, reply: Reply) -> Result<(), Vec<String>> {
        let told = AppliedEntries::default();
        let entries = self.applied.entries().expect("nobody disagrees");
        for (at, entry) in &entries[&PARTITION] {
            let mut outcomes = entry.outcomes.clone();
            if *at == index {
                outcomes[0].reply = reply.clone();
            }
            told.applied(PARTITION, *at, &entry.head, &outcomes);
        }
        check(&told, &self.history)
    }
}

fn message(number: u8) -> SendMessage {
    SendMessage {
        id: MessageId([number; 16]),
        size_bytes: 10,
        delay_ms: None,
        message_group: None,
        deduplication_id: None,
        options: Default::default(),
    }
}

fn id(number: u8) -> String {
    let hex = format!("{number:02x}").repeat(16);
    format!("{}-{}", &hex[..8], &hex[8..])
}

fn sent(number: u8) -> Action {
    let sent = history::Sent {
        message_id: id(number),
        sequence: None,
    };
    let entry = SendEntry {
        content: Content::of("x"),
        group: None,
        deduplication_id: None,
        delay_ms: None,
        outcome: Known::Ok(sent),
        mentions: None,
    };
    let entries = vec![entry];
    Action::Send { entries }
}

fn received(number: u8, receive_count: u32) -> Action {
    let delivery = history::Delivery {
        message_id: id(number),
        content: Content::of("x"),
        receipt: 0,
        receive_count,
        sent_ms: None,
        sequence: None,
        group: None,
    };
    Action::Receive(Receive {
        max: 1,
        wait_ms: None,
        visibility_timeout_ms: None,
        attempt_id: None,
        outcome: Known::Ok(vec![delivery]),
    })
}

/// The one complaint, which says this.
fn complains(judged: Result<(), Vec<String>>, what: &str) {
    let wrong = judged.expect_err("something is wrong");
    let [first] = &wrong[..] else {
        panic!("{wrong:#?}");
    };
    assert!(first.contains(what), "{first}");
}

#[test]
fn the_truth_passes() {
    let watched = watched();
    assert_eq!(check(&watched.applied, &watched.history), Ok(()));
}

#[test]
fn replicas_that_disagree_are_noticed() {
    let watched = watched();
    let entries = watched.applied.entries().expect("nobody disagrees");
    let entry = &entries[&PARTITION][&4];
    let mut outcomes = entry.outcomes.clone();
    outcomes[0].effects.receivable = [QueueId(9)].into();
    let other = &watched.applied;
    other.applied(PARTITION, 4, &entry.head, &outcomes);
    complains(check(other, &watched.history), "entry 4 of partition 2");
}

#[test]
fn an_answer_that_the_model_does_not_give_is_noticed() {
    let watched = watched();
    let nothing = Reply::Received(Vec::new());
    complains(watched.judged_with(10, nothing), "entry 10 of partition 2");
    let late = watched.judged_with(6, Reply::Late);
    complains(late, "entry 6 of partition 2");
}

#[test]
fn a_send_that_no_log_has_is_noticed() {
    let mut watched = watched();
    watched.called(sent(9));
    complains(check(&watched.applied, &watched.history), "is in no log");
}

#[test]
fn a_receive_that_no_log_has_is_noticed() {
    let mut watched = watched();
    watched.called(received(1, 2));
    complains(check(&watched.applied, &watched.history), "receive 2 of");
}

#[test]
fn an_order_that_nobody_can_have_seen_is_noticed() {
    let mut watched = watched();
    let calls = &mut watched.history.operations;
    let (first, second) = (calls[0].invoked_us, calls[1].invoked_us);
    (calls[0].invoked_us, calls[0].returned_us) = (second, second + 5);
    (calls[1].invoked_us, calls[1].returned_us) = (first, first + 5);
    complains(check(&watched.applied, &watched.history), "was over before");
    // At the same time, any order is possible.
    for call in &mut watched.history.operations {
        (call.invoked_us, call.returned_us) = (1, 1_000);
    }
    assert_eq!(check(&watched.applied, &watched.history), Ok(()));
}

/// The violations if two messages are published, and the queue inserts those with these numbers.
fn fan_out(inserted: &[u8]) -> Vec<String> {
    let command = |operation| Command {
        request_id: RequestId(1),
        not_after: 0,
        queue: QUEUE,
        descriptor_version: 1,
        operation,
    };
    let target = Target {
        destination: Destination {
            queue: QUEUE,
            partition: PARTITION,
        },
        format: 0,
        is_buffer: false,
    };
    let routes = vec![Route {
        overflow: Default::default(),
        messages: 0b11,
        target: Ok(target),
        dead_letter: None,
    }];
    let publish = command(Operation::Publish(Publish {
        messages: vec![message(1), message(2)],
        subscribers: vec![Subscriber {
            id: SubscriptionId([1; 16]),
            filtered: 0,
            routes,
        }],
        backlog_max: 10,
        is_current: true,
    }));
    let sent = |number| {
        Ok(hikyaku_queue::Sent {
            id: message(number).id,
            sequence: None,
            duplicate: false,
        })
    };
    let deliver = command(Operation::Deliver(Deliver {
        source: PARTITION,
        messages: (1..).zip(inserted.iter().copied().map(message)).collect(),
        capacity: None,
        after: None,
        split: None,
        pasts: Default::default(),
    }));
    let mut fanout = Fanout::default();
    // The second one is a retry.
    for _ in 0..2 {
        fanout.note(PARTITION, &publish, &Reply::Sent(vec![sent(1), sent(2)]));
    }
    let inserted = inserted.len() as u32;
    fanout.note(PARTITION, &deliver, &Reply::Delivered { inserted });
    fanout.violations()
}

#[test]
fn a_publish_that_is_not_inserted_exactly_once_is_noticed() {
    assert!(fan_out(&[1, 2]).is_empty());
    complains(Err(fan_out(&[1])), "which inserted 1");
    complains(Err(fan_out(&[1, 1])), "twice");
}
