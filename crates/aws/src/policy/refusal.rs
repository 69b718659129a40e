//! The answer to a caller whom the policies do not let do what it asks.

use super::action::PolicyAction;
use super::decide::{Decision, Where};
use super::principal::Principal;
use crate::error::{AwsError, CommonCode};

impl Decision {
    /// `AccessDenied`, worded as IAM does, which writes the action in lower case.
    #[must_use]
    pub fn refusal(self, principal: &Principal, action: PolicyAction, resource: &str) -> AwsError {
        let action = action.qualified_name();
        let reason = match self {
            Self::Denied(Where::Resource) => {
                "with an explicit deny in a resource-based policy".to_owned()
            }
            Self::Denied(Where::Identity) => {
                "with an explicit deny in an identity-based policy".to_owned()
            }
            Self::Allowed | Self::NotAllowed => {
                format!("because no identity-based policy allows the {action} action")
            }
        };
        let message = format!(
            "User: {principal} is not authorized to perform: {action} on resource: {resource} {reason}"
        );
        AwsError::new(CommonCode::AccessDenied, message)
    }
}
