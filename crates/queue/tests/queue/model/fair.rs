//! The model's fair queues: every flight of every message is written down, and added up when asked.
//! Each priority has its own groups.

use std::collections::BTreeSet;

use hikyaku_queue::{Name, QuietCounts};

use super::flights::{Flights, Group};
use super::{Message, PRIORITIES, Queue};

impl Queue {
    /// A message of a group is about to come.
    pub(super) fn hear_of(&mut self, priority: usize, message_group: &str, now: u64) {
        if self.is_fifo() || message_group.is_empty() {
            return;
        }
        if self.fair[priority].groups.is_empty() {
            self.fair[priority].flights = Flights::from(now, self.flying(priority, now).count());
        }
        match self.fair_group(priority, message_group) {
            Some(group) => group.sent_at = now,
            None => self.fair[priority].groups.push(Group {
                key: message_group.to_owned(),
                sent_at: now,
                noisy_since: None,
                flights: Flights::from(now, 0),
            }),
        }
    }

    fn fair_group(&mut self, priority: usize, key: &str) -> Option<&mut Group> {
        self.fair[priority]
            .groups
            .iter_mut()
            .find(|group| group.key == key)
    }

    fn of_group<'a>(&'a self, priority: usize, key: &'a str) -> impl Iterator<Item = &'a Message> {
        self.of_priority(priority)
            .filter(move |it| it.message_group == key)
    }

    fn flying(&self, priority: usize, now: u64) -> impl Iterator<Item = &Message> {
        self.of_priority(priority)
            .filter(move |it| Self::flies(it, now))
    }

    fn flies(message: &Message, now: u64) -> bool {
        message.number > 0 && !message.is_backing_off && message.own_time > Some(now)
    }

    fn note(&mut self, priority: usize, at: u64, key: &str, change: i64) {
        self.fair[priority].flights.changes.push((at, change));
        if let Some(group) = self.fair_group(priority, key) {
            group.flights.changes.push((at, change));
        }
    }

    /// What was in flight and is not any more, since its time was over.
    pub(super) fn pass_fair_time(&mut self, now: u64) {
        if !self.is_fifo() {
            (0..PRIORITIES).for_each(|priority| self.pass_fair_time_in(priority, now));
        }
    }

    fn pass_fair_time_in(&mut self, priority: usize, now: u64) {
        // The flights are in the order of the messages, so one pass finds them all.
        let mut messages = self.messages.iter();
        let mut ended = Vec::new();
        self.fair[priority].flying.retain(|(name, key)| {
            let message = messages.find(|message| message.name == *name);
            let until = message.and_then(|message| message.own_time).unwrap();
            if until <= now {
                ended.push((until, key.clone()));
            }
            until > now
        });
        for (until, key) in ended {
            self.note(priority, until, &key, -1);
        }
        for group in &mut self.fair[priority].groups {
            if group.until().is_some_and(|until| until <= now) {
                group.noisy_since = None;
            }
        }
    }

    /// Looks what changed just now.
    pub(super) fn watch(&mut self, now: u64) {
        if !self.is_fifo() {
            (0..PRIORITIES).for_each(|priority| self.watch_in(priority, now));
            self.watch_round_robin(now);
        }
    }

    fn watch_in(&mut self, priority: usize, now: u64) {
        let flying = self.flying(priority, now);
        let flying: Vec<(Name, String)> = flying
            .map(|it| (it.name, it.message_group.clone()))
            .collect();
        if self.fair[priority].flying != flying {
            let before = std::mem::replace(&mut self.fair[priority].flying, flying.clone());
            let before = BTreeSet::from_iter(before);
            let flying = BTreeSet::from_iter(flying);
            for (flights, others, change) in [(&before, &flying, -1), (&flying, &before, 1)] {
                for (_, key) in flights.difference(others) {
                    self.note(priority, now, key, change);
                }
            }
        }
        let mut groups = std::mem::take(&mut self.fair[priority].groups);
        groups.retain(|group| self.of_group(priority, &group.key).next().is_some());
        for group in &mut groups {
            if self
                .of_group(priority, &group.key)
                .all(|it| Self::flies(it, now))
            {
                group.noisy_since = None;
            }
        }
        self.fair[priority].groups = groups;
    }

    /// A message was handed out: does its group take too much?
    pub(super) fn judge(&mut self, priority: usize, now: u64, name: Name) {
        let message = self.messages.iter().find(|message| message.name == name);
        let key = message.unwrap().message_group.clone();
        let waits = self
            .of_group(priority, &key)
            .any(|it| !Self::flies(it, now));
        let too_much = self.takes_too_much(priority, now, &key);
        if let Some(group) = self.fair_group(priority, &key)
            && (waits && too_much && group.noisy_since.is_none())
        {
            group.noisy_since = Some(now);
        }
    }

    /// Which noisy groups do not take too much any more?
    pub(super) fn judge_noisy(&mut self, priority: usize, now: u64) {
        let noisy = self
            .noisy_groups(priority, now)
            .into_iter()
            .map(str::to_owned);
        for key in noisy.collect::<Vec<String>>() {
            if !self.takes_too_much(priority, now, &key)
                && let Some(group) = self.fair_group(priority, &key)
            {
                group.noisy_since = None;
            }
        }
    }

    fn takes_too_much(&mut self, priority: usize, now: u64, key: &str) -> bool {
        let all = self.flying(priority, now).count();
        let here = self
            .of_group(priority, key)
            .filter(|it| Self::flies(it, now));
        let here = here.count();
        let processed = self.fair[priority].flights.recent(now);
        let many = here >= 30 && here * 10 > all;
        let group = self.fair_group(priority, key);
        many || group.is_some_and(|group| group.flights.recent(now) * 10 > processed)
    }

    /// Groups that are noisy, the one with the fewest in flight first.
    pub(super) fn noisy_groups(&self, priority: usize, now: u64) -> Vec<&str> {
        let noisy = self.fair[priority]
            .groups
            .iter()
            .filter(|it| it.until() > Some(now));
        let mut noisy: Vec<(usize, &str)> = noisy
            .map(|group| {
                let here = self.of_group(priority, &group.key);
                let in_flight = here.filter(|it| Self::flies(it, now)).count();
                (in_flight, group.key.as_str())
            })
            .collect();
        noisy.sort();
        noisy.into_iter().map(|(_, key)| key).collect()
    }

    /// The messages that a receive may choose from.
    pub(super) fn fairest<'a>(
        &self,
        priority: usize,
        now: u64,
        left: Vec<&'a Message>,
    ) -> Vec<&'a Message> {
        let visible = left
            .into_iter()
            .filter(|it| it.own_time.unwrap_or(0) <= now);
        let visible: Vec<&Message> = visible.collect();
        if let Some(next) = self.next_in_round(priority, &visible, now) {
            return next;
        }
        let noisy = self.noisy_groups(priority, now);
        let is_quiet = |message: &&&Message| !noisy.contains(&message.message_group.as_str());
        let quiet: Vec<&Message> = visible.iter().filter(is_quiet).copied().collect();
        if !quiet.is_empty() {
            return quiet;
        }
        let of = |key: &str| {
            let here = visible.iter().filter(|it| it.message_group == key);
            here.copied().collect::<Vec<&Message>>()
        };
        let mut served = noisy.into_iter().map(of).filter(|it| !it.is_empty());
        served.next().unwrap_or_default()
    }

    pub(super) fn quiet_counts(&self, now: u64) -> QuietCounts {
        let noisy: [_; PRIORITIES] = std::array::from_fn(|it| self.noisy_groups(it, now));
        let is_quiet = |it: &&Message| !noisy[it.priority].contains(&it.message_group.as_str());
        let quiet = || self.messages.iter().filter(is_quiet);
        let in_flight = quiet().filter(|it| self.is_in_flight(it, now)).count() as u64;
        let delayed = quiet().filter(|it| self.is_delayed(it, now)).count() as u64;
        let oldest = quiet().filter_map(|it| self.waits_since(it)).min();
        QuietCounts {
            visible: quiet().count() as u64 - in_flight - delayed,
            in_flight: in_flight + self.lasting_leases(now).count() as u64,
            delayed: delayed + self.scheduled.len() as u64,
            oldest_sent_at: oldest.map(|sent_at| sent_at.min(now)),
        }
    }
}
