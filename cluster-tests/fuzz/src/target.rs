//! A reader of bytes from outside, as the fuzzer drives it.

use std::hash::{DefaultHasher, Hash, Hasher};

use crate::memory::Bound;

/// A reader of bytes.
pub struct Target {
    pub name: &'static str,
    /// Inputs that it must accept as they are.
    pub seeds: fn() -> Vec<Vec<u8>>,
    /// Pieces of which inputs are made.
    pub words: &'static [&'static str],
    /// What an input may cost.
    pub memory: Bound,
    /// Makes what reads an input, and panics when the input breaks a promise.
    pub judge: fn() -> Judge,
}

/// Reads one input after the other.
pub type Judge = Box<dyn FnMut(&[u8]) -> Seen>;

/// What became of an input.
#[derive(Clone, Copy, Debug)]
pub struct Seen {
    pub accepted: bool,
    /// Differs where the reader took another way, as far as that shows.
    pub kind: u64,
}

impl Seen {
    /// It was read to its end.
    pub fn accepted(kind: impl Hash) -> Self {
        Self {
            accepted: true,
            kind: hash(kind),
        }
    }

    /// The outcome of an input that was read twice.
    pub fn and(self, other: Self) -> Self {
        Self {
            accepted: self.accepted && other.accepted,
            kind: hash((self.kind, other.kind)),
        }
    }

    /// It was refused with this text, which may repeat parts of it.
    pub fn refused(text: &str) -> Self {
        // The words that the reader chose begin the text and end it.
        let letters: Vec<u8> = text.bytes().filter(u8::is_ascii_alphabetic).collect();
        let (begin, end) = (letters.len().min(12), letters.len().saturating_sub(16));
        Self {
            accepted: false,
            kind: hash((&letters[..begin], &letters[end..])),
        }
    }
}

/// The same number for the same value, in every run.
pub fn hash(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

/// The order of magnitude of a number.
pub fn magnitude(number: usize) -> u32 {
    number.checked_ilog2().map_or(0, |log| log + 1)
}
