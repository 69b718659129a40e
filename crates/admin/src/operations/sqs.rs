//! The `Sqs` RPC, which carries any action that runs for a tenant.

use hikyaku_admin_api::Declaration;
use hikyaku_cluster::AuditRule;
use hikyaku_proto::admin as wire;
use hikyaku_proto::admin::sqs_response::Result as SqsResult;
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::Value;
use tonic::Status;

use crate::operation::{Handler, Operation};
use crate::service::Call;
use crate::tenant_actions::ActionError;

impl Operation for wire::SqsRequest {
    type Response = wire::SqsResponse;

    fn declaration(&self) -> Declaration<'_> {
        Declaration::of_action(&self.action)
    }
}

impl Handler for wire::SqsRequest {
    async fn handle(self, call: &mut Call<'_>) -> Result<wire::SqsResponse, Status> {
        let is_audited = self.declaration().is_audited();
        if is_audited {
            for (name, value) in parameters(&self.input) {
                call.audit.record(name, value);
            }
        }
        let node = call.service.node()?;
        let none = || Status::unimplemented("this node does not serve SQS requests");
        let actions = call.service.actions.as_ref().ok_or_else(none)?;
        let tenant = call.tenant(&node, &self.tenant).await?;
        call.audit.begin(rule(&self.action)).await?;
        // A tenant's token must not pass as a local client under another tenant's queue policy.
        let source = call.caller.scope.and(call.caller.source);
        let result = match actions.run(tenant, source, &self.action, &self.input).await {
            Ok(output) => {
                let listed = is_audited.then(|| serde_json::from_slice::<Listed>(&output).ok());
                if let Some(messages) = listed.flatten().and_then(|it| it.messages) {
                    call.audit.record("affected", messages.len());
                }
                SqsResult::Output(output.into())
            }
            Err(ActionError { code, message }) => {
                call.audit.finish(&code).await;
                SqsResult::Error(wire::SqsError { code, message })
            }
        };
        Ok(wire::SqsResponse {
            result: Some(result),
        })
    }

    fn target(&self) -> Vec<(&'static str, String)> {
        let mut target = parameters(&self.input);
        target.push(("tenant", self.tenant.clone()));
        target
    }
}

/// The lists of messages in a response, without their contents.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Listed {
    #[serde(
        alias = "Removed",
        alias = "Moved",
        alias = "Released",
        alias = "Successful"
    )]
    messages: Option<Vec<IgnoredAny>>,
}

fn rule(action: &str) -> AuditRule {
    match action {
        "DeleteQueue"
        | "DeleteTopic"
        | "Unsubscribe"
        | "PurgeQueue"
        | "RemoveMessages"
        | "PauseQueue"
        | "CancelReplay"
        | "RemovePermission"
        | "CancelMessageMoveTask" => AuditRule::Always,
        _ => AuditRule::Buffered,
    }
}

/// The parameters of a request that may be audited. Invalid JSON is left for the action to reject.
fn parameters(input: &[u8]) -> Vec<(&'static str, String)> {
    let input: Value = serde_json::from_slice(input).unwrap_or_default();
    let text = |value: &Value| value.as_str().map(str::to_owned);
    let number = |value: &Value| Some(value.as_u64()?.to_string());
    let queue = |value: &Value| Some(value.as_str()?.rsplit(['/', ':']).next()?.to_owned());
    let names = |value: &Value| {
        let keys = value
            .as_object()
            .into_iter()
            .flat_map(|it| it.keys().cloned());
        let items = value.as_array().into_iter().flatten().filter_map(text);
        Some(keys.chain(items).collect::<Vec<_>>().join(",")).filter(|it| !it.is_empty())
    };
    let arn_part = |index: usize| Some(input["Arn"].as_str()?.split(':').nth(index)?.to_owned());
    let ids = input["MessageIds"].as_array().filter(|ids| !ids.is_empty());
    let parameters = [
        ("queue", queue(&input["QueueUrl"])),
        ("queue", queue(&input["QueueName"])),
        ("queue", queue(&input["SourceArn"])),
        ("topic", text(&input["Name"])),
        ("topic", text(&input["Topic"])),
        ("topic", arn_part(5)),
        ("subscription", arn_part(6)),
        ("endpoint", input["Endpoint"].as_str().and_then(endpoint)),
        ("destination", queue(&input["DestinationQueueUrl"])),
        ("destination", queue(&input["DestinationArn"])),
        ("messages", ids.map(|ids| ids.len().to_string())),
        ("message_group", text(&input["MessageGroupId"])),
        ("from_ms", number(&input["FromMs"])),
        ("until_ms", number(&input["UntilMs"])),
        ("label", text(&input["Label"])),
        ("accounts", names(&input["AWSAccountIds"])),
        ("actions", names(&input["Actions"])),
        ("attributes", names(&input["Attributes"])),
        ("policy", text(&input["Attributes"]["Policy"])),
        ("tags", names(&input["Tags"])),
        ("tags", names(&input["tags"])),
        ("tags", names(&input["TagKeys"])),
        ("removed_tags", names(&input["RemoveTags"])),
    ];
    let given = parameters.into_iter();
    given
        .filter_map(|(name, value)| Some((name, value?)))
        .collect()
}

/// A subscription's queue, or the scheme and host of its URL, whose other parts may be secret.
fn endpoint(text: &str) -> Option<String> {
    let Some((scheme, rest)) = text.split_once("://") else {
        return (!text.contains(['@', '/', '?'])).then(|| text.to_owned());
    };
    let authority = rest.split(['/', '?', '#']).next()?;
    let host = authority.rsplit('@').next()?;
    // What looks like a port may be the start of a password with an unescaped slash.
    let host = match host.rsplit_once(':') {
        Some((name, _)) if !host.ends_with(']') => name,
        Some(_) | None => host,
    };
    Some(format!("{scheme}://{host}"))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::{endpoint, parameters};

    #[test]
    fn a_topic_is_audited_by_name_and_without_its_messages() {
        let publish = json!({
            "Topic": "events", "Message": "private", "Subject": "private",
            "MessageAttributes": { "private": { "DataType": "String", "StringValue": "private" } },
        });
        let arn = "arn:aws:sns:us-east-1:000000000000:events:0a-1b";
        for (input, expected) in [
            (publish, "topic=events"),
            (
                json!({ "Name": "events", "Tags": { "a": "private" }, "RemoveTags": ["b"] }),
                "topic=events tags=a removed_tags=b",
            ),
            (
                json!({ "Arn": arn, "Attributes": { "FilterPolicy": "private" } }),
                "topic=events subscription=0a-1b attributes=FilterPolicy",
            ),
        ] {
            let audited = parameters(input.to_string().as_bytes());
            let audited: Vec<_> = audited.iter().map(|(a, b)| format!("{a}={b}")).collect();
            assert_eq!(audited.join(" "), expected);
        }
    }

    #[test]
    fn only_the_scheme_and_host_of_a_url_are_audited() {
        for (given, audited) in [
            ("orders", Some("orders")),
            (
                "https://me:private@a.example:8/private?private",
                Some("https://a.example"),
            ),
            ("http://[::1]/private", Some("http://[::1]")),
            ("https://me:pri/vate@a.example", Some("https://me")),
            ("me:private@a.example", None),
        ] {
            assert_eq!(endpoint(given).as_deref(), audited);
        }
    }
}
