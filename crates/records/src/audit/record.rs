//! An audit record, and its stored form.
//!
//! An entry of the journal is a version byte, followed by one JSON object per line. Readers ignore unknown fields, so a
//! field can be added within a version.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::net::IpAddr;
use std::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// How long a record is kept.
pub(super) const RETENTION: Duration = Duration::from_secs(90 * 24 * 60 * 60);

/// The first byte of an entry.
const VERSION: u8 = 1;

/// The longest action, and the longest name of a detail, in bytes.
const NAME_BYTES_MAX: usize = 160;

/// The longest value of a detail, in bytes. A queue policy fits.
const VALUE_BYTES_MAX: usize = 8 << 10;

/// The most bytes in the names and values of a record's details.
const DETAILS_BYTES_MAX: usize = 12 << 10;

/// The detail that marks a record whose details were cut.
const TRUNCATED: &str = "truncated";

/// The details that name the resource of a request, or its new state.
const NAMING_DETAILS: [&str; 13] = [
    "bus",
    "endpoint",
    "iam_role",
    "issuer",
    "key",
    "node",
    "queue",
    "rule",
    "schedule",
    "schedule_group",
    "state",
    "token",
    "topic",
];

/// The outcome of a request that succeeded.
pub const AUDIT_OK: &str = "Ok";

/// One audited request. It never contains a message body or a secret.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditRecord {
    /// A random id, which the intent and the outcome of a request share.
    pub id: String,
    /// When the request began, in ms since the epoch.
    pub time_ms: u64,
    /// The node or router that served it.
    pub node: u64,
    /// Who made it.
    pub actor: AuditActor,
    /// The admin operation or SQS action.
    pub action: String,
    /// The id of the tenant that it affected.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tenant: Option<String>,
    /// What it affected, and how.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub details: BTreeMap<String, String>,
    /// [`AUDIT_OK`] or an error code; `None` in an intent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub outcome: Option<String>,
    /// Whether the request's intent is earlier in the journal for certain.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) follows_intent: bool,
}

/// The caller of an audited request.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditActor {
    /// The kind of credential, as the admin API names it.
    pub kind: String,
    /// The token's name or the access key id.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The token's role.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub role: Option<String>,
    /// The id of the tenant that the credential belongs to; `None` for an operator.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tenant: Option<String>,
    /// The client's address.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub source: Option<IpAddr>,
}

impl AuditRecord {
    /// A record without details, which affects the actor's own tenant.
    pub fn new(actor: AuditActor, action: &str) -> Self {
        Self {
            tenant: actor.tenant.clone(),
            actor,
            action: prefix(action, NAME_BYTES_MAX).to_owned(),
            ..Self::default()
        }
    }

    /// Sets a detail, as far as it fits. Never pass secrets or message bodies.
    pub fn set_detail(&mut self, name: &str, value: impl Display) {
        let (name, value) = (prefix(name, NAME_BYTES_MAX), value.to_string());
        self.details.remove(name);
        let used: usize = self.details.iter().map(|it| it.0.len() + it.1.len()).sum();
        let room = DETAILS_BYTES_MAX.checked_sub(used + name.len());
        let kept = room.map(|room| prefix(&value, room.min(VALUE_BYTES_MAX)));
        if let Some(kept) = kept {
            self.details.insert(name.to_owned(), kept.to_owned());
        }
        if kept != Some(value.as_str()) {
            self.details.insert(TRUNCATED.to_owned(), true.to_string());
        }
    }

    /// Whether the request sets a policy.
    pub(super) fn has_policy(&self) -> bool {
        self.details.contains_key("policy")
    }

    /// The owner of the resource, if the caller belongs to another tenant.
    pub(super) fn other_tenant(&self) -> Option<&String> {
        let caller = self.actor.tenant.as_ref()?;
        self.tenant.as_ref().filter(|owner| *owner != caller)
    }

    /// Identifies the resource, if the request replaces its policy or state. The order of such requests matters.
    pub(super) fn replaced_resource(&self) -> Option<Bytes> {
        if !self.has_policy() && !self.details.contains_key("state") {
            return None;
        }
        let mut resource = Self {
            tenant: self.tenant.clone(),
            details: self.details.clone(),
            ..Self::default()
        };
        resource.omit_parameters();
        resource.details.remove("state");
        Some(resource.encode())
    }

    /// Keeps only the details that name the resource, and omits the client's address.
    pub(super) fn omit_parameters(&mut self) {
        self.actor.source = None;
        // Each session has a new key, which is a result and not a resource.
        if self.details.contains_key("session") {
            self.details.remove("key");
        }
        self.details
            .retain(|name, _| NAMING_DETAILS.contains(&name.as_str()));
        self.details.insert(TRUNCATED.to_owned(), true.to_string());
    }

    /// Omits the names of the resource and of the caller. The name of another tenant's queue or topic stays, because the
    /// caller cannot create more of those.
    pub(super) fn omit_names(&mut self) {
        self.actor.name = None;
        // A tenant names its own roles, whereas operators have a fixed set.
        if self.actor.tenant.is_some() {
            self.actor.role = None;
        }
        let is_foreign = self.other_tenant().is_some();
        self.details.retain(|name, _| {
            name == TRUNCATED || (is_foreign && matches!(name.as_str(), "queue" | "topic"))
        });
    }

    /// Its line in an entry.
    pub(super) fn encode(&self) -> Bytes {
        let mut line = serde_json::to_vec(self).expect("a record has only string keys");
        line.push(b'\n');
        line.into()
    }
}

/// An entry with these encoded records.
pub(super) fn encode_entry<'a>(lines: impl Iterator<Item = &'a Bytes>) -> Bytes {
    let mut entry = vec![VERSION];
    lines.for_each(|line| entry.extend_from_slice(line));
    entry.into()
}

/// The records of an entry; `None` if this release cannot read it.
pub(super) fn decode_entry(entry: &[u8]) -> Option<Vec<AuditRecord>> {
    let records = serde_json::Deserializer::from_slice(entry.strip_prefix(&[VERSION])?);
    records.into_iter::<AuditRecord>().map(Result::ok).collect()
}

fn prefix(text: &str, bytes_max: usize) -> &str {
    &text[..text.floor_char_boundary(bytes_max)]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn version_1_is_pinned() {
        let pinned = concat!(
            "\x01",
            r#"{"id":"a","time_ms":5,"node":7,"actor":{"kind":"token","name":"ci","role":"tenant","#,
            r#""tenant":"000000000001","source":"10.0.0.1"},"action":"PurgeQueue","tenant":"000000000001","#,
            r#""details":{"queue":"a\nb"},"outcome":"Ok","follows_intent":true}"#,
            "\n",
            r#"{"id":"","time_ms":0,"node":0,"actor":{"kind":""},"action":""}"#,
            "\n",
        );
        let actor = AuditActor {
            kind: "token".to_owned(),
            name: Some("ci".to_owned()),
            role: Some("tenant".to_owned()),
            tenant: Some("000000000001".to_owned()),
            source: Some([10, 0, 0, 1].into()),
        };
        let mut full = AuditRecord {
            id: "a".to_owned(),
            time_ms: 5,
            node: 7,
            outcome: Some(AUDIT_OK.to_owned()),
            follows_intent: true,
            ..AuditRecord::new(actor, "PurgeQueue")
        };
        full.set_detail("queue", "a\nb");
        let records = vec![full, AuditRecord::default()];
        let lines: Vec<Bytes> = records.iter().map(AuditRecord::encode).collect();
        assert_eq!(encode_entry(lines.iter()), pinned);
        assert_eq!(decode_entry(pinned.as_bytes()), Some(records));
        assert_eq!(decode_entry(b"\x02"), None);
        assert_eq!(decode_entry(b"\x01{"), None);
    }

    #[test]
    fn details_are_cut_at_their_limit() {
        let mut record = AuditRecord::new(AuditActor::default(), &"€".repeat(1_000));
        record.set_detail("queue", "jobs");
        assert!(!record.details.contains_key(TRUNCATED));
        for number in 0..100 {
            record.set_detail(&format!("label{number}"), "€".repeat(5_000));
        }
        assert_eq!(record.details["queue"], "jobs");
        assert_eq!(record.details[TRUNCATED], "true");
        assert!(record.encode().len() < DETAILS_BYTES_MAX + 1_024);
    }
}
