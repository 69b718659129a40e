//! Checks what the replicas applied against the reference model of the queue machine.
//!
//! The model applies the same entries in the order of the logs; every reply must be the same. And the
//! order of the logs must be one that clients could have seen: what was answered before another call began
//! comes before it. [`hikyaku_chaos::history_checker`] knows only what clients saw; this needs the servers' report
//! and checks all of it.

use std::collections::{BTreeMap, BTreeSet};

use hikyaku_chaos::history::{Action, History};
use hikyaku_queue::{
    Command, Delivery, MessageId, Name, Operation, Partition, PartitionId, Reply, TurnCommand,
    decode_head, is_dated_head,
};

use crate::applied_entries::{AppliedEntries, Entries};

mod fanout;

#[expect(
    dead_code,
    clippy::unwrap_used,
    reason = "a test of the machine, which uses all of it"
)]
#[path = "../../crates/queue/tests/queue/model/mod.rs"]
mod model;

use fanout::Fanout;
use model::Model;

/// Where a message or a receive of it stands in the logs.
type Place = (PartitionId, u64);

/// An entry whose replies are the model's too.
struct Redone {
    index: u64,
    commands: Vec<Command>,
    replies: Vec<Reply>,
}

/// What clients can name, and where it is.
#[derive(Default)]
struct Places {
    sends: BTreeMap<MessageId, BTreeSet<Place>>,
    /// By message and receive count.
    receives: BTreeMap<(MessageId, u32), BTreeSet<Place>>,
}

/// Checks a run, at whose end all outboxes are empty.
///
/// # Errors
/// What is wrong, the first of each partition.
pub fn check(applied: &AppliedEntries, history: &History) -> Result<(), Vec<String>> {
    let partitions = applied.entries()?;
    let mut wrong = Vec::new();
    let (mut places, mut fanout) = (Places::default(), Fanout::default());
    for (partition, entries) in &partitions {
        match replay(*partition, entries) {
            Ok(redone) => {
                places.note(*partition, &redone);
                for (command, reply) in redone
                    .iter()
                    .flat_map(|it| it.commands.iter().zip(&it.replies))
                {
                    fanout.note(*partition, command, reply);
                }
            }
            Err(difference) => wrong.push(difference),
        }
    }
    if wrong.is_empty() {
        wrong = out_of_order(&places, history);
        wrong.extend(fanout.violations());
    }
    if wrong.is_empty() { Ok(()) } else { Err(wrong) }
}

/// Does again what the machine did, entry by entry, as long as the model answers the same.
fn replay(partition: PartitionId, entries: &Entries) -> Result<Vec<Redone>, String> {
    let mut model = Model::new(partition);
    // Only a machine can read the time of day from the heads.
    let mut machine = Partition::new(partition);
    let mut redone = Vec::with_capacity(entries.len());
    let mut resumed_at_index = None;
    for (index, disclosed) in entries {
        let at = format!("entry {index} of partition {}", partition.0);
        let (now, commands) = decode_head(&disclosed.head)
            .map_err(|error| format!("{at} cannot be read: {error}"))?;
        if is_dated_head(&disclosed.head) {
            model.obey_later_rules();
        }
        machine
            .apply_entry(*index, &disclosed.head)
            .map_err(|error| format!("{at} cannot be applied: {error}"))?;
        if let Some(first_index) = resumed_at_index {
            let change_ms = machine.day_offset_ms(u64::MAX) - model.day_offset_ms;
            model.accepted_outage = Some((first_index, change_ms.max(0).unsigned_abs()));
        }
        resumed_at_index = machine
            .held_time()
            .has_outage
            .then_some(resumed_at_index.unwrap_or(*index));
        model.day_offset_ms = machine.day_offset_ms(u64::MAX);
        model.level = machine.format_level();
        let mut expected = model.apply_entry(*index, now, &commands);
        let told: Vec<Reply> = disclosed
            .outcomes
            .iter()
            .map(|outcome| outcome.reply.clone())
            .collect();
        for ((command, expected), told) in commands.iter().zip(&mut expected).zip(&told) {
            // The progress of a replay or a handover depends on outboxes, which the model lacks. Nor does it time turns.
            if matches!(
                command.operation,
                Operation::ReadReplays
                    | Operation::QueryHandover(_)
                    | Operation::Turn(TurnCommand::Read)
            ) {
                expected.clone_from(told);
            }
        }
        if told != expected {
            return Err(format!(
                "{at}: {commands:?} answered {told:?}, the model {expected:?}"
            ));
        }
        redone.push(Redone {
            index: *index,
            commands,
            replies: told,
        });
    }
    Ok(redone)
}

impl Places {
    fn note(&mut self, partition: PartitionId, redone: &[Redone]) {
        let mut ids: BTreeMap<Name, MessageId> = BTreeMap::new();
        for entry in redone {
            let index = entry.index;
            let mut name = Name { index, ordinal: 0 };
            for (command, reply) in entry.commands.iter().zip(&entry.replies) {
                match reply {
                    Reply::Sent(sent) => {
                        for (sent, ordinal) in sent.iter().zip(name.ordinal..) {
                            let Ok(sent) = sent else { continue };
                            let places = self.sends.entry(sent.id).or_default();
                            places.insert((partition, index));
                            ids.entry(Name { ordinal, ..name }).or_insert(sent.id);
                        }
                    }
                    Reply::Delivered { .. } | Reply::QueueFull { .. }
                        if let Operation::Deliver(deliver) = &command.operation =>
                    {
                        for ((number, message), ordinal) in
                            deliver.messages.iter().zip(name.ordinal..)
                        {
                            if deliver.pasts.contains_key(number) {
                                ids.insert(Name { ordinal, ..name }, message.id);
                            }
                        }
                    }
                    Reply::Received(deliveries) => {
                        for delivery in deliveries {
                            if let Some(id) = id_of(delivery, &ids) {
                                let seen = (id, delivery.receive_count);
                                let places = self.receives.entry(seen).or_default();
                                places.insert((partition, index));
                            }
                        }
                    }
                    _ => {}
                }
                name.ordinal += command.message_count() as u32;
            }
        }
    }
}

/// The id that clients know a message by; none for one that was redriven, whose id is a new one.
fn id_of(delivery: &Delivery, ids: &BTreeMap<Name, MessageId>) -> Option<MessageId> {
    match &delivery.origin {
        None => ids.get(&delivery.name).copied(),
        Some(origin) if origin.redriven.is_none() => ids.get(&origin.body).copied(),
        Some(_) => None,
    }
}

/// An answer to a client, and the place in a partition's log that it came from.
struct Seen {
    invoked_us: u64,
    returned_us: u64,
    index: u64,
    what: String,
}

/// Answers that are in no log, or stand before entries of calls that had ended.
fn out_of_order(places: &Places, history: &History) -> Vec<String> {
    let mut wrong = Vec::new();
    let mut seen: BTreeMap<PartitionId, Vec<Seen>> = BTreeMap::new();
    let mut attempts: BTreeMap<&String, usize> = BTreeMap::new();
    for operation in &history.operations {
        if let Action::Send { entries } | Action::Publish { entries, .. } = &operation.action {
            for id in entries
                .iter()
                .filter_map(|entry| entry.deduplication_id.as_ref())
            {
                *attempts.entry(id).or_default() += 1;
            }
        }
    }
    for operation in &history.operations {
        let mut see = |(partition, index): Place, what: String| {
            seen.entry(partition).or_default().push(Seen {
                invoked_us: operation.invoked_us,
                returned_us: operation.returned_us,
                index,
                what,
            });
        };
        match &operation.action {
            Action::Send { entries } | Action::Publish { entries, .. } => {
                for entry in entries {
                    // A former partition of its group may respond to a repeated send without a log entry.
                    let is_repeated = entry
                        .deduplication_id
                        .as_ref()
                        .is_some_and(|id| attempts[id] > 1);
                    let Some(sent) = entry.outcome.ok() else {
                        continue;
                    };
                    let what = format!("the send of {}", sent.message_id);
                    let id = parse(&sent.message_id);
                    match id.and_then(|id| places.sends.get(&id)) {
                        Some(_) if is_repeated => {}
                        Some(places) => see_once(places, &mut see, what),
                        None => wrong.push(format!("{what} is in no log")),
                    }
                }
            }
            Action::Receive(receive) => {
                for delivery in receive.outcome.ok().into_iter().flatten() {
                    let id = parse(&delivery.message_id);
                    // One that was redriven or published has an id that no send shows.
                    let Some(id) = id.filter(|id| places.sends.contains_key(id)) else {
                        continue;
                    };
                    let what = format!(
                        "receive {} of {}",
                        delivery.receive_count, delivery.message_id
                    );
                    match places.receives.get(&(id, delivery.receive_count)) {
                        Some(places) => see_once(places, &mut see, what),
                        None => wrong.push(format!("{what} is in no log")),
                    }
                }
            }
            _ => {}
        }
    }
    for (partition, seen) in &mut seen {
        wrong.extend(first_overtaken(*partition, seen));
    }
    wrong
}

/// Where something stands more than once (an answer given again, a duplicate, a receive count from
/// before a message became a dead letter), it is not known which of them was meant.
fn see_once(places: &BTreeSet<Place>, see: &mut impl FnMut(Place, String), what: String) {
    if let (1, Some(place)) = (places.len(), places.first()) {
        see(*place, what);
    }
}

/// The first of a partition that began after something was over which stands behind it.
fn first_overtaken(partition: PartitionId, seen: &mut [Seen]) -> Option<String> {
    seen.sort_by_key(|it| it.invoked_us);
    let mut over: Vec<&Seen> = seen.iter().collect();
    over.sort_by_key(|it| it.returned_us);
    let mut over = over.into_iter().peekable();
    let mut last: Option<&Seen> = None;
    for now in seen.iter() {
        while let Some(before) = over.next_if(|it| it.returned_us < now.invoked_us) {
            if last.is_none_or(|last| last.index < before.index) {
                last = Some(before);
            }
        }
        if let Some(last) = last.filter(|last| last.index > now.index) {
            return Some(format!(
                "partition {}: {} at {} was over before {} at {} began",
                partition.0, last.what, last.index, now.what, now.index
            ));
        }
    }
    None
}

fn parse(id: &str) -> Option<MessageId> {
    let digits: String = id.chars().filter(|it| *it != '-').collect();
    let number = u128::from_str_radix(&digits, 16).ok()?;
    Some(MessageId(number.to_be_bytes()))
}

#[cfg(test)]
mod tests;
