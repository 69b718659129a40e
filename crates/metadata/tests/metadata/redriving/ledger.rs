//! What is known of every message of one partition, and whether a step explains what became of it.

use std::collections::{BTreeMap, BTreeSet};

use hikyaku_queue::{
    Command, Delivery, Descriptor, Extensions, MoveTaskId, Name, Operation, Partition, Paused,
    QueueId, QueueKind, QueueState, Reply, RequestId, SendMessage, encode_head,
};

const HOUR: u64 = 60 * 60 * 1_000;

/// Longer than any visibility timeout or delay.
const LONG: u64 = 13 * HOUR;

/// Longer than any run, in ms.
const FOR_EVER: u64 = 10_000 * HOUR;

/// A message as a look finds it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Found {
    /// The name under which its body lies: that of its send, for ever.
    pub body: Name,
    /// Receives before.
    pub count: u32,
    /// The queue whose dead letter it is.
    pub source: Option<String>,
}

/// The messages of each queue, on FIFO queues in order within each message group.
pub type Contents = BTreeMap<QueueId, Vec<Found>>;

/// Looks into a copy of the partition, in which all messages are handed out and deleted.
pub fn look(partition: &Partition, now: u64) -> Contents {
    let mut copy = Partition::decode(&partition.encode()).unwrap();
    let mut next = copy.applied().index;
    let mut requests = u128::MAX;
    let mut apply = |now, queue, operation| {
        next += 1;
        requests -= 1;
        let command = Command {
            request_id: RequestId(requests),
            not_after: u64::MAX,
            queue,
            descriptor_version: 0,
            operation,
        };
        let head = encode_head(now, &[command]);
        copy.apply_entry(next, &head).unwrap().remove(0).reply
    };
    let mut contents = Contents::new();
    let queues: Vec<QueueId> = partition.queues().collect();
    for queue in &queues {
        let held = partition.descriptor(*queue).unwrap().clone();
        let open = Descriptor {
            version: held.version + 1_000,
            redrive: None,
            move_order: None,
            paused: Paused::default(),
            extensions: Extensions::default(),
            retention_ms: FOR_EVER,
            delay_ms: 0,
            ..held
        };
        apply(now, *queue, Operation::PutDescriptor(open));
    }
    for queue in queues {
        let found = contents.entry(queue).or_default();
        loop {
            let receive = Operation::Receive {
                max: 10,
                visibility_timeout_ms: None,
                attempt_id: None,
                limit: None,
            };
            let Reply::Received(deliveries) = apply(now + LONG, queue, receive) else {
                panic!("a receive is answered");
            };
            if deliveries.is_empty() {
                break;
            }
            found.extend(deliveries.iter().map(as_found));
            let handles = deliveries.iter().map(|it| it.receipt).collect();
            apply(now + LONG, queue, Operation::Delete { handles });
        }
    }
    contents
}

fn as_found(delivery: &Delivery) -> Found {
    let origin = delivery.origin.as_ref();
    Found {
        body: delivery.body(),
        count: delivery.receive_count - 1,
        source: origin.and_then(|origin| origin.source.as_deref().map(str::to_owned)),
    }
}

/// What was seen of one message.
#[derive(Debug, Clone)]
struct Known {
    group: Option<String>,
    /// What its retention counts from.
    since: u64,
    /// Until when its last receive, or a change of it, hides it.
    hidden_until: u64,
}

/// See the module.
#[derive(Debug, Default)]
pub struct Ledger {
    known: BTreeMap<Name, Known>,
    /// Under which names queues hand messages out.
    names: BTreeMap<(QueueId, Name), Name>,
    contents: Contents,
    /// For each dead-letter queue the task it knows, and what was there when it heard of it.
    tasks: BTreeMap<QueueId, (MoveTaskId, BTreeSet<Name>)>,
    /// What was seen to move, by task.
    pub moved: BTreeMap<(QueueId, MoveTaskId), u64>,
    /// Replies that a retry must get again, and until when.
    answered: BTreeMap<RequestId, (u64, Reply)>,
}

impl Ledger {
    /// Takes note that time passes: what has gone had its time.
    pub fn pass(&mut self, partition: &Partition, now: u64) {
        let now = now.max(partition.now());
        let after = look(partition, now);
        for (queue, before) in &self.contents {
            let retention = partition.descriptor(*queue).map_or(0, |it| it.retention_ms);
            let left = after.get(queue).map_or(&[][..], Vec::as_slice);
            let gone = before.iter().filter(|it| !left.contains(it));
            for found in gone {
                let since = self.known[&found.body].since;
                assert!(since + retention <= now, "{found:?} vanished from {queue}");
            }
        }
        let count = |contents: &Contents| contents.values().map(Vec::len).sum::<usize>();
        assert!(
            count(&after) <= count(&self.contents),
            "time makes no messages"
        );
        self.contents = after;
    }

    /// Judges what a command, applied alone, did to the messages.
    pub fn judge(
        &mut self,
        partition: &Partition,
        before: &Partition,
        command: &Command,
        reply: &Reply,
    ) {
        let now = partition.now();
        let after = look(partition, now);
        self.check_bodies(partition, &after);
        let changes = Changes::between(&self.contents, &after);
        self.check_order(partition, &after);
        if let Some((until, answer)) = self.answered.get(&command.request_id)
            && now <= *until
        {
            assert_eq!(
                reply, answer,
                "a retry is answered as the first attempt was"
            );
            changes.assert_none(command);
            self.contents = after;
            return;
        }
        match (&command.operation, reply) {
            (Operation::Send { messages }, Reply::Sent(_)) => {
                self.sent(partition, command.queue, messages, &changes);
            }
            (Operation::Receive { .. }, Reply::Received(deliveries)) => {
                self.received(before, command.queue, deliveries, &changes, now);
            }
            (Operation::Delete { handles }, Reply::Deleted(_)) => {
                changes.assert_only_gone(command.queue);
                assert!(changes.gone.len() <= handles.len());
            }
            (Operation::ChangeVisibility { changes: asked }, Reply::VisibilityChanged(results)) => {
                changes.assert_none(command);
                let ok = asked.iter().zip(results).filter(|(_, it)| it.is_ok());
                for (asked, _) in ok {
                    let body = self.names[&(command.queue, asked.handle.name)];
                    self.find(command.queue, body);
                    self.hide(body, now + asked.timeout_ms);
                }
            }
            (Operation::PutDescriptor(newer), _) => self.put(before, newer, &changes),
            (
                Operation::MoveBack { task, .. },
                Reply::MovedBack {
                    now: moved,
                    total,
                    done,
                },
            ) => {
                self.moved_back(
                    before,
                    (command.queue, *task),
                    (*moved, *total, *done),
                    &changes,
                    now,
                );
            }
            (Operation::Housekeep, _) => changes.assert_none(command),
            _ => changes.assert_none(command),
        }
        let effective = match reply {
            Reply::Received(deliveries) => !deliveries.is_empty(),
            Reply::MovedBack { now, .. } => *now > 0,
            Reply::Sent(_) | Reply::Deleted(_) | Reply::VisibilityChanged(_) => true,
            _ => false,
        };
        if effective {
            let answer = (command.not_after, reply.clone());
            self.answered.insert(command.request_id, answer);
        }
        self.contents = after;
    }

    /// Every message is in one queue, and the bodies that are kept are theirs.
    fn check_bodies(&self, partition: &Partition, contents: &Contents) {
        let mut found: Vec<Name> = contents.values().flatten().map(|it| it.body).collect();
        found.sort();
        let copies = found.windows(2).find(|pair| pair[0] == pair[1]);
        assert_eq!(copies, None, "a message is in one queue: {contents:?}");
        let runs = partition.live_runs().into_iter();
        let names = runs.flat_map(|run| {
            let entries = run.first_index..run.first_index + run.entries;
            entries.flat_map(move |index| {
                let ordinals = run.ordinal..run.ordinal + run.count;
                ordinals.map(move |ordinal| Name { index, ordinal })
            })
        });
        let kept: BTreeSet<Name> = names.collect();
        for name in found {
            assert!(kept.contains(&name), "the body of {name:?} is not kept");
        }
    }

    fn sent(
        &mut self,
        partition: &Partition,
        queue: QueueId,
        messages: &[SendMessage],
        changes: &Changes,
    ) {
        assert!(
            changes.gone.is_empty() && changes.moved.is_empty(),
            "{changes:?}"
        );
        assert_eq!(changes.new.len(), messages.len());
        for (at, found) in &changes.new {
            assert_eq!(*at, queue);
            let known = Known {
                group: messages[found.body.ordinal as usize].message_group.clone(),
                since: partition.now(),
                hidden_until: 0,
            };
            self.known.insert(found.body, known);
        }
    }

    fn received(
        &mut self,
        before: &Partition,
        queue: QueueId,
        deliveries: &[Delivery],
        changes: &Changes,
        now: u64,
    ) {
        assert!(
            changes.new.is_empty() && changes.gone.is_empty(),
            "{changes:?}"
        );
        let descriptor = before.descriptor(queue).unwrap();
        let redrive = descriptor.redrive.as_ref();
        let limit = redrive.map(|it| it.max_receive_count);
        for (found, from, to) in &changes.moved {
            assert_eq!(*from, queue, "only this queue's messages die");
            assert_eq!(Some(*to), redrive.map(|it| it.target));
            assert!(Some(found.count) >= limit, "{found:?} died too early");
            self.arrive(before, *to, found.body, now, false);
        }
        let takes = redrive
            .and_then(|it| before.descriptor(it.target))
            .is_some_and(|target| {
                target.accepts_transfers(before.id()) && same_kind(target.kind, descriptor.kind)
            });
        let left: BTreeSet<Name> = changes.moved.iter().map(|(it, ..)| it.body).collect();
        let handed: BTreeSet<Name> = deliveries.iter().map(Delivery::body).collect();
        for delivery in deliveries {
            let body = delivery.body();
            let found = self.find(queue, body);
            assert_eq!(delivery.receive_count, found.count + 1, "{delivery:?}");
            assert!(
                !takes || Some(found.count) < limit,
                "{found:?} should have died"
            );
            self.check_free(queue, descriptor.kind, body, &(&handed | &left), now);
        }
        for delivery in deliveries {
            self.names.insert((queue, delivery.name), delivery.body());
            self.hide(delivery.body(), delivery.deadline);
        }
    }

    /// What leaves a queue, or is handed out, was visible; on FIFO nothing older of its group stays.
    fn check_free(
        &self,
        queue: QueueId,
        kind: QueueKind,
        body: Name,
        others: &BTreeSet<Name>,
        now: u64,
    ) {
        let known = &self.known[&body];
        assert!(known.hidden_until <= now, "{body:?} was in flight");
        if kind != QueueKind::Standard {
            let group = self.contents[&queue].iter();
            let group = group.filter(|it| self.known[&it.body].group == known.group);
            for older in group.take_while(|it| it.body != body) {
                assert!(others.contains(&older.body), "{body:?} passed {older:?}");
            }
        }
    }

    fn put(&mut self, before: &Partition, newer: &Descriptor, changes: &Changes) {
        assert!(
            changes.new.is_empty() && changes.moved.is_empty(),
            "{changes:?}"
        );
        let held = before.descriptor(newer.id);
        let is_newer = held.is_none_or(|it| it.version < newer.version);
        let ends = |held: &Descriptor| {
            newer.state == QueueState::Deleted || newer.purge_epoch > held.purge_epoch
        };
        let ended = is_newer && held.is_some_and(ends);
        changes.assert_only_gone(newer.id);
        let there = self.contents.get(&newer.id).map_or(0, Vec::len);
        assert_eq!(
            changes.gone.len(),
            if ended { there } else { 0 },
            "{newer:?}"
        );
        if let Some(order) = newer.move_order.as_ref().filter(|_| is_newer) {
            let known = self.tasks.get(&newer.id).map(|(task, _)| *task);
            if known != Some(order.task) {
                let found = self.contents.get(&newer.id).into_iter().flatten();
                let there = found.map(|it| it.body).collect();
                self.tasks.insert(newer.id, (order.task, there));
            }
        }
    }

    fn moved_back(
        &mut self,
        before: &Partition,
        (queue, task): (QueueId, MoveTaskId),
        (moved, total, done): (u8, u64, bool),
        changes: &Changes,
        now: u64,
    ) {
        assert!(
            changes.new.is_empty() && changes.gone.is_empty(),
            "{changes:?}"
        );
        assert_eq!(changes.moved.len(), usize::from(moved));
        let descriptor = before.descriptor(queue).unwrap();
        let order = descriptor.move_order.as_ref().expect("only an order moves");
        let (known, there) = self.tasks[&queue].clone();
        assert_eq!((known, order.task), (task, task));
        let left: BTreeSet<Name> = changes.moved.iter().map(|(it, ..)| it.body).collect();
        assert!(left.is_subset(&there), "what came later stays");
        for (found, from, to) in &changes.moved {
            assert_eq!(*from, queue);
            let source = found.source.as_ref().and_then(|it| order.sources.get(it));
            assert_eq!(Some(to), order.destination.as_ref().or(source));
            self.check_free(queue, descriptor.kind, found.body, &left, now);
        }
        for (found, _, to) in &changes.moved {
            self.arrive(before, *to, found.body, now, true);
        }
        let counted = self.moved.entry((queue, task)).or_default();
        *counted += u64::from(moved);
        assert_eq!(*counted, total, "each move is counted once");
        let stays = self.contents[&queue].iter().map(|it| it.body);
        let older = stays.filter(|body| there.contains(body) && !left.contains(body));
        assert_eq!(done, order.halted || older.count() == 0);
    }

    fn arrive(&mut self, before: &Partition, to: QueueId, body: Name, now: u64, anew: bool) {
        let fifo = before.descriptor(to).unwrap().kind != QueueKind::Standard;
        let known = self.known.get_mut(&body).unwrap();
        known.hidden_until = 0;
        if fifo || anew {
            known.since = now;
        }
    }

    fn find(&self, queue: QueueId, body: Name) -> &Found {
        let found = self.contents[&queue].iter().find(|it| it.body == body);
        found.expect("what is handed out was there")
    }

    fn hide(&mut self, body: Name, until: u64) {
        self.known.get_mut(&body).unwrap().hidden_until = until;
    }

    /// Who stays in a message group stays in order, and who comes is last.
    fn check_order(&self, partition: &Partition, after: &Contents) {
        let fifo = |queue: &QueueId| {
            let kind = partition.descriptor(*queue).map(|it| it.kind);
            kind.is_some_and(|kind| kind != QueueKind::Standard)
        };
        for (queue, found) in after.iter().filter(|(queue, _)| fifo(queue)) {
            let before = self.contents.get(queue).map_or(&[][..], Vec::as_slice);
            let place = |body: Name| before.iter().position(|it| it.body == body);
            let mut groups: BTreeMap<Option<&str>, usize> = BTreeMap::new();
            for it in found {
                let known = self.known.get(&it.body);
                let group = known.and_then(|known| known.group.as_deref());
                let at = place(it.body).unwrap_or(usize::MAX);
                let last = groups.entry(group).or_default();
                let in_order = at == usize::MAX || *last <= at;
                assert!(
                    in_order || known.is_none(),
                    "{it:?} of {queue} is out of order"
                );
                *last = at;
            }
        }
    }
}

fn same_kind(one: QueueKind, other: QueueKind) -> bool {
    (one == QueueKind::Standard) == (other == QueueKind::Standard)
}

/// How two looks differ.
#[derive(Debug, Default)]
struct Changes {
    new: Vec<(QueueId, Found)>,
    gone: Vec<(QueueId, Found)>,
    moved: Vec<(Found, QueueId, QueueId)>,
}

impl Changes {
    fn between(before: &Contents, after: &Contents) -> Self {
        let places = |contents: &Contents| -> BTreeMap<Name, (QueueId, Found)> {
            let all = contents.iter();
            let all = all.flat_map(|(queue, found)| found.iter().map(move |it| (*queue, it)));
            all.map(|(queue, it)| (it.body, (queue, it.clone())))
                .collect()
        };
        let (old, new) = (places(before), places(after));
        let mut changes = Self::default();
        for (body, (queue, found)) in &old {
            match new.get(body) {
                None => changes.gone.push((*queue, found.clone())),
                Some((other, _)) if other != queue => {
                    changes.moved.push((found.clone(), *queue, *other));
                }
                Some(_) => {}
            }
        }
        let fresh = new.into_iter().filter(|(body, _)| !old.contains_key(body));
        changes.new = fresh.map(|(_, it)| it).collect();
        changes
    }

    fn assert_none(&self, command: &Command) {
        let none = self.new.is_empty() && self.gone.is_empty() && self.moved.is_empty();
        assert!(none, "{command:?}: {self:?}");
    }

    fn assert_only_gone(&self, queue: QueueId) {
        let here = self.gone.iter().all(|(at, _)| *at == queue);
        assert!(
            here && self.new.is_empty() && self.moved.is_empty(),
            "{self:?}"
        );
    }
}
