//! The region and account of queues and topics, and the rewriting of policies for another pair.

use super::event_rules::is_universal;
use super::file_entry::Strings;
use hikyaku_admin_api::attribute_table::TARGET;
use std::fmt;

/// The top-level key of a file that names the home in its policies. No queue can have this name.
pub const ORIGIN: &str = "export:origin";

/// The attributes that refer to queues, topics and accounts. Those of KMS keys and roles have no counterpart elsewhere.
const POLICIES: [&str; 3] = ["Policy", "RedrivePolicy", "RedriveAllowPolicy"];

/// A region and an account, written as `REGION:ACCOUNT`.
#[derive(Clone, Debug)]
pub struct Home {
    region: String,
    account: String,
}

impl Home {
    pub fn parse(text: &str) -> Option<Self> {
        let (region, account) = text.split_once(':')?;
        let is_region = !region.is_empty()
            && region
                .bytes()
                .all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_'));
        let is_account = account.len() == 12 && account.bytes().all(|byte| byte.is_ascii_digit());
        (is_region && is_account).then(|| Self {
            region: region.to_owned(),
            account: account.to_owned(),
        })
    }

    /// The home in the ARN of a resource.
    pub fn of_arn(arn: &str) -> Option<Self> {
        Self::parse(arn.splitn(4, ':').nth(3)?.rsplit_once(':')?.0)
    }

    /// Whether a text may have something to rewrite.
    pub fn occurs_in(&self, text: &str) -> bool {
        text.contains(&self.account) || text.contains(&format!(":{}:", self.region))
    }

    /// Makes the policies among the attributes refer to `new` instead. Their layout is kept.
    pub fn rewrite(&self, attributes: &mut Strings, new: &Self) {
        for name in POLICIES {
            if let Some(policy) = attributes.get_mut(name) {
                let strings: Vec<_> = policy
                    .split('"')
                    .map(|text| self.rewritten(text, new))
                    .collect();
                *policy = strings.join("\"");
            }
        }
    }

    /// Makes the request of a schedule's universal target name a destination in `new` instead. Its message is kept.
    pub fn rewrite_request(&self, schedule: &mut Strings, new: &Self) {
        if schedule
            .get(TARGET)
            .is_some_and(|target| is_universal(target))
            && let Some(input) = schedule.get_mut("Input")
        {
            let mut parts: Vec<_> = input.split('"').map(str::to_owned).collect();
            // A member's value is two parts after its name.
            for index in 2..parts.len() {
                if matches!(
                    &*parts[index - 2],
                    "QueueUrl" | "TopicArn" | "TargetArn" | "EventBusName"
                ) {
                    parts[index] = parts[index]
                        .replace(&format!(":{self}:"), &format!(":{new}:"))
                        .replace(
                            &format!("/{}/", self.account),
                            &format!("/{}/", new.account),
                        )
                        // Some encoders escape slashes.
                        .replace(
                            &format!("/{}\\/", self.account),
                            &format!("/{}\\/", new.account),
                        );
                }
            }
            *input = parts.join("\"");
        }
    }

    /// Rewrites an account id or an ARN. A wildcard stays, and the rest is rewritten so that a `Deny` still matches.
    fn rewritten(&self, text: &str, new: &Self) -> String {
        let field = |value: &str, old: &str, new: &str| match value == old {
            true => Some(new.to_owned()),
            false => (value.is_empty() || value.contains(['*', '?'])).then(|| value.to_owned()),
        };
        let parts: Vec<_> = text.splitn(6, ':').collect();
        let rewritten = match parts[..] {
            [account] if account == self.account => Some(new.account.clone()),
            [
                "arn",
                partition,
                service @ ("sqs" | "sns" | "iam" | "sts" | "*"),
                region,
                account,
                name,
            ] => field(region, &self.region, &new.region)
                .zip(field(account, &self.account, &new.account))
                .map(|(region, account)| {
                    format!("arn:{partition}:{service}:{region}:{account}:{name}")
                }),
            _ => None,
        };
        rewritten.unwrap_or_else(|| text.to_owned())
    }
}

impl fmt::Display for Home {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}:{}", self.region, self.account)
    }
}

#[cfg(test)]
mod tests {
    use super::{Home, Strings};
    use proptest::prelude::proptest;

    fn homes() -> [Home; 2] {
        ["eu:111111111111", "us:222222222222"].map(|text| Home::parse(text).unwrap())
    }

    #[test]
    fn only_references_to_the_origin_are_rewritten() {
        let [old, new] = homes();
        for (text, expected) in [
            ("111111111111", Some("222222222222")),
            (
                "arn:aws:sqs:eu:111111111111:q111111111111",
                Some("arn:aws:sqs:us:222222222222:q111111111111"),
            ),
            (
                "arn:aws:sns:*:111111111111:*",
                Some("arn:aws:sns:*:222222222222:*"),
            ),
            ("arn:aws:sqs:eu:*:q", Some("arn:aws:sqs:us:*:q")),
            (
                "arn:aws:iam::111111111111:root",
                Some("arn:aws:iam::222222222222:root"),
            ),
            ("arn:aws:sns:eu:333333333333:t", None),
            ("arn:aws:sns:ap:111111111111:t", None),
            ("arn:aws:events:eu:111111111111:rule/r", None),
        ] {
            assert_eq!(old.rewritten(text, &new), expected.unwrap_or(text));
        }
    }

    proptest! {
        #[test]
        fn rewriting_is_reversible_and_spares_filters(text in "(\"arn:aws:sqs:|eu:|111111111111|[\":*é]){0,12}") {
            let [old, new] = homes();
            let mut attributes = Strings::from(["Policy", "FilterPolicy"].map(|name| (name.to_owned(), text.clone())));
            old.rewrite(&mut attributes, &new);
            assert_eq!(attributes["FilterPolicy"], text);
            new.rewrite(&mut attributes, &old);
            assert_eq!(attributes["Policy"], text);
        }
    }
}
