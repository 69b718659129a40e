//! The messages that the partitions of one queue have reported, and that no poll of this process has claimed.
//!
//! An offer reserves nothing, so another process may take its messages first. Claims go to the partitions in rotation,
//! so that no partition starves.

/// The offers of a queue's partitions, in the order of the partitions.
pub struct Offers {
    offers: Vec<Offer>,
    /// The index at which the next claim starts to search.
    next: usize,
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
            next: 0,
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
        let mut rotation = (self.next..self.offers.len()).chain(0..self.next);
        let index =
            rotation.find(|index| !self.offers[*index].is_exhausted() && is_eligible(*index))?;
        self.next = index + 1;
        let offer = &mut self.offers[index];
        let messages = max.min(u16::try_from(offer.messages).unwrap_or(u16::MAX));
        offer.messages -= u32::from(messages);
        offer.receives -= 1;
        offer.claims += 1;
        Some(Claim { index, messages })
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
    use super::Offers;

    #[test]
    fn claims_rotate_until_the_messages_or_the_receives_are_exhausted() {
        let mut offers = Offers::new(3);
        offers.set(0, 25, 25);
        offers.set(2, 1_000, 2);
        let claims: Vec<_> = std::iter::from_fn(|| offers.claim(10, |_| true))
            .map(|claim| (claim.index, claim.messages))
            .collect();
        assert_eq!(claims, [(0, 10), (2, 10), (0, 10), (2, 10), (0, 5)]);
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
