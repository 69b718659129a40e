//! The messages that the partitions of one queue have reported, and that no poll of this process has claimed.
//!
//! An offer reserves nothing, so another process may take its messages first. Claims go to the partitions in rotation,
//! so that no partition starves. Concurrent claims form a *run*: they go to the same partition, so that their receives
//! share a log entry.

use std::time::Duration;

use tokio::time::Instant;

/// The most claims of a run. The next claim goes to another partition, if one has messages.
const RUN_CLAIMS_MAX: usize = 8;

/// How long after its first claim a run accepts more. A later receive would miss the log entry of the run. The limit
/// also keeps later polls away from a leader that hangs.
const RUN_DURATION_MAX: Duration = Duration::from_millis(10);

/// The offers of a queue's partitions, in the order of the partitions.
pub struct Offers {
    offers: Vec<Offer>,
    /// `None` before the first claim.
    run: Option<Run>,
}

/// The latest consecutive claims of one partition.
#[derive(Clone, Copy)]
struct Run {
    /// The index of the partition.
    index: usize,
    claims: usize,
    started_at: Instant,
}

/// What remains of the latest response to a partition's probe.
#[derive(Clone, Copy, Default)]
pub struct Offer {
    messages: u32,
    receives: u32,
    /// The claims whose receives are in progress.
    pub claims: usize,
    /// Whether a receive has found messages since the response.
    pub has_delivered: bool,
}

/// A poll's part of an offer.
#[derive(Clone, Copy)]
pub struct Claim {
    /// The index of the partition.
    pub index: usize,
    /// The messages that the poll can expect.
    pub messages: u16,
}

impl Offer {
    /// Whether nothing is left to claim.
    pub fn is_exhausted(self) -> bool {
        self.messages == 0 || self.receives == 0
    }
}

impl Offers {
    /// No partition has reported messages.
    pub fn new(partitions: usize) -> Self {
        Self {
            offers: vec![Offer::default(); partitions],
            run: None,
        }
    }

    /// The offer of a partition.
    pub fn get(&self, index: usize) -> Offer {
        self.offers[index]
    }

    /// Replaces the offer of a partition: `messages` for at most `receives` polls.
    pub fn set(&mut self, index: usize, messages: u32, receives: u32) {
        let offer = &mut self.offers[index];
        offer.messages = messages;
        offer.receives = receives;
        offer.has_delivered = false;
    }

    /// Claims up to `max` messages of the next partition that has any and whose index is eligible.
    pub fn claim(&mut self, max: u16, is_eligible: impl Fn(usize) -> bool) -> Option<Claim> {
        let open_run = self.run.filter(|run| self.is_open(run));
        let next = self.run.map_or(0, |run| run.index + 1);
        let first = open_run.map_or(next, |run| run.index);
        let mut rotation = (first..self.offers.len()).chain(0..first);
        let index =
            rotation.find(|index| !self.offers[*index].is_exhausted() && is_eligible(*index))?;
        let mut run = open_run
            .filter(|run| run.index == index)
            .unwrap_or_else(|| Run {
                index,
                claims: 0,
                started_at: Instant::now(),
            });
        run.claims += 1;
        self.run = Some(run);
        let offer = &mut self.offers[index];
        let messages = max.min(u16::try_from(offer.messages).unwrap_or(u16::MAX));
        offer.messages -= u32::from(messages);
        offer.receives -= 1;
        offer.claims += 1;
        Some(Claim { index, messages })
    }

    /// Whether another receive is likely to share a log entry with those of the run.
    fn is_open(&self, run: &Run) -> bool {
        run.claims < RUN_CLAIMS_MAX
            && self.offers[run.index].claims > 0
            && run.started_at.elapsed() < RUN_DURATION_MAX
    }

    /// Ends a claim. If the claim brought no messages, the rest of the offer is outdated too.
    pub fn release(&mut self, claim: Claim, has_delivered: bool) {
        let offer = &mut self.offers[claim.index];
        offer.claims -= 1;
        offer.has_delivered |= has_delivered;
        if !has_delivered {
            offer.messages = 0;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Two partitions with a backlog.
    fn backlogs() -> Offers {
        let mut offers = Offers::new(2);
        offers.set(0, 1_000, 1_000);
        offers.set(1, 1_000, 1_000);
        offers
    }

    #[test]
    fn claims_rotate_until_the_messages_or_the_receives_are_exhausted() {
        let mut offers = Offers::new(3);
        offers.set(0, 25, 25);
        offers.set(2, 1_000, 2);
        let mut claims = Vec::new();
        while let Some(claim) = offers.claim(10, |_| true) {
            claims.push((claim.index, claim.messages));
            offers.release(claim, true);
        }
        assert_eq!(claims, [(0, 10), (2, 10), (0, 10), (2, 10), (0, 5)]);
    }

    #[tokio::test(crate = "seeded", start_paused = true)]
    async fn concurrent_claims_rotate_in_runs() {
        let mut offers = backlogs();
        for index in [0, 1, 0] {
            for _ in 0..RUN_CLAIMS_MAX {
                assert_eq!(offers.claim(1, |_| true).unwrap().index, index);
            }
        }
    }

    #[tokio::test(crate = "seeded", start_paused = true)]
    async fn a_claim_does_not_follow_a_slow_receive() {
        let mut offers = backlogs();
        assert_eq!(offers.claim(1, |_| true).unwrap().index, 0);
        tokio::time::advance(RUN_DURATION_MAX).await;
        assert_eq!(offers.claim(1, |_| true).unwrap().index, 1);
    }

    #[test]
    fn an_empty_receive_ends_an_offer() {
        let mut offers = Offers::new(2);
        offers.set(1, 100, 100);
        for has_delivered in [true, false] {
            let claim = offers.claim(1, |_| true).unwrap();
            offers.release(claim, has_delivered);
        }
        assert!(offers.claim(1, |_| true).is_none());
    }
}
