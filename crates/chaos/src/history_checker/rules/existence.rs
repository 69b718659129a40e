//! Q1, Q2 and Q3: what was sent comes out, nothing else does, and not after its delete.

use crate::history_checker::actions::{Seen, Sent, Span};
use crate::history_checker::index::{Index, Queue};
use crate::history_checker::message::Message;
use crate::history_checker::{Rule, Verdict};

/// Q1, no acknowledged send lost: the send is ok, no delete, purge or delete of the queue was ever
/// attempted, its retention is not over, and it is absent from the final full drain of its queue and
/// of that queue's dead-letter queue, under whatever id move tasks gave it. After a purge that returned
/// before the send this is Q15's.
pub(super) fn acknowledged_sends(index: &Index<'_>, verdict: &mut Verdict) {
    for message in &index.messages {
        let Some(drain) = must_be_drained(message, index) else {
            continue;
        };
        let purges = &index.queues[message.queue].purges;
        let purged_before = purges.one_certainly_before(message.born);
        let rule = if purged_before {
            Rule::Purge
        } else {
            Rule::AcknowledgedSend
        };
        verdict.exercise(rule);
        if is_lost(message, drain, index) {
            let send = &index.sends[message.sends[0]];
            let label = &send.entry.content.label;
            let counts = message.seen.iter().map(|seen| seen.delivery.receive_count);
            let text = format!(
                "message {} ({label}) was acknowledged and is lost; deliveries before: {}",
                message.id,
                counts.max().unwrap_or(0)
            );
            let seen = message.seen.last().map(|seen| seen.operation);
            let evidence: Vec<usize> = [send.operation].into_iter().chain(seen).collect();
            verdict.find(rule, text, &evidence);
        }
    }
}

/// The drain in which an acknowledged message must come out unless it was deleted.
pub(super) fn must_be_drained(message: &Message<'_>, index: &Index<'_>) -> Option<Span> {
    let queue = &index.queues[message.queue];
    let drain = *queue.drained.last()?;
    if queue.moves.lead_elsewhere() {
        return None; // It may be wherever tasks took it.
    }
    let everywhere = queue.redrive.as_ref().is_none_or(|redrive| {
        let target = &index.queues[redrive.target];
        let drained = target.drained.last();
        let dead = message.may_be_dead(index);
        drained.is_some_and(|drained| drained.invoked >= drain.invoked)
            && target.endings.first_possible(dead).is_none()
            && (!target.moves.any() || nothing_moves(queue, target, drain, index))
    });
    let sent = message.acknowledged.is_some_and(|at| at < drain.invoked);
    let ending = queue.endings.first_possible(message.born);
    let kept = ending.is_none_or(|ending| ending.invoked > drain.returned)
        && index.timers.not_before(message.born, queue.least_retention) > drain.returned;
    (everywhere && sent && kept).then_some(drain)
}

/// Whether no move task can have taken a message past the drains. After a drain of the source all that
/// is left is in the dead-letter queue; after a drain of that one, what a task took from there is in the
/// source again, which the last drain empties. Only a task that starts after that could take more, and
/// only what the last drain let become a dead letter without an answer that shows it.
fn nothing_moves(source: &Queue<'_>, dead: &Queue<'_>, last: Span, index: &Index<'_>) -> bool {
    let between = dead
        .drained
        .iter()
        .rfind(|drain| drain.returned <= last.invoked);
    let before = |drain: &&Span| between.is_some_and(|it| drain.returned <= it.invoked);
    let (Some(between), Some(first)) = (between, source.drained.iter().rfind(before)) else {
        return false;
    };
    let receives = &source.uncertain_receives;
    let told = receives
        .last()
        .is_none_or(|invoked| *invoked < first.invoked);
    dead.moves.have_begun(between.invoked, &index.timers) || told
}

/// Whether a message that must come out of this drain did not.
pub(super) fn is_lost(message: &Message<'_>, drain: Span, index: &Index<'_>) -> bool {
    let mut copies = index.copies(message).into_iter();
    copies.all(|copy| copy.deletes.is_empty() && !seen_in(copy, drain))
}

/// Whether a message came out while the queue was drained.
pub(super) fn seen_in(message: &Message<'_>, drain: Span) -> bool {
    message
        .seen
        .iter()
        .any(|seen| seen.span.returned >= drain.invoked)
}

/// Q2, no phantom: a received id has a send attempt that was not refused and not begun after the
/// receive; its content, message group, sequence number and `SentTimestamp` are those of the send and
/// never change; and it is in the queue that it was sent to. That one send makes one message is Q9.
pub(super) fn phantoms(index: &Index<'_>, verdict: &mut Verdict) {
    for message in &index.messages {
        for seen in &message.seen {
            verdict.exercise(Rule::Phantom);
            // A FIFO queue's dead letter is as if it had been sent then.
            let anew = index.queues[message.queue].fifo;
            let comparable = |first: &&Seen<'_>| !anew || first.queue == seen.queue;
            let first = message.seen.iter().find(comparable);
            let why = why_phantom(message, seen, index).or_else(|| {
                let first = first?;
                let same = first.delivery.content == seen.delivery.content
                    && first.delivery.sent_ms == seen.delivery.sent_ms;
                (!same).then(|| "its body or timestamp changed between deliveries".to_owned())
            });
            if let Some(why) = why {
                let text = format!(
                    "message {} ({}): {why}",
                    message.id, seen.delivery.content.label
                );
                verdict.find(Rule::Phantom, text, &[seen.operation]);
                break;
            }
        }
    }
    for (content, messages) in index.messages_of.iter().enumerate() {
        duplicates(content, messages, index, verdict);
    }
}

fn why_phantom(message: &Message<'_>, seen: &Seen<'_>, index: &Index<'_>) -> Option<String> {
    let content = index.content_of(&seen.delivery.content);
    let all = &index.sends_of[content];
    if all.is_empty() {
        return Some("no client sent this body".to_owned());
    }
    let tenant = index.queues[seen.queue].tenant;
    let of_tenant = |send: &&Sent<'_>| index.queues[send.queue].tenant == tenant;
    let sends: Vec<&Sent<'_>> = index.effective_sends(content).collect();
    if sends.is_empty() {
        return Some("its send was rejected".to_owned());
    }
    if !sends.iter().any(of_tenant) {
        return None; // Another tenant's: Q17.
    }
    if sends
        .iter()
        .all(|send| send.span.invoked > seen.span.returned)
    {
        return Some("it was received before it was sent".to_owned());
    }
    let leads_here = |send: &&&Sent<'_>| {
        let redrive = index.queues[send.queue].redrive.as_ref();
        let moves = index.moves_to(send.queue);
        send.queue == seen.queue
            || redrive.is_some_and(|redrive| redrive.target == seen.queue)
            || moves.is_some_and(|moves| moves.lead_to(index.queues[seen.queue].name))
    };
    let here: Vec<&&Sent<'_>> = sends.iter().filter(leads_here).collect();
    if here.is_empty() {
        return Some("it was sent to another queue".to_owned());
    }
    if here
        .iter()
        .all(|send| send.entry.group != seen.delivery.group)
    {
        return Some(format!(
            "it has the wrong message group, {:?}",
            seen.delivery.group
        ));
    }
    let fitting = |send: &usize| may_be_of(&index.sends[*send], content, &sends, index);
    if !message.sends.is_empty() && !message.sends.iter().any(fitting) {
        return Some("its send was acknowledged with another id".to_owned());
    }
    if message.queue == seen.queue && message.sequence != seen.delivery.sequence {
        let (now, then) = (seen.delivery.sequence, message.sequence);
        return Some(format!(
            "its sequence number changed from {then:?} to {now:?}"
        ));
    }
    None
}

/// Whether a send that was answered with a message's id may have been for this content: sends with one
/// deduplication id are answered with the id of the first.
fn may_be_of(send: &Sent<'_>, content: usize, sends: &[&Sent<'_>], index: &Index<'_>) -> bool {
    let id = send.entry.deduplication_id.as_ref();
    index.content_of(&send.entry.content) == content
        || id.is_some()
            && sends
                .iter()
                .any(|s| s.entry.deduplication_id.as_ref() == id)
}

/// Q9 on standard queues. Copies in dead-letter queues are Q12's.
fn duplicates(content: usize, messages: &[usize], index: &Index<'_>, verdict: &mut Verdict) {
    let sends = index.effective_sends(content).count();
    let dead = |seen: &Seen<'_>| index.queues[seen.queue].dead_letters;
    let is_elsewhere = |message: &usize| {
        let message = &index.messages[*message];
        let moves = index.moves_to(message.queue).is_some();
        moves || index.queues[message.queue].fifo || message.seen.iter().any(dead)
    };
    if sends == 0 || messages.iter().any(is_elsewhere) {
        return;
    }
    verdict.exercise(Rule::Deduplication);
    // A message that was sent with another content is corrupted, not duplicated.
    let mut messages = messages.to_vec();
    messages.retain(|message| index.messages[*message].content == content);
    if messages.len() <= sends {
        return;
    }
    let (ids, evidence) = names_and_evidence(&messages, index);
    let text = format!(
        "{sends} send(s) of one body made the messages {}",
        ids.join(", ")
    );
    verdict.find(Rule::Deduplication, text, &evidence);
}

/// The messages' ids, and the operations that showed them.
pub(super) fn names_and_evidence<'i>(
    messages: &[usize],
    index: &'i Index<'_>,
) -> (Vec<&'i str>, Vec<usize>) {
    let messages = messages.iter().map(|message| &index.messages[*message]);
    let shown = |message: &Message<'_>| {
        let send = message
            .sends
            .first()
            .map(|send| index.sends[*send].operation);
        send.or(message.seen.first().map(|seen| seen.operation))
    };
    let ids = messages.clone().map(|message| message.id).collect();
    (ids, messages.filter_map(shown).collect())
}

/// Q3, delete is final from its return, on both kinds of queues: a receive that began after an
/// acknowledged delete returned does not hand the message out. Any handle of the message deletes on a
/// standard queue; what a FIFO queue acknowledges was for the newest.
pub(super) fn deletes(index: &Index<'_>, verdict: &mut Verdict) {
    for message in &index.messages {
        if message.gone(message.queue).is_some() {
            verdict.exercise(Rule::Delete);
        }
        let back = message.seen.iter().find_map(|seen| {
            let gone = message.gone(seen.queue)?;
            gone.span.before(seen.span).then_some((gone, seen))
        });
        if let Some((gone, seen)) = back {
            let text = format!(
                "message {} was delivered {} ms after its delete was acknowledged",
                message.id,
                (seen.span.returned - gone.span.returned) / 1_000
            );
            verdict.find(Rule::Delete, text, &[gone.operation, seen.operation]);
        }
    }
}
