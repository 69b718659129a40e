//! The parts of a request besides its body that actions need.

use hikyaku_aws::arn::Regions;

/// The parts of a request besides its body that actions need.
#[derive(Clone, Copy, Debug, Default)]
pub struct Envelope<'a> {
    /// The path it was posted to; names the queue when the body has no `QueueUrl`.
    pub path: &'a str,
    /// The header `X-Amzn-Trace-Id`, if there is one.
    pub trace_header: Option<&'a str>,
    /// The accepted regions: an ARN of another region names no queue here. `None` accepts any.
    pub region: Option<Regions<'a>>,
    /// Whether `CreateQueue` may repeat its `QueueName` among its attributes, which AWS rejects.
    pub allows_name_attribute: bool,
}
