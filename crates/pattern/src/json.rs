//! JSON as a flat list of nodes.
//!
//! Unlike `serde_json::Value`, it has no nesting limit, is parsed and dropped without recursion, and
//! keeps the order of members and the spelling of numbers.

use std::iter;
use std::ops::Range;

use crate::number::Number;

/// A JSON value in document order. A member of an object is a string followed by its value.
#[derive(Debug, Default)]
pub(crate) struct Document {
    pub(crate) nodes: Vec<Node>,
    /// The unescaped strings and the numbers, concatenated.
    pub(crate) text: String,
}

/// A scalar, or the start of a container whose contents precede the node with the index `end`.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Node {
    Null,
    Bool(bool),
    Number(Span),
    String(Span),
    Array { end: u32 },
    Object { end: u32 },
}

/// A range of indexes in half the space.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Span(u32, u32);

/// A value in a document.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Json<'a> {
    document: &'a Document,
    index: usize,
}

fn narrow(index: usize) -> u32 {
    u32::try_from(index).expect("a document is smaller than 4 GiB")
}

impl Span {
    pub(crate) fn new(range: Range<usize>) -> Self {
        Self(narrow(range.start), narrow(range.end))
    }

    pub(crate) fn range(self) -> Range<usize> {
        self.0 as usize..self.1 as usize
    }
}

impl Document {
    /// Parses RFC 8259 JSON of less than 4 GiB. An unpaired surrogate becomes U+FFFD.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        u32::try_from(text.len()).ok()?;
        let parser = Parser {
            rest: text,
            document: Self::default(),
            open: Vec::new(),
        };
        parser.parse()
    }

    pub(crate) fn at(&self, index: usize) -> Json<'_> {
        Json {
            document: self,
            index,
        }
    }

    pub(crate) fn push_text(&mut self, text: &str) -> Span {
        let start = self.text.len();
        self.text.push_str(text);
        Span::new(start..self.text.len())
    }

    /// Ends the container at `index` after the last node.
    pub(crate) fn close(&mut self, index: usize) {
        let length = narrow(self.nodes.len());
        if let Node::Array { end } | Node::Object { end } = &mut self.nodes[index] {
            *end = length;
        }
    }
}

impl<'a> Json<'a> {
    pub(crate) fn index(self) -> usize {
        self.index
    }

    pub(crate) fn node(self) -> Node {
        self.document.nodes[self.index]
    }

    /// The index of the first node after this value.
    pub(crate) fn end(self) -> usize {
        match self.node() {
            Node::Array { end } | Node::Object { end } => end as usize,
            Node::Null | Node::Bool(_) | Node::Number(_) | Node::String(_) => self.index + 1,
        }
    }

    /// The text of a scalar, or the opening bracket of a container.
    pub(crate) fn token(self) -> &'a str {
        match self.node() {
            Node::Null => "null",
            Node::Bool(true) => "true",
            Node::Bool(false) => "false",
            Node::Number(span) | Node::String(span) => &self.document.text[span.range()],
            Node::Array { .. } => "[",
            Node::Object { .. } => "{",
        }
    }

    pub(crate) fn is_array(self) -> bool {
        matches!(self.node(), Node::Array { .. })
    }

    pub(crate) fn is_object(self) -> bool {
        matches!(self.node(), Node::Object { .. })
    }

    pub(crate) fn as_str(self) -> Option<&'a str> {
        matches!(self.node(), Node::String(_)).then(|| self.token())
    }

    pub(crate) fn as_number(self) -> Option<Number> {
        let text = matches!(self.node(), Node::Number(_)).then(|| self.token())?;
        Number::parse(text)
    }

    /// The elements of an array.
    pub(crate) fn elements(self) -> impl Iterator<Item = Self> {
        let end = self.end();
        let at = move |index| (index < end).then(|| self.document.at(index));
        iter::successors(at(self.index + 1), move |element| at(element.end()))
    }

    /// The elements of an array, with each nested array replaced by its elements.
    pub(crate) fn flattened(self) -> impl Iterator<Item = Self> {
        let end = self.end();
        let at = move |index| (index < end).then(|| self.document.at(index));
        let all = iter::successors(at(self.index), move |value| {
            let is_array = value.is_array();
            at(if is_array {
                value.index + 1
            } else {
                value.end()
            })
        });
        all.filter(|value| !value.is_array())
    }

    /// The keys and values of an object.
    pub(crate) fn members(self) -> impl Iterator<Item = (Self, Self)> {
        let mut children = self.elements();
        iter::from_fn(move || Some((children.next()?, children.next()?)))
    }
}

const WHITE_SPACE: [char; 4] = [' ', '\t', '\n', '\r'];

struct Parser<'a> {
    rest: &'a str,
    document: Document,
    /// The indexes of the containers that have not ended, outermost first.
    open: Vec<usize>,
}

impl Parser<'_> {
    fn parse(mut self) -> Option<Document> {
        self.value()?;
        while let Some(&container) = self.open.last() {
            let is_object = self.document.at(container).is_object();
            self.skip_white_space();
            if self.take(if is_object { "}" } else { "]" }) {
                self.document.close(container);
                self.open.pop();
                continue;
            }
            if self.document.nodes.len() > container + 1 {
                self.require(",")?;
            }
            if is_object {
                self.require("\"")?;
                let key = self.string()?;
                self.document.nodes.push(key);
                self.require(":")?;
            }
            self.value()?;
        }
        self.skip_white_space();
        self.rest.is_empty().then_some(self.document)
    }

    fn skip_white_space(&mut self) {
        self.rest = self.rest.trim_start_matches(WHITE_SPACE);
    }

    fn take(&mut self, token: &str) -> bool {
        let rest = self.rest.strip_prefix(token);
        self.rest = rest.unwrap_or(self.rest);
        rest.is_some()
    }

    fn require(&mut self, token: &str) -> Option<()> {
        self.skip_white_space();
        self.take(token).then_some(())
    }

    /// Reads a scalar or opens a container.
    fn value(&mut self) -> Option<()> {
        self.skip_white_space();
        let node = match self.rest.bytes().next()? {
            b'{' => self.open_container(Node::Object { end: 0 }),
            b'[' => self.open_container(Node::Array { end: 0 }),
            b'"' => self.require("\"").and_then(|()| self.string())?,
            b't' => self.take("true").then_some(Node::Bool(true))?,
            b'f' => self.take("false").then_some(Node::Bool(false))?,
            b'n' => self.take("null").then_some(Node::Null)?,
            _ => self.number()?,
        };
        self.document.nodes.push(node);
        Some(())
    }

    fn open_container(&mut self, node: Node) -> Node {
        self.rest = &self.rest[1..];
        self.open.push(self.document.nodes.len());
        node
    }

    fn number(&mut self) -> Option<Node> {
        let start = self.rest;
        self.take("-");
        if !self.take("0") {
            self.digits()?;
        }
        if self.take(".") {
            self.digits()?;
        }
        if self.take("e") || self.take("E") {
            if !self.take("+") {
                self.take("-");
            }
            self.digits()?;
        }
        let text = &start[..start.len() - self.rest.len()];
        Some(Node::Number(self.document.push_text(text)))
    }

    fn digits(&mut self) -> Option<()> {
        let count = self.rest.bytes().take_while(u8::is_ascii_digit).count();
        self.rest = &self.rest[count..];
        (count > 0).then_some(())
    }

    /// Reads a string after its opening quote.
    fn string(&mut self) -> Option<Node> {
        let start = self.document.text.len();
        loop {
            let is_special = |byte| matches!(byte, b'"' | b'\\' | ..b' ');
            let (plain, rest) = self.rest.split_at(self.rest.bytes().position(is_special)?);
            self.document.text.push_str(plain);
            self.rest = rest;
            if self.take("\"") {
                return Some(Node::String(Span::new(start..self.document.text.len())));
            }
            self.escapes()?;
        }
    }

    /// Reads one or more escapes. They are decoded together because two may be a surrogate pair.
    fn escapes(&mut self) -> Option<()> {
        let length = self.rest.len();
        let units = iter::from_fn(|| {
            let (unit, rest) = split_escape(self.rest)?;
            self.rest = rest;
            Some(unit)
        });
        let decoded = char::decode_utf16(units).map(|c| c.unwrap_or(char::REPLACEMENT_CHARACTER));
        self.document.text.extend(decoded);
        (self.rest.len() < length).then_some(())
    }
}

/// The UTF-16 code unit of the escape at the start of `text`, and the text after it.
fn split_escape(text: &str) -> Option<(u16, &str)> {
    let (letter, rest) = text.strip_prefix('\\')?.split_at_checked(1)?;
    let byte = match letter.as_bytes()[0] {
        byte @ (b'"' | b'\\' | b'/') => byte,
        b'b' => 0x08,
        b'f' => 0x0c,
        b'n' => b'\n',
        b'r' => b'\r',
        b't' => b'\t',
        b'u' if !rest.starts_with('+') => {
            let (digits, rest) = rest.split_at_checked(4)?;
            return Some((u16::from_str_radix(digits, 16).ok()?, rest));
        }
        _ => return None,
    };
    Some((byte.into(), rest))
}

/// Valid JSON without the white space between its tokens; everything else stays as written.
#[must_use]
pub fn compact(text: &str) -> String {
    let (mut in_string, mut escaped) = (false, false);
    let is_kept = |c: &char| {
        in_string ^= *c == '"' && !escaped;
        escaped = *c == '\\' && !escaped;
        in_string || !WHITE_SPACE.contains(c)
    };
    text.chars().filter(is_kept).collect()
}
