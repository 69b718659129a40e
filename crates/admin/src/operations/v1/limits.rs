//! Limits between their JSON and stored forms, and a tenant's use of them.

use std::collections::BTreeMap;

use hikyaku_admin_api::v1;
use hikyaku_cluster::StorageCharge;
use hikyaku_metadata::{Limit, Limits, SourceKind, UNLIMITED};
use tonic::Status;

use super::storage;
use crate::operations::request::{invalid, no_such_tenant, unavailable};
use crate::service::Call;

pub(crate) async fn get(
    call: &mut Call<'_>,
    request: v1::GetLimits,
) -> Result<v1::TenantLimits, Status> {
    let node = call.service.node()?;
    let tenant = call.tenant(&node, &request.tenant).await?;
    node.read_barrier().await.map_err(unavailable)?;
    let record = node.catalogue().tenant_or_default(tenant);
    let record = record.ok_or_else(|| no_such_tenant(&request.tenant))?;
    let charges = node.storage_of(tenant).await;
    let load = node.tenant_load(tenant).await;
    let schedules = node.schedule_count_of(tenant).await;
    let sources = |kind| Some(node.catalogue().source_count_of(kind, tenant) as u64);
    call.version = Some(record.version());
    Ok(v1::TenantLimits {
        tenant: tenant.to_string(),
        plan: record.settings.plan.clone(),
        limits: to_json(record.settings.limits),
        effective_limits: effective(node.catalogue().limits_of(tenant)),
        usage: v1::LimitUsage {
            stored_bytes: Some(charges.values().copied().sum::<StorageCharge>().limit_use()),
            queues: node.catalogue().limited_count_of(tenant) as u64,
            requests_per_second: load.map(|it| rounded(it.requests_per_second)),
            bytes_per_second: load.map(|it| rounded(it.bytes_per_second)),
            connections: load.map(|it| it.connections),
            event_buses: sources(SourceKind::Bus),
            rules: Some(node.catalogue().rule_count_of(tenant) as u64),
            schedule_groups: sources(SourceKind::ScheduleGroup),
            schedules: Some(schedules),
        },
        storage: storage::largest(tenant, charges, node.catalogue()),
    })
}

/// Two decimals are as precise as a moving average is.
fn rounded(rate: f64) -> f64 {
    (rate * 100.0).round() / 100.0
}

pub(super) fn to_json(limits: Limits) -> v1::Limits {
    let mut json = v1::Limits::default();
    for (name, field) in json.fields() {
        let value = limits.configured(named(name));
        *field = value.map(|it| i64::try_from(it).unwrap_or(v1::UNLIMITED));
    }
    json
}

/// Only the limits that apply, and those that lift a default.
pub(super) fn effective(limits: Limits) -> v1::Limits {
    let with_default = SourceKind::ALL.map(SourceKind::limit);
    let shown = limits
        .iter()
        .filter(|(limit, value)| *value != UNLIMITED || with_default.contains(limit));
    to_json(shown.collect())
}

pub(super) fn from_json(mut json: v1::Limits) -> Result<Limits, Status> {
    let fields = json.fields().into_iter();
    let given = fields.filter_map(|(name, value)| Some((named(name), (*value)?)));
    given
        .map(|(limit, value)| Ok((limit, checked(limit, value)?)))
        .collect()
}

pub(super) fn from_patch(
    mut json: v1::LimitsPatch,
) -> Result<BTreeMap<Limit, Option<u64>>, Status> {
    let fields = json.fields().into_iter();
    let given = fields.filter_map(|(name, value)| Some((named(name), (*value)?)));
    given
        .map(|(limit, value)| Ok((limit, value.map(|it| checked(limit, it)).transpose()?)))
        .collect()
}

/// Records a new value for the audit log; `None` if it is unset.
pub(super) fn audit(call: &mut Call<'_>, limit: Limit, value: Option<u64>) {
    let name = format!("limits.{limit}");
    match value {
        None => call.audit.record(&name, "unset"),
        Some(UNLIMITED) => call.audit.record(&name, "unlimited"),
        Some(value) => call.audit.record(&name, value),
    }
}

fn named(name: &str) -> Limit {
    let limit = Limit::ALL.into_iter().find(|it| it.name() == name);
    limit.expect("the API and the metadata have the same limits")
}

fn checked(limit: Limit, value: i64) -> Result<u64, Status> {
    let stored = match value {
        v1::UNLIMITED => Some(UNLIMITED),
        _ => u64::try_from(value).ok(),
    };
    stored.filter(|it| limit.accepts(*it)).ok_or_else(|| {
        let (lowest, highest) = limit.range();
        let or_unlimited = if limit.accepts(UNLIMITED) {
            ", or -1 for unlimited"
        } else {
            ""
        };
        let reason = format!("must be between {lowest} and {highest}{or_unlimited}");
        invalid(&format!("limits.{limit}"), reason)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_limit_keeps_its_value_in_json() {
        let mut limits: Limits = Limit::ALL.into_iter().zip(1..).collect();
        limits.set(Limit::Queues, Some(UNLIMITED));
        assert_eq!(from_json(to_json(limits)).unwrap(), limits);
        assert_eq!(to_json(limits).queues, Some(-1));
        assert_eq!(effective(limits).queues, None);
    }

    #[test]
    fn a_value_out_of_range_names_its_field() {
        for (limit, value) in [
            (Limit::Weight, -1),
            (Limit::Weight, 1_001),
            (Limit::RequestsPerSecond, 0),
            (Limit::Queues, -2),
        ] {
            let error = checked(limit, value).unwrap_err();
            assert!(error.message().starts_with(&format!("limits.{limit}: ")));
        }
    }
}
