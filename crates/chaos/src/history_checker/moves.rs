//! The move tasks of a dead-letter queue: what they may have done to its messages, and when.
//!
//! A task takes what is in the queue when it starts, and gives each message that it moves a new id. So
//! one content is seen under several ids, one after the other and never two at a time, and under one
//! more for each task at most.

use std::collections::BTreeSet;

use super::queue_endings::Ending;
use super::timers::Timers;
use crate::history::ListedTask;

/// What has no answer takes effect within this time or never (Q19).
pub(super) const DEADLINE_US: u64 = 60_000_000;

/// The move tasks of one queue.
#[derive(Debug, Default)]
pub(super) struct Moves<'h> {
    /// The starts of those that may be.
    starts: Vec<Ending>,
    /// The queues to which they move messages; `None` is each message's own source.
    destinations: BTreeSet<Option<&'h str>>,
    /// The last listing, and when it was asked for.
    listed: Option<(u64, &'h [ListedTask])>,
}

impl<'h> Moves<'h> {
    pub fn start(&mut self, start: Ending, destination: Option<&'h str>) {
        self.starts.push(start);
        self.destinations.insert(destination);
    }

    pub fn list(&mut self, invoked: u64, tasks: &'h [ListedTask]) {
        if self.listed.is_none_or(|(before, _)| before < invoked) {
            self.listed = Some((invoked, tasks));
        }
    }

    /// The most tasks that there can have been.
    pub fn count(&self) -> usize {
        self.starts.len()
    }

    pub fn any(&self) -> bool {
        !self.starts.is_empty()
    }

    /// When the first of them may have begun.
    pub fn begin(&self) -> u64 {
        let invoked = self.starts.iter().map(|start| start.invoked);
        invoked.min().unwrap_or(u64::MAX)
    }

    /// Whether one of them takes messages that were sent here.
    pub fn lead_elsewhere(&self) -> bool {
        self.destinations.iter().any(Option::is_some)
    }

    /// Whether one of them moves messages to the queue of this name.
    pub fn lead_to(&self, name: &str) -> bool {
        self.destinations.contains(&Some(name))
    }

    /// Whether all had begun before `at`, or never will.
    pub fn have_begun(&self, at: u64, timers: &Timers) -> bool {
        let begun = |start: &Ending| match start.certain {
            true => start.returned < at,
            false => timers.is_late(start.invoked, DEADLINE_US, at),
        };
        self.starts.iter().all(begun)
    }

    /// How many messages all of them moved, once a listing has shown that all have ended.
    pub fn moved(&self, timers: &Timers) -> Option<u64> {
        let (asked, tasks) = self.listed?;
        let over = |start: &Ending| start.returned < asked;
        let all = tasks.len() == self.count() && self.starts.iter().all(over);
        let ended = tasks.iter().all(ListedTask::has_ended);
        let known = ended && (all || self.have_begun(asked, timers) && tasks.len() < LISTED_MAX);
        known.then(|| tasks.iter().map(|task| task.moved).sum())
    }
}

/// A listing shows no more tasks than these, the latest ones.
const LISTED_MAX: usize = 10;
