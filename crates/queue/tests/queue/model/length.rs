//! The model's length limit. It requires messages of equal size wherever a limit on bytes is set.

use hikyaku_queue::{LengthBound, Name, SendMessage};

use super::Queue;

impl Queue {
    /// Deals the limit out to the partitions of the spread, one unit at a time.
    fn share(&self, bound: LengthBound) -> Option<u64> {
        let limit = self.options().length.get(bound)?;
        let spread = &self.descriptor.spread;
        let Some(position) = spread.iter().position(|member| *member == self.partition) else {
            return Some(limit);
        };
        let units = (position..limit as usize).step_by(spread.len());
        Some(units.len().max(1) as u64)
    }

    fn used(&self, bound: LengthBound) -> u64 {
        match bound {
            LengthBound::Messages => self.all_messages().count() as u64,
            LengthBound::Bytes => self
                .all_messages()
                .map(|message| u64::from(message.bytes))
                .sum(),
        }
    }

    pub(super) fn limit_used_percent(&self) -> u64 {
        let percents = [LengthBound::Messages, LengthBound::Bytes]
            .into_iter()
            .filter_map(|bound| Some(self.used(bound) * 100 / self.share(bound)?));
        percents.max().unwrap_or(0)
    }

    /// The limit that has no room for one more message.
    pub(super) fn bound_against(&self, message: &SendMessage) -> Option<LengthBound> {
        let additions = [
            (LengthBound::Messages, 1),
            (LengthBound::Bytes, u64::from(message.size_bytes)),
        ];
        let exceeded = additions.into_iter().find(|(bound, added)| {
            self.share(*bound)
                .is_some_and(|share| self.used(*bound) + added > share)
        });
        exceeded
            .map(|(bound, _)| bound)
            .filter(|_| !message.options.ignores_length_limit)
    }

    pub(super) fn is_duplicate(&mut self, now: u64, name: Name, message: &SendMessage) -> bool {
        let remembered = self.remembered.len();
        let accepted = self.accept(now, name, message, true);
        self.remembered.truncate(remembered);
        accepted.is_ok_and(|sent| sent.duplicate)
    }
}
