//! A row of the table, and the result of sending it.

/// The columns of a row that make its message. Only a view can have a null `id` or `body`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Row {
    pub(crate) seq: i64,
    /// Tells the row from another one with the same `seq`.
    pub(crate) fingerprint: i64,
    pub(crate) id: String,
    /// Empty unless the destination is FIFO.
    pub(crate) deduplication_id: String,
    pub(crate) group: Option<String>,
    /// `None` also if the row is too large to be read.
    pub(crate) body: Option<String>,
    /// JSON.
    pub(crate) attributes: Option<String>,
    /// A column that is not UTF-8, and the offset of its first invalid byte.
    pub(crate) invalid_text: Option<(&'static str, usize)>,
    /// The size of the body and the attributes in the table.
    pub(crate) bytes: usize,
}

/// The result of one attempt to send a row.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    Sent,
    /// The row is invalid. It holds back its group until somebody corrects or deletes it.
    Failed(String),
    /// The cause is outside the row, and the send may or may not have been applied.
    Retry(String),
}

/// An outcome that is not yet written to the table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Attempt {
    pub(crate) seq: i64,
    /// `None` if the row cannot be read.
    pub(crate) fingerprint: Option<i64>,
    pub(crate) group: Option<String>,
    pub(crate) outcome: Outcome,
}
