//! Finds the next messages of a move task among those that have nowhere to go.
//!
//! Messages are visited in *lanes*: the priorities of a standard queue, or the groups of a FIFO queue by their oldest message. A task
//! remembers up to where all messages stay, so that each is skipped once.

use std::sync::Arc;

use super::Slice;
use crate::descriptor::MoveOrder;
use crate::ids::PackedName;
use crate::options::Priority;
use crate::slice::messages::Messages;
use crate::slice::scan_position::ScanPosition;

/// The most messages that one step skips: a few milliseconds of work.
const SKIPS_MAX: usize = 20_000;

/// One step's search.
pub(crate) struct MoveScan {
    /// The messages to move, with their groups on a FIFO queue.
    pub found: Vec<(PackedName, Option<Arc<str>>)>,
    /// Where the next step starts.
    pub skipped_to: ScanPosition,
    /// Whether a message that can move was met, even if it is not visible.
    has_movable: bool,
    skips: usize,
    max: usize,
}

impl MoveScan {
    /// Whether no message is left that could ever move.
    pub fn is_exhausted(&self) -> bool {
        !self.has_movable && !self.is_full()
    }

    fn is_full(&self) -> bool {
        self.found.len() == self.max || self.skips == SKIPS_MAX
    }

    /// The message after which a lane is visited; `None` if it is skipped whole.
    fn start_of(&self, lane: u64) -> Option<PackedName> {
        let (skipped_lane, name) = self.skipped_to;
        (lane >= skipped_lane).then_some(if lane == skipped_lane {
            name
        } else {
            PackedName::BEFORE_ALL
        })
    }

    /// Visits the messages of a lane, each with whether it is visible. In a group, an invisible one blocks the rest.
    fn visit(
        &mut self,
        lane: u64,
        group: Option<&Arc<str>>,
        messages: impl Iterator<Item = (PackedName, bool)>,
        stays: impl Fn(PackedName) -> bool,
    ) {
        for (name, is_visible) in messages {
            if self.is_full() {
                return;
            }
            if stays(name) {
                self.skips += 1;
                if !self.has_movable {
                    self.skipped_to = (lane, name);
                }
                continue;
            }
            self.has_movable = true;
            if is_visible {
                self.found.push((name, group.cloned()));
            } else if group.is_some() {
                return;
            }
        }
    }
}

impl Slice {
    /// Searches for up to `max` dead letters of its move task whose sources exist. The slice must have been advanced to `now`.
    pub fn scan_dead_letters(&self, max: usize, now: u64) -> Option<MoveScan> {
        let (order, task) = (self.descriptor.move_order.as_ref()?, self.moving?);
        let mut scan = MoveScan {
            found: Vec::new(),
            skipped_to: task.skipped_to,
            has_movable: false,
            skips: 0,
            max,
        };
        let is_older = |(name, _): &(PackedName, bool)| name.index() < task.before;
        for messages in self.by_priority() {
            let stays = |name| {
                let source = messages.transferred().source(name);
                source.is_none_or(|source| {
                    order.sources.get(&*source) == Some(&MoveOrder::DELETED_SOURCE)
                })
            };
            let Messages::Fifo(fifo) = messages else {
                // Every dead letter is tracked.
                let lane = u64::from(Priority::MAX.get() - messages.priority().get());
                let tracked = scan
                    .start_of(lane)
                    .into_iter()
                    .flat_map(|after| messages.tracked().after(after));
                let tracked = tracked.map(|(name, tracked)| (name, tracked.visible_at <= now));
                scan.visit(lane, None, tracked.take_while(is_older), stays);
                continue;
            };
            let first_head = PackedName::from_bits(task.skipped_to.0)?;
            for (head, slot) in fifo
                .heads_from(first_head)
                .take_while(|(head, _)| head.index() < task.before)
            {
                let Some(after) = scan.start_of(head.bits()).filter(|_| !scan.is_full()) else {
                    break;
                };
                let (key, of_group) = fifo.group_after(slot, after, now);
                scan.visit(head.bits(), Some(key), of_group.take_while(is_older), stays);
            }
        }
        Some(scan)
    }
}
