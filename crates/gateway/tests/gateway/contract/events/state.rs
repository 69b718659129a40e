//! The buses and rules of all tenants, as the catalogue has them.

use std::sync::Arc;

use hikyaku_metadata::{QueueRecord, RuleChange, RuleRecord, SourceChange, SourceKind};
use serde_json::{Value, json};

use crate::harness::TestServer;

fn buses(server: &TestServer) -> Vec<(Arc<QueueRecord>, Vec<Arc<RuleRecord>>)> {
    let catalogue = server.node.catalogue();
    let buses = catalogue.all_sources(SourceKind::Bus).into_iter();
    buses
        .filter_map(|bus| catalogue.bus_with_rules(bus.descriptor.id))
        .collect()
}

/// All buses with their settings, tags and rules.
pub fn snapshot(server: &TestServer) -> Value {
    let buses = buses(server).into_iter();
    buses
        .map(|(bus, rules)| {
            json!([
                bus.own_name(),
                bus.definition(),
                bus.tags,
                format!("{rules:?}")
            ])
        })
        .collect()
}

/// Deletes all rules, and all buses but the default ones.
pub async fn clear(server: &TestServer) {
    let node = &server.node;
    for (bus, rules) in buses(server) {
        for rule in rules {
            if !rule.targets.is_empty() {
                let change = RuleChange::RemoveTargets(rule.targets.keys().cloned().collect());
                node.change_rule(rule.key.clone(), change).await.unwrap();
            }
            node.change_rule(rule.key.clone(), RuleChange::Remove)
                .await
                .unwrap();
        }
        if bus.own_name() != "default" {
            node.change_source(bus.descriptor.id, SourceChange::Remove)
                .await
                .unwrap();
        }
    }
}
