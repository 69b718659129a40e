//! Hides newer limits from older clients of the `Call` RPC: the command line rejects a limit that it does not know.

use hikyaku_metadata::{FormatLevel, Limit};
use serde_json::Value;
use tonic::Request;

/// The request metadata with the highest format level that the client knows.
const HEADER: &str = "hikyaku-format-level";

/// The level of 0.11.0, the last release that does not send the header.
const WITHOUT_HEADER: FormatLevel = FormatLevel(12);

/// The members of responses that hold limits.
const LIMIT_MEMBERS: [&str; 2] = ["limits", "effective_limits"];

/// A request whose response may have every limit of this release.
pub fn with_client_level<T>(message: T) -> Request<T> {
    let mut request = Request::new(message);
    request
        .metadata_mut()
        .insert(HEADER, FormatLevel::LATEST.0.into());
    request
}

/// The limits that the client of a request does not know.
pub(crate) fn unknown_limits<T>(request: &Request<T>) -> Vec<Limit> {
    let header = request.metadata().get(HEADER);
    let number = header.and_then(|value| value.to_str().ok()?.parse().ok());
    let level = number.map_or(WITHOUT_HEADER, FormatLevel);
    Limit::ALL
        .into_iter()
        .filter(|limit| limit.level() > level)
        .collect()
}

/// A JSON response without these limits. One that has none of them keeps its bytes.
pub(crate) fn without_limits(json: Vec<u8>, hidden: &[Limit]) -> Vec<u8> {
    if !hidden.is_empty()
        && let Ok(mut value) = serde_json::from_slice::<Value>(&json)
        && remove(&mut value, hidden) > 0
    {
        return value.to_string().into_bytes();
    }
    json
}

/// Returns how many it removed.
fn remove(value: &mut Value, hidden: &[Limit]) -> usize {
    let from_member = |(name, member): (&String, &mut Value)| match member {
        Value::Object(limits) if LIMIT_MEMBERS.contains(&name.as_str()) => hidden
            .iter()
            .filter_map(|limit| limits.remove(limit.name()))
            .count(),
        other => remove(other, hidden),
    };
    match value {
        Value::Array(items) => items.iter_mut().map(|item| remove(item, hidden)).sum(),
        Value::Object(members) => members.iter_mut().map(from_member).sum(),
        _ => 0,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_an_older_client_gets_no_newer_limits() {
        let page = |limits: Value| {
            let tenant =
                json!({"limits": limits, "effective_limits": limits, "labels": {"rules": "x"}});
            json!({"items": [tenant]})
        };
        let (all, older) = (
            page(json!({"queues": 1, "rules": 2})),
            page(json!({"queues": 1})),
        );
        for (request, expected) in [(with_client_level(()), &all), (Request::new(()), &older)] {
            let sent = without_limits(all.to_string().into_bytes(), &unknown_limits(&request));
            assert_eq!(serde_json::from_slice::<Value>(&sent).unwrap(), *expected);
        }
    }
}
