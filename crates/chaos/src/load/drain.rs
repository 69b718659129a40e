//! Empties a queue at the end of its round, so that a message that never arrives counts as lost.
//!
//! The queue's own counts are not trusted alone. The drain ends only after a quiet period, in which all requests succeeded
//! and none returned a message.

use std::collections::HashSet;
use std::time::Duration;

use anyhow::{bail, ensure};
use tokio::time::{Instant, sleep};

use super::queues::{Queue, REQUEST_TIMEOUT, RETRY_PAUSE, VISIBILITY_TIMEOUT};
use crate::client::{CallError, Connection, Wanted};
use crate::history::{Action, Content};
use crate::history_checker::outstanding;
use crate::plan::Rules;
use crate::recorder::Target;
use crate::session::{OUTAGE_LIMIT, Session};
use crate::workload::MAX_BATCH;

/// The quiet period if nothing is missing. A message whose delete was lost reappears within it.
const QUIET: Duration = VISIBILITY_TIMEOUT.saturating_add(Duration::from_secs(1));

/// The quiet period if a message is missing and exact counts say that the queue is empty.
const QUIET_IF_EMPTY: Duration = Duration::from_secs(15);

/// The quiet period otherwise. The counts of Amazon SQS lag by up to a minute, and none include what a topic still holds.
const QUIET_MAX: Duration = Duration::from_secs(60);

/// How long requests may keep failing once the run has ended, and its faults with it.
const FINAL_OUTAGE_LIMIT: Duration = Duration::from_secs(45);

const WANTED: Wanted = Wanted {
    max: MAX_BATCH as u32,
    visibility_timeout: None,
    wait: Some(1),
};

struct Drain<'a> {
    target: &'a Target,
    connection: Connection,
    rules: Rules,
    /// The ids of the acknowledged messages that no delete has been attempted for.
    missing: HashSet<String>,
    /// The published messages that have yet to arrive.
    outstanding: HashSet<Content>,
    quiet_since: Instant,
    /// When one of them last arrived.
    progress_at: Instant,
}

/// Drains a queue whose clients have stopped, and marks that in the history.
pub async fn drain(session: &Session<'_>, queue: &Queue) -> anyhow::Result<()> {
    let target = &queue.target;
    let from_us = target.recorder.now_us();
    let outstanding = outstanding(
        &target.recorder.history(),
        target.recorder.tenant(),
        &target.queue,
    );
    let mut drain = Drain {
        target,
        connection: queue.connection(),
        rules: session.plan.rules,
        missing: missing(target),
        outstanding,
        quiet_since: Instant::now(),
        progress_at: Instant::now(),
    };
    let mut failing_since = None;
    let began_during_faults = !*session.halt.borrow();
    let mut halted_by = None;
    loop {
        ensure!(
            !session.is_interrupted(2),
            "the drain was interrupted, so losses were not checked"
        );
        // The topic's partition may be unavailable while the queue's is not.
        if !drain.outstanding.is_empty() && session.meter.stall() >= REQUEST_TIMEOUT {
            drain.quiet_since = Instant::now();
        }
        let cause = match drain.step().await {
            Ok(true) => break,
            Ok(false) => {
                failing_since = None;
                "messages keep arriving".to_owned()
            }
            Err(error) => {
                sleep(RETRY_PAUSE).await;
                drain.quiet_since = Instant::now();
                failing_since.get_or_insert(drain.quiet_since);
                error.to_string()
            }
        };
        // Frequent faults can prevent the quiet period that proves a loss, so the drain gets another chance without them.
        if drain.progress_at.elapsed() >= OUTAGE_LIMIT && began_during_faults && halted_by.is_none()
        {
            session.halt.send_replace(true);
            (drain.progress_at, halted_by) = (Instant::now(), Some(cause.clone()));
        }
        let is_down = *session.halt.borrow()
            && failing_since.is_some_and(|it| it.elapsed() >= FINAL_OUTAGE_LIMIT);
        ensure!(
            !is_down && drain.progress_at.elapsed() < OUTAGE_LIMIT,
            "the queues could not be drained, so losses were not checked: {cause}"
        );
    }
    target.drained(from_us);
    match halted_by {
        Some(cause) => bail!(
            "the run ended early, because a queue could not be drained during the faults: {cause}"
        ),
        None => Ok(()),
    }
}

impl Drain<'_> {
    /// Receives and deletes once. Returns whether the drain is complete.
    async fn step(&mut self) -> Result<bool, CallError> {
        let messages = self.target.receive(&mut self.connection, WANTED).await?;
        if !messages.is_empty() {
            for message in &messages {
                let was_outstanding = self.outstanding.remove(&Content::of(&message.body));
                if self.missing.remove(&message.message_id) || was_outstanding {
                    self.progress_at = Instant::now();
                }
            }
            self.target.delete(&mut self.connection, &messages).await?;
            self.quiet_since = Instant::now();
            return Ok(false);
        }
        // An endpoint without long polls must not be polled in a tight loop.
        sleep(RETRY_PAUSE).await;
        let quiet = self.quiet_since.elapsed();
        if quiet < QUIET {
            return Ok(false);
        }
        let is_empty = self.target.counts(&mut self.connection).await?.total() == 0;
        let needed = match (self.rules, self.missing.is_empty(), is_empty) {
            _ if !self.outstanding.is_empty() => QUIET_MAX,
            (_, true, true) | (Rules::Sqs, true, false) => QUIET,
            (Rules::Hikyaku, false, true) => QUIET_IF_EMPTY,
            (Rules::Hikyaku, _, false) | (Rules::Sqs, false, _) => QUIET_MAX,
        };
        Ok(quiet >= needed)
    }
}

fn missing(target: &Target) -> HashSet<String> {
    let history = target.recorder.history();
    let operations = history.operations.iter();
    let (mut sent, mut deleted) = (HashSet::new(), HashSet::new());
    for operation in
        operations.filter(|it| it.queue == target.queue && it.tenant == target.recorder.tenant())
    {
        match &operation.action {
            Action::Send { entries } => {
                sent.extend(
                    entries
                        .iter()
                        .filter_map(|it| Some(&it.outcome.ok()?.message_id)),
                );
            }
            Action::Delete { entries } => {
                let effective = entries.iter().filter(|it| it.outcome.may_have_effect());
                deleted.extend(effective.map(|it| &it.message_id));
            }
            _ => {}
        }
    }
    sent.difference(&deleted).map(|id| (*id).clone()).collect()
}
