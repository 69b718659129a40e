//! The calls that wait for a log entry, in weighted deficit round robin order between tenants.
//!
//! Invariants:
//! - The calls of a tenant, and those of a queue, leave in the order in which they came.
//! - With several lanes, the first in the round has the deficit for its next call.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use hikyaku_metadata::TenantId;
use hikyaku_queue::QueueId;

use super::call::Call;

/// What a command costs in addition to its bodies, in bytes. At this rate, commands and bodies fill an entry equally.
const COMMAND_COST: usize = 4 << 10;

/// What a tenant may propose per round and unit of weight, in bytes.
const QUANTUM: usize = 2 * COMMAND_COST;

/// A tenant may hold this many times as many places as are free: 7/8 of them if it is the only one.
const HELD_PER_FREE_PLACE: usize = 7;

/// Whether a tenant that holds `held` places of a bounded table may take another while `free` are left. The tenants that
/// hold the most are rejected first, and however many there are, they leave room for one more.
pub fn is_within_share(held: usize, free: usize) -> bool {
    held < free.saturating_mul(HELD_PER_FREE_PLACE)
}

/// The waiting calls of a partition.
#[derive(Default)]
pub struct WaitingCalls {
    /// The tenants that have waiting calls.
    lanes: BTreeMap<TenantId, Lane>,
    /// The same tenants, in the order of their turns.
    round: VecDeque<TenantId>,
    /// Queues with calls in the lane of [`TenantId::NONE`]. Later calls follow them there, even if the catalogue has
    /// learned the owner meanwhile.
    unowned: BTreeSet<QueueId>,
    /// The buffer of the lane that emptied last, so that a single tenant causes no allocations.
    spare: VecDeque<Call>,
    len: usize,
}

/// The calls of one tenant; never empty.
struct Lane {
    calls: VecDeque<Call>,
    weight: u32,
    /// The cost that the tenant may still propose, in bytes.
    deficit: usize,
}

impl WaitingCalls {
    /// Adds a call behind those of `queue` and its `owner`, which is [`TenantId::NONE`] if it is unknown.
    pub fn push(&mut self, call: Call, queue: QueueId, owner: TenantId, weight: impl Fn() -> u32) {
        let tenant = match owner == TenantId::NONE || self.unowned.contains(&queue) {
            true => {
                self.unowned.insert(queue);
                TenantId::NONE
            }
            false => owner,
        };
        let is_contended = self.lanes.len() > 1;
        let lane = self.lanes.entry(tenant).or_insert_with(|| {
            self.round.push_back(tenant);
            Lane {
                calls: std::mem::take(&mut self.spare),
                weight: 1,
                deficit: 0,
            }
        });
        if tenant == owner && (is_contended || lane.calls.is_empty()) {
            lane.weight = weight().max(1);
        }
        lane.calls.push_back(call);
        self.len += 1;
        self.advance_round();
    }

    /// The call whose turn it is.
    pub fn front(&self) -> Option<&Call> {
        self.lanes.get(self.round.front()?)?.calls.front()
    }

    /// Takes the call whose turn it is.
    pub fn pop_front(&mut self) -> Option<Call> {
        let tenant = *self.round.front()?;
        let lane = self.lanes.get_mut(&tenant)?;
        let call = lane.calls.pop_front()?;
        lane.deficit = lane.deficit.saturating_sub(cost(&call));
        self.len -= 1;
        if lane.calls.is_empty() {
            self.spare = std::mem::take(&mut lane.calls);
            self.lanes.remove(&tenant);
            self.round.pop_front();
            if tenant == TenantId::NONE {
                self.unowned.clear();
            }
        }
        self.advance_round();
        Some(call)
    }

    /// Takes all calls.
    pub fn drain(&mut self) -> impl Iterator<Item = Call> + use<> {
        let lanes = std::mem::take(self).lanes;
        lanes.into_values().flat_map(|lane| lane.calls)
    }

    /// All calls, by tenant.
    pub fn iter(&self) -> impl Iterator<Item = &Call> {
        self.lanes.values().flat_map(|lane| &lane.calls)
    }

    pub fn len(&self) -> usize {
        self.len
    }

    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// How many calls of a tenant wait.
    pub fn len_of(&self, tenant: TenantId) -> usize {
        self.lanes.get(&tenant).map_or(0, |lane| lane.calls.len())
    }

    /// Passes the turn on until a tenant can afford its next call. Each pass adds a quantum, so the work is
    /// proportional to the cost of the calls.
    fn advance_round(&mut self) {
        while self.round.len() > 1 {
            let lane = self.lanes.get_mut(&self.round[0]);
            let lane = lane.expect("a tenant in the round has a lane");
            if lane.deficit >= cost(&lane.calls[0]) {
                return;
            }
            lane.deficit += QUANTUM * lane.weight as usize;
            self.round.rotate_left(1);
        }
    }
}

fn cost(call: &Call) -> usize {
    COMMAND_COST * call.weight + call.bytes()
}

#[cfg(test)]
mod tests {
    use super::super::call::own_call;
    use super::*;
    use hikyaku_queue::{Command, Operation, RequestId};

    fn tenant(number: u64) -> TenantId {
        TenantId::parse(&format!("{number:012}")).expect("twelve digits")
    }

    fn call(queue: u64, number: u128, body_bytes: usize) -> Call {
        let command = Command {
            request_id: RequestId(number),
            not_after: 1,
            queue: QueueId(queue),
            descriptor_version: 1,
            operation: Operation::Housekeep,
        };
        Call {
            bodies: vec![vec![0; body_bytes].into()],
            ..own_call(command)
        }
    }

    /// Adds numbered calls of the tenant that owns the queue with its own number.
    fn push(waiting: &mut WaitingCalls, owner: u64, weight: u32, calls: u128, body_bytes: usize) {
        for number in 0..calls {
            let call = call(owner, number, body_bytes);
            waiting.push(call, QueueId(owner), tenant(owner), || weight);
        }
    }

    /// The queues and numbers of the next calls.
    fn take(waiting: &mut WaitingCalls, calls: usize) -> Vec<(u64, u128)> {
        let calls = std::iter::from_fn(|| waiting.pop_front()).take(calls);
        let calls = calls.map(|call| (call.command.queue.0, call.command.request_id.0));
        calls.collect()
    }

    fn numbers_of(taken: &[(u64, u128)], queue: u64) -> Vec<u128> {
        let of_queue = taken.iter().filter(|it| it.0 == queue);
        of_queue.map(|it| it.1).collect()
    }

    #[test]
    fn saturating_tenants_are_served_by_weight_and_each_in_order() {
        let mut waiting = WaitingCalls::default();
        push(&mut waiting, 1, 3, 1_000, 0);
        push(&mut waiting, 2, 1, 1_000, 0);
        let taken = take(&mut waiting, 800);
        assert_eq!(numbers_of(&taken, 1), Vec::from_iter(0..600));
        assert_eq!(numbers_of(&taken, 2), Vec::from_iter(0..200));
        assert_eq!(waiting.len_of(tenant(1)), 400);
        assert_eq!(take(&mut waiting, usize::MAX).len(), 1_200);
        assert!(waiting.is_empty() && waiting.lanes.is_empty());
    }

    #[test]
    fn large_batches_count_by_their_weight() {
        let mut waiting = WaitingCalls::default();
        for number in 0..100 {
            let large = Call {
                weight: 10,
                ..call(1, number, 0)
            };
            waiting.push(large, QueueId(1), tenant(1), || 1);
        }
        push(&mut waiting, 2, 1, 1_000, 0);
        assert_eq!(numbers_of(&take(&mut waiting, 220), 1).len(), 20);
    }

    #[test]
    fn bodies_count_towards_the_share() {
        let mut waiting = WaitingCalls::default();
        push(&mut waiting, 1, 1, 100, 9 * COMMAND_COST);
        push(&mut waiting, 2, 1, 1_000, 0);
        assert_eq!(numbers_of(&take(&mut waiting, 220), 1).len(), 20);
    }

    #[test]
    fn a_quiet_tenant_waits_for_one_turn_of_a_flood_at_most() {
        for (body_bytes, turn) in [(0, 2), (1 << 20, 0)] {
            let mut waiting = WaitingCalls::default();
            push(&mut waiting, 1, 1, 20, body_bytes);
            push(&mut waiting, 2, 1, 1, 100);
            assert!(take(&mut waiting, turn + 1).contains(&(2, 0)));
        }
    }

    #[test]
    fn a_queue_keeps_its_order_when_its_owner_becomes_known() {
        let mut waiting = WaitingCalls::default();
        for number in 0..20 {
            let owner = if number < 10 {
                TenantId::NONE
            } else {
                tenant(1)
            };
            waiting.push(call(1, number, 0), QueueId(1), owner, || 1);
        }
        let taken = take(&mut waiting, 20);
        assert_eq!(numbers_of(&taken, 1), Vec::from_iter(0..20));
        push(&mut waiting, 1, 1, 1, 0);
        assert_eq!(waiting.len_of(tenant(1)), 1);
    }

    #[test]
    fn floods_leave_places_for_another_tenant() {
        let mut free = 16_384;
        let mut flood = || {
            let mut held = 0;
            while is_within_share(held, free) {
                (held, free) = (held + 1, free - 1);
            }
            held
        };
        assert_eq!([flood(), flood(), flood()], [14_336, 1_792, 224]);
    }
}
