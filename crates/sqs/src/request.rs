//! A request of any operation, read from its protocol.
//!
//! Reading checks only the shape: see the crate's documentation for the order of checks.

use hikyaku_aws::protocol::Input;
use hikyaku_aws::protocol::query::Form;

use crate::action::Action;
pub use crate::action::Request;
pub use crate::envelope::Envelope;
use crate::error::SqsError;
pub use crate::target::Target;

impl<'a> Request<'a> {
    /// Reads the JSON body of a request.
    pub fn from_json(
        action: Action,
        body: &'a [u8],
        envelope: Envelope<'a>,
    ) -> Result<Self, SqsError> {
        Self::parse(action, Input::Json(body), envelope)
    }

    /// Reads a request from the parameters of a form.
    pub fn from_query(
        action: Action,
        form: &'a Form<'a>,
        envelope: Envelope<'a>,
    ) -> Result<Self, SqsError> {
        Self::parse(action, Input::Query(form), envelope)
    }

    /// The keys of the tags that it sets or removes, with the values that it sets.
    #[must_use]
    pub fn tags(&self) -> Vec<(&str, Option<&str>)> {
        match self {
            Self::CreateQueue(request) => {
                let tags = request.tags.as_map().iter();
                tags.map(|(key, value)| (&**key, Some(&**value))).collect()
            }
            Self::TagQueue(request) => request.tags(),
            Self::UntagQueue(request) => request.keys().map(|key| (key, None)).collect(),
            _ => Vec::new(),
        }
    }
}
