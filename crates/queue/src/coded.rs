//! Encodings that follow from the parts of a type: a struct is its fields, an enum the number of its variant and the values
//! in it.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::codec::{DecodeError, Reader, Writer};
use crate::ids::{
    MessageId, MoveTaskId, Name, PackedName, PartitionId, QueueId, RequestId, SubscriptionId,
};

/// A value with one encoding. Forms that differ by version are written by hand.
pub(crate) trait Coded: Sized {
    fn write(&self, writer: &mut Writer);

    /// Reads what `write` wrote. `what` names the value in errors.
    fn read(reader: &mut Reader<'_>, what: &'static str) -> Result<Self, DecodeError>;
}

/// `fields! { Type { one, other } }` encodes a struct as its fields, in this order. Fields after a semicolon are not
/// encoded, and read as their defaults.
macro_rules! fields {
    ($type:ident { $($field:ident),+ $(; $($absent:ident),+)? }) => {
        impl $crate::coded::Coded for $type {
            fn write(&self, writer: &mut $crate::codec::Writer) {
                $($crate::coded::Coded::write(&self.$field, writer);)+
            }

            fn read(
                reader: &mut $crate::codec::Reader<'_>,
                _: &'static str,
            ) -> Result<Self, $crate::codec::DecodeError> {
                Ok(Self {
                    $($field: $crate::coded::Coded::read(reader, stringify!($field))?,)+
                    $($($absent: Default::default(),)+)?
                })
            }
        }
    };
}
pub(crate) use fields;

/// Encodes an enum as the number of its variant, then the values in it. A number is never given to another variant.
/// `else` names the variants with several forms: the type's `write_form` and `read_form` know these.
macro_rules! variants {
    ($type:ident {
        $($number:literal => $variant:ident $(($item:ident))? $({ $($field:ident),+ })?,)+
        $(else $($other:ident),+)?
    }) => {
        impl $crate::coded::Coded for $type {
            fn write(&self, writer: &mut $crate::codec::Writer) {
                match self {
                    $(Self::$variant $(($item))? $({ $($field),+ })? => {
                        writer.byte($number);
                        $($crate::coded::Coded::write($item, writer);)?
                        $($($crate::coded::Coded::write($field, writer);)+)?
                    })+
                    $($(Self::$other { .. })|+ => self.write_form(writer),)?
                }
            }

            fn read(
                reader: &mut $crate::codec::Reader<'_>,
                what: &'static str,
            ) -> Result<Self, $crate::codec::DecodeError> {
                match reader.byte(what)? {
                    $($number => {
                        $(let $item = $crate::coded::Coded::read(reader, stringify!($item))?;)?
                        $($(let $field = $crate::coded::Coded::read(reader, stringify!($field))?;)+)?
                        Ok(Self::$variant $(($item))? $({ $($field),+ })?)
                    })+
                    number => $crate::coded::variants!(@other number, reader, what $(, $($other),+)?),
                }
            }
        }
    };
    (@other $number:ident, $reader:ident, $what:ident) => {
        Err($crate::codec::DecodeError::UnknownTag($what, $number))
    };
    (@other $number:ident, $reader:ident, $what:ident, $($other:ident),+) => {
        Self::read_form($number, $reader)
    };
}
pub(crate) use variants;

/// Values that [`Writer`] and [`Reader`] have a method for.
macro_rules! values {
    ($($type:ty: |$value:ident, $writer:ident| $write:expr, |$reader:ident, $what:ident| $read:expr;)+) => {$(
        impl Coded for $type {
            fn write(&self, $writer: &mut Writer) {
                let $value = self;
                $write
            }

            fn read($reader: &mut Reader<'_>, $what: &'static str) -> Result<Self, DecodeError> {
                $read
            }
        }
    )+};
}

values! {
    u8: |it, writer| writer.byte(*it), |reader, what| reader.byte(what);
    u16: |it, writer| writer.number(u64::from(*it)), |reader, what| reader.small(what);
    u32: |it, writer| writer.number(u64::from(*it)), |reader, what| reader.small(what);
    u64: |it, writer| writer.number(*it), |reader, what| reader.number(what);
    bool: |it, writer| writer.flag(*it), |reader, what| reader.flag(what);
    String: |it, writer| writer.text(it), |reader, what| reader.text(what).map(Self::from);
    Arc<str>: |it, writer| writer.text(it), |reader, what| reader.text(what).map(Self::from);
    QueueId: |it, writer| writer.queue(*it), |reader, _what| reader.queue();
    PartitionId: |it, writer| writer.partition(*it), |reader, _what| reader.partition();
    RequestId: |it, writer| writer.request_id(*it), |reader, _what| reader.request_id();
    MoveTaskId: |it, writer| writer.move_task(*it), |reader, _what| reader.move_task();
    MessageId: |it, writer| writer.message_id(*it), |reader, _what| reader.message_id();
    SubscriptionId: |it, writer| writer.message_id(MessageId(it.0)), |reader, _what| reader.message_id().map(|it| Self(it.0));
    Name: |it, writer| writer.name(*it), |reader, _what| reader.name();
    (): |_it, _writer| (), |_reader, _what| Ok(());
}

/// Seven bits per byte, like a `u64`, whose encoding it shares below 2^64.
impl Coded for u128 {
    fn write(&self, writer: &mut Writer) {
        let mut rest = *self;
        while rest > u128::from(u64::MAX) {
            writer.byte(rest as u8 | 0x80);
            rest >>= 7;
        }
        writer.number(rest as u64);
    }

    fn read(reader: &mut Reader<'_>, what: &'static str) -> Result<Self, DecodeError> {
        let mut value = 0;
        for shift in (0..u128::BITS - 7).step_by(7) {
            let byte = reader.byte(what)?;
            value |= u128::from(byte & 0x7f) << shift;
            if byte & 0x80 == 0 {
                return Ok(value);
            }
        }
        Err(DecodeError::Impossible(what))
    }
}

impl<T: Coded> Coded for Box<T> {
    fn write(&self, writer: &mut Writer) {
        T::write(self, writer);
    }

    fn read(reader: &mut Reader<'_>, what: &'static str) -> Result<Self, DecodeError> {
        T::read(reader, what).map(Self::new)
    }
}

impl Coded for PackedName {
    fn write(&self, writer: &mut Writer) {
        writer.number(self.bits());
    }

    fn read(reader: &mut Reader<'_>, what: &'static str) -> Result<Self, DecodeError> {
        Self::from_bits(reader.number(what)?).ok_or(DecodeError::Impossible(what))
    }
}

impl<A: Coded, B: Coded> Coded for (A, B) {
    fn write(&self, writer: &mut Writer) {
        self.0.write(writer);
        self.1.write(writer);
    }

    fn read(reader: &mut Reader<'_>, what: &'static str) -> Result<Self, DecodeError> {
        Ok((A::read(reader, what)?, B::read(reader, what)?))
    }
}

impl<T: Coded> Coded for Option<T> {
    fn write(&self, writer: &mut Writer) {
        writer.flag(self.is_some());
        if let Some(value) = self {
            value.write(writer);
        }
    }

    fn read(reader: &mut Reader<'_>, what: &'static str) -> Result<Self, DecodeError> {
        let is_there = reader.flag(what)?;
        is_there.then(|| T::read(reader, what)).transpose()
    }
}

impl<T: Coded> Coded for Vec<T> {
    fn write(&self, writer: &mut Writer) {
        writer.length(self.len());
        // A guess, which saves a batch most reallocations.
        writer.reserve(self.len() * size_of::<T>().min(48));
        self.iter().for_each(|value| value.write(writer));
    }

    fn read(reader: &mut Reader<'_>, what: &'static str) -> Result<Self, DecodeError> {
        reader.list(what, |reader| T::read(reader, what))
    }
}

impl<K: Coded + Ord, V: Coded> Coded for BTreeMap<K, V> {
    fn write(&self, writer: &mut Writer) {
        writer.length(self.len());
        for (key, value) in self {
            key.write(writer);
            value.write(writer);
        }
    }

    fn read(reader: &mut Reader<'_>, what: &'static str) -> Result<Self, DecodeError> {
        let pairs = Vec::<(K, V)>::read(reader, what)?;
        let count = pairs.len();
        let map = Self::from_iter(pairs);
        let is_whole = map.len() == count;
        is_whole.then_some(map).ok_or(DecodeError::Impossible(what))
    }
}

/// A success has the number 0, which no error has.
impl<T: Coded, E: Coded> Coded for Result<T, E> {
    fn write(&self, writer: &mut Writer) {
        match self {
            Ok(value) => {
                writer.byte(0);
                value.write(writer);
            }
            Err(error) => error.write(writer),
        }
    }

    fn read(reader: &mut Reader<'_>, what: &'static str) -> Result<Self, DecodeError> {
        match reader.skips(0) {
            true => Ok(Ok(T::read(reader, what)?)),
            false => Ok(Err(E::read(reader, what)?)),
        }
    }
}
