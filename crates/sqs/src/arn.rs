//! Amazon resource names of queues: `arn:aws:sqs:<region>:<account>:<name>`.

use std::fmt;

use hikyaku_aws::action::ApiAction;
use hikyaku_aws::arn::{AccountId, Arn, is_region};

use crate::action::Action;
use crate::queue_name::QueueName;

/// The ARN of a queue.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct QueueArn {
    /// The region: see [`is_region`].
    pub region: String,
    /// The owner.
    pub account: AccountId,
    /// The queue's name.
    pub name: QueueName,
}

impl QueueArn {
    /// Whether both name the same queue. The region is not part of a queue's identity.
    #[must_use]
    pub fn is_same_queue(&self, other: &Self) -> bool {
        self.account == other.account && self.name == other.name
    }

    /// The ARN, if the text is one of a queue.
    #[must_use]
    pub fn try_parse(text: &str) -> Option<Self> {
        let arn = Arn::parse(text).filter(|arn| arn.service == Action::SERVICE)?;
        Some(Self {
            region: is_region(arn.region).then(|| arn.region.to_owned())?,
            account: AccountId::try_new(arn.account)?,
            name: QueueName::try_new(arn.resource)?,
        })
    }
}

impl fmt::Display for QueueArn {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let arn = Arn {
            service: Action::SERVICE,
            region: &self.region,
            account: self.account.as_str(),
            resource: self.name.as_str(),
        };
        arn.fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use super::QueueArn;

    #[test]
    fn reads_back_what_it_writes() {
        let text = "arn:aws:sqs:eu-north-1:123456789012:orders.fifo";
        assert_eq!(QueueArn::try_parse(text).unwrap().to_string(), text);
    }

    #[test]
    fn refuses_what_names_no_queue() {
        for text in [
            "",
            "orders",
            "arn:aws:sns:eu-north-1:123456789012:orders",
            "arn:aws:sqs::123456789012:orders",
            "arn:aws:sqs:eu north:123456789012:orders",
            "arn:aws:sqs:eu\"north:123456789012:orders",
            "arn:aws:sqs:eu\nnorth:123456789012:orders",
            "arn:aws:sqs:\u{e9}:123456789012:orders",
            "arn:aws:sqs:eu-north-1:12:orders",
            "arn:aws:sqs:eu-north-1:123456789012:",
            "arn:aws:sqs:eu-north-1:123456789012:a:b",
        ] {
            assert_eq!(QueueArn::try_parse(text), None, "{text}");
        }
    }
}
