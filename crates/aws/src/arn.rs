//! Amazon Resource Names, and the account ids and regions in them.

use std::fmt;

/// How many digits an account id has.
const ACCOUNT_DIGITS: usize = 12;

/// See [`AccountId::none`].
const NO_ACCOUNT: &str = "anonymous";

/// The fields of `arn:aws:<service>:<region>:<account>:<resource>`. Each service validates them for its resources.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Arn<'a> {
    /// The service's name, in lower case.
    pub service: &'a str,
    /// The region; empty for a global service.
    pub region: &'a str,
    /// The owner's account id.
    pub account: &'a str,
    /// The rest, which may contain colons.
    pub resource: &'a str,
}

impl<'a> Arn<'a> {
    /// Splits an ARN of the partition `aws` into its fields.
    #[must_use]
    pub fn parse(text: &'a str) -> Option<Self> {
        let mut fields = text.strip_prefix("arn:aws:")?.splitn(4, ':');
        Some(Self {
            service: fields.next()?,
            region: fields.next()?,
            account: fields.next()?,
            resource: fields.next()?,
        })
    }
}

impl fmt::Display for Arn<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            service,
            region,
            account,
            resource,
        } = self;
        write!(f, "arn:aws:{service}:{region}:{account}:{resource}")
    }
}

/// `arn:aws:iam::<account>:role/<name>`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RoleArn {
    /// The role's account.
    pub account: AccountId,
    /// Its name, which is not validated.
    pub name: String,
}

impl RoleArn {
    /// Parses the ARN of a role.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let (account, name) = text.strip_prefix("arn:aws:iam::")?.split_once(":role/")?;
        Some(Self {
            account: AccountId::try_new(account)?,
            name: name.to_owned(),
        })
    }

    /// The same, but also in a partition such as `aws-cn` or `aws-us-gov`, which is dropped.
    #[must_use]
    pub fn parse_in_any_partition(text: &str) -> Option<Self> {
        let (partition, rest) = text.strip_prefix("arn:")?.split_once(':')?;
        if partition != "aws" && !partition.starts_with("aws-") {
            return None;
        }
        Self::parse(&format!("arn:aws:{rest}"))
    }
}

impl fmt::Display for RoleArn {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "arn:aws:iam::{}:role/{}", self.account, self.name)
    }
}

/// The twelve digits of a tenant, as URLs and ARNs carry them.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct AccountId(String);

impl AccountId {
    /// The account, if the text is twelve digits.
    #[must_use]
    pub fn try_new(digits: &str) -> Option<Self> {
        let valid = digits.len() == ACCOUNT_DIGITS && digits.bytes().all(|b| b.is_ascii_digit());
        valid.then(|| Self(digits.to_owned()))
    }

    /// What stands for an account where there is none. It is no account: nothing can belong to it.
    pub(crate) fn none() -> Self {
        Self(NO_ACCOUNT.to_owned())
    }

    /// Whether it is [`Self::none`].
    pub(crate) fn is_none(&self) -> bool {
        self.0 == NO_ACCOUNT
    }

    /// Stands for an account that no policy names.
    pub(crate) fn unnamed() -> Self {
        Self("-".repeat(ACCOUNT_DIGITS))
    }

    /// The digits.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for AccountId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// The regions that the ARNs in a request may have. A resource is the same in all of them.
#[derive(Clone, Copy, Debug)]
pub struct Regions<'a> {
    /// The region in the server's configuration.
    pub configured: &'a str,
    /// The region that the request is signed for.
    pub signed: Option<&'a str>,
    /// Whether all others are accepted too, as by a development server.
    pub any: bool,
}

impl Regions<'_> {
    /// Whether a region is one of these.
    #[must_use]
    pub fn contains(&self, region: &str) -> bool {
        self.any || region == self.configured || self.signed == Some(region)
    }
}

/// Whether a text may be the name of a region: letters, digits, hyphens and underscores, as in the scope
/// of a signature. An ARN is repeated inside JSON, so that anything else could end the text around it.
#[must_use]
pub fn is_region(text: &str) -> bool {
    let word = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_');
    !text.is_empty() && text.bytes().all(word)
}

/// Replaces the region of an ARN pattern with a wildcard, if the pattern is for this service.
pub(crate) fn in_any_region(service: &str, pattern: &str) -> Option<String> {
    let rest = pattern.strip_prefix("arn:aws:")?.strip_prefix(service)?;
    let (_, rest) = rest.strip_prefix(':')?.split_once(':')?;
    Some(format!("arn:aws:{service}:*:{rest}"))
}

#[cfg(test)]
mod tests {
    use super::{AccountId, Arn, in_any_region};

    #[test]
    fn the_resource_may_contain_colons() {
        let text = "arn:aws:sns:eu-north-1:123456789012:orders:1";
        let arn = Arn::parse(text).unwrap();
        assert_eq!((arn.service, arn.resource), ("sns", "orders:1"));
        assert_eq!(arn.to_string(), text);
        assert_eq!(Arn::parse("arn:aws:sns:eu-north-1:123456789012"), None);
    }

    #[test]
    fn only_patterns_of_the_service_are_widened() {
        let widened = in_any_region("sns", "arn:aws:sns:eu-north-1:*");
        assert_eq!(widened.as_deref(), Some("arn:aws:sns:*:*"));
        assert_eq!(in_any_region("sns", "arn:aws:snsx:eu-north-1:*"), None);
    }

    #[test]
    fn an_account_is_twelve_digits() {
        assert!(AccountId::try_new("000000000000").is_some());
        for digits in ["", "00000000000", "0000000000000", "00000000000a", "queue"] {
            assert!(AccountId::try_new(digits).is_none(), "{digits}");
        }
    }
}
