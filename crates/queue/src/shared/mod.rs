//! Copy-on-write collections, which make a clone of a partition cheap whatever its backlog.
//!
//! A clone shares all but a few kilobytes with its original, and a change copies only the chunks that it touches. They
//! also grow and shrink chunk by chunk: no operation reallocates or rehashes a whole table. Every collection that grows
//! with the number of messages or requests must be one of these.

mod deque;
mod hash_index;
mod map;

use std::ops::{Deref, DerefMut};
use std::sync::Arc;

use crate::codec::{DecodeError, Reader, Writer};
use crate::coded::Coded;
pub(crate) use deque::SharedDeque;
pub(crate) use hash_index::{HashIndex, KeyHash};
pub(crate) use map::SharedMap;

/// A value that its clones share until one of them is borrowed mutably.
#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub(crate) struct Shared<T>(Arc<T>);

impl<T> Shared<T> {
    pub fn new(value: T) -> Self {
        Self(Arc::new(value))
    }
}

impl<T> Deref for Shared<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.0
    }
}

impl<T: Clone> DerefMut for Shared<T> {
    fn deref_mut(&mut self) -> &mut T {
        Arc::make_mut(&mut self.0)
    }
}

impl<T: Coded> Coded for Shared<T> {
    fn write(&self, writer: &mut Writer) {
        T::write(self, writer);
    }

    fn read(reader: &mut Reader<'_>, what: &'static str) -> Result<Self, DecodeError> {
        T::read(reader, what).map(Self::new)
    }
}
