//! The protocols and endpoints of subscriptions.

use hikyaku_sqs::arn::QueueArn;

use crate::error::SnsError;

/// The longest URL, in bytes.
const URL_MAX: usize = 4_096;

/// How a subscription gets its messages. The numbers are stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    /// In a queue.
    Sqs = 0,
    /// As HTTP requests.
    Http = 1,
    /// As HTTPS requests.
    Https = 2,
}

impl Protocol {
    /// All protocols, by number.
    pub const ALL: [Self; 3] = [Self::Sqs, Self::Http, Self::Https];

    /// Its name in requests.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Sqs => "sqs",
            Self::Http => "http",
            Self::Https => "https",
        }
    }

    /// The protocol of this name, in any case.
    pub(crate) fn from_name(name: &str) -> Option<Self> {
        Self::ALL
            .into_iter()
            .find(|protocol| protocol.name().eq_ignore_ascii_case(name))
    }

    /// The protocol of a URL's scheme; `Sqs` for anything else.
    #[must_use]
    pub fn of_endpoint(endpoint: &str) -> Self {
        let scheme = endpoint.split_once("://").map_or("", |(scheme, _)| scheme);
        let mut web = [Self::Http, Self::Https].into_iter();
        web.find(|it| it.name().eq_ignore_ascii_case(scheme))
            .unwrap_or(Self::Sqs)
    }
}

/// Checks the protocol and the endpoint of a new subscription. Returns the queue, if it is one.
pub fn check(
    protocol: &str,
    endpoint: &str,
    is_fifo_topic: bool,
) -> Result<Option<QueueArn>, SnsError> {
    let Some(protocol) = Protocol::from_name(protocol) else {
        return Err(SnsError::invalid(format_args!(
            "Amazon SNS does not support this protocol string: {protocol}"
        )));
    };
    if protocol == Protocol::Sqs {
        let queue =
            QueueArn::try_parse(endpoint).ok_or_else(|| SnsError::invalid("SQS endpoint ARN"))?;
        if queue.name.is_fifo() && !is_fifo_topic {
            return Err(SnsError::invalid(
                "Invalid parameter: Endpoint Reason: FIFO SQS Queues can not be subscribed to standard SNS topics",
            ));
        }
        return Ok(Some(queue));
    }
    if is_fifo_topic {
        return Err(SnsError::invalid(format_args!(
            "Invalid protocol type: {}",
            protocol.name()
        )));
    }
    if Protocol::of_endpoint(endpoint) != protocol {
        return Err(SnsError::invalid(
            "Endpoint must match the specified protocol",
        ));
    }
    match endpoint.len() > URL_MAX {
        true => Err(SnsError::invalid(format_args!(
            "Endpoint Reason: A URL has at most {URL_MAX} bytes"
        ))),
        false => Ok(None),
    }
}
