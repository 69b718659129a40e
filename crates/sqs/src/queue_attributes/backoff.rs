//! The value of `Hikyaku.Backoff`.

use hikyaku_queue::Backoff;
use serde_json::{Map, Value};

use super::table::MAX_RETENTION_SECONDS;

const MIN: &str = "minSeconds";
const MAX: &str = "maxSeconds";

/// Reads a JSON object with both bounds. The error is the reason for the client.
pub(super) fn parse(text: &str) -> Result<Backoff, String> {
    let expected = || format!(r#"expected JSON such as {{"{MIN}":1,"{MAX}":900}}"#);
    let members: Map<String, Value> = serde_json::from_str(text).map_err(|_| expected())?;
    if members.keys().any(|name| name != MIN && name != MAX) {
        return Err(format!("its only members are {MIN} and {MAX}"));
    }
    // As in a redrive policy, a number may be written as a string.
    let bound = |name: &str, lowest: u32| {
        let number = members.get(name).and_then(|value| match value {
            Value::String(text) => text.parse().ok(),
            other => u32::try_from(other.as_u64()?).ok(),
        });
        let number = number.filter(|it| (lowest..=MAX_RETENTION_SECONDS).contains(it));
        number.ok_or_else(|| {
            format!("{name} must be an integer from {lowest} to {MAX_RETENTION_SECONDS}")
        })
    };
    let min_seconds = bound(MIN, 1)?;
    Ok(Backoff {
        min_seconds,
        max_seconds: bound(MAX, min_seconds)?,
    })
}
