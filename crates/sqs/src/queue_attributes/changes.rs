//! The attributes in a `CreateQueue` or `SetQueueAttributes` request.
//!
//! Each value is validated by itself here. Rules that involve the queue or other values are checked when the
//! changes are applied.

use std::collections::BTreeSet;

use super::table::QueueAttributeName;
use super::values::{Value, Values};
use crate::error::SqsError;

/// Valid changes of some settable attributes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AttributeChanges {
    /// The attributes that are set or removed.
    pub(super) mentioned: BTreeSet<QueueAttributeName>,
    values: Values,
}

impl AttributeChanges {
    /// Parses names and values as a client sent them.
    pub fn parse<'a>(
        pairs: impl IntoIterator<Item = (&'a str, &'a str)>,
    ) -> Result<Self, SqsError> {
        let mut changes = Self::default();
        for (name, value) in pairs {
            let name = QueueAttributeName::from_name(name)
                .ok_or_else(|| SqsError::unknown_attribute(name))?;
            changes.set(name, Value::parse(name, value)?);
        }
        Ok(changes)
    }

    pub(super) fn set(&mut self, name: QueueAttributeName, value: Option<Value>) {
        self.values.set(name, value);
        self.mentioned.insert(name);
    }

    /// Whether the request sets or removes an attribute that SQS does not have.
    #[must_use]
    pub fn mentions_option(&self) -> bool {
        self.mentioned.iter().any(|name| name.is_own())
    }

    /// Whether the request sets or removes this attribute.
    #[must_use]
    pub fn mentions(&self, name: QueueAttributeName) -> bool {
        self.mentioned.contains(&name)
    }

    /// The values that the request sets.
    #[must_use]
    pub fn values(&self) -> &Values {
        &self.values
    }
}
