//! An event, indexed for matching.
//!
//! An object has fields, sorted by name. A field has the scalars and the objects under its name,
//! whatever arrays enclose them. Names have no dots: `"a.b":1` is stored as `"a":{"b":1}`. The objects
//! of a field that are not in an array are merged into one.

use std::collections::VecDeque;
use std::ops::Range;

use crate::json::{Document, Json, Node, Span};
use crate::number::Number;

/// Scanning this many bytes of a string costs about as much as testing one value.
pub(crate) const BYTES_PER_TEST: usize = 16;

/// A JSON object that patterns are matched against.
#[derive(Debug)]
pub struct Event {
    text: String,
    /// Ranges of `fields`. The first is the event itself.
    objects: Vec<Span>,
    fields: Vec<Field>,
    scalars: Vec<Scalar<Span>>,
}

/// The value of a field of an event that is not JSON.
#[derive(Clone, Copy, Debug)]
pub enum FieldValue<'a> {
    /// A string.
    String(&'a str),
    /// A number in decimal notation.
    Number(&'a str),
    /// The scalars of a JSON array; any other text is a string.
    Array(&'a str),
}

#[derive(Clone, Copy, Debug)]
struct Field {
    name: Span,
    scalars: Span,
    objects: Span,
}

/// A value that conditions test; `S` holds a string.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Scalar<S> {
    Null,
    Bool(bool),
    Number(Number),
    String(S),
}

impl Event {
    /// The index of the outermost object.
    pub(crate) const ROOT: usize = 0;

    /// Parses a JSON object; any other text is not an event.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let document = Document::parse(text)?;
        document.at(0).is_object().then(|| Self::index(document))
    }

    /// An event with the given names and values, which are smaller than 4 GiB in total.
    #[must_use]
    pub fn from_fields<'a>(fields: impl IntoIterator<Item = (&'a str, FieldValue<'a>)>) -> Self {
        let mut document = Document::default();
        document.nodes.push(Node::Object { end: 0 });
        for (name, value) in fields {
            push_token(&mut document, Node::String, name);
            match value {
                FieldValue::String(text) => push_token(&mut document, Node::String, text),
                FieldValue::Number(text) => push_token(&mut document, Node::Number, text),
                FieldValue::Array(text) => push_array(&mut document, text),
            }
        }
        document.close(0);
        Self::index(document)
    }

    fn index(document: Document) -> Self {
        let mut indexer = Indexer {
            document: &document,
            members: VecDeque::new(),
            member_counts: VecDeque::new(),
            object_count: 0,
            fields: Vec::new(),
            scalars: Vec::new(),
        };
        let objects = indexer.index_all();
        let (fields, scalars) = (indexer.fields, indexer.scalars);
        Self {
            text: document.text,
            objects,
            fields,
            scalars,
        }
    }

    /// The most tests that one condition can need. A long string counts as several values.
    #[must_use]
    pub fn tests_per_condition(&self) -> usize {
        let tests = |scalar: &Scalar<Span>| match scalar {
            Scalar::String(text) => 1 + text.range().len() / BYTES_PER_TEST,
            Scalar::Null | Scalar::Bool(_) | Scalar::Number(_) => 1,
        };
        let by_field = self.fields.iter().map(|field| {
            self.scalars[field.scalars.range()]
                .iter()
                .map(tests)
                .sum::<usize>()
        });
        // Without an array of objects, a path leads to one field.
        match self
            .fields
            .iter()
            .any(|field| field.objects.range().len() > 1)
        {
            true => self.objects.len() + by_field.sum::<usize>(),
            false => by_field.fold(1, usize::max),
        }
    }

    /// The objects under a name.
    pub(crate) fn objects(&self, parent: usize, name: &str) -> Range<usize> {
        self.field(parent, name)
            .map_or(0..0, |field| field.objects.range())
    }

    fn field(&self, object: usize, name: &str) -> Option<Field> {
        let fields = &self.fields[self.objects[object].range()];
        let found = fields.binary_search_by(|field| self.text[field.name.range()].cmp(name));
        found.ok().map(|index| fields[index])
    }

    /// The values under a name.
    pub(crate) fn scalars(
        &self,
        parent: Option<usize>,
        name: &str,
    ) -> impl ExactSizeIterator<Item = Scalar<&str>> {
        let field = parent.and_then(|parent| self.field(parent, name));
        let scalars = self.scalars[field.map_or(0..0, |field| field.scalars.range())].iter();
        scalars.map(|scalar| match *scalar {
            Scalar::Null => Scalar::Null,
            Scalar::Bool(value) => Scalar::Bool(value),
            Scalar::Number(number) => Scalar::Number(number),
            Scalar::String(span) => Scalar::String(&self.text[span.range()]),
        })
    }
}

fn push_token(document: &mut Document, node: fn(Span) -> Node, text: &str) {
    let span = document.push_text(text);
    document.nodes.push(node(span));
}

fn push_array(document: &mut Document, text: &str) {
    let Some(array) = Document::parse(text).filter(|parsed| parsed.at(0).is_array()) else {
        return push_token(document, Node::String, text);
    };
    let start = document.nodes.len();
    document.nodes.push(Node::Array { end: 0 });
    for element in array.at(0).flattened() {
        match element.node() {
            Node::String(_) => push_token(document, Node::String, element.token()),
            Node::Number(_) => push_token(document, Node::Number, element.token()),
            node @ (Node::Null | Node::Bool(_)) => document.nodes.push(node),
            Node::Array { .. } | Node::Object { .. } => {}
        }
    }
    document.close(start);
}

/// A member of an object that is not indexed yet.
#[derive(Clone, Copy)]
struct Member {
    /// The key up to its first dot.
    name: Span,
    /// The key after its first dot.
    rest: Option<Span>,
    /// The index of its value in the document.
    value: usize,
}

/// Indexes objects breadth first, which needs no recursion and keeps those of a field adjacent.
struct Indexer<'a> {
    document: &'a Document,
    /// The members of the queued objects.
    members: VecDeque<Member>,
    /// How many members each queued object has.
    member_counts: VecDeque<usize>,
    /// How many objects have been queued in total.
    object_count: usize,
    fields: Vec<Field>,
    scalars: Vec<Scalar<Span>>,
}

impl Indexer<'_> {
    /// Returns the range of `fields` of each object.
    fn index_all(&mut self) -> Vec<Span> {
        let document = self.document;
        let name = |member: &Member| &document.text[member.name.range()];
        let (mut objects, mut members) = (Vec::new(), Vec::new());
        self.queue_members(document.at(0));
        self.end_object(0);
        while let Some(count) = self.member_counts.pop_front() {
            members.clear();
            members.extend(self.members.drain(..count));
            members.sort_unstable_by_key(name);
            let start = self.fields.len();
            for same_name in members.chunk_by(|one, other| name(one) == name(other)) {
                self.index_field(same_name);
            }
            objects.push(Span::new(start..self.fields.len()));
        }
        objects
    }

    fn index_field(&mut self, members: &[Member]) {
        let (first_scalar, first_object) = (self.scalars.len(), self.object_count);
        self.queue_merged_object(members);
        for member in members.iter().filter(|member| member.rest.is_none()) {
            let value = self.document.at(member.value);
            if !value.is_object() {
                value.flattened().for_each(|value| self.add_element(value));
            }
        }
        self.fields.push(Field {
            name: members[0].name,
            scalars: Span::new(first_scalar..self.scalars.len()),
            objects: Span::new(first_object..self.object_count),
        });
    }

    fn queue_merged_object(&mut self, members: &[Member]) {
        let start = self.members.len();
        for member in members {
            let value = self.document.at(member.value);
            match member.rest {
                Some(rest) => self.queue_member(rest, member.value),
                None if value.is_object() => self.queue_members(value),
                None => {}
            }
        }
        if self.members.len() > start {
            self.end_object(start);
        }
    }

    fn add_element(&mut self, value: Json<'_>) {
        match value.node() {
            Node::Null => self.scalars.push(Scalar::Null),
            Node::Bool(value) => self.scalars.push(Scalar::Bool(value)),
            Node::Number(_) => self.scalars.extend(value.as_number().map(Scalar::Number)),
            Node::String(span) => self.scalars.push(Scalar::String(span)),
            Node::Object { .. } => {
                let start = self.members.len();
                self.queue_members(value);
                self.end_object(start);
            }
            Node::Array { .. } => unreachable!("arrays are flattened"),
        }
    }

    fn queue_members(&mut self, object: Json<'_>) {
        for (key, value) in object.members() {
            let Node::String(key) = key.node() else {
                unreachable!("a key is a string");
            };
            self.queue_member(key, value.index());
        }
    }

    fn queue_member(&mut self, key: Span, value: usize) {
        let Range { start, end } = key.range();
        let dot = self.document.text[start..end]
            .find('.')
            .map(|at| start + at);
        self.members.push_back(Member {
            name: Span::new(start..dot.unwrap_or(end)),
            rest: dot.map(|dot| Span::new(dot + 1..end)),
            value,
        });
    }

    /// Makes an object of the queued members from `start` on.
    fn end_object(&mut self, start: usize) {
        self.member_counts.push_back(self.members.len() - start);
        self.object_count += 1;
    }
}
