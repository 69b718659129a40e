//! Draws one of a few values.

use rand::rngs::StdRng;
use rand::seq::IndexedRandom;

/// One of the values. One that is repeated is more likely.
pub fn one_of<T: Copy, const N: usize>(rng: &mut StdRng, values: [T; N]) -> T {
    *values.choose(rng).expect("there are values")
}
