//! Reconciles the cluster's issuers and IAM roles with those that the chart declares in an annotation of the StatefulSet.
//!
//! Only records that carry the chart's marker are deleted. Deletions come first, and a rejected record blocks no other.

use super::admin::{Admin, AdminClient};
use super::identity_store::{IdentityStore, RecordKey};
use crate::Release;
use anyhow::{Context, bail};
use hikyaku_admin_api::v1::SHORTCUTS;
use serde::Deserialize;
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::Instant;

#[cfg(test)]
pub(super) mod tests;

const ANNOTATION: &str = "hikyaku/web-identity";

/// The `managed_by` of declared records. It omits the release's name, which a restore can change.
const MARKER: &str = "helm";

/// How often manual changes are reverted. Also the longest delay of a retry.
const RESYNC_INTERVAL: Duration = Duration::from_secs(60);

/// Doubles with each further failure.
const FIRST_RETRY_DELAY: Duration = Duration::from_secs(2);

/// Keeps an event readable.
const REPORTED_FAILURES_MAX: usize = 3;

type Definition = Map<String, Value>;

/// The content of the annotation.
#[derive(Default, PartialEq, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Declared {
    /// Set during a restore, which writes these records too.
    paused: bool,
    issuers: BTreeMap<String, Definition>,
    /// By the tenant's name or id, and then by name.
    roles: BTreeMap<String, BTreeMap<String, Definition>>,
}

/// The state of the reconciliation.
#[derive(Default)]
pub(super) struct IdentitySync {
    declared: Declared,
    /// The definition and result of each record's last write. Repeating the writes would fill the audit log.
    written: BTreeMap<RecordKey, (Definition, Value)>,
    /// Those of the last attempt.
    failures: Vec<String>,
    retry_delay: Duration,
    next_attempt: Option<Instant>,
}

impl IdentitySync {
    /// Reconciles if the declaration has changed or an attempt is due. Fails until all of it is applied.
    pub async fn poll(
        &mut self,
        release: &Release,
        admin: &Admin<impl AdminClient>,
    ) -> anyhow::Result<()> {
        // A volume expansion deletes the StatefulSet while its pods keep serving.
        let Some(stateful_set) = release.stateful_set().await? else {
            return Ok(());
        };
        let annotation = stateful_set["metadata"]["annotations"][ANNOTATION].as_str();
        let declared: Declared = serde_json::from_str(annotation.unwrap_or("{}"))
            .with_context(|| format!("invalid annotation {ANNOTATION}"))?;
        if declared.paused {
            return Ok(());
        }
        if declared != self.declared {
            self.declared = declared;
            self.retry_delay = Duration::ZERO;
            self.next_attempt = None;
        }
        if self.next_attempt.is_none_or(|due| due <= Instant::now()) {
            let mut session = match admin.connect().await {
                Ok(session) => session,
                // A release that does not use web identity gets no warning while it starts.
                Err(_) if annotation.is_none() && self.written.is_empty() => return Ok(()),
                Err(error) => return Err(error),
            };
            let log = |line: &str| release.log(line);
            self.failures = self.reconcile(&mut session.connection, log).await?;
            self.schedule_next_attempt();
        }
        match self.failures.split_at_checked(REPORTED_FAILURES_MAX) {
            _ if self.failures.is_empty() => Ok(()),
            None | Some((_, [])) => bail!("{}", self.failures.join("; ")),
            Some((first, rest)) => bail!("{}; and {} more", first.join("; "), rest.len()),
        }
    }

    fn schedule_next_attempt(&mut self) {
        self.retry_delay = match self.failures.is_empty() {
            true => RESYNC_INTERVAL,
            false => (self.retry_delay * 2).clamp(FIRST_RETRY_DELAY, RESYNC_INTERVAL),
        };
        self.next_attempt = Some(Instant::now() + self.retry_delay);
    }

    /// Returns the failures of single records. After an error, nothing has been changed.
    async fn reconcile(
        &mut self,
        store: &mut impl IdentityStore,
        log: impl Fn(&str),
    ) -> anyhow::Result<Vec<String>> {
        let mut failures = Vec::new();
        let desired = self.declared.resolve(store, &mut failures).await?;
        let stored = store.list_records(MARKER).await?;
        for key in stored.keys().filter(|key| !desired.contains_key(*key)) {
            match store.delete_record(key.clone()).await {
                Ok(()) => log(&format!("deleted {key}")),
                Err(error) => failures.push(format!("cannot delete {key}: {error:#}")),
            }
        }
        self.written.retain(|key, (definition, record)| {
            desired.get(key) == Some(&*definition) && stored.get(key) == Some(&*record)
        });
        for (key, definition) in desired {
            if self.written.contains_key(&key) {
                continue;
            }
            let mut marked = definition.clone();
            marked.insert("managed_by".to_owned(), MARKER.into());
            match store.put_record(key.clone(), marked.into()).await {
                Ok(record) => {
                    log(&format!("applied {key}"));
                    self.written.insert(key, (definition, record));
                }
                Err(error) => failures.push(format!("cannot apply {key}: {error:#}")),
            }
        }
        Ok(failures)
    }
}

impl Declared {
    /// The definitions by key, without the roles of tenants that do not exist.
    async fn resolve(
        &self,
        store: &mut impl IdentityStore,
        failures: &mut Vec<String>,
    ) -> anyhow::Result<BTreeMap<RecordKey, Definition>> {
        let mut desired = BTreeMap::new();
        for (name, issuer) in &self.issuers {
            desired.insert(RecordKey::Issuer(name.clone()), issuer.clone());
        }
        for (tenant, roles) in &self.roles {
            let Some(id) = store.tenant_id(tenant).await? else {
                failures.push(format!("the tenant {tenant} does not exist"));
                continue;
            };
            for (name, role) in roles {
                let (tenant, name) = (id.clone(), name.clone());
                let key = RecordKey::Role { tenant, name };
                if desired
                    .insert(key.clone(), expand_lists(role, &id))
                    .is_some()
                {
                    failures.push(format!(
                        "{key} is declared under both the tenant's name and its id"
                    ));
                }
            }
        }
        Ok(desired)
    }
}

/// The role with a policy in place of its shortcuts, if one of them is a list: the admin API takes one pattern for each.
/// The chart cannot write this policy, because it does not know the tenant's id.
fn expand_lists(role: &Definition, tenant_id: &str) -> Definition {
    let mut role = role.clone();
    let is_list = |field| role.get(field).is_some_and(Value::is_array);
    if !SHORTCUTS.into_iter().any(|(field, ..)| is_list(field)) {
        return role;
    }
    let mut statements = Vec::new();
    for (field, service, actions) in SHORTCUTS {
        let patterns = match role.remove(field) {
            Some(Value::Array(patterns)) => patterns,
            Some(pattern) => vec![pattern],
            None => continue,
        };
        // One statement for all patterns, because a policy can have only 20.
        let resources: Vec<String> = patterns
            .iter()
            .filter_map(Value::as_str)
            .map(|pattern| format!("arn:aws:{service}:*:{tenant_id}:{pattern}"))
            .collect();
        statements.push(json!({ "Effect": "Allow", "Action": actions, "Resource": resources }));
    }
    let policy = json!({ "Version": "2012-10-17", "Statement": statements });
    role.insert("policy".to_owned(), policy);
    role
}
