//! How many receives of one queue this process keeps at the leader of the queue's only partition.
//!
//! A receive that waits at the leader shares its log entry with a send. The credit follows the queue's traffic, so it
//! limits neither a backlog nor a burst for longer than a few commits.

/// The credit of an idle queue. One receive waits at the leader while the other one is replaced.
const LIMIT_MIN: usize = 2;

/// The credit that one receive adds. Three commits raise the least credit to 1,024.
const GROWTH: usize = 7;

/// The credit of one queue.
pub struct Credit {
    limit: usize,
    used: usize,
}

impl Default for Credit {
    fn default() -> Self {
        Self {
            limit: LIMIT_MIN,
            used: 0,
        }
    }
}

impl Credit {
    /// Takes the credit for one receive, if there is any.
    pub fn take(&mut self) -> bool {
        let is_available = self.used < self.limit;
        self.used += usize::from(is_available);
        is_available
    }

    /// Returns the credit of one receive.
    pub fn release(&mut self) {
        self.used -= 1;
    }

    /// Raises the credit, by no more than the waiting polls can use.
    pub fn grow(&mut self, waiting_polls: usize) {
        self.limit += GROWTH.min(waiting_polls);
    }

    /// Halves the credit.
    pub fn shrink(&mut self) {
        self.limit = LIMIT_MIN.max(self.limit / 2);
    }
}

#[cfg(test)]
mod tests {
    use super::Credit;

    /// Uses all credit, and ends each receive with `adjust`. Returns the number of receives.
    fn round(credit: &mut Credit, adjust: impl Fn(&mut Credit)) -> usize {
        let receives = (0..).take_while(|_| credit.take()).count();
        for _ in 0..receives {
            credit.release();
            adjust(credit);
        }
        receives
    }

    #[test]
    fn the_credit_grows_while_polls_wait_and_shrinks_when_idle() {
        let mut credit = Credit::default();
        assert_eq!(round(&mut credit, |credit| credit.grow(0)), 2);
        for expected in [2, 16, 128] {
            assert_eq!(round(&mut credit, |credit| credit.grow(5_000)), expected);
        }
        assert_eq!(round(&mut credit, Credit::shrink), 1_024);
        assert_eq!(round(&mut credit, Credit::shrink), 2);
    }
}
