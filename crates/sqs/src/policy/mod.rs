//! Queue policies: how they name SQS actions, and the errors with which SQS rejects one.
//!
//! The policy language and its evaluation are in [`hikyaku_aws::policy`].

pub mod permission;

use hikyaku_aws::action::ApiAction;
use hikyaku_aws::policy::{
    KnownAction, Limited, PolicyAction, PolicyFault, PolicyLimits, ResourcePolicy,
};

use crate::action::Action;
use crate::error::{ErrorCode, SqsError};

impl Action {
    /// The name by which policies permit this action. A batch is permitted by the action on one
    /// message (API reference of `AddPermission`).
    #[must_use]
    pub const fn permission(self) -> &'static str {
        match self {
            Self::ChangeMessageVisibilityBatch => Self::ChangeMessageVisibility.name(),
            Self::DeleteMessageBatch => Self::DeleteMessage.name(),
            Self::SendMessageBatch => Self::SendMessage.name(),
            single => single.name(),
        }
    }

    /// The action as policies see it.
    #[must_use]
    pub const fn in_policies(self) -> PolicyAction {
        PolicyAction {
            service: Self::SERVICE,
            name: self.permission(),
            is_grantable: self.is_grantable(),
            // AWS has a separate task for a locked queue (`SQSUnlockQueuePolicy`).
            repairs_policy: matches!(self, Self::GetQueueAttributes | Self::SetQueueAttributes),
        }
    }
}

/// The actions of SQS that policies may name.
#[must_use]
pub fn known_actions() -> Vec<KnownAction> {
    let known = Action::ALL.map(|action| KnownAction {
        service: Action::SERVICE,
        name: action.name(),
        permission: action.permission(),
    });
    known.into()
}

/// Validates a policy that a client sets on a queue, and returns the text to store.
pub fn submitted(text: &str) -> Result<String, SqsError> {
    Ok(ResourcePolicy::submitted(
        text,
        PolicyLimits::QUEUE,
        is_for_queues,
    )?)
}

/// Rejects a policy with a restriction that can match nothing, unless it is the `stored` one: applications set their
/// policies again at every start.
pub fn check_restrictions(text: &str, stored: Option<&str>) -> Result<(), SqsError> {
    if stored != Some(text) {
        ResourcePolicy::check_restrictions(text, PolicyLimits::QUEUE, &known_actions())?;
    }
    Ok(())
}

/// Whether the policy of a queue may name actions so: one of those that permit something, or all of them.
fn is_for_queues(text: &str) -> bool {
    let lower = text.to_ascii_lowercase();
    let name = lower.strip_prefix("sqs:");
    let permits = |action: Action| name == Some(&*action.permission().to_ascii_lowercase());
    name == Some("*") || Action::ALL.into_iter().any(permits)
}

/// The message gives the cause, unless AWS is known to send another text. The cause of a malformed or empty document is
/// then kept as the detail.
impl From<PolicyFault> for SqsError {
    fn from(fault: PolicyFault) -> Self {
        let over = |message: String| SqsError::new(ErrorCode::OverLimit, message);
        let (what, found, most) = match &fault {
            PolicyFault::TooMany { what, found, most } => (what, found, most),
            PolicyFault::Action(name) => return SqsError::no_action_to_permit(name),
            PolicyFault::Form(_) | PolicyFault::Empty => {
                return SqsError::invalid_attribute_value("Policy").because(fault);
            }
            PolicyFault::Version(_)
            | PolicyFault::OneOf(_)
            | PolicyFault::Misplaced(_)
            | PolicyFault::AllowNotPrincipal
            | PolicyFault::Value { .. }
            | PolicyFault::Condition { .. }
            | PolicyFault::Repeated(_) => {
                return SqsError::invalid_option_value("Policy", &fault.to_string());
            }
        };
        let in_statement = |what: &str| {
            format!(
                "{found} {what} were found in a statement from the submitted policy, max allowed is {most}"
            )
        };
        match what {
            Limited::Bytes => over("Submitted policy is over max allowed size.".to_owned()),
            Limited::Statements => over(format!(
                "{found} statements were found in the submitted policy, max allowed is {most}"
            )),
            Limited::Actions => over(in_statement("actions")),
            Limited::Conditions => over(in_statement("conditions")),
            Limited::Principals => SqsError::invalid_attribute_value(&in_statement("principals")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{Action, is_for_queues};

    #[test]
    fn a_batch_is_permitted_by_its_single_action() {
        assert_eq!(
            Action::SendMessageBatch.in_policies(),
            Action::SendMessage.in_policies()
        );
        for action in Action::ALL {
            assert_eq!(
                action.is_grantable(),
                match Action::from_name(action.permission()) {
                    Some(single) => single.is_grantable(),
                    None => panic!("{action:?} is permitted by no action"),
                }
            );
        }
    }

    #[test]
    fn a_queue_names_actions_one_by_one() {
        for text in ["sqs:*", "SQS:SendMessage", "sqs:getqueueurl"] {
            assert!(is_for_queues(text), "{text}");
        }
        for text in [
            "*",
            "sqs:Send*",
            "sqs:SendMessageBatch",
            "sqs:",
            "sns:Publish",
        ] {
            assert!(!is_for_queues(text), "{text}");
        }
    }
}
