//! The numbers of the model's queues.

use std::ops::RangeInclusive;

use hikyaku_queue::Counts;

use super::{PRIORITIES, Queue};

impl Queue {
    /// The fewest and the most bytes that the messages may count, and what they have: in between, since
    /// those of a factor of four, or all below 4 KiB, may share theirs.
    pub fn stored_bytes(&self) -> (RangeInclusive<u64>, u64) {
        let class = |bytes: u32| {
            let ends = [4u64 << 10, 16 << 10, 64 << 10, 256 << 10, 1 << 20, 4 << 20];
            let above = ends.partition_point(|end| *end <= u64::from(bytes));
            let least = above.checked_sub(1).map_or(0, |below| ends[below]);
            (least, ends[above])
        };
        let sizes = || {
            let of_messages = self.all_messages().map(|it| it.bytes);
            of_messages.chain(self.history.iter().map(|it| it.bytes))
        };
        let bounds = sizes().map(class);
        let (least, most) = bounds.fold((0, 0), |sum, one| (sum.0 + one.0, sum.1 + one.1));
        (least..=most, sizes().map(u64::from).sum())
    }

    pub fn counts(&self, now: u64) -> Counts {
        let in_flight = self.in_flight(now) as u64;
        let delayed = self.messages.iter().filter(|it| self.is_delayed(it, now));
        let delayed = delayed.count() as u64;
        let oldest = self.messages.iter().filter_map(|it| self.waits_since(it));
        let oldest = oldest.min();
        let visible = self.messages.len() as u64 - in_flight - delayed;
        Counts {
            visible,
            held: visible - self.within_limits(now) as u64,
            in_flight: in_flight + self.lasting_leases(now).count() as u64,
            delayed: delayed + self.scheduled.len() as u64,
            oldest_sent_at: oldest.map(|sent_at| sent_at.min(now)),
            noisy_groups: (0..PRIORITIES)
                .map(|it| self.noisy_groups(it, now).len() as u64)
                .sum(),
            quiet: self.quiet_counts(now),
            limit_used_percent: self.limit_used_percent(),
        }
    }
}
