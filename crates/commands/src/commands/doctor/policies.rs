//! Finds mistakes in the stored policies of topics, access keys and IAM roles. Only new policies are validated.
//!
//! Those of queues are part of the server's advice.

use hikyaku_admin::check_key_policy;
use hikyaku_admin_api::topics::DescribeTopic;
use hikyaku_admin_api::v1;
use hikyaku_aws::policy::{PolicyFault, ResourcePolicy};
use hikyaku_sns::policy::{LIMITS, known_actions};
use serde_json::{Map, Value};

use super::report::Report;
use super::targets::unless_absent;
use crate::connection::admin::Connection;
use crate::connection::pages;
use crate::output::escape;

const CHECK: &str = "policies";

/// Adds nothing if there is no mistake.
pub async fn check(connection: &mut Connection, report: &mut Report) {
    if let Err(error) = examine(connection, report).await {
        report.warning(
            CHECK,
            format!("the policies were not all checked: {error:#}"),
        );
    }
}

async fn examine(connection: &mut Connection, report: &mut Report) -> anyhow::Result<()> {
    for topic in pages::all(connection, v1::ListAllTopics::default()).await? {
        let request = DescribeTopic { name: topic.name };
        let described =
            unless_absent(connection.operate(&topic.tenant, &request).await)?.unwrap_or_default();
        if let Some(policy) = described.attributes.get("Policy") {
            check_topic(&topic.arn, policy, report);
        }
    }
    for key in pages::all(connection, v1::ListKeys::default()).await? {
        if let Some(policy) = key.policy {
            check_identity(
                &format!("access key {} of tenant {}", key.id, key.tenant),
                policy,
                report,
            );
        }
    }
    for role in pages::all(connection, v1::ListIamRoles::default()).await? {
        check_identity(&role.arn, role.policy, report);
    }
    Ok(())
}

fn check_topic(arn: &str, policy: &str, report: &mut Report) {
    if let Err(fault) = ResourcePolicy::check_restrictions(policy, LIMITS, &known_actions()) {
        warn(arn, &fault, report);
    }
}

fn check_identity(owner: &str, policy: Map<String, Value>, report: &mut Report) {
    if let Err(fault) = check_key_policy(&Value::Object(policy).to_string()) {
        warn(owner, &fault, report);
    }
}

fn warn(owner: &str, fault: &PolicyFault, report: &mut Report) {
    let text =
        format!("correct the policy of {owner}, which may restrict less than it says: {fault}");
    report.warning(CHECK, escape::line(&text));
}

#[cfg(test)]
mod tests {
    use super::{Report, check_identity, check_topic};

    #[test]
    fn a_stored_deny_that_matches_nobody_is_named() {
        let broken = r#"{"Statement":{"Effect":"Deny","Action":"sns:Publish","Resource":"*",
            "Condition":{"ArnLike":{"aws:PrincipalArn":"arn:aws:iam::*:role/team/*"}}}}"#;
        for (policy, findings) in [
            (broken.to_owned(), 2),
            (broken.replace("team/", "team-"), 0),
        ] {
            let mut report = Report::default();
            check_topic("news", &policy, &mut report);
            check_identity(
                "orders",
                serde_json::from_str(&policy).unwrap(),
                &mut report,
            );
            assert_eq!(report.0.len(), findings, "{report:?}");
            assert!(
                report
                    .0
                    .iter()
                    .all(|finding| finding.text.contains("matches nobody"))
            );
        }
    }
}
