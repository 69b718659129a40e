//! An event as transformers read it: an index of its values, and the budget for reading them.

use std::iter;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicUsize, Ordering};

/// The work that one event may cause, in values visited and bytes read or written: some tens of milliseconds.
const WORK_MAX: usize = 16 << 20;

/// One event, for the transformers of all its targets.
#[derive(Debug)]
pub struct TransformInput<'a> {
    pub(super) event: &'a str,
    pub(super) ingestion_ms: u64,
    /// Built by the first path, because most targets have none.
    nodes: OnceLock<Vec<Node<'a>>>,
    work: AtomicUsize,
}

/// Why a target gets no payload.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TransformError {
    /// A template produced this text.
    #[error("the result of the input template is not valid JSON")]
    InvalidJson(String),
    /// The payload is too large, or the event has used up its budget.
    #[error("the transformed event is too large")]
    TooLarge,
}

/// A key or a value. Nodes are in document order, and the event itself is the first.
#[derive(Clone, Copy, Debug)]
struct Node<'a> {
    json: &'a str,
    /// The index of the first node after its contents.
    end: usize,
}

impl<'a> TransformInput<'a> {
    /// The input for an event in compact JSON that arrived at this time.
    #[must_use]
    pub fn new(event: &'a str, ingestion_ms: u64) -> Self {
        Self {
            event,
            ingestion_ms,
            nodes: OnceLock::new(),
            work: AtomicUsize::new(0),
        }
    }

    /// The work of its transformations so far, in values visited and bytes read or written.
    #[must_use]
    pub fn work(&self) -> usize {
        self.work.load(Ordering::Relaxed)
    }

    pub(super) fn charge(&self, work: usize) -> Result<(), TransformError> {
        let total = self.work() + work;
        self.work.store(total, Ordering::Relaxed);
        if total > WORK_MAX {
            Err(TransformError::TooLarge)
        } else {
            Ok(())
        }
    }

    /// The text of a node.
    pub(super) fn json(&self, index: usize) -> &'a str {
        self.node(index).json
    }

    /// The elements of a node, if it is an array.
    pub(super) fn elements(&self, index: usize) -> impl Iterator<Item = usize> {
        self.children(index, '[')
    }

    /// The keys and values of a node, if it is an object.
    pub(super) fn members(&self, index: usize) -> impl Iterator<Item = (usize, usize)> {
        let mut children = self.children(index, '{');
        iter::from_fn(move || Some((children.next()?, children.next()?)))
    }

    fn children(&self, index: usize, bracket: char) -> impl Iterator<Item = usize> {
        let Node { json, end } = self.node(index);
        let within = move |child: usize| (child < end).then_some(child);
        let first = within(index + 1).filter(|_| json.starts_with(bracket));
        iter::successors(first, move |&child| within(self.node(child).end))
    }

    fn node(&self, index: usize) -> Node<'a> {
        self.nodes.get_or_init(|| index_of(self.event))[index]
    }
}

/// The nodes of valid JSON.
fn index_of(text: &str) -> Vec<Node<'_>> {
    let mut nodes: Vec<Node<'_>> = Vec::new();
    let mut open: Vec<(usize, usize)> = Vec::new();
    let mut offset = 0;
    for json in tokens(text) {
        let count = nodes.len();
        match json {
            "}" | "]" => {
                if let Some((index, start)) = open.pop() {
                    nodes[index] = Node {
                        json: &text[start..=offset],
                        end: count,
                    };
                }
            }
            "," | ":" | " " | "\t" | "\r" | "\n" => {}
            _ => {
                if matches!(json, "{" | "[") {
                    open.push((count, offset));
                }
                nodes.push(Node {
                    json,
                    end: count + 1,
                });
            }
        }
        offset += json.len();
    }
    nodes
}

/// Splits valid JSON into strings with their quotes, other scalars, and single characters.
pub(super) fn tokens(mut rest: &str) -> impl Iterator<Item = &str> {
    iter::from_fn(move || {
        let length = if rest.bytes().next()? == b'"' {
            // Skips the opening quote.
            let mut is_escaped = true;
            let closing = rest.bytes().position(|byte| {
                let is_closing = byte == b'"' && !is_escaped;
                is_escaped = byte == b'\\' && !is_escaped;
                is_closing
            });
            closing? + 1
        } else {
            let is_delimiter =
                |byte| matches!(byte, b'{' | b'}' | b'[' | b']' | b',' | b':' | ..=b' ');
            rest.bytes()
                .position(is_delimiter)
                .unwrap_or(rest.len())
                .max(1)
        };
        let (token, after) = rest.split_at(length);
        rest = after;
        Some(token)
    })
}

/// What is between the quotes of a JSON string, still escaped; `None` for another value.
pub(super) fn unquoted(json: &str) -> Option<&str> {
    json.strip_prefix('"')?.strip_suffix('"')
}
