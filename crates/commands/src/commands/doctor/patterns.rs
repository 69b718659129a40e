//! Finds patterns and filter policies with a misplaced `$or`. Earlier releases stored them, and read it as the name of a field.

use hikyaku_admin_api::buses::BusDescription;
use hikyaku_admin_api::topics::TopicDescription;

use super::report::Report;
use crate::output::escape;

const CHECK: &str = "patterns";

pub fn check_bus(bus: &BusDescription, tenant: &str, report: &mut Report) {
    for rule in &bus.rules {
        let pattern = rule.attributes.get("EventPattern");
        if pattern.is_some_and(|pattern| hikyaku_events::pattern::has_misplaced_or(pattern)) {
            warn(
                &format!("rule {} of bus {} of tenant {tenant}", rule.name, bus.name),
                report,
            );
        }
    }
}

pub fn check_topic(topic: &TopicDescription, report: &mut Report) {
    for subscription in &topic.subscriptions {
        let policy = subscription.attributes.get("FilterPolicy");
        if policy.is_some_and(|policy| hikyaku_sns::filter::has_misplaced_or(policy)) {
            warn(
                &format!(
                    "the subscription of {} to {}",
                    subscription.endpoint, topic.arn
                ),
                report,
            );
        }
    }
}

fn warn(owner: &str, report: &mut Report) {
    let text = format!(
        r#"{owner} has a $or that is read as the name of a field: write "$or": [{{...}}, {{...}}]"#
    );
    report.warning(CHECK, escape::line(&text));
}

#[cfg(test)]
mod tests {
    use hikyaku_admin_api::buses::RuleDescription;

    use super::*;

    #[test]
    fn a_stored_rule_with_an_object_under_or_is_named() {
        let patterns = [
            ("broken", r#"{"$or":{"a":[1],"b":[1]}}"#),
            ("fine", r#"{"$or":[{"a":[1]},{"b":[1]}]}"#),
        ];
        let rules = patterns.map(|(name, pattern)| RuleDescription {
            name: name.to_owned(),
            attributes: [("EventPattern".to_owned(), pattern.to_owned())].into(),
            ..RuleDescription::default()
        });
        let mut report = Report::default();
        check_bus(
            &BusDescription {
                rules: rules.into(),
                ..BusDescription::default()
            },
            "t",
            &mut report,
        );
        let named: Vec<_> = report
            .0
            .iter()
            .map(|finding| finding.text.split(' ').nth(2))
            .collect();
        assert_eq!(named, [Some("broken")]);
    }
}
