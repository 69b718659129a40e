//! Paces the copies that publishes, events and ticks add.
//!
//! A sender has one rate of copies, and one *lane* for each tenant whose topics it targets. The *debt* of a lane is the time
//! that its copies take at the whole rate. The lanes with a debt divide the rate equally. A call waits only for the lanes to
//! which it adds copies.
//!
//! *Skippable* copies have lanes of their own, for which no call waits. Routing adds no copies to such a lane while it is far behind.

use std::collections::BTreeMap;
use std::time::Duration;

use hikyaku_metadata::TenantId;
use tokio::time::Instant;

use super::fair_queue::{NoTurn, WAIT_MAX};

/// How far a lane may be ahead of its part of the rate.
pub(super) const COPIES_BURST: Duration = Duration::from_millis(250);

/// Once a sender has so many lanes, further owners share one more of each kind. The sender's own lane is never shared.
const LANES_MAX: usize = 64;

/// Copies that a call adds to one lane of its sender.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LaneCopies {
    /// The owner of the targeted topic. For any other target, the sender.
    pub owner: TenantId,
    /// A large copy counts several times.
    pub count: u32,
    /// Whether the topic is left out when it exceeds its rate, instead of delaying the call.
    pub is_skippable: bool,
}

/// The copies of one call.
#[derive(Clone, Copy)]
pub(super) struct Charge<'a> {
    pub sender: TenantId,
    pub copies: &'a [LaneCopies],
    /// The sender's whole rate.
    pub copies_per_second: f64,
    /// Whether the copies exist already, so that the charge cannot fail.
    pub is_stored: bool,
}

/// The lanes of all senders.
#[derive(Default)]
pub(super) struct CopyLanes {
    senders: BTreeMap<TenantId, Sender>,
}

struct Sender {
    tenant: TenantId,
    lanes: Vec<Lane>,
    /// The time for which the debts were computed.
    updated_at: Instant,
    /// When all debts will be repaid.
    paced_until: Instant,
}

struct Lane {
    /// `None` for the shared lane.
    owner: Option<TenantId>,
    is_skippable: bool,
    debt: Duration,
}

impl CopyLanes {
    /// How far the sender's lane for `owner` is behind.
    pub fn delay(
        &mut self,
        sender: TenantId,
        owner: TenantId,
        is_skippable: bool,
        now: Instant,
    ) -> Duration {
        let Some(sender) = self.senders.get_mut(&sender) else {
            return Duration::ZERO;
        };
        sender.repay(now);
        let debt = sender.lane_of(owner, is_skippable).debt;
        sender.time_to_repay(debt).saturating_sub(COPIES_BURST)
    }

    /// Adds copies to their lanes, and returns how long their call has to wait. A failure charges no lane.
    pub fn charge(&mut self, charge: Charge<'_>, now: Instant) -> Result<Duration, NoTurn> {
        if !self.senders.contains_key(&charge.sender) {
            self.senders.retain(|_, sender| sender.paced_until > now);
        }
        let sender = self.senders.entry(charge.sender).or_insert_with(|| Sender {
            tenant: charge.sender,
            lanes: Vec::new(),
            updated_at: now,
            paced_until: now,
        });
        sender.repay(now);
        let added = charge.copies.iter().filter(|copies| copies.count > 0);
        let mut largest_debt = Duration::ZERO;
        for copies in added.clone().filter(|copies| !copies.is_skippable) {
            largest_debt = largest_debt.max(sender.lane_of(copies.owner, false).debt);
        }
        let delay = sender
            .time_to_repay(largest_debt)
            .saturating_sub(COPIES_BURST);
        if delay > WAIT_MAX && !charge.is_stored {
            return Err(NoTurn);
        }
        for copies in added {
            let debt = Duration::from_secs_f64(f64::from(copies.count) / charge.copies_per_second);
            sender.lane_of(copies.owner, copies.is_skippable).debt += debt;
            sender.paced_until = sender.paced_until.max(now) + debt;
        }
        Ok(delay.min(WAIT_MAX))
    }
}

impl Sender {
    /// Divides the elapsed time equally among the lanes. The part that a lane does not need goes to the others.
    fn repay(&mut self, now: Instant) {
        let mut elapsed = now.saturating_duration_since(self.updated_at);
        self.updated_at = now;
        self.lanes.sort_unstable_by_key(|lane| lane.debt);
        let count = self.lanes.len();
        for (position, lane) in self.lanes.iter_mut().enumerate() {
            let repaid = lane.debt.min(elapsed / (count - position) as u32);
            lane.debt -= repaid;
            elapsed -= repaid;
        }
        self.lanes.retain(|lane| !lane.debt.is_zero());
    }

    /// How long a lane with this debt needs to repay it, if no copies are added.
    fn time_to_repay(&self, debt: Duration) -> Duration {
        self.lanes.iter().map(|lane| lane.debt.min(debt)).sum()
    }

    /// Adds the lane if it is missing.
    fn lane_of(&mut self, owner: TenantId, is_skippable: bool) -> &mut Lane {
        let position_of = |owner: Option<TenantId>| {
            self.lanes
                .iter()
                .position(|lane| lane.owner == owner && lane.is_skippable == is_skippable)
        };
        let is_separate = owner == self.tenant
            || self.lanes.len() < LANES_MAX
            || position_of(Some(owner)).is_some();
        let owner = is_separate.then_some(owner);
        let known = position_of(owner);
        let position = known.unwrap_or(self.lanes.len());
        if known.is_none() {
            self.lanes.push(Lane {
                owner,
                is_skippable,
                debt: Duration::ZERO,
            });
        }
        &mut self.lanes[position]
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    const SENDER: u64 = 1;

    fn tenant(number: u64) -> TenantId {
        TenantId::from_number(number).unwrap()
    }

    /// Adds `count` copies for each owner at one copy per second, and returns the delay in ms.
    fn add(lanes: &mut CopyLanes, owners: &[u64], count: u32) -> Result<u128, NoTurn> {
        let copies: Vec<_> = owners
            .iter()
            .map(|owner| LaneCopies {
                owner: tenant(*owner),
                count,
                is_skippable: false,
            })
            .collect();
        let charge = Charge {
            sender: tenant(SENDER),
            copies: &copies,
            copies_per_second: 1.0,
            is_stored: false,
        };
        Ok(lanes.charge(charge, Instant::now())?.as_millis())
    }

    #[tokio::test(crate = "seeded", start_paused = true)]
    async fn a_throttled_lane_neither_delays_nor_charges_another() {
        let mut lanes = CopyLanes::default();
        assert_eq!(add(&mut lanes, &[2], 11), Ok(0));
        assert_eq!(add(&mut lanes, &[SENDER, 2, 3], 1), Err(NoTurn));
        assert_eq!(add(&mut lanes, &[SENDER, 3], 1), Ok(0));
    }

    #[tokio::test(crate = "seeded", start_paused = true)]
    async fn lanes_with_a_debt_divide_one_rate() {
        let mut lanes = CopyLanes::default();
        assert_eq!(add(&mut lanes, &[2], 8), Ok(0));
        assert_eq!(add(&mut lanes, &[3], 1), Ok(0));
        assert_eq!(add(&mut lanes, &[3], 1), Ok(1_750));

        // Of the ten copies, four remain.
        advance(Duration::from_secs(6)).await;
        assert_eq!(add(&mut lanes, &[2, 3], 1), Ok(3_750));
    }

    #[tokio::test(crate = "seeded", start_paused = true)]
    async fn owners_beyond_the_limit_share_a_lane_but_the_sender_does_not() {
        let mut lanes = CopyLanes::default();
        let owners: Vec<u64> = (2..200).collect();
        assert_eq!(add(&mut lanes, &owners, 1), Ok(0));
        assert_eq!(add(&mut lanes, &[200], 1), Err(NoTurn));
        assert_eq!(add(&mut lanes, &[SENDER], 1), Ok(0));
        assert_eq!(lanes.senders[&tenant(SENDER)].lanes.len(), LANES_MAX + 2);
    }
}
