//! The rules of a bus in parsed form.

use std::sync::Arc;

use hikyaku_cluster::{Catalogue, rule_target_id};
use hikyaku_events::arn::rule_arn;
use hikyaku_events::pattern::EventPattern;
use hikyaku_events::rule::Rule;
use hikyaku_events::target::Target;
use hikyaku_events::transform::Transform;
use hikyaku_metadata::{QueueRecord, RuleRecord};
use hikyaku_pattern::{Pattern, PatternSet};
use hikyaku_queue::{QueueId, SubscriptionId};

use crate::address::Address;
use crate::plan_cache::Cacheable;

/// Estimated memory: of a bus or a rule, of a condition, of a name in the path of a key, and per byte of stored text.
const ENTRY_BYTES: usize = 256;
const CONDITION_BYTES: usize = 128;
const NAME_BYTES: usize = 64;
const TEXT_EXPANSION: usize = 4;

/// A bus with its rules.
pub struct BusPlan {
    bus: Arc<QueueRecord>,
    /// By name, enabled or not.
    pub rules: Vec<PlannedRule>,
    pub patterns: PatternSet,
    /// For each pattern, the position of its rule.
    pub rule_of_pattern: Vec<usize>,
    /// Whether all rules could be read. If not, events are rejected rather than lost.
    pub is_complete: bool,
}

pub struct PlannedRule {
    pub record: Arc<RuleRecord>,
    pub arn: String,
    pub region: String,
    pub base_url: String,
    pub targets: Vec<PlannedTarget>,
}

pub struct PlannedTarget {
    pub id: SubscriptionId,
    pub address: Address,
    pub dead_letter: Option<Address>,
    pub message_group: Option<String>,
    pub transform: Transform,
    /// How often the event is read for its payload, at most.
    pub passes: usize,
}

impl Cacheable for BusPlan {
    fn build(catalogue: &Catalogue, id: QueueId) -> Option<Self> {
        let (bus, records) = catalogue.bus_with_rules(id)?;
        let (mut rules, mut patterns, mut rule_of_pattern) = (Vec::new(), Vec::new(), Vec::new());
        for (rule, pattern) in records
            .iter()
            .filter_map(|record| PlannedRule::parse(&bus, record))
        {
            if let Some(pattern) = pattern {
                patterns.push(pattern);
                rule_of_pattern.push(rules.len());
            }
            rules.push(rule);
        }
        Some(Self {
            is_complete: rules.len() == records.len(),
            patterns: PatternSet::new(patterns),
            bus,
            rules,
            rule_of_pattern,
        })
    }

    fn record(&self) -> &Arc<QueueRecord> {
        &self.bus
    }

    fn bytes(&self) -> usize {
        let texts = self.rules.iter().flat_map(|rule| {
            rule.record
                .targets
                .values()
                .chain([&rule.record.definition])
        });
        let pattern_bytes: usize = self
            .patterns
            .patterns()
            .iter()
            .map(|pattern| {
                pattern.conditions() * CONDITION_BYTES + pattern.total_depth() * NAME_BYTES
            })
            .sum();
        (self.rules.len() + 1) * ENTRY_BYTES
            + pattern_bytes
            + texts.map(String::len).sum::<usize>() * TEXT_EXPANSION
    }
}

impl PlannedRule {
    fn parse(bus: &QueueRecord, record: &Arc<RuleRecord>) -> Option<(Self, Option<Pattern>)> {
        let rule = Rule::decode(&record.definition)?;
        let pattern = rule
            .event_pattern
            .as_deref()
            .map(EventPattern::parse)
            .transpose()
            .ok()?;
        let targets = record
            .targets
            .iter()
            .map(|(name, text)| PlannedTarget::parse(rule_target_id(record.id, name), text));
        let planned = Self {
            record: Arc::clone(record),
            arn: rule_arn(&rule.region, bus.tenant, bus.own_name(), &record.key.name),
            region: rule.region,
            base_url: rule.base_url,
            targets: targets.collect::<Option<_>>()?,
        };
        Some((planned, pattern.map(|pattern| pattern.0)))
    }
}

impl PlannedTarget {
    fn parse(id: SubscriptionId, text: &str) -> Option<Self> {
        let target = Target::decode(text)?;
        Some(Self {
            id,
            address: Address::parse(&target.arn)?,
            dead_letter: target.dead_letter_arn().and_then(Address::parse),
            message_group: target.message_group_id().map(str::to_owned),
            transform: target.transform().ok()?,
            // Each path starts with the one character, and each placeholder with the other.
            passes: 1 + text.matches(['$', '<']).count(),
        })
    }
}
