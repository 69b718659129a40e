//! Decides which Secrets must not be generated a second time, and says how to get them back.

use crate::generate::{Content, Data, SEALING_KEY};
use std::fmt;

/// A Secret that has neither values nor a backup, and that volumes or clients may depend on.
#[derive(Debug)]
pub struct LostSecret {
    name: String,
    key: &'static str,
    /// The chart value that names an existing Secret instead.
    value: &'static str,
}

/// The lost Secrets of a release. Its text names only remedies that destroy nothing.
#[derive(Debug)]
pub struct LostSecrets(pub Vec<LostSecret>);

impl LostSecret {
    /// Describes a Secret without values; `None` if they may be generated even in a release that has run before.
    pub fn of(name: &str, content: &Content, live: &Data) -> Option<Self> {
        let (key, value) = match content {
            Content::SealingKey => (SEALING_KEY, "auth.sealingKeySecret"),
            Content::AccessKey { .. } => ("AWS_SECRET_ACCESS_KEY", "auth.accessKeySecret"),
            Content::AdminTokens => ("token", "admin.tokenSecret"),
            Content::Certificate { .. } => return None,
        };
        // The chart renders no keys, so a blank one is an operator's request.
        let is_requested = key != SEALING_KEY && live.contains_key(key);
        (!is_requested).then(|| Self {
            name: name.to_owned(),
            key,
            value,
        })
    }
}

impl fmt::Display for LostSecrets {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        for LostSecret { name, key, .. } in &self.0 {
            write!(formatter, "the Secret {name} has no {key}; ")?;
        }
        if self.0.iter().any(|secret| secret.key == SEALING_KEY) {
            formatter
                .write_str("restart no pod, since only running pods can decrypt the messages; ")?;
        }
        let values: Vec<_> = self.0.iter().map(|secret| secret.value).collect();
        write!(
            formatter,
            "nothing is generated, because the release has volumes. If an upgrade dropped {} from the values, undo that. \
             Otherwise put your exported copies back (docs/kubernetes-runbooks.md, Lost Secrets)",
            values.join(" or ")
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn contents() -> [Content; 3] {
        let access_key = Content::AccessKey { id: "ID".into() };
        [Content::SealingKey, access_key, Content::AdminTokens]
    }

    #[test]
    fn keys_and_tokens_are_lost_and_the_first_remedy_is_to_name_them_again() {
        let lost = contents().map(|content| LostSecret::of("s", &content, &Data::new()).unwrap());
        let text = LostSecrets(lost.into()).to_string();
        let remedy = "volumes. If an upgrade dropped auth.sealingKeySecret or auth.accessKeySecret or admin.tokenSecret";
        assert!(text.contains(remedy), "{text}");
        assert!(text.contains("restart no pod"), "{text}");
    }

    #[test]
    fn blank_values_request_new_ones_except_for_the_sealing_key() {
        let is_lost = contents().map(|content| {
            let keys = content.keys().iter();
            let blank = keys.map(|key| (key.to_string(), Vec::new())).collect();
            LostSecret::of("s", &content, &blank).is_some()
        });
        assert_eq!(is_lost, [true, false, false]);
    }
}
