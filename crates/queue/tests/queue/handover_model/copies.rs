//! Two relays, as after a failover, deliver one outbox with the items of two groups, while their queue changes twice.

use super::{Successors, explore};

const ITEMS: usize = 3;
const PARTITIONS: usize = 2;

/// The partition of each of the two groups, by generation. Item `n` is of group `n % 2`.
const OWNERS: [[usize; 2]; 3] = [[0, 0], [1, 0], [0, 1]];

#[derive(Clone, Copy, PartialEq)]
enum Omitted {
    Nothing,
    ReadingOfMarks,
    RejectionOfStaleBatches,
}

/// Which items a partition has taken.
type Marks = [bool; ITEMS];

#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
struct Relay {
    generation: usize,
    /// What it has read of each partition under that generation.
    marks: [Option<Marks>; PARTITIONS],
}

#[derive(Clone, Default, PartialEq, Eq, Hash)]
struct State {
    generation: usize,
    generations: [usize; PARTITIONS],
    marks: [Marks; PARTITIONS],
    relays: [Relay; 2],
    is_taken: [bool; ITEMS],
}

fn successors(state: &State, omitted: Omitted) -> Successors<State> {
    let mut next = vec![State {
        generation: (state.generation + 1).min(OWNERS.len() - 1),
        ..state.clone()
    }];
    for partition in 0..PARTITIONS {
        let mut updated = state.clone();
        updated.generations[partition] = state.generation;
        next.push(updated);
    }
    for (index, relay) in state.relays.iter().enumerate() {
        if relay.generation < state.generation {
            let mut updated = state.clone();
            updated.relays[index] = Relay {
                generation: state.generation,
                ..Relay::default()
            };
            next.push(updated);
        }
        for partition in (0..PARTITIONS).filter(|at| state.generations[*at] >= relay.generation) {
            if relay.marks[partition].is_none() {
                let mut updated = state.clone();
                updated.relays[index].marks[partition] = Some(match omitted {
                    Omitted::ReadingOfMarks => Marks::default(),
                    _ => state.marks[partition],
                });
                next.push(updated);
            }
            let is_current = state.generations[partition] == relay.generation;
            if !relay.marks.contains(&None)
                && (is_current || omitted == Omitted::RejectionOfStaleBatches)
            {
                for batch in 1..=ITEMS {
                    next.push(deliver(state, relay, partition, batch)?);
                }
            }
        }
    }
    Ok(next)
}

/// Delivers a partition's part of the first `batch` items.
fn deliver(
    state: &State,
    relay: &Relay,
    partition: usize,
    batch: usize,
) -> Result<State, &'static str> {
    let mut state = state.clone();
    let is_known = |item: usize| relay.marks.iter().flatten().any(|marks| marks[item]);
    for item in (0..batch).filter(|item| OWNERS[relay.generation][item % 2] == partition) {
        if is_known(item) || std::mem::replace(&mut state.marks[partition][item], true) {
            continue;
        }
        if std::mem::replace(&mut state.is_taken[item], true) {
            return Err("at most once");
        }
        if item >= 2 && !state.is_taken[item - 2] {
            return Err("order");
        }
    }
    Ok(state)
}

fn check(omitted: Omitted) -> Result<usize, &'static str> {
    let at_end = |state: &State| {
        (state.is_taken == [true; ITEMS])
            .then_some(())
            .ok_or("at least once")
    };
    explore(State::default(), |state| successors(state, omitted), at_end)
}

#[test]
fn every_interleaving_takes_each_copy_once_and_in_order() {
    let states = check(Omitted::Nothing);
    assert!(states.is_ok_and(|count| count > 1_000), "{states:?}");
}

#[test]
fn each_protection_is_needed() {
    assert_eq!(check(Omitted::ReadingOfMarks), Err("at most once"));
    assert_eq!(check(Omitted::RejectionOfStaleBatches), Err("at most once"));
}
