//! The region of stored ARNs in a response.
//!
//! A server without access keys shows each resource in the region that a request is signed for, also where another
//! resource names it. Only the attributes that name resources are rewritten. Messages, inputs, filter policies and event
//! patterns are the client's data, and never pass through here.

use hikyaku_aws::arn::{Arn, is_region};

use crate::context::RequestContext;

/// The services whose resources are the same in every region.
const REGIONLESS_SERVICES: [&str; 4] = ["sqs", "sns", "events", "scheduler"];

impl<A, G> RequestContext<'_, A, G> {
    /// A stored ARN as the caller sees it. Any other text is returned unchanged.
    pub(crate) fn in_shown_region(&self, arn: &str) -> String {
        match self.shown_region() {
            Some(region) => in_region(arn, region),
            None => arn.to_owned(),
        }
    }

    /// A stored JSON document with its ARNs as the caller sees them. All other bytes stay, because tools compare texts.
    pub(crate) fn document_in_shown_region(&self, json: &str) -> String {
        match self.shown_region() {
            Some(region) => document_in_region(json, region),
            None => json.to_owned(),
        }
    }

    /// `None` if ARNs are shown as they are stored.
    fn shown_region(&self) -> Option<&str> {
        let signed = self.accepted_regions?.signed;
        signed.filter(|_| self.access.uses_signed_region())
    }
}

/// A pattern with a wildcard in its region stays as it is.
fn in_region(text: &str, region: &str) -> String {
    match Arn::parse(text) {
        Some(arn) if REGIONLESS_SERVICES.contains(&arn.service) && is_region(arn.region) => {
            Arn { region, ..arn }.to_string()
        }
        Some(_) | None => text.to_owned(),
    }
}

fn document_in_region(json: &str, region: &str) -> String {
    let parts: Vec<_> = json
        .split('"')
        .map(|part| in_region(part, region))
        .collect();
    parts.join("\"")
}

#[cfg(test)]
mod tests {
    use super::document_in_region;

    #[test]
    fn only_the_regions_of_our_resources_change() {
        let document = |region: &str| {
            format!(
                r#"{{ "a" : ["arn:aws:sqs:{region}:000000000000:q", "arn:aws:events:{region}:*:rule\/r"],
                "b": ["arn:aws:sqs:*:000000000000:q", "arn:aws:kms:old:000000000000:key/k",
                "arn:aws:iam::000000000000:root", "arn:aws:scheduler:::aws-sdk:sqs:sendMessage", "old"] }}"#
            )
        };
        assert_eq!(document_in_region(&document("old"), "new"), document("new"));
    }
}
