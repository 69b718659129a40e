//! One message group moves twice, while a client sends two messages through routers of any age, and repeats the first.

use super::{Successors, explore};

const GENERATIONS: usize = 3;

/// The message of each attempt. The client begins the second message when the first is acknowledged.
const ATTEMPTS: [usize; 3] = [0, 0, 1];

#[derive(Clone, Copy, PartialEq)]
enum Omitted {
    Nothing,
    Hold,
    Lookup,
    RejectionOfStaleSends,
}

#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
struct Former {
    has_messages: bool,
    has_ids: bool,
}

#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
struct Descriptor {
    generation: usize,
    formers: [Former; GENERATIONS - 1],
}

#[derive(Clone, Default, PartialEq, Eq, Hash)]
struct Partition {
    descriptor: Descriptor,
    /// Each message with its generation.
    messages: Vec<(usize, usize)>,
    /// The generation of each message whose id is remembered.
    ids: [Option<usize>; 2],
    is_in_flight: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum Attempt {
    New,
    /// It has looked its id up in the generations before `next`.
    Routed {
        descriptor: Descriptor,
        next: usize,
    },
    Acknowledged,
}

#[derive(Clone, PartialEq, Eq, Hash)]
struct State {
    metadata: Descriptor,
    partitions: [Partition; 3],
    attempts: [Attempt; 3],
    /// A report on its way to the metadata: the current generation at its time, and the generation that it describes.
    report: Option<(usize, usize, Former)>,
    accepted: Vec<(usize, usize)>,
    deleted: usize,
}

struct Model {
    /// The group's partition in each generation.
    owners: [usize; GENERATIONS],
    omitted: Omitted,
}

impl Model {
    fn check(&self) -> Result<usize, &'static str> {
        let start = State {
            metadata: Descriptor::default(),
            partitions: Default::default(),
            attempts: [Attempt::New; 3],
            report: None,
            accepted: Vec::new(),
            deleted: 0,
        };
        let at_end = |state: &State| {
            let has_ended = state.metadata.formers == [Former::default(); 2];
            (state.deleted == 2 && has_ended)
                .then_some(())
                .ok_or("progress")
        };
        explore(start, |state| self.successors(state), at_end)
    }

    fn successors(&self, state: &State) -> Successors<State> {
        let mut next = self.control_steps(state);
        for attempt in 0..ATTEMPTS.len() {
            next.extend(self.send_steps(state, attempt)?);
        }
        for partition in 0..=self.owners.into_iter().max().unwrap() {
            next.extend(self.consume(state, partition)?);
            next.push(changed(state, |state| {
                // A partition reads only part of a descriptor. Without the rest, there are fewer states.
                let descriptor = &mut state.partitions[partition].descriptor;
                *descriptor = state.metadata;
                for former in &mut descriptor.formers {
                    former.has_ids = true;
                }
            }));
            // Ids expire when their sender has stopped repeating them.
            if state.attempts == [Attempt::Acknowledged; 3] {
                next.push(changed(state, |state| {
                    state.partitions[partition].ids = [None; 2];
                }));
            }
        }
        Ok(next)
    }

    fn control_steps(&self, state: &State) -> Vec<State> {
        let current = state.metadata.generation;
        let mut next = Vec::new();
        if current + 1 < GENERATIONS {
            next.push(changed(state, |state| {
                state.metadata.generation += 1;
                state.metadata.formers[current].has_ids = true;
                for former in &mut state.metadata.formers[..=current] {
                    former.has_messages = true;
                }
            }));
        }
        next.push(changed(state, |state| {
            if let Some((as_of, generation, former)) = state.report.take()
                && as_of == current
            {
                state.metadata.formers[generation] = former;
            }
        }));
        for generation in (0..current).filter(|_| state.report.is_none()) {
            let owner = self.owners[generation];
            let partition = &state.partitions[owner];
            let leaves = self.owners[generation..=current] != vec![owner; current - generation + 1];
            let head = partition.messages.first();
            let former = Former {
                has_messages: leaves && head.is_some_and(|(_, first)| *first <= generation),
                has_ids: partition.ids.iter().flatten().any(|id| *id <= generation),
            };
            if partition.descriptor.generation == current
                && former != state.metadata.formers[generation]
            {
                next.push(changed(state, |state| {
                    state.report = Some((current, generation, former));
                }));
            }
        }
        next
    }

    fn send_steps(&self, state: &State, attempt: usize) -> Successors<State> {
        let message = ATTEMPTS[attempt];
        let with = |progress| changed(state, |state| state.attempts[attempt] = progress);
        let routed = |mut descriptor: Descriptor| {
            for former in &mut descriptor.formers {
                former.has_messages = true;
            }
            Attempt::Routed {
                descriptor,
                next: 0,
            }
        };
        let (descriptor, next) = match state.attempts[attempt] {
            Attempt::New
                if message == 0 || state.attempts[..2].contains(&Attempt::Acknowledged) =>
            {
                let stale = (0..state.metadata.generation).map(|generation| Descriptor {
                    generation,
                    formers: [Former {
                        has_messages: true,
                        has_ids: true,
                    }; 2],
                });
                return Ok(stale
                    .chain([state.metadata])
                    .map(routed)
                    .map(with)
                    .collect());
            }
            Attempt::New | Attempt::Acknowledged => return Ok(Vec::new()),
            Attempt::Routed { descriptor, next } => (descriptor, next),
        };
        let is_lookup = next < descriptor.generation;
        let owner = self.owners[next];
        let partition = &state.partitions[owner];
        let onwards = Attempt::Routed {
            descriptor,
            next: next + 1,
        };
        if is_lookup
            && (self.omitted == Omitted::Lookup
                || !descriptor.formers[next].has_ids
                || owner == self.owners[descriptor.generation])
        {
            return Ok(vec![with(onwards)]);
        }
        if partition.descriptor.generation < descriptor.generation {
            return Ok(Vec::new());
        }
        if !is_lookup
            && descriptor.generation < partition.descriptor.generation
            && self.omitted != Omitted::RejectionOfStaleSends
        {
            return Ok(vec![with(routed(partition.descriptor))]);
        }
        if partition.ids[message].is_some() {
            return Ok(vec![with(Attempt::Acknowledged)]);
        }
        if is_lookup {
            return Ok(vec![with(onwards)]);
        }
        let generation = partition.descriptor.generation;
        if state.accepted.iter().any(|(other, _)| *other == message) {
            return Err("deduplication");
        }
        if state.accepted.iter().any(|(_, other)| *other > generation) {
            return Err("rising sequence numbers");
        }
        let mut accepted = with(Attempt::Acknowledged);
        accepted.accepted.push((message, generation));
        accepted.partitions[owner]
            .messages
            .push((message, generation));
        accepted.partitions[owner].ids[message] = Some(generation);
        Ok(vec![accepted])
    }

    fn consume(&self, state: &State, index: usize) -> Successors<State> {
        let partition = &state.partitions[index];
        let Some(&(message, generation)) = partition.messages.first() else {
            return Ok(Vec::new());
        };
        if partition.is_in_flight {
            return Ok(vec![changed(state, |state| {
                state.partitions[index].is_in_flight = false;
                state.partitions[index].messages.remove(0);
                state.deleted += 1;
            })]);
        }
        let is_held = (0..generation).any(|former| {
            self.owners[former] != index && partition.descriptor.formers[former].has_messages
        });
        if is_held && self.omitted != Omitted::Hold {
            return Ok(Vec::new());
        }
        // An earlier message that is in flight is not deleted, so this also checks the single holder.
        if message != state.deleted {
            return Err("order");
        }
        Ok(vec![changed(state, |state| {
            state.partitions[index].is_in_flight = true;
        })])
    }
}

fn changed(state: &State, change: impl FnOnce(&mut State)) -> State {
    let mut state = state.clone();
    change(&mut state);
    state
}

#[test]
fn every_interleaving_keeps_order_deduplication_and_progress() {
    for owners in [[0, 1, 2], [0, 1, 0], [0, 0, 1], [0, 1, 1]] {
        let omitted = Omitted::Nothing;
        let states = Model { owners, omitted }.check();
        assert!(
            states.is_ok_and(|count| count > 1_000),
            "{owners:?}: {states:?}"
        );
    }
}

#[test]
fn each_protection_is_needed() {
    let owners = [0, 1, 2];
    let broken = |omitted| Model { owners, omitted }.check().err();
    assert_eq!(broken(Omitted::Hold), Some("order"));
    assert_eq!(broken(Omitted::Lookup), Some("deduplication"));
    assert!(broken(Omitted::RejectionOfStaleSends).is_some());
}
