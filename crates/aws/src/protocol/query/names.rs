//! How a member is named and laid out in the Query protocol. Each service supplies its own table of these.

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
