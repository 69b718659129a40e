//! The bootstrap of a cluster that is to encrypt.

use std::collections::BTreeMap;
use std::time::Duration;

use hikyaku_cluster::ConditionKind;

use super::driver::{Driver, EVENTUALLY};
use crate::runner::Outcome;
use crate::site::Topology;
use crate::tenants::{self, Queue, TENANT_A};

const SECRETS: Queue<'static> = (TENANT_A, "secrets");

/// One node goes down before the cluster has enabled encryption.
pub fn a_node_is_down_during_the_bootstrap(seed: u64) -> Outcome {
    let topology = Topology {
        encrypts: true,
        ..Topology::THREE_REPLICAS
    };
    let mut cluster = Driver::before_bootstrap(seed, topology);
    // The bootstrap needs its promise. It goes down before it learns the result.
    for _ in 0..EVENTUALLY.as_millis() {
        if cluster.machine(1).node().is_some() {
            break;
        }
        cluster.run_for(Duration::from_millis(1));
    }
    cluster.kill(3);
    let is_created = cluster.call(1, async |node, _| {
        Some(
            tenants::create(&node, SECRETS, BTreeMap::new())
                .await
                .is_some(),
        )
    });
    assert!(
        !is_created,
        "a queue was created before encryption was enabled"
    );
    cluster.expect_condition(
        &[1, 2],
        ConditionKind::EncryptionPending,
        Duration::from_secs(10),
    );
    let encrypts = |cluster: &mut Driver| {
        cluster.call(1, async |node, _| {
            Some(node.cluster_status().await?.encrypts)
        })
    };
    assert!(!encrypts(&mut cluster));

    cluster.start(3);
    cluster.begin_load();
    assert!(encrypts(&mut cluster));
    // Every body begins with its tenant and a slash.
    let plaintext = format!("{TENANT_A}/").into_bytes();
    for disk in (1..=3).map(|number| cluster.machine(number).disk()) {
        for path in disk.files() {
            let content = disk.content(&path).unwrap_or_default();
            let has_plaintext = content
                .windows(plaintext.len())
                .any(|bytes| bytes == plaintext);
            assert!(!has_plaintext, "{path} has a plaintext body");
        }
    }
    cluster.finish()
}
