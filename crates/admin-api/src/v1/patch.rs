//! Fields of a JSON merge patch, where `null` unsets and an absent field stays.

use serde::{Deserialize, Deserializer};

/// Reads a field that is present, so that `null` becomes `Some(None)`.
pub(super) fn present<'de, T: Deserialize<'de>, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Option<T>, D::Error> {
    T::deserialize(deserializer).map(Some)
}
