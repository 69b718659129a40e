//! Encodings that follow from the parts of a type: a struct is its fields, an enum the number of its variant
//! and the values in it.

use crate::codec::{DecodeError, Reader, Writer};
use hikyaku_queue::{
    DeduplicationScope, Descriptor, Extensions, FormatLevel, MoveTaskId, PartitionId, QueueId,
    RequestId,
};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// A value with one encoding. Forms that differ by version are written by hand.
pub(crate) trait Coded: Sized {
    fn write(&self, writer: &mut Writer);
    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError>;
}

/// `fields! { Type { one, other } }` encodes a struct as its fields, in this order.
macro_rules! fields {
    ($type:ident { $($field:tt),+ }) => {
        impl $crate::coded::Coded for $type {
            fn write(&self, writer: &mut $crate::codec::Writer) {
                $($crate::coded::Coded::write(&self.$field, writer);)+
            }

            fn read(
                reader: &mut $crate::codec::Reader<'_>,
            ) -> Result<Self, $crate::codec::DecodeError> {
                Ok(Self { $($field: $crate::coded::Coded::read(reader)?),+ })
            }
        }
    };
}
pub(crate) use fields;

/// Encodes an enum as the number of its variant, then the values in it. A number is never given to
/// another variant. The text says what an unknown number should have meant, and `read 1 => function` reads a
/// form that is no longer written.
macro_rules! variants {
    ($type:ident, $what:literal, {
        $(read $old:literal => $read_old:path,)?
        $($number:literal => $variant:ident $(($item:ident))? $({ $($field:ident),+ })?,)+
    }) => {
        impl $crate::coded::Coded for $type {
            fn write(&self, writer: &mut $crate::codec::Writer) {
                match self {
                    $(Self::$variant $(($item))? $({ $($field),+ })? => {
                        writer.u8($number);
                        $($crate::coded::Coded::write($item, writer);)?
                        $($($crate::coded::Coded::write($field, writer);)+)?
                    })+
                }
            }

            fn read(
                reader: &mut $crate::codec::Reader<'_>,
            ) -> Result<Self, $crate::codec::DecodeError> {
                match reader.u8()? {
                    $($old => $read_old(reader),)?
                    $($number => {
                        $(let $item = $crate::coded::Coded::read(reader)?;)?
                        $($(let $field = $crate::coded::Coded::read(reader)?;)+)?
                        Ok(Self::$variant $(($item))? $({ $($field),+ })?)
                    })+
                    number => Err($crate::codec::unknown($what, number)),
                }
            }
        }
    };
}
pub(crate) use variants;

/// Adds `encode` and `decode` to a type, for where its values are stored or sent by themselves.
macro_rules! versioned {
    ($type:ident, $version:literal) => {
        impl $type {
            /// Writes the value in its versioned form, for catalogue copies and other nodes.
            pub fn encode(&self) -> Vec<u8> {
                let mut writer = $crate::codec::Writer::versioned($version);
                $crate::coded::Coded::write(self, &mut writer);
                writer.finish()
            }

            /// Reads what `encode` wrote.
            pub fn decode(bytes: &[u8]) -> Result<Self, $crate::codec::DecodeError> {
                let mut reader = $crate::codec::Reader::versioned(bytes, $version)?;
                let value = $crate::coded::Coded::read(&mut reader)?;
                reader.finish()?;
                Ok(value)
            }
        }
    };
}
pub(crate) use versioned;

/// Values that [`Writer`] and [`Reader`] have a method for.
macro_rules! numbers {
    ($($type:ty: $method:ident),+) => {$(
        impl Coded for $type {
            fn write(&self, writer: &mut Writer) {
                writer.$method(*self);
            }

            fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
                reader.$method()
            }
        }
    )+};
}

numbers!(u8: u8, u32: u32, u64: u64, i64: i64, u128: u128, bool: flag);

fields! { QueueId { 0 } }
fields! { PartitionId { 0 } }
fields! { MoveTaskId { 0 } }
fields! { RequestId { 0 } }

variants!(DeduplicationScope, "deduplication scope", {
    1 => Queue,
    2 => MessageGroup,
});

/// In eight bytes, like the longer numbers.
impl Coded for u16 {
    fn write(&self, writer: &mut Writer) {
        writer.u64(u64::from(*self));
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let number = Self::try_from(reader.u64()?);
        number.map_err(|_| DecodeError::Impossible("the number has 16 bits"))
    }
}

/// An unknown level is an error: entries that this release cannot apply would follow.
impl Coded for FormatLevel {
    fn write(&self, writer: &mut Writer) {
        writer.u32(self.0);
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        match Self(reader.u32()?) {
            level if level <= Self::LATEST => Ok(level),
            newer => Err(DecodeError::NewerFormats(newer.0)),
        }
    }
}

impl Coded for () {
    fn write(&self, _: &mut Writer) {}

    fn read(_: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(())
    }
}

impl Coded for String {
    fn write(&self, writer: &mut Writer) {
        writer.text(self);
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        reader.text()
    }
}

impl Coded for Arc<str> {
    fn write(&self, writer: &mut Writer) {
        writer.text(self);
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(reader.text()?.into())
    }
}

impl Coded for Descriptor {
    fn write(&self, writer: &mut Writer) {
        writer.bytes(&self.encode());
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self::decode(reader.bytes()?)?)
    }
}

impl Coded for hikyaku_queue::Remainder {
    fn write(&self, writer: &mut Writer) {
        writer.bytes(&self.encode());
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self::decode(reader.bytes()?)?)
    }
}

impl Coded for Extensions {
    fn write(&self, writer: &mut Writer) {
        writer.bytes(&self.encode());
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Self::decode(reader.bytes()?).map_err(DecodeError::Extensions)
    }
}

impl<A: Coded, B: Coded> Coded for (A, B) {
    fn write(&self, writer: &mut Writer) {
        self.0.write(writer);
        self.1.write(writer);
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok((A::read(reader)?, B::read(reader)?))
    }
}

impl<T: Coded> Coded for Option<T> {
    fn write(&self, writer: &mut Writer) {
        writer.flag(self.is_some());
        if let Some(value) = self {
            value.write(writer);
        }
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        reader.flag()?.then(|| T::read(reader)).transpose()
    }
}

impl<T: Coded, E: Coded> Coded for Result<T, E> {
    fn write(&self, writer: &mut Writer) {
        writer.flag(self.is_ok());
        match self {
            Ok(value) => value.write(writer),
            Err(error) => error.write(writer),
        }
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(match reader.flag()? {
            true => Ok(T::read(reader)?),
            false => Err(E::read(reader)?),
        })
    }
}

impl<T: Coded> Coded for Vec<T> {
    fn write(&self, writer: &mut Writer) {
        writer.count(self.len());
        self.iter().for_each(|value| value.write(writer));
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        reader.list(T::read)
    }
}

impl<T: Coded + Ord> Coded for BTreeSet<T> {
    fn write(&self, writer: &mut Writer) {
        writer.count(self.len());
        self.iter().for_each(|value| value.write(writer));
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        reader.list(T::read)
    }
}

impl<K: Coded + Ord, V: Coded> Coded for BTreeMap<K, V> {
    fn write(&self, writer: &mut Writer) {
        writer.count(self.len());
        for (key, value) in self {
            key.write(writer);
            value.write(writer);
        }
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let mut map = Self::new();
        for _ in 0..reader.count()? {
            if map.insert(K::read(reader)?, V::read(reader)?).is_some() {
                return Err(DecodeError::Repeated("key"));
            }
        }
        Ok(map)
    }
}
