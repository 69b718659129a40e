//! Queue and topic policies that name a role.

use hikyaku_cluster_tests::web_identity::OK;
use serde_json::json;

use super::fixture::{FOREIGN_ROLE, FOREIGN_SUBJECT, Fixture, ROLE, call, exchange};

/// Another tenant does not learn that the queue exists.
const NO_QUEUE: &str = "400 AWS.SimpleQueueService.NonExistentQueue";

/// Both roles have the same name. The policy of the tenant's own allows only sends to the queues `orders*`.
pub async fn policies_name_a_role(fixture: &Fixture) -> anyhow::Result<()> {
    let (router, token) = (fixture.router(), fixture.token_with("sub", FOREIGN_SUBJECT));
    let sessions = [
        fixture.session(router).await?,
        exchange(router, FOREIGN_ROLE, &token)
            .await?
            .credentials()?,
    ];
    #[rustfmt::skip] // a table
    let services = [
        ("queue", "sqs:SendMessage", ["QueueUrl", "MessageBody"], "http://localhost/111111111111/", ["403 AccessDenied", NO_QUEUE]),
        ("topic", "sns:Publish", ["TopicArn", "Message"], "arn:aws:sns:us-east-1:111111111111:", ["403 AuthorizationError"; 2]),
    ];
    #[rustfmt::skip] // a table
    let cases = [
        ("own", vec![("Allow", ROLE)], [true, false]),
        ("foreign", vec![("Allow", FOREIGN_ROLE)], [false, true]),
        ("prefix", vec![("Allow", "arn:aws:iam::111111111111:role/order")], [false, false]),
        ("orders-denied", vec![("Allow", "*"), ("Deny", ROLE)], [false, true]),
    ];
    for (kind, action, [resource_member, body_member], prefix, denials) in services {
        for (name, statements, allowed) in &cases {
            let statements: Vec<_> = statements.iter().map(|(effect, principal)| {
                json!({ "Effect": effect, "Principal": { "AWS": principal }, "Action": action })
            }).collect();
            let policy = json!({ "Statement": statements });
            router
                .run(&format!(
                    "{kind} create {name} Policy={policy} --tenant acme"
                ))
                .await?;
            let resource = format!("{prefix}{name}");
            let parameters = [(resource_member, resource.as_str()), (body_member, "text")];
            for ((session, is_allowed), denied) in sessions.iter().zip(*allowed).zip(denials) {
                let response = call(router, session, action, &parameters).await?;
                assert_eq!(
                    response.outcome(),
                    if is_allowed { OK } else { denied },
                    "{kind} {name}: {response:?}"
                );
            }
        }
    }
    Ok(())
}
