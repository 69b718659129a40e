//! The versioned encoding of the fields that describe a handover.

use crate::codec::{DecodeError, Reader, Writer};
use crate::coded::Coded;

pub(super) const VERSION: u8 = 1;

pub(super) fn encode(value: &impl Coded) -> Vec<u8> {
    let mut writer = Writer::versioned(VERSION);
    value.write(&mut writer);
    writer.finish()
}

pub(super) fn decode<T: Coded>(bytes: &[u8]) -> Result<T, DecodeError> {
    let mut reader = Reader::versioned(bytes, VERSION)?;
    let value = T::read(&mut reader, "handover")?;
    reader.finish()?;
    Ok(value)
}
