//! How a member is named and laid out in the Query protocol. Each service supplies its own table of these.

/// What a form may call the key of an entry, in any map. AWS's own maps differ in this, and clients mix them up.
pub const KEY_NAMES: [&str; 4] = ["key", "Key", "name", "Name"];

/// What a form may call the value of an entry.
pub(super) const VALUE_NAMES: [&str; 2] = ["value", "Value"];

/// How a member's values stand in a form and in XML.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shape {
    /// Once, under the name.
    Single,
    /// Each item under the name: with a number from 1 in forms, repeated in XML.
    List,
    /// Each entry as an item of a list, with a key and a value.
    Map {
        /// The name of an entry's key.
        key: &'static str,
        /// The name of an entry's value.
        value: &'static str,
    },
}

/// A member as the Query protocol has it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct QueryName<'n> {
    /// The name in forms and XML.
    pub name: &'n str,
    /// The layout of its values.
    pub shape: Shape,
}

impl<'n> QueryName<'n> {
    /// The name of a text or a structure.
    #[must_use]
    pub const fn single(name: &'n str) -> Self {
        let shape = Shape::Single;
        Self { name, shape }
    }
}
