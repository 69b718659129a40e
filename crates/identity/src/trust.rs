//! Checks a token against the records of an issuer and a role.

use hikyaku_metadata::{IamRoleRecord, IssuerRecord};

use crate::key_set::KeySet;
use crate::rejection::Rejection;
use crate::token::Token;

/// Decides whether a token may assume a role. `issuer` is the one that the role names.
pub fn check(
    token: &Token<'_>,
    role: &IamRoleRecord,
    issuer: Option<&IssuerRecord>,
    now_ms: u64,
) -> Result<(), Rejection> {
    let issuer = issuer
        .filter(|issuer| issuer.serves(role.key.tenant))
        .ok_or_else(|| Rejection::MissingIssuer(role.settings.issuer.clone()))?;
    check_issuer(token, issuer, now_ms)?;
    check_subject(token.subject(), role)
}

/// Verifies that a token is a valid one of this issuer. Returns the audience that matched.
pub fn check_issuer<'t>(
    token: &'t Token<'_>,
    issuer: &IssuerRecord,
    now_ms: u64,
) -> Result<&'t str, Rejection> {
    if token.issuer() != issuer.settings.url {
        return Err(Rejection::OtherIssuer {
            found: token.issuer().to_owned(),
            expected: issuer.settings.url.clone(),
        });
    }
    let keys = issuer
        .keys
        .as_ref()
        .and_then(|keys| KeySet::parse(keys.as_bytes()).ok());
    let audiences: Vec<String> = issuer.settings.audiences.iter().cloned().collect();
    token.verify(&keys.unwrap_or_default(), &audiences, now_ms)
}

/// Checks that a role allows a subject.
pub fn check_subject(subject: &str, role: &IamRoleRecord) -> Result<(), Rejection> {
    if role
        .settings
        .subjects
        .iter()
        .any(|pattern| matches(pattern, subject))
    {
        return Ok(());
    }
    Err(Rejection::Subject(subject.to_owned()))
}

/// A role's id in AWS's form, with which `aws:userid` and `SenderId` begin.
pub fn principal_id(role_id: u128) -> String {
    format!("AROA{:017X}", role_id % (1 << 68))
}

/// Whether the whole subject matches a pattern, in which only `*` is special.
fn matches(pattern: &str, subject: &str) -> bool {
    let Some((prefix, rest)) = pattern.split_once('*') else {
        return pattern == subject;
    };
    let (middle, suffix) = rest.rsplit_once('*').unwrap_or(("", rest));
    subject
        .strip_prefix(prefix)
        .and_then(|text| text.strip_suffix(suffix))
        .and_then(|text| {
            middle
                .split('*')
                .try_fold(text, |text, part| Some(text.split_once(part)?.1))
        })
        .is_some()
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_pattern_matches_the_whole_subject() {
        for (pattern, subject, expected) in [
            ("shop:orders", "shop:orders", true),
            ("shop:orders", "shop:orders2", false),
            ("shop:orders", "Shop:orders", false),
            ("shop:order?", "shop:orders", false),
            ("shop:*", "shop:", true),
            ("shop:*", "shop2:orders", false),
            ("a*a", "a", false),
            ("a*b*c*d", "a-b-c-d", true),
            ("a*b*c*d", "a-c-b-d", false),
            ("a**é", "aéé", true),
        ] {
            assert_eq!(
                super::matches(pattern, subject),
                expected,
                "{pattern} {subject}"
            );
        }
    }
}
