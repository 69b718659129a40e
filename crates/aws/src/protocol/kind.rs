//! The names of the wire protocols.

/// The protocol of a request, which determines how its response is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    /// JSON in both directions.
    Json,
    /// JSON 1.1, which differs from 1.0 in its content type and its errors.
    Json11,
    /// A method, a path and a query, with JSON in both directions.
    RestJson,
    /// A form, with a response in XML.
    Query,
    /// A form from a client that accepts JSON: the response is the XML tree, written as JSON.
    QueryJson,
}
