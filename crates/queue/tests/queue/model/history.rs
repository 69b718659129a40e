//! The model's histories, and the cursors of replays. It has no outboxes, so a replay never waits.

use hikyaku_queue::{Name, Publish, ReplayOrder, ReplayStep, Reply, SendMessage};

use super::{Kept, Queue, Replay, SECOND};

const BEFORE_ALL: Name = Name {
    index: 0,
    ordinal: 0,
};

impl Queue {
    pub(super) fn keep(&mut self, now: u64, name: Name, sent: &SendMessage) {
        if self.options().history_seconds.is_some() && !sent.options.is_replayed {
            let latest = self.history.last().map_or(0, |it| it.stamp);
            let stamp = latest.max(self.day(now).div_ceil(4 * SECOND) * 4 * SECOND);
            self.history.push(Kept {
                name,
                stamp,
                bytes: sent.size_bytes,
            });
        }
    }

    pub(super) fn is_too_old(&self, kept: &Kept, day: u64) -> bool {
        let seconds = self.options().history_seconds;
        seconds.is_some_and(|it| kept.stamp + u64::from(it) * SECOND <= day)
            && self.replays.iter().all(|it| !it.is_running)
    }

    pub(super) fn trim(&mut self, now: u64) {
        let day = self.day(now);
        let old = self
            .history
            .iter()
            .filter(|it| self.is_too_old(it, day))
            .count();
        self.history.drain(..old);
    }

    pub(super) fn last_kept_until(&self, stamp: u64) -> Name {
        let last = self.history.iter().rfind(|it| it.stamp <= stamp);
        last.map_or(BEFORE_ALL, |it| it.name)
    }

    pub(super) fn stop_replays(&mut self) {
        self.replays.iter_mut().for_each(|it| it.is_running = false);
    }

    pub(super) fn follow_replay_orders(&mut self) {
        let has_history = self.options().history_seconds.is_some();
        let orders = ReplayOrder::all_in(&self.descriptor.extensions);
        let replays = orders.into_iter().map(|order| {
            let is_same =
                |it: &&Replay| (it.order.id, it.order.started_ms) == (order.id, order.started_ms);
            let known = self.replays.iter().find(is_same).cloned();
            let mut replay = known.unwrap_or_else(|| self.start_replay(order));
            replay.is_running &= has_history && !order.is_cancelled;
            replay
        });
        self.replays = replays.collect();
        if !has_history {
            self.history.clear();
        }
    }

    /// The period has a margin of eight seconds at both ends.
    fn start_replay(&self, order: ReplayOrder) -> Replay {
        let cursor = self.last_kept_until(order.from_ms.saturating_sub(8 * SECOND));
        let last = self.last_kept_until(order.until_ms.map_or(u64::MAX, |it| it + 8 * SECOND));
        let has_end = order.target.is_some() || order.until_ms.is_some();
        Replay {
            order,
            is_running: cursor < last,
            is_completed: cursor >= last,
            cursor,
            end: has_end.then_some(last),
        }
    }

    /// An outdated publish has added messages after `last`. The replays of subscriptions that it skips have to read them.
    pub(super) fn resume_replays(&mut self, publish: &Publish, last: Name) {
        for replay in &mut self.replays {
            let order = replay.order;
            let mut subscribers = publish.subscribers.iter();
            let is_skipped = !subscribers.any(|subscriber| {
                subscriber.id == order.id
                    && (subscriber.filtered != 0 || !subscriber.routes.is_empty())
            });
            if is_skipped && order.target.is_none() && order.until_ms.is_none() {
                if std::mem::take(&mut replay.is_completed) {
                    (replay.is_running, replay.cursor) = (true, last);
                }
                replay.end = None;
            }
        }
    }

    pub(super) fn replay(&mut self, now: u64, step: &ReplayStep) -> Reply {
        let last = self.last_kept_until(u64::MAX);
        let is_meant = |it: &&mut Replay| {
            let place = (it.order.id, it.order.started_ms, it.cursor);
            it.is_running && place == (step.id, step.started_ms, step.after)
        };
        let Some(replay) = self.replays.iter_mut().find(is_meant) else {
            return Reply::Outdated;
        };
        self.used_at = now;
        let names = self.history.iter().map(|it| it.name);
        let names =
            names.filter(|name| *name > step.after && replay.end.is_none_or(|end| *name <= end));
        let (passed, ahead): (Vec<Name>, Vec<Name>) = names.partition(|name| *name <= step.through);
        replay.cursor = passed.last().copied().unwrap_or(replay.cursor);
        replay.end = replay.end.or(step.is_last.then_some(last));
        replay.is_running = !step.has_failed && (replay.end.is_none() || !ahead.is_empty());
        replay.is_completed = !step.has_failed && !replay.is_running;
        Reply::Recorded
    }
}
