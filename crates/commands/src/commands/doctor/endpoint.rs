//! An SQS endpoint with access keys, as a client of the service sees it.

use super::port::is_open;
use super::report::{Report, check_clock};
use crate::connection::context::Context;
use crate::connection::endpoint::{authority, credentials, no_endpoint, trust};
use crate::connection::port::{Protocol, connection_fault, protocol};
use hikyaku_client::{CallError, SqsClient};
use serde_json::{Value, json};
use std::time::Duration;

const ANSWER_LIMIT: Duration = Duration::from_secs(15);

/// Checks an endpoint with the keys of the environment or the profile, and the URL of a queue there.
pub async fn check(url: &str, queue_url: Option<&str>, chosen: &Context, report: &mut Report) {
    let Some((keys, _)) = report.take("access key", credentials(chosen, url)) else {
        return;
    };
    let client = SqsClient::new(url, trust(chosen), keys, ANSWER_LIMIT);
    let Some(mut client) = report.take("endpoint", client.map_err(Into::into)) else {
        return;
    };
    let port = address(url);
    if is_open(&port, "name", report).await.is_none() {
        return;
    }
    let listed = client.call("ListQueues", &json!({ "MaxResults": 1 })).await;
    let date = client.last_date().map(str::to_owned);
    let listed = match listed {
        Ok(listed) if listed.is_object() => listed,
        // Errors of SQS have names of their own.
        Err(CallError::Refused { code, .. }) if code.starts_with('(') => {
            report.fault("endpoint", no_endpoint(url));
            return;
        }
        Ok(_) | Err(CallError::NotUnderstood(_)) => {
            report.fault("endpoint", no_endpoint(url));
            return;
        }
        Err(CallError::NoSession(error)) => {
            report.fault("access key", error.to_string());
            return;
        }
        Err(CallError::Connect(error)) => {
            let fault = connection_fault(&error, "--ca-file");
            report.fault("endpoint", format!("{url}: {fault}"));
            return;
        }
        Err(CallError::Refused { code, message, .. }) => {
            let refused = refusal(url, &code, &message);
            check_clock(date.as_deref(), report);
            match refused {
                Some(refused) => {
                    report.fault("access key", refused);
                    return;
                }
                None => Value::Null,
            }
        }
        Err(error) if url.starts_with("http://") && protocol(&port).await == Protocol::Tls => {
            report.fault(
                "endpoint",
                format!("{url} requires TLS ({error}): use an https:// URL"),
            );
            return;
        }
        Err(error) => {
            report.fault("endpoint", format!("{url}: {error}; {}", no_endpoint(url)));
            return;
        }
    };
    report.good("access key", format!("accepted by {url}"));
    if !listed.is_null() {
        check_clock(date.as_deref(), report);
    }
    let first = listed["QueueUrls"][0].as_str();
    if let Some(found) = first.filter(|found| authority(found) != authority(url)) {
        report.fault(
            "queue URLs",
            format!(
                "queue URLs point to {} instead of {url}, and some SDKs connect to that address: set public_url on \
                 the nodes, or configure the proxy to forward the Host header",
                authority(found)
            ),
        );
    }
    if let Some(queue_url) = queue_url {
        check_queue_url(url, queue_url, &mut client, report).await;
    }
}

async fn check_queue_url(url: &str, queue_url: &str, client: &mut SqsClient, report: &mut Report) {
    if authority(queue_url) != authority(url) {
        report.fault(
            "queue URL",
            format!(
                "{queue_url} does not belong to the endpoint {url}: get the URL from that endpoint with \
                 GetQueueUrl, or use the queue name"
            ),
        );
        return;
    }
    let input = json!({ "QueueUrl": queue_url, "AttributeNames": ["QueueArn"] });
    match client.call("GetQueueAttributes", &input).await {
        Ok(_) => report.good("queue URL", format!("{queue_url} exists")),
        Err(error) => report.fault(
            "queue URL",
            format!("{queue_url}: {error}: check the queue name and the account id"),
        ),
    }
}

/// What a refusal means, and what to do; `None` if the key is good but may not list queues.
fn refusal(url: &str, code: &str, message: &str) -> Option<String> {
    let has = |text: &str| message.contains(text);
    Some(match code {
        "AccessDenied" | "AccessDeniedException" => return None,
        "InvalidClientTokenId" | "UnrecognizedClientException" | "InvalidAccessKeyId" => format!(
            "the access key is unknown to {url} or disabled: check AWS_ACCESS_KEY_ID against `hikyaku key list`"
        ),
        "ServiceUnavailable" => format!(
            "{url} cannot check the access key now, which may be valid: check `hikyaku cluster status`, and that the \
             node has the sealing key"
        ),
        "RequestExpired" | "RequestTimeTooSkewed" => skew(message),
        _ if has("Signature expired") || has("Signature not yet current") => skew(message),
        _ if has("valid region") => {
            format!(
                "the request is signed for the wrong region: set AWS_REGION to the region in the queue ARNs of {url}"
            )
        }
        "SignatureDoesNotMatch" | "InvalidSignatureException" => {
            "the secret is wrong, or a proxy modifies the request: check AWS_SECRET_ACCESS_KEY, and that any proxy \
             forwards the Host header"
                .to_owned()
        }
        _ => format!("{code}: {message}"),
    })
}

fn skew(message: &str) -> String {
    format!(
        "the signature was rejected because of clock skew: synchronize the clocks of this machine and the server \
         ({message})"
    )
}

/// The host and port of a URL.
fn address(url: &str) -> String {
    let authority = authority(url);
    let has_port = authority
        .rsplit_once(':')
        .is_some_and(|(_, port)| port.parse::<u16>().is_ok());
    match (has_port, url.starts_with("https://")) {
        (true, _) => authority.to_owned(),
        (false, true) => format!("{authority}:443"),
        (false, false) => format!("{authority}:80"),
    }
}
