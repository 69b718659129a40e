//! Turns an event into the payload of a target: `Input`, `InputPath` and `InputTransformer`.
//!
//! Tenants write the events and the transformers, so all the transformations of one event share a budget of work.
//! Nothing recurses, and a selected value is a slice of the event, so numbers keep their digits.

mod input;
mod path;
mod template;

use std::borrow::Cow;

pub use self::input::{TransformError, TransformInput};
pub use self::path::Path;
pub use self::template::Template;
pub(crate) use self::template::TemplateError;

/// The compiled input options of a target.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Transform {
    /// The whole event.
    Event,
    /// This JSON, byte for byte.
    Constant(String),
    /// A part of the event; `{}` if it is absent.
    Path(Path),
    /// A template with parts of the event.
    Template(Template),
}

impl Transform {
    /// The payload for an event that matched this rule.
    pub fn apply<'a>(
        &'a self,
        input: &'a TransformInput<'_>,
        rule_arn: &str,
        rule_name: &str,
    ) -> Result<Cow<'a, str>, TransformError> {
        match self {
            Self::Event => Ok(input.event.into()),
            Self::Constant(json) => Ok(json.into()),
            Self::Path(path) => Ok(path.select(input)?.unwrap_or(Cow::Borrowed("{}"))),
            Self::Template(template) => template.render(input, rule_arn, rule_name).map(Cow::Owned),
        }
    }
}
