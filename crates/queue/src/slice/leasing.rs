//! Starts, lists, changes and ends the leases of a slice.

use super::Slice;
use crate::ids::PackedName;
use crate::slice::lease::Lease;
use crate::slice::messages::Messages;
use crate::slice::occupied::OccupiedSlots;

impl Slice {
    /// `None` unless the limits are exact.
    pub(super) fn occupied(&self) -> Option<&OccupiedSlots> {
        self.option_state.as_ref()?.occupied.as_deref()
    }

    pub(super) fn occupied_mut(&mut self) -> Option<(&mut OccupiedSlots, &mut Messages)> {
        Some((
            self.option_state.as_mut()?.occupied.as_deref_mut()?,
            &mut self.messages,
        ))
    }

    /// Whether a lease has ended since the last advance, so that a receive may find a message.
    pub(super) fn may_free_slots(&self, now: u64) -> bool {
        let next_end = self.occupied().and_then(OccupiedSlots::next_end);
        next_end.is_some_and(|end| end <= now)
            && !self.lacks_turn()
            && self.by_priority().any(|messages| messages.visible(now) > 0)
    }

    /// The lease of a removed message. It may have ended since the last advance.
    pub fn lease(&self, name: PackedName) -> Option<&Lease> {
        self.occupied()?.leases.get(&name)
    }

    /// The number of leases that last beyond `now`.
    pub fn lease_count(&self, now: u64) -> u64 {
        self.occupied().map_or(0, |slots| {
            let ended = slots
                .by_deadline
                .iter()
                .take_while(|((deadline, _), ())| *deadline <= now);
            slots.leases() - ended.count() as u64
        })
    }

    /// The leases after a name that last beyond `now`, by name.
    pub(super) fn leases_after(
        &self,
        after: PackedName,
        now: u64,
    ) -> impl Iterator<Item = (PackedName, &Lease)> {
        self.occupied()
            .into_iter()
            .flat_map(move |slots| slots.leases.range_from(&after))
            .map(|(name, lease)| (*name, lease))
            .filter(move |(name, lease)| *name > after && lease.deadline > now)
    }

    /// The leases of all messages in flight.
    pub(super) fn leases_in_flight(&self, now: u64) -> Vec<(PackedName, Lease)> {
        let leases = self.by_priority().flat_map(|messages| {
            messages
                .tracked()
                .in_flight_after(now)
                .filter_map(move |(name, tracked)| {
                    let group = messages
                        .fair()
                        .zip(tracked.fair_group())
                        .map(|(fair, slot)| fair.key(slot));
                    Some((name, Lease::of(tracked, group, now)?))
                })
        });
        leases.collect()
    }

    /// Keeps the slots of removed messages, if there is a cap.
    pub(super) fn keep_leases(&mut self, leases: Vec<(PackedName, Lease)>) {
        if self.limits().has_cap()
            && let Some((slots, messages)) = self.occupied_mut()
        {
            for (name, lease) in leases {
                slots.add_lease(name, lease, messages);
            }
        }
    }

    /// Frees the slots of leases that have ended, at most `budget`.
    pub(super) fn end_passed_leases(&mut self, now: u64, budget: &mut usize) {
        let Some((slots, messages)) = self.occupied_mut() else {
            return;
        };
        while *budget > 0
            && let Some(((deadline, name), ())) = slots.by_deadline.first()
            && deadline <= now
        {
            slots.end_lease(name, messages);
            *budget -= 1;
        }
    }

    /// Lets the lease of a delivery end at another time. Returns whether there is one.
    pub fn change_lease(
        &mut self,
        name: PackedName,
        receive_number: u32,
        deadline: u64,
        now: u64,
    ) -> bool {
        let Some((slots, messages)) = self.occupied_mut() else {
            return false;
        };
        let Some(lease) = slots
            .leases
            .get_mut(&name)
            .filter(|lease| lease.receive_number == receive_number)
        else {
            return false;
        };
        if deadline <= now {
            slots.end_lease(name, messages);
        } else {
            slots
                .by_deadline
                .remove((std::mem::replace(&mut lease.deadline, deadline), name));
            slots.by_deadline.insert((deadline, name), ());
        }
        true
    }
}
