//! The model's move tasks.

use hikyaku_queue::{
    ChosenMessage, Feature, MoveObstacle, MoveOrder, MoveTaskId, Name, QueueId, Reply,
};

use super::{Arriving, Cause, Letter, Message, Model, Queue};

impl Model {
    /// Moves what was there when the task came, as far as it is visible and has somewhere to go.
    pub(super) fn move_back(&mut self, id: QueueId, task: MoveTaskId, max: usize) -> Reply {
        let now = self.now;
        let queue = self.queue_mut(id);
        queue.pass_time(now);
        queue.used_at = now;
        let order = queue.descriptor.move_order.clone();
        let (Some(order), Some((known, before, total))) = (order, queue.moving) else {
            return Reply::NoMoveTask;
        };
        if known != task {
            return Reply::NoMoveTask;
        }
        let skips = !order.halted
            && order.destination.is_none()
            && queue.level.supports(Feature::CompleteRedrives);
        let stays = |name| {
            skips
                && queue.source(name).is_none_or(|source| {
                    order.sources.get(&source) == Some(&MoveOrder::DELETED_SOURCE)
                })
        };
        let older: Vec<Name> = queue
            .messages
            .iter()
            .map(|message| message.name)
            .filter(|name| name.index < before)
            .collect();
        if max > 0 && !older.is_empty() && older.into_iter().all(stays) {
            return Reply::MoveBlocked(MoveObstacle::NoSource);
        }
        let mut movable = queue.movable(now, before, stays);
        if !skips {
            let held = queue
                .messages
                .iter()
                .filter(|message| queue.is_held(message));
            let held = Vec::from_iter(held.map(|message| message.name));
            movable.retain(|name| !held.contains(name));
        }
        if skips && !queue.is_fifo() {
            movable.sort_by_key(|name| std::cmp::Reverse(queue.message(*name).unwrap().priority));
        }
        movable.truncate(if order.halted { 0 } else { max.min(100) });
        let mut moved = 0;
        for name in movable {
            let source = self.queue(id).and_then(|queue| queue.source(name));
            let target = match (order.destination, &source) {
                (Some(destination), _) => Some(destination),
                (None, Some(source)) => order.sources.get(source).copied(),
                (None, None) if moved > 0 => break,
                (None, None) => return Reply::MoveBlocked(MoveObstacle::NoSource),
            };
            let source = source.filter(|_| order.destination.is_none());
            let source = source.map(|it| it.as_str().into());
            let no_place = Reply::MoveBlocked(MoveObstacle::NoPlace { source });
            let refused = self.refusal(id, target, no_place).err();
            match (refused, target) {
                (None, Some(target)) => {
                    self.take_back(id, name, target, Cause::MovedBack { is_chosen: false })
                }
                (Some(refused), _) if moved == 0 => return refused,
                _ => break,
            }
            moved += 1;
        }
        let queue = self.queue_mut(id);
        queue.moving = Some((task, before, total + moved));
        let left = queue.messages.iter().any(|it| it.name.index < before);
        Reply::MovedBack {
            now: moved as u8,
            total: total + moved,
            done: order.halted || !left,
        }
    }

    /// Whether messages of a queue can move to `target`, or else the reply.
    fn refusal(&self, id: QueueId, target: Option<QueueId>, no_place: Reply) -> Result<(), Reply> {
        let is_gone = |id| self.tombstones.iter().any(|(gone, ..)| *gone == id);
        let Some(target) = target.filter(|target| !is_gone(*target)) else {
            return Err(no_place);
        };
        let queue = self.queue(target);
        let queue = queue.ok_or(Reply::TargetNeeded { target })?;
        let descriptor = &queue.descriptor;
        let mut takes = descriptor.spread.iter().chain(&descriptor.guests);
        let here = takes.any(|partition| *partition == self.partition);
        let from = self.queue(id).expect("the command has met its queue");
        match here && from.is_fifo() == queue.is_fifo() {
            true => Ok(()),
            false => Err(no_place),
        }
    }

    /// Moves the chosen messages, but for those in flight.
    pub(super) fn move_chosen(
        &mut self,
        id: QueueId,
        messages: &[ChosenMessage],
        target: QueueId,
    ) -> Reply {
        let now = self.now;
        let no_place = Reply::MoveBlocked(MoveObstacle::NoPlace { source: None });
        if let Err(refused) = self.refusal(id, Some(target), no_place) {
            return refused;
        }
        let queue = self.queue_mut(id);
        queue.pass_time(now);
        queue.used_at = now;
        let mut moved = vec![];
        for chosen in messages {
            let queue = self.queue_mut(id);
            let found = queue.all_messages().find(|it| it.name == chosen.name);
            let moves = found.is_some_and(|it| !queue.is_in_flight(it, now));
            if moves {
                self.take_back(
                    id,
                    chosen.name,
                    target,
                    Cause::MovedBack { is_chosen: true },
                );
            }
            moved.push(moves);
        }
        Reply::Moved(moved)
    }

    fn take_back(&mut self, from: QueueId, name: Name, target: QueueId, cause: Cause) {
        let now = self.now;
        let message = self.queue_mut(from).take_out(name, now);
        let queue = self.queue_mut(target);
        queue.pass_time(now);
        queue.used_at = now;
        let purge_epoch = queue.descriptor.purge_epoch;
        self.arriving.push(Arriving {
            target,
            purge_epoch,
            cause,
            message,
        });
    }
}

impl Queue {
    /// All messages, as an operator chooses them.
    pub fn chosen(&self) -> Vec<ChosenMessage> {
        let chosen = self.all_messages().map(|message| {
            let group = message.message_group.clone();
            ChosenMessage {
                name: message.name,
                message_group: (!group.is_empty()).then_some(group),
            }
        });
        chosen.collect()
    }

    /// The messages named before the entry that could be handed out, oldest first; on FIFO, group after
    /// group.
    pub(super) fn movable(&self, now: u64, before: u64, stays: impl Fn(Name) -> bool) -> Vec<Name> {
        let mut messages: Vec<&Message> = self.messages.iter().collect();
        messages.sort_by_key(|message| message.name);
        let mut groups: Vec<&str> = vec![];
        for message in &messages {
            if !groups.contains(&message.message_group.as_str()) {
                groups.push(&message.message_group);
            }
        }
        messages.retain(|message| !stays(message.name));
        let visible = |message: &&&Message| self.visible_at(message) <= now;
        let older = |message: &&Message| message.name.index < before;
        if !self.is_fifo() {
            let movable = messages.iter().filter(visible).copied();
            return movable.filter(older).map(|it| it.name).collect();
        }
        let of_group = groups.into_iter().flat_map(|group| {
            let of_group = messages.iter().filter(move |it| it.message_group == group);
            let movable = of_group.take_while(visible).copied();
            movable.take_while(older).map(|it| it.name)
        });
        of_group.collect()
    }

    /// The name of the queue whose dead letter a message is.
    pub(super) fn source(&self, name: Name) -> Option<String> {
        let found = self.messages.iter().find(|it| it.name == name)?;
        found.letter.as_ref()?.source.clone()
    }

    pub(super) fn take_out(&mut self, name: Name, now: u64) -> Message {
        if let Some(at) = self.scheduled.iter().position(|it| it.message.name == name) {
            return self.scheduled.remove(at).message;
        }
        let at = self.messages.iter().position(|it| it.name == name);
        let message = self.messages.remove(at.unwrap());
        self.file(&message.message_group, now);
        message
    }
}

impl Queue {
    /// On FIFO, as if it had been sent now.
    pub(super) fn take_in(&mut self, name: Name, now: u64, arriving: Arriving) {
        let mut message = arriving.message;
        let before = message.letter.take();
        let body = before.as_ref().map_or(message.name, |letter| letter.body);
        let redriven = before.as_ref().and_then(|letter| letter.redriven);
        let priority = before.as_ref().map_or(message.priority, |it| it.priority);
        let comes_back = matches!(arriving.cause, Cause::MovedBack { .. });
        if comes_back {
            (message.count, message.number) = (0, 0);
        }
        let mut sent_at = before.and_then(|letter| letter.sent_at);
        message.name = name;
        message.generation = self.descriptor.generation_number();
        message.own_time = Some(now);
        if comes_back && !self.is_fifo() {
            sent_at = Some(now);
            message.sent_at = now;
            message.own_time = Some(now + self.descriptor.delay_ms);
        }
        if self.is_fifo() {
            if comes_back || !self.later {
                sent_at = Some(now);
            }
            message.sent_at = now;
            message.own_time = None;
            message.number = message.count;
        }
        message.priority = self.priority_for(priority);
        (message.expires_at, message.passed_over_until) = (None, 0);
        (message.is_backing_off, message.is_head) = (false, false);
        if let Cause::Due { at, ttl_seconds } = arriving.cause {
            message.sent_at = now;
            message.expires_at = self.expires_at(at + self.visible_at(&message) - now, ttl_seconds);
        }
        message.letter = Some(Letter {
            body,
            sent_at,
            moved_at: now,
            source: match arriving.cause {
                Cause::DeadLetter { source, .. } => Some(source),
                Cause::MovedBack { .. } | Cause::Due { .. } => None,
            },
            priority,
            is_expired: std::mem::take(&mut message.has_expired),
            count: message.count,
            redriven: if comes_back { Some(name) } else { redriven },
        });
        let message_group = message.message_group.clone();
        self.hear_of(message.priority, &message_group, now);
        self.messages.push(message);
        self.file(&message_group, now);
    }
}
