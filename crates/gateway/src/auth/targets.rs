//! Keeps a user from reaching, through a rule or a schedule, a target that it may not send to itself.

use std::sync::LazyLock;

use hikyaku_aws::arn::Arn;
use hikyaku_aws::error::{AwsError, CommonCode};
use hikyaku_aws::policy::{Decision, PolicyLimits, ResourcePolicy};
use hikyaku_delivery::address::Address;
use hikyaku_events::arn::TargetKind;

use super::authorise::{Resource, denied, evaluate};
use crate::context::RequestContext;

/// Takes the place of another tenant's policy.
static OPEN_POLICY: LazyLock<ResourcePolicy> = LazyLock::new(|| {
    let text = r#"{"Statement":[{"Effect":"Allow","Principal":"*","Action":"*","Resource":"*"}]}"#;
    ResourcePolicy::parse_within(text, PolicyLimits::QUEUE).expect("the policy is valid")
});

/// Rejects a caller that may not send to a queue, a topic or a bus, which need not exist.
///
/// For a queue or topic of another tenant only the caller's own policy counts: the owner's is checked at each delivery.
pub(crate) fn check_may_send<A, G>(
    context: &RequestContext<'_, A, G>,
    arn: &str,
    service_keys: &[(&str, &str)],
) -> Result<(), AwsError> {
    let (Some(target), Some(parts)) = (Address::parse(arn), Arn::parse(arn)) else {
        let message = format!("{arn} is not the ARN of a queue, a topic or an event bus.");
        return Err(AwsError::new(CommonCode::InvalidParameterValue, message));
    };
    let (caller, action) = (context.tenant, target.action());
    let is_own = target.account == caller.account;
    let record = target.find(context.node.catalogue()).filter(|_| is_own);
    let policy = record
        .as_ref()
        .and_then(|record| context.policies.of(record));
    let resource = Resource {
        // A target is the same in every region, so naming another one must not get past a `Deny`.
        arn: Arn {
            region: context.region,
            ..parts
        },
        owner: &target.account,
        policy: if is_own {
            policy.as_deref()
        } else {
            Some(&*OPEN_POLICY)
        },
        tags: record.as_ref().map(|record| &record.tags),
        service_keys,
    };
    if (is_own || target.kind != TargetKind::Bus)
        && evaluate(context, action, &[], &resource) == Decision::Allowed
    {
        return Ok(());
    }
    Err(denied(&caller.principal, action, &parts))
}
