//! Renews a generated certificate before it expires.
//!
//! The key of its CA was discarded, so the next certificate has a new CA. That CA is published long before the
//! certificate is used, because clients outside the release may have copied `ca.crt`.

use super::bundle::{Bundle, KEYS, patch_secret, read_secret};
use crate::Release;
use crate::generate::{CLOCK_SKEW, Content};
use crate::secrets::decode;
use hikyaku_net::Validity;
use rustls::pki_types::UnixTime;
use serde_json::{Value, json};

/// Prefix of the keys that hold the next certificate until it is used.
const NEXT: &str = "next.";

/// A renewal begins this long before the expiry, or in the last quarter of a short lifetime.
const NOTICE_SECONDS: u64 = 90 * 86_400;

/// A change to a generated Secret.
pub enum Step {
    /// Generate the next certificate and publish its CA.
    Prepare,
    /// Store this bundle, and no next one.
    Store(Bundle),
}

/// Takes the step that is due for the Secret `name`, if any.
pub async fn renew(release: &Release, name: &str, content: &Content) -> anyhow::Result<()> {
    let secret = read_secret(release, name).await?;
    // It is about to be generated, or holds an operator's certificate without a CA.
    let Ok(current) = Bundle::parse(&decode(&secret, "")) else {
        return Ok(());
    };
    let next = Bundle::parse(&decode(&secret, NEXT)).ok();
    match due_step(&current, next.as_ref(), UnixTime::now().as_secs()) {
        None => {}
        Some(Step::Prepare) => {
            let next = Bundle::parse(&content.generate()?)?;
            let mut data = current.trusting(&next).encode("");
            data.extend(next.encode(NEXT));
            patch_secret(release, &secret, json!({ "data": data })).await?;
            let message = format!(
                "the certificate in the Secret {name} expires soon, and ca.crt now includes the CA of the next one: \
                 update all copies of ca.crt"
            );
            release.log(&message);
            release.warn("CertificateRenewing", &message).await?;
        }
        Some(Step::Store(bundle)) => {
            let mut data = bundle.encode("");
            data.extend(KEYS.map(|key| (format!("{NEXT}{key}"), Value::Null)));
            patch_secret(release, &secret, json!({ "data": data })).await?;
            release.log(&format!("updated the certificates in the Secret {name}"));
        }
    }
    Ok(())
}

/// `now` is in seconds since the Unix epoch.
pub fn due_step(current: &Bundle, next: Option<&Bundle>, now: u64) -> Option<Step> {
    let validity = current.validity()?;
    let expires_at = validity.until.unix_seconds();
    let lifetime = expires_at.saturating_sub(validity.from.unix_seconds());
    match next {
        // The certificate was replaced meanwhile. If its key leaked, the next key did too.
        Some(next) if !current.has_authorities_of(next) => Some(Step::Store(current.clone())),
        Some(next) => {
            let prepared_at = next.validity()?.from.unix_seconds() + CLOCK_SKEW.as_secs();
            // Clients get two thirds of the time that was left, and the pods the rest.
            let switch_at = expires_at - expires_at.saturating_sub(prepared_at) / 3;
            (now >= switch_at).then(|| Step::Store(current.presenting(next)))
        }
        None if now + NOTICE_SECONDS.min(lifetime / 4) >= expires_at => Some(Step::Prepare),
        None => {
            let mut pruned = current.clone();
            pruned.authorities.retain(|authority| {
                Validity::of(authority).is_none_or(|validity| now <= validity.until.unix_seconds())
            });
            (pruned != *current && !pruned.authorities.is_empty()).then_some(Step::Store(pruned))
        }
    }
}
