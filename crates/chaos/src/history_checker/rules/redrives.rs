//! Q12, and Q3, where move tasks bring dead letters back under new ids.

use super::existence::names_and_evidence;
use crate::history_checker::actions::{Deleted, Seen};
use crate::history_checker::index::{Index, Queue};
use crate::history_checker::message::Message;
use crate::history_checker::{Rule, Verdict};

/// Messages that one receive takes at most.
const BATCH_MAX: u64 = 10;

/// Q12 for redrive tasks: a message has one id after the other. Each task gives it one new id at most,
/// none before the first task begins; what one send became is never seen under an id that it had before
/// another one, and the id that its sender was answered with is the first.
pub(super) fn lives(index: &Index<'_>, verdict: &mut Verdict) {
    for (content, places) in index.messages_of.iter().enumerate() {
        let Some(message) = places.first().map(|place| &index.messages[*place]) else {
            continue;
        };
        let Some(moves) = index.moves_to(message.queue) else {
            continue;
        };
        let sends = index.effective_sends(content).count();
        if sends == 0 {
            continue;
        }
        verdict.exercise(Rule::DeadLetter);
        verdict.look(places.len());
        let copies: Vec<&Message<'_>> = index.copies(message);
        let (ids, evidence) = names_and_evidence(places, index);
        let mut find = |why: &str| {
            let text = format!("one content was sent {sends} times and is {ids:?}: {why}");
            verdict.find(Rule::DeadLetter, text, &evidence);
        };
        if copies.len() > sends * (1 + moves.count()) {
            find("more than tasks can have made");
            continue;
        }
        let early = |copy: &&&Message<'_>| !index.may_have_come_back(copy);
        if copies.iter().filter(early).count() > sends {
            find("too many before the first task");
            continue;
        }
        if index.is_single(content) && !are_in_turn(&copies) {
            find("seen under one, another and the first again");
        }
    }
}

/// Whether messages may have been there one after the other, those that were sent first.
fn are_in_turn(copies: &[&Message<'_>]) -> bool {
    let first = |copy: &Message<'_>| copy.seen.iter().map(|seen| seen.span.returned).min();
    let last = |copy: &Message<'_>| copy.seen.iter().map(|seen| seen.span.invoked).max();
    let before = |one: &Message<'_>, other: &Message<'_>| match (first(one), last(other)) {
        (Some(first), Some(last)) => first < last,
        _ => false,
    };
    let mut pairs = copies.iter().enumerate().flat_map(|(place, one)| {
        let others = copies[place + 1..].iter();
        others.map(move |other| (*one, *other))
    });
    pairs.all(|(one, other)| {
        let (forth, back) = (before(one, other), before(other, one));
        let sent_first = match (one.sends.is_empty(), other.sends.is_empty()) {
            (false, true) => !back,
            (true, false) => !forth,
            _ => true,
        };
        sent_first && !(forth && back)
    })
}

/// Q12, the numbers of messages that tasks say they moved are those of the messages that came back, no
/// fewer, and, where nothing else can have ended them, no more than receives without an answer can have
/// hidden.
pub(super) fn numbers(index: &Index<'_>, verdict: &mut Verdict) {
    for (target, dead) in index.queues.iter().enumerate() {
        let own = index.messages.iter().any(|message| message.queue == target);
        if !dead.moves.any() || own || !dead.deletions.is_empty() {
            continue;
        }
        let Some(moved) = dead.moves.moved(&index.timers) else {
            continue;
        };
        verdict.exercise(Rule::DeadLetter);
        let back = Back::of(index, target);
        let evidence: Vec<usize> = back.operations.iter().take(5).copied().collect();
        if back.certain > moved {
            let text = format!("tasks moved {moved} messages, {} came back", back.certain);
            verdict.find(Rule::DeadLetter, text, &evidence);
        }
        if let Some(most) = back.most.filter(|most| moved > *most) {
            let text = format!("tasks moved {moved} messages, {most} at most came back");
            verdict.find(Rule::DeadLetter, text, &evidence);
        }
    }
}

/// What came back from a dead-letter queue.
struct Back {
    /// Messages that certainly did.
    certain: u64,
    /// The most that can have; nothing where the history does not say.
    most: Option<u64>,
    operations: Vec<usize>,
}

impl Back {
    fn of(index: &Index<'_>, target: usize) -> Self {
        let comes_from = |queue: &Queue<'_>| {
            let redrive = queue.redrive.as_ref();
            redrive.is_some_and(|redrive| redrive.target == target)
        };
        let (mut certain, mut possible, mut operations) = (0, 0, Vec::new());
        for (content, places) in index.messages_of.iter().enumerate() {
            let messages = places.iter().map(|place| &index.messages[*place]);
            let copies =
                messages.filter(|it| it.sends.is_empty() && comes_from(&index.queues[it.queue]));
            let copies: Vec<&Message<'_>> = copies.collect();
            operations.extend(
                copies
                    .iter()
                    .filter_map(|it| Some(it.seen.first()?.operation)),
            );
            // A send without an answer may have made one of them.
            let sends = index.effective_sends(content);
            let unknown = sends.filter(|send| send.entry.outcome.is_info()).count();
            certain += copies.len().saturating_sub(unknown) as u64;
            possible += copies.len() as u64;
        }
        let sources = || index.queues.iter().filter(|queue| comes_from(queue));
        let dead = &index.queues[target];
        // The last drain must have shown what was left.
        let drained = |queue: &Queue<'_>| queue.drained.len() > 1 && queue.endings.is_empty();
        let known = dead.endings.is_empty() && !dead.drained.is_empty() && sources().all(drained);
        let hidden = |queue: &Queue<'_>| {
            let receives = queue.uncertain_receives.len() as u64;
            let least = queue
                .redrive
                .as_ref()
                .map_or(1, |redrive| redrive.least_count);
            receives * BATCH_MAX / least.max(1) as u64
        };
        Self {
            certain,
            most: known.then(|| possible + sources().map(hidden).sum::<u64>()),
            operations,
        }
    }
}

/// Q3 for redrive tasks: what was deleted while its receive certainly held it does not come back under
/// another id.
pub(super) fn deletes(index: &Index<'_>, verdict: &mut Verdict) {
    for (content, places) in index.messages_of.iter().enumerate() {
        if places.len() < 2 || !index.is_single(content) {
            continue;
        }
        let messages = || places.iter().map(|place| &index.messages[*place]);
        let ended = messages().find_map(|message| {
            index.moves_to(message.queue)?;
            let ends = |delete: &&Deleted<'_>| held(message, delete, index);
            Some((message, message.deletes.iter().find(ends)?))
        });
        let Some((message, ended)) = ended else {
            continue;
        };
        verdict.exercise(Rule::Delete);
        let others = messages().filter(|other| other.id != message.id);
        let mut seen = others.flat_map(|other| &other.seen);
        if let Some(seen) = seen.find(|seen| ended.span.before(seen.span)) {
            let text = format!(
                "{} deleted at {} us came back as {}",
                message.id, ended.span.returned, seen.delivery.message_id
            );
            verdict.find(Rule::Delete, text, &[ended.operation, seen.operation]);
        }
    }
}

/// Whether a delete was granted while the receive of its handle certainly held the message.
fn held(message: &Message<'_>, delete: &Deleted<'_>, index: &Index<'_>) -> bool {
    let handle = |seen: &&Seen<'_>| {
        seen.delivery.receipt == delete.entry.receipt && seen.queue == delete.queue
    };
    delete.is_certain()
        && message.seen.iter().filter(handle).any(|seen| {
            let timed = index.timers.not_before(seen.span.invoked, seen.timeout);
            let changed = !message.changes_between(seen, timed).is_empty();
            seen.attempt.is_none() && !changed && timed > delete.span.returned
        })
}
