//! A copy-on-write double-ended queue, in chunks of a few kilobytes.
//!
//! Invariants of the chunked form: there is a chunk; none is empty; all but the first and the last are full.

use std::collections::VecDeque;
use std::ops::{Index, IndexMut};

use super::Shared;

/// Up to this many items are not shared but copied by a clone. Most message groups have no more.
const INLINE_MAX: usize = if cfg!(test) { 2 } else { 16 };

/// The largest chunk, in bytes. The first change after a clone copies one chunk and a pointer to each of the others.
const CHUNK_BYTES: usize = 8 << 10;

/// Up to this capacity no memory is given back.
const SHRINK_ABOVE: usize = 64;

/// See the module.
#[derive(Debug, Clone)]
pub(crate) struct SharedDeque<T>(Form<T>);

#[derive(Debug, Clone)]
enum Form<T> {
    Inline(VecDeque<T>),
    Chunked {
        chunks: Shared<VecDeque<Shared<VecDeque<T>>>>,
        len: usize,
    },
}

impl<T: Clone> SharedDeque<T> {
    /// The items of a full chunk.
    const CHUNK: usize = if cfg!(test) {
        4
    } else {
        1 << (CHUNK_BYTES / size_of::<T>()).ilog2()
    };

    pub fn len(&self) -> usize {
        match &self.0 {
            Form::Inline(items) => items.len(),
            Form::Chunked { len, .. } => *len,
        }
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    fn chunk(&self, number: usize) -> Option<&VecDeque<T>> {
        match &self.0 {
            Form::Inline(items) => (number == 0).then_some(items),
            Form::Chunked { chunks, .. } => chunks.get(number).map(|chunk| &**chunk),
        }
    }

    /// The chunk of a position, and the offset in it.
    fn locate(&self, at: usize) -> (usize, usize) {
        match at.checked_sub(self.chunk(0).map_or(0, VecDeque::len)) {
            Some(later) => (1 + later / Self::CHUNK, later % Self::CHUNK),
            None => (0, at),
        }
    }

    pub fn get(&self, at: usize) -> Option<&T> {
        let (number, offset) = self.locate(at);
        self.chunk(number)?.get(offset)
    }

    pub fn get_mut(&mut self, at: usize) -> Option<&mut T> {
        let (number, offset) = self.locate(at);
        match &mut self.0 {
            Form::Inline(items) => items.get_mut(at),
            Form::Chunked { chunks, .. } => chunks.get_mut(number)?.get_mut(offset),
        }
    }

    pub fn front(&self) -> Option<&T> {
        self.chunk(0)?.front()
    }

    pub fn back(&self) -> Option<&T> {
        self.get(self.len().checked_sub(1)?)
    }

    pub fn back_mut(&mut self) -> Option<&mut T> {
        self.get_mut(self.len().checked_sub(1)?)
    }

    pub fn iter(&self) -> impl Iterator<Item = &T> {
        self.iter_from(0)
    }

    /// The items from a position on.
    pub fn iter_from(&self, start: usize) -> impl Iterator<Item = &T> {
        (start..self.len()).map(|at| &self[at])
    }

    /// As [`VecDeque::partition_point`].
    pub fn partition_point(&self, is_before: impl Fn(&T) -> bool) -> usize {
        let (mut low, mut high) = (0, self.len());
        while low < high {
            let middle = low.midpoint(high);
            match is_before(&self[middle]) {
                true => low = middle + 1,
                false => high = middle,
            }
        }
        low
    }

    pub fn push_back(&mut self, item: T) {
        self.insert(self.len(), item);
    }

    pub fn push_front(&mut self, item: T) {
        self.insert(0, item);
    }

    pub fn pop_front(&mut self) -> Option<T> {
        self.remove(0)
    }

    pub fn pop_back(&mut self) -> Option<T> {
        self.remove(self.len().checked_sub(1)?)
    }

    /// Inserts an item. Each chunk between it and the nearer end passes one item on.
    pub fn insert(&mut self, at: usize, item: T) {
        if let Form::Inline(items) = &mut self.0 {
            if items.len() < INLINE_MAX {
                return items.insert(at, item);
            }
            let len = items.len();
            let chunks = Shared::new([Shared::new(std::mem::take(items))].into());
            self.0 = Form::Chunked { chunks, len };
        }
        let before = at.checked_sub(1).map(|before| self.locate(before));
        let (mut number, mut offset) =
            before.map_or((0, 0), |(number, offset)| (number, offset + 1));
        let Form::Chunked { chunks, len } = &mut self.0 else {
            unreachable!("it was just chunked");
        };
        let (chunks, to_front, mut carried) = (&mut **chunks, at < *len / 2, item);
        *len += 1;
        while chunks[number].len() == Self::CHUNK {
            if to_front {
                if offset > 0
                    && let Some(first) = chunks[number].pop_front()
                {
                    chunks[number].insert(offset - 1, std::mem::replace(&mut carried, first));
                }
                match number {
                    0 => chunks.push_front(Shared::default()),
                    _ => number -= 1,
                }
                offset = chunks[number].len();
            } else {
                if offset < Self::CHUNK
                    && let Some(last) = chunks[number].pop_back()
                {
                    chunks[number].insert(offset, std::mem::replace(&mut carried, last));
                }
                (number, offset) = (number + 1, 0);
                if number == chunks.len() {
                    chunks.push_back(Shared::default());
                }
            }
        }
        let chunk = &mut *chunks[number];
        // A copied chunk may have any capacity, so doubling it could exceed a full one.
        if chunk.len() == chunk.capacity() {
            chunk.reserve_exact((chunk.len() + 1).next_power_of_two() - chunk.len());
        }
        chunk.insert(offset, carried);
    }

    /// Removes an item, at the cost of [`Self::insert`].
    pub fn remove(&mut self, at: usize) -> Option<T> {
        let (mut number, offset) = self.locate(at);
        let (chunks, len) = match &mut self.0 {
            Form::Inline(items) => return items.remove(at),
            Form::Chunked { chunks, len } => (&mut **chunks, len),
        };
        let item = chunks.get_mut(number)?.remove(offset)?;
        *len -= 1;
        while number > 0 && number < chunks.len() - 1 {
            if at < *len / 2 {
                let moved = chunks[number - 1].pop_back().expect("no chunk is empty");
                chunks[number].push_front(moved);
                number -= 1;
            } else {
                let moved = chunks[number + 1].pop_front().expect("no chunk is empty");
                chunks[number].push_back(moved);
                number += 1;
            }
        }
        if *len == 0 {
            *self = Self::default();
        } else if chunks[number].is_empty() {
            chunks.remove(number);
            if let Some(capacity) = reduced_capacity(chunks) {
                chunks.shrink_to(capacity);
            }
        } else if let Some(capacity) = reduced_capacity(&chunks[number]) {
            chunks[number].shrink_to(capacity);
        }
        Some(item)
    }
}

/// Halving at a quarter keeps the cost per item constant.
fn reduced_capacity<T>(items: &VecDeque<T>) -> Option<usize> {
    let capacity = items.capacity();
    (capacity > SHRINK_ABOVE && items.len() < capacity / 4).then_some(capacity / 2)
}

impl<T> Default for SharedDeque<T> {
    fn default() -> Self {
        Self(Form::Inline(VecDeque::new()))
    }
}

impl<T: Clone> FromIterator<T> for SharedDeque<T> {
    fn from_iter<I: IntoIterator<Item = T>>(items: I) -> Self {
        let mut deque = Self::default();
        items.into_iter().for_each(|item| deque.push_back(item));
        deque
    }
}

impl<T: Clone> Index<usize> for SharedDeque<T> {
    type Output = T;

    fn index(&self, at: usize) -> &T {
        self.get(at).expect("the position is within the deque")
    }
}

impl<T: Clone> IndexMut<usize> for SharedDeque<T> {
    fn index_mut(&mut self, at: usize) -> &mut T {
        self.get_mut(at).expect("the position is within the deque")
    }
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;

    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::SharedDeque;

    proptest! {
        #[test]
        fn it_and_its_clones_behave_as_deques(steps in vec((0..8, 0..1_000_usize), 0..300)) {
            let (mut deque, mut expected) = (SharedDeque::default(), VecDeque::new());
            let mut clones = Vec::new();
            for (step, value) in steps {
                let at = value % (expected.len() + 1);
                match step {
                    0 => prop_assert_eq!(deque.pop_front(), expected.pop_front()),
                    1 => prop_assert_eq!(deque.pop_back(), expected.pop_back()),
                    2 => prop_assert_eq!(deque.remove(at), expected.remove(at)),
                    3 => prop_assert_eq!(deque.get_mut(at).map(std::mem::take), expected.get_mut(at).map(std::mem::take)),
                    4 => {
                        deque.push_front(value);
                        expected.push_front(value);
                    }
                    5 => {
                        deque.push_back(value);
                        expected.push_back(value);
                    }
                    _ => {
                        deque.insert(at, value);
                        expected.insert(at, value);
                    }
                }
                clones.push((deque.clone(), expected.clone()));
            }
            for (deque, expected) in clones {
                prop_assert!(deque.iter().eq(&expected));
                prop_assert_eq!((deque.front(), deque.back()), (expected.front(), expected.back()));
                prop_assert_eq!(deque.get(expected.len()), None);
            }
        }

        #[test]
        fn finds_the_partition_point(len in 0..40_usize, bound in 0..40_usize) {
            let deque: SharedDeque<usize> = (0..len).collect();
            prop_assert_eq!(deque.partition_point(|item| *item < bound), bound.min(len));
        }
    }
}
