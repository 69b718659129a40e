//! Reads the request structs from the parameters of a form.
//!
//! A struct's members are looked up by their names in the Query protocol, so what no struct asks for
//! is ignored, and how deep a form can nest is for the structs to say. The entries of a list are
//! numbered from 1; gaps mean nothing. AWS's guide also leaves out the number of a single one, as in
//! `AttributeName=All`, and SDKs write an empty list as `AttributeName=`.

use std::fmt;

use serde::de::value::BorrowedStrDeserializer;
use serde::de::{
    Deserialize, DeserializeSeed, Deserializer, MapAccess, SeqAccess, Unexpected, Visitor,
};
use serde::forward_to_deserialize_any;

use super::form::{Form, Parameter};
use super::names::{KEY_NAMES, QueryName, Shape, VALUE_NAMES};
use crate::action::ApiAction;
use crate::error::{AwsError, CommonCode};
use crate::protocol::members::MAX_ITEMS;

/// Reads the members of an action's request.
pub(crate) fn from_form<'f, T: Deserialize<'f>>(
    action: impl ApiAction,
    form: &'f Form<'f>,
) -> Result<T, AwsError> {
    let node = Node {
        action,
        name: QueryName::single(action.name()),
        value: None,
        below: form.parameters(),
        offset: 0,
    };
    T::deserialize(node).map_err(|refused| refused.error)
}

/// Why a form is refused, and whether the text says which parameter is wrong.
#[derive(Debug, thiserror::Error)]
#[error("{error}")]
struct Refused {
    error: AwsError,
    named: bool,
}

impl Refused {
    fn missing(parameter: &str) -> Self {
        Self {
            error: AwsError::missing_parameter(parameter),
            named: true,
        }
    }

    fn index(parameter: &str) -> Self {
        let message =
            format!("The parameter {parameter} has no list index between 1 and {MAX_ITEMS}.");
        Self {
            error: AwsError::new(CommonCode::InvalidParameterValue, message),
            named: true,
        }
    }

    fn of(self, parameter: &str) -> Self {
        if self.named {
            return self;
        }
        let message = format!(
            "The parameter {parameter} is invalid: {}.",
            self.error.message
        );
        Self {
            error: AwsError::new(self.error.code, message),
            named: true,
        }
    }
}

impl serde::de::Error for Refused {
    fn custom<T: fmt::Display>(message: T) -> Self {
        Self {
            error: AwsError::new(CommonCode::InvalidParameterValue, message.to_string()),
            named: false,
        }
    }
}

/// A place in the tree of names: the parameter of that very name, and those below it.
#[derive(Clone, Copy)]
struct Node<'f, A> {
    action: A,
    name: QueryName<'f>,
    value: Option<&'f str>,
    below: &'f [Parameter<'f>],
    /// Where in the names of `below` begins what follows this node's own name.
    offset: usize,
}

impl<'f, A: ApiAction> Node<'f, A> {
    /// What follows this node's name in that of a parameter below it.
    fn rest<'p>(&self, parameter: &'p Parameter<'_>) -> &'p str {
        &parameter.name[self.offset..]
    }

    /// The node of this name under this one.
    fn child(&self, name: QueryName<'f>) -> Self {
        let text = name.name;
        let at = self.below.partition_point(|p| self.rest(p) < text);
        let exact = self.below.get(at).filter(|p| self.rest(p) == text);
        // Names like `Tag-1` stand between `Tag` and `Tag.1`.
        let from = self.below.partition_point(|p| {
            let rest = self.rest(p);
            match rest.strip_prefix(text) {
                Some(after) => after.bytes().next().is_none_or(|first| first < b'.'),
                None => rest < text,
            }
        });
        let below = &self.below[from..];
        let to = below.partition_point(|p| {
            let after = self.rest(p).strip_prefix(text);
            after.is_some_and(|after| after.starts_with('.'))
        });
        Self {
            action: self.action,
            name,
            value: exact.map(|parameter| &*parameter.value),
            below: &below[..to],
            offset: self.offset + text.len() + 1,
        }
    }

    /// Whether a request has this member.
    fn is_present(&self) -> bool {
        match self.name.shape {
            Shape::Single => self.value.is_some(),
            Shape::List | Shape::Map { .. } => self.value.is_some() || !self.below.is_empty(),
        }
    }

    /// The numbered nodes under this one, in the order of their numbers.
    fn numbered(&self) -> Result<Vec<Self>, Refused> {
        // A batch action has its own error for too many entries.
        let is_batch = self.name.name.ends_with("BatchRequestEntry");
        let mut found: Vec<(usize, &'f str)> = Vec::new();
        for parameter in self.below {
            let segment = self.rest(parameter).split('.').next().unwrap_or_default();
            if found.last().is_some_and(|(_, last)| *last == segment) {
                continue;
            }
            let index = parse_index(segment)
                .filter(|index| is_batch || *index <= MAX_ITEMS)
                .ok_or_else(|| Refused::index(&parameter.name))?;
            found.push((index, segment));
        }
        found.sort_unstable();
        found.dedup();
        let node = |(_, segment)| self.child(QueryName::single(segment));
        Ok(found.into_iter().map(node).collect())
    }

    /// The items of a list: one without a number first.
    fn items(&self) -> Result<Vec<Self>, Refused> {
        let mut items = self.numbered()?;
        if self.value.is_some_and(|value| !value.is_empty()) {
            let name = QueryName::single(self.name.name);
            items.insert(0, Self { name, ..*self });
        }
        Ok(items)
    }

    /// The key or value of this entry of a map, by its usual name or else by one of the others.
    fn part(&self, usual: &'static str, others: &[&'static str]) -> Option<Self> {
        let names = std::iter::once(usual).chain(others.iter().copied());
        names
            .map(|name| self.child(QueryName::single(name)))
            .find(|part| part.value.is_some() || !part.below.is_empty())
    }

    /// The entries of a map: several with numbers, or one without.
    fn entries(&self, key: &'static str) -> Result<Vec<Self>, Refused> {
        let numbered = |p| {
            self.rest(p)
                .starts_with(|first: char| first.is_ascii_digit())
        };
        let has_key = self
            .part(key, &KEY_NAMES)
            .is_some_and(|key| key.value.is_some());
        if has_key && !self.below.iter().any(numbered) {
            return Ok(vec![*self]);
        }
        self.numbered()
    }
}

/// An index as SDKs write it: digits without a leading zero.
fn parse_index(segment: &str) -> Option<usize> {
    let digits = segment.bytes().all(|byte| byte.is_ascii_digit()) && !segment.starts_with('0');
    segment.parse().ok().filter(|_| digits)
}

impl<'de, A: ApiAction> Deserializer<'de> for Node<'de, A> {
    type Error = Refused;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Refused> {
        match self.name.shape {
            Shape::Single => match self.value {
                Some(value) => visitor.visit_borrowed_str(value),
                None => Err(serde::de::Error::custom("a value is missing")),
            },
            Shape::List => visitor.visit_seq(ListAccess(self.items()?.into_iter())),
            Shape::Map { key, value } => visitor.visit_map(EntryAccess {
                list: self.name.name,
                key,
                value,
                entries: self.entries(key)?.into_iter(),
                current: None,
            }),
        }
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Refused> {
        visitor.visit_some(self)
    }

    fn deserialize_i64<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Refused> {
        let text = self.value.unwrap_or_default();
        match text.parse() {
            Ok(number) => visitor.visit_i64(number),
            Err(_) => {
                let found = Unexpected::Str(text);
                Err(serde::de::Error::invalid_value(found, &visitor))
            }
        }
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _name: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Refused> {
        visitor.visit_map(MemberAccess {
            node: self,
            fields: fields.iter(),
            current: None,
        })
    }

    fn deserialize_ignored_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Refused> {
        visitor.visit_unit()
    }

    forward_to_deserialize_any! {
        bool i8 i16 i32 i128 u8 u16 u32 u64 u128 f32 f64 char str string bytes byte_buf unit
        unit_struct newtype_struct seq tuple tuple_struct map enum identifier
    }
}

/// The members of a struct that the form has.
struct MemberAccess<'f, A> {
    node: Node<'f, A>,
    fields: std::slice::Iter<'static, &'static str>,
    current: Option<Node<'f, A>>,
}

impl<'f, A: ApiAction> MapAccess<'f> for MemberAccess<'f, A> {
    type Error = Refused;

    fn next_key_seed<K: DeserializeSeed<'f>>(
        &mut self,
        seed: K,
    ) -> Result<Option<K::Value>, Refused> {
        for field in self.fields.by_ref() {
            let name = self.node.action.query_name(field);
            // Older SDKs write some members as the model calls them: `Tags.1.Key` for `Tag.1.Key`.
            let older = QueryName {
                name: field,
                ..name
            };
            let mut spelled = [name, older].into_iter().map(|name| self.node.child(name));
            if let Some(member) = spelled.find(Node::is_present) {
                self.current = Some(member);
                return seed
                    .deserialize(BorrowedStrDeserializer::new(field))
                    .map(Some);
            }
        }
        Ok(None)
    }

    fn next_value_seed<V: DeserializeSeed<'f>>(&mut self, seed: V) -> Result<V::Value, Refused> {
        let member = self.current.take().expect("a value follows its key");
        seed.deserialize(member)
            .map_err(|refused| refused.of(member.name.name))
    }
}

/// The items of a list.
struct ListAccess<'f, A>(std::vec::IntoIter<Node<'f, A>>);

impl<'f, A: ApiAction> SeqAccess<'f> for ListAccess<'f, A> {
    type Error = Refused;

    fn next_element_seed<T: DeserializeSeed<'f>>(
        &mut self,
        seed: T,
    ) -> Result<Option<T::Value>, Refused> {
        self.0.next().map(|item| seed.deserialize(item)).transpose()
    }
}

/// The entries of a map.
struct EntryAccess<'f, A> {
    list: &'f str,
    key: &'static str,
    value: &'static str,
    entries: std::vec::IntoIter<Node<'f, A>>,
    current: Option<Node<'f, A>>,
}

impl<'f, A: ApiAction> EntryAccess<'f, A> {
    /// A key or value of an entry; one that is missing is named as clients write it.
    fn part<S: DeserializeSeed<'f>>(
        &self,
        entry: &Node<'f, A>,
        name: &'static str,
        other_names: &[&'static str],
        seed: S,
    ) -> Result<S::Value, Refused> {
        if let Some(part) = entry.part(name, other_names) {
            return seed.deserialize(part);
        }
        let index = entry.name.name;
        let missing = if index == self.list {
            format!("{index}.{name}")
        } else {
            format!("{}.{index}.{name}", self.list)
        };
        Err(Refused::missing(&missing))
    }
}

impl<'f, A: ApiAction> MapAccess<'f> for EntryAccess<'f, A> {
    type Error = Refused;

    fn next_key_seed<K: DeserializeSeed<'f>>(
        &mut self,
        seed: K,
    ) -> Result<Option<K::Value>, Refused> {
        self.current = self.entries.next();
        self.current
            .map(|entry| self.part(&entry, self.key, &KEY_NAMES, seed))
            .transpose()
    }

    fn next_value_seed<V: DeserializeSeed<'f>>(&mut self, seed: V) -> Result<V::Value, Refused> {
        let entry = self.current.take().expect("a value follows its key");
        self.part(&entry, self.value, &VALUE_NAMES, seed)
    }
}
