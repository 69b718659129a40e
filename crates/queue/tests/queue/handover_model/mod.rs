//! Explores every interleaving of small models of a handover. They share no code with the product.
//!
//! `docs/architecture.md` states the invariants. Each model is also run without each of its protections, and must then fail.

mod copies;
mod sends;

use std::collections::HashSet;
use std::hash::Hash;

/// The states that can follow one state, or the invariant that a step has broken.
type Successors<S> = Result<Vec<S>, &'static str>;

/// Visits every reachable state. `at_end` checks those without a successor. Returns the number of states.
fn explore<S: Clone + Eq + Hash>(
    start: S,
    successors: impl Fn(&S) -> Successors<S>,
    at_end: impl Fn(&S) -> Result<(), &'static str>,
) -> Result<usize, &'static str> {
    let mut seen = HashSet::from([start.clone()]);
    let mut open = vec![start];
    while let Some(state) = open.pop() {
        let mut next = successors(&state)?;
        next.retain(|other| *other != state);
        if next.is_empty() {
            at_end(&state)?;
        }
        open.extend(next.into_iter().filter(|other| seen.insert(other.clone())));
    }
    Ok(seen.len())
}
