//! The block of tagged fields at the end of a descriptor or a tenant: a new field needs no new layout.
//!
//! Tags do not replace gates, because a replica that ignores a field diverges. A field belongs to a
//! [`Feature`], and may be set only when the cluster's level supports that. Its tag includes the level, so the
//! block itself says which routers can handle the record.
//!
//! Invariant: tags ascend strictly, so equal blocks have equal bytes.

use crate::codec::{DecodeError, Reader, Writer};
use crate::coded::Coded;
use crate::format::{Feature, FormatLevel};

const VERSION: u8 = 1;

/// The tagged fields of one record. Allocates nothing while it is empty.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Extensions(Vec<(ExtensionTag, Vec<u8>)>);

/// Identifies a field. A released tag is never reused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct ExtensionTag {
    level: FormatLevel,
    number: u8,
}

impl ExtensionTag {
    /// The tag of a feature's field. `number` is unique among the fields that one level adds to a record type.
    ///
    /// # Panics
    /// If the feature is older than the block itself; for a constant, at compile time.
    pub const fn new(feature: Feature, number: u8) -> Self {
        let level = feature.level();
        assert!(
            level.supports(Feature::Extensions),
            "the level has extension blocks"
        );
        Self { level, number }
    }

    /// The lowest level that supports the field.
    pub const fn level(self) -> FormatLevel {
        self.level
    }
}

impl Extensions {
    /// Whether no field is set.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The value of a field.
    pub fn get(&self, tag: ExtensionTag) -> Option<&[u8]> {
        let (_, value) = self.0.iter().find(|(other, _)| *other == tag)?;
        Some(value)
    }

    /// The value of a field that holds a text.
    pub fn text(&self, tag: ExtensionTag) -> Option<&str> {
        std::str::from_utf8(self.get(tag)?).ok()
    }

    /// All fields, by tag.
    pub fn iter(&self) -> impl Iterator<Item = (ExtensionTag, &[u8])> {
        self.0.iter().map(|(tag, value)| (*tag, &**value))
    }

    /// Sets a field, or removes it.
    pub fn set(&mut self, tag: ExtensionTag, value: Option<Vec<u8>>) {
        self.0.retain(|(other, _)| *other != tag);
        if let Some(value) = value {
            let position = self.0.partition_point(|(other, _)| *other < tag);
            self.0.insert(position, (tag, value));
        }
    }

    /// The lowest level that supports all fields.
    pub fn required_level(&self) -> FormatLevel {
        self.0
            .last()
            .map_or(FormatLevel::FIRST, |(tag, _)| tag.level)
    }

    /// Removes the fields that a release of this level does not know.
    pub fn downgrade(&mut self, level: FormatLevel) {
        self.0.retain(|(tag, _)| tag.level <= level);
    }

    /// The number of fields, then level, number and value of each.
    pub fn encode(&self) -> Vec<u8> {
        let mut writer = Writer::versioned(VERSION);
        writer.length(self.0.len());
        for (tag, value) in &self.0 {
            tag.level.write(&mut writer);
            writer.byte(tag.number);
            writer.blob(value);
        }
        writer.finish()
    }

    /// Reads what [`Extensions::encode`] wrote. A field of an unknown level is an error, never skipped.
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let mut reader = Reader::versioned(bytes, VERSION)?;
        let fields = reader.list("extensions", |reader| {
            let tag = ExtensionTag {
                level: FormatLevel::read(reader, "extension level")?,
                number: reader.byte("extension number")?,
            };
            Ok((tag, reader.blob("extension value")?.to_vec()))
        })?;
        reader.finish()?;
        if !fields.is_sorted_by(|(one, _), (next, _)| one < next) {
            return Err(DecodeError::Impossible("order of extensions"));
        }
        Ok(Self(fields))
    }
}
