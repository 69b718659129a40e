//! The reconciliation against a store in memory.

use super::*;
use anyhow::ensure;
use serde_json::json;

#[derive(Default)]
pub(in crate::controller) struct MemoryStore {
    records: BTreeMap<RecordKey, Value>,
    writes: usize,
}

impl IdentityStore for MemoryStore {
    async fn tenant_id(&mut self, tenant: &str) -> anyhow::Result<Option<String>> {
        ensure!(tenant != "unreachable", "timed out");
        Ok(matches!(tenant, "acme" | "7").then(|| "7".to_owned()))
    }

    async fn list_records(
        &mut self,
        managed_by: &str,
    ) -> anyhow::Result<BTreeMap<RecordKey, Value>> {
        let mut records = self.records.clone();
        records.retain(|_, record| record["managed_by"] == managed_by);
        Ok(records)
    }

    async fn put_record(&mut self, key: RecordKey, definition: Value) -> anyhow::Result<Value> {
        ensure!(definition["send"] != "", "empty pattern");
        self.writes += 1;
        self.records.insert(key, definition.clone());
        Ok(definition)
    }

    async fn delete_record(&mut self, key: RecordKey) -> anyhow::Result<()> {
        self.writes += 1;
        self.records.remove(&key);
        Ok(())
    }
}

fn role(name: &str) -> RecordKey {
    let (tenant, name) = ("7".to_owned(), name.to_owned());
    RecordKey::Role { tenant, name }
}

async fn apply(
    sync: &mut IdentitySync,
    store: &mut MemoryStore,
    declared: Value,
) -> anyhow::Result<Vec<String>> {
    sync.declared = serde_json::from_value(declared)?;
    sync.reconcile(store, |_| {}).await
}

async fn installed() -> (IdentitySync, MemoryStore) {
    let (mut sync, mut store) = (IdentitySync::default(), MemoryStore::default());
    let declared =
        json!({ "issuers": { "k8s": {} }, "roles": { "acme": { "orders": { "send": "a" } } } });
    apply(&mut sync, &mut store, declared).await.unwrap();
    assert_eq!(store.records.len(), 2);
    (sync, store)
}

#[tokio::test(crate = "seeded")]
async fn a_restarted_controller_deletes_the_last_declared_records_but_no_others() {
    let (_, mut store) = installed().await;
    store.records.insert(role("manual"), json!({}));
    apply(&mut IdentitySync::default(), &mut store, json!({}))
        .await
        .unwrap();
    assert_eq!(Vec::from_iter(store.records.into_keys()), [role("manual")]);
}

#[tokio::test(crate = "seeded")]
async fn only_changed_records_are_written() {
    let (mut sync, mut store) = installed().await;
    for (stored, declared, writes) in [("a", "a", 0), ("*", "a", 1), ("a", "b", 1)] {
        store.writes = 0;
        store.records.get_mut(&role("orders")).unwrap()["send"] = json!(stored);
        let by_id = json!({ "issuers": { "k8s": {} }, "roles": { "7": { "orders": { "send": declared } } } });
        apply(&mut sync, &mut store, by_id).await.unwrap();
        assert_eq!(store.writes, writes);
        assert_eq!(store.records[&role("orders")]["send"], declared);
    }
}

#[tokio::test(crate = "seeded")]
async fn a_mistake_blocks_neither_deletions_nor_other_records() {
    let (mut sync, mut store) = installed().await;
    let roles = json!({ "absent": { "a": {} }, "acme": { "bad": { "send": "" }, "good": {} } });
    let failures = apply(&mut sync, &mut store, json!({ "roles": roles })).await;
    let expected = [
        "the tenant absent does not exist",
        "cannot apply the IAM role 7/bad: empty pattern",
    ];
    assert_eq!(failures.unwrap(), expected);
    assert_eq!(Vec::from_iter(store.records.into_keys()), [role("good")]);
}

#[tokio::test(crate = "seeded")]
async fn lists_of_patterns_become_a_policy_within_the_tenant() {
    let (mut sync, mut store) = installed().await;
    let orders = json!({ "issuer": "k8s", "send": ["a", "b*"], "publish": "c" });
    let declared = json!({ "roles": { "acme": { "orders": orders } } });
    apply(&mut sync, &mut store, declared).await.unwrap();

    let send = [
        "sqs:SendMessage",
        "sqs:GetQueueUrl",
        "sqs:GetQueueAttributes",
    ];
    let publish = ["sns:Publish", "sns:GetTopicAttributes"];
    let statements = json!([
        { "Effect": "Allow", "Action": send, "Resource": ["arn:aws:sqs:*:7:a", "arn:aws:sqs:*:7:b*"] },
        { "Effect": "Allow", "Action": publish, "Resource": ["arn:aws:sns:*:7:c"] },
    ]);
    let policy = json!({ "Version": "2012-10-17", "Statement": statements });
    let expected = json!({ "issuer": "k8s", "managed_by": "helm", "policy": policy });
    assert_eq!(store.records[&role("orders")], expected);
}

#[tokio::test(crate = "seeded")]
async fn a_failed_tenant_lookup_deletes_nothing() {
    let (mut sync, mut store) = installed().await;
    let declared = json!({ "roles": { "unreachable": { "orders": {} } } });
    assert!(apply(&mut sync, &mut store, declared).await.is_err());
    assert_eq!(store.records.len(), 2);
}
