//! Topic policies: the default one, the check of a submitted one, and `AddPermission` and `RemovePermission`.

use hikyaku_aws::action::ApiAction;
use hikyaku_aws::arn::AccountId;
use hikyaku_aws::policy::{KnownAction, PolicyEditor, PolicyFault, PolicyLimits, ResourcePolicy};

use crate::action::Action;
use crate::arn::TopicArn;
use crate::error::SnsError;

/// The principal of deliveries to queues.
pub const SERVICE_PRINCIPAL: &str = "sns.amazonaws.com";

/// AWS limits the size, the statements and the principals. The other two only bound the work of an evaluation.
pub const LIMITS: PolicyLimits = PolicyLimits {
    bytes: 30 << 10,
    statements: 100,
    actions: 100,
    principals: 200,
    conditions: 100,
};

/// The actions of the default policy, in AWS's order.
const DEFAULT_ACTIONS: [Action; 8] = [
    Action::GetTopicAttributes,
    Action::SetTopicAttributes,
    Action::AddPermission,
    Action::RemovePermission,
    Action::DeleteTopic,
    Action::Subscribe,
    Action::ListSubscriptionsByTopic,
    Action::Publish,
];

/// Actions that policies written for AWS name, and that grant nothing here.
const UNSUPPORTED_ACTIONS: [&str; 3] = [
    "Receive",
    "GetDataProtectionPolicy",
    "PutDataProtectionPolicy",
];

/// The actions for SMS and mobile push, which only the policy of a key may name.
#[rustfmt::skip] // a plain list
const MOBILE_ACTIONS: [&str; 21] = [
    "CheckIfPhoneNumberIsOptedOut", "CreatePlatformApplication", "CreatePlatformEndpoint",
    "CreateSMSSandboxPhoneNumber", "DeleteEndpoint", "DeletePlatformApplication", "DeleteSMSSandboxPhoneNumber",
    "GetEndpointAttributes", "GetPlatformApplicationAttributes", "GetSMSAttributes", "GetSMSSandboxAccountStatus",
    "ListEndpointsByPlatformApplication", "ListOriginationNumbers", "ListPhoneNumbersOptedOut",
    "ListPlatformApplications", "ListSMSSandboxPhoneNumbers", "OptInPhoneNumber", "SetEndpointAttributes",
    "SetPlatformApplicationAttributes", "SetSMSAttributes", "VerifySMSSandboxPhoneNumber",
];

/// AWS's message for a malformed policy.
pub const ERROR_WITHOUT_CAUSE: &str = "Policy Error: null";

/// AWS's message for a policy with an unknown action.
pub const ACTION_OUT_OF_SCOPE: &str = "Policy statement action out of service scope!";

const LABEL_MAX: usize = 100;

/// The actions of SNS that policies may name, including those that are not implemented.
#[must_use]
pub fn known_actions() -> Vec<KnownAction> {
    let implemented = Action::ALL.map(|action| (action.name(), action.permission()));
    let others = UNSUPPORTED_ACTIONS.into_iter().chain(MOBILE_ACTIONS);
    let all = implemented
        .into_iter()
        .chain(others.map(|name| (name, name)));
    all.map(|(name, permission)| KnownAction {
        service: Action::SERVICE,
        name,
        permission,
    })
    .collect()
}

/// The policy of a topic for which none was set. It grants nothing: only services have an `aws:SourceOwner`.
#[must_use]
pub fn default_for(topic: &TopicArn) -> String {
    let actions = DEFAULT_ACTIONS
        .map(|it| format!("\"SNS:{}\"", it.name()))
        .join(",");
    format!(
        concat!(
            r#"{{"Version":"2008-10-17","Id":"__default_policy_ID","Statement":[{{"Sid":"__default_statement_ID","#,
            r#""Effect":"Allow","Principal":{{"AWS":"*"}},"Action":[{}],"Resource":"{}","#,
            r#""Condition":{{"StringEquals":{{"AWS:SourceOwner":"{}"}}}}}}]}}"#
        ),
        actions, topic, topic.account
    )
}

/// Checks a policy that a client sets, and returns the text to store. The error follows `Invalid parameter: `.
pub(crate) fn submitted(text: &str) -> Result<String, String> {
    ResourcePolicy::submitted(text, LIMITS, is_for_topics).map_err(describe)
}

/// Rejects a policy with a restriction that can match nothing, unless it is the `stored` one: applications set their
/// policies again at every start.
pub fn check_restrictions(given: Option<&str>, stored: Option<&str>) -> Result<(), SnsError> {
    let Some(text) = given.filter(|text| !text.is_empty() && given != stored) else {
        return Ok(());
    };
    ResourcePolicy::check_restrictions(text, LIMITS, &known_actions())
        .map_err(|fault| SnsError::invalid(describe(fault)))
}

/// Why a new topic cannot have this policy. The messages of AWS do not always say.
#[must_use]
pub fn fault_of(text: &str) -> Option<PolicyFault> {
    ResourcePolicy::submitted(text, LIMITS, is_for_topics)
        .and_then(|_| ResourcePolicy::check_restrictions(text, LIMITS, &known_actions()))
        .err()
}

fn is_for_topics(action: &str) -> bool {
    let Some((service, name)) = action.split_once(':') else {
        return action == "*";
    };
    let mut known = Action::ALL
        .map(Action::permission)
        .into_iter()
        .chain(UNSUPPORTED_ACTIONS);
    service.eq_ignore_ascii_case("sns")
        && (name.contains('*') || known.any(|it| it.eq_ignore_ascii_case(name)))
}

/// The message gives the cause, unless AWS is known to send another text.
fn describe(fault: PolicyFault) -> String {
    match fault {
        PolicyFault::Action(_) => ACTION_OUT_OF_SCOPE.to_owned(),
        PolicyFault::Form(_)
        | PolicyFault::Empty
        | PolicyFault::Value {
            element: "Effect", ..
        } => ERROR_WITHOUT_CAUSE.to_owned(),
        PolicyFault::Version(_)
        | PolicyFault::OneOf(_)
        | PolicyFault::Misplaced(_)
        | PolicyFault::AllowNotPrincipal
        | PolicyFault::Value { .. }
        | PolicyFault::Condition { .. }
        | PolicyFault::Repeated(_)
        | PolicyFault::TooMany { .. } => format!("Policy Error: {fault}"),
    }
}

fn rejection(fault: PolicyFault) -> SnsError {
    SnsError::invalid(describe(fault))
}

/// The policy with a statement that allows these accounts these actions.
pub fn add_permission(
    policy: &str,
    topic: &TopicArn,
    label: &str,
    accounts: &[&str],
    actions: &[&str],
) -> Result<String, SnsError> {
    if !(1..=LABEL_MAX).contains(&label.len()) {
        return Err(SnsError::invalid("Label"));
    }
    let accounts: Option<Vec<_>> = accounts.iter().map(|it| AccountId::try_new(it)).collect();
    let accounts = accounts
        .filter(|it| !it.is_empty())
        .ok_or_else(|| SnsError::invalid("AWSAccountId"))?;
    let actions: Vec<_> = actions.iter().map(|it| format!("SNS:{it}")).collect();
    if actions.is_empty() {
        return Err(SnsError::missing("ActionName"));
    }
    if let Some(unknown) = actions.iter().find(|it| !is_for_topics(it)) {
        return Err(rejection(PolicyFault::Action(unknown.clone())));
    }
    let mut editor = PolicyEditor::parse(policy).map_err(rejection)?;
    if editor.contains(label) {
        return Err(SnsError::invalid("Statement already exists"));
    }
    editor.allow(label, &accounts, &actions, topic.to_string());
    editor.finish(LIMITS).map_err(rejection)
}

/// The policy without the statement of this label; `None` if it has none.
pub fn remove_permission(policy: &str, label: &str) -> Result<Option<String>, SnsError> {
    let mut editor = PolicyEditor::parse(policy).map_err(rejection)?;
    if !editor.contains(label) {
        return Ok(None);
    }
    editor.remove(label);
    editor.finish(LIMITS).map(Some).map_err(rejection)
}
