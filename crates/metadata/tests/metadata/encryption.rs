//! Format level 10: data keys, and the commands that change them.

use crate::fixtures::tenant;
use crate::harness::Cluster;
use crate::tenant_settings::{at_level, run};
use hikyaku_metadata::{
    AddDataKey, BootstrapEncrypted, CreateTenant, EnableEncryption, EncryptionError, Envelope,
    Feature, FormatLevel, KeyRing, MergeKeyRing, RaiseFormats, Record, Reseal, SetTenantState,
    TenantId, TenantRecord, TenantState, WrappedKey, Wrapper,
};

const LEVEL: FormatLevel = Feature::Encryption.level();

fn wrapped(by: u32) -> WrappedKey {
    WrappedKey {
        wrapper: Wrapper::Sealing(by),
        bytes: vec![by as u8],
    }
}

fn add(id: u64, is_rotation: bool) -> AddDataKey {
    AddDataKey {
        tenant: tenant(1),
        id,
        wrapped: wrapped(1),
        is_rotation,
        abandoned: [].into(),
    }
}

fn reseal(id: u64, by: u32) -> Reseal {
    Reseal {
        tenant: tenant(1),
        data_keys: [(id, wrapped(by))].into(),
        secrets: [].into(),
    }
}

fn ring(cluster: &Cluster, tenant: TenantId) -> KeyRing {
    cluster.metadata.tenant(tenant).unwrap().ring.clone()
}

fn with_key(id: u64) -> Cluster {
    let mut cluster = at_level(LEVEL);
    run(&mut cluster, add(id, false)).unwrap();
    cluster
}

#[test]
fn nothing_changes_below_the_level() {
    let mut cluster = at_level(FormatLevel(9));
    assert_eq!(
        run(&mut cluster, EnableEncryption),
        Err(EncryptionError::NotFinalized)
    );
    assert_eq!(
        run(&mut cluster, add(1, false)),
        Err(EncryptionError::NotFinalized)
    );
    assert_eq!(
        run(&mut cluster, reseal(1, 2)),
        Err(EncryptionError::NotFinalized)
    );
    assert_eq!(cluster.metadata.tenants().count(), 0);
}

#[test]
fn only_a_cluster_that_never_had_a_queue_is_free_of_plaintext() {
    for has_queue in [false, true] {
        let mut cluster = Cluster::founded();
        if has_queue {
            cluster.create(0, "early");
        }
        let known_by = cluster.metadata.members().collect();
        run(
            &mut cluster,
            BootstrapEncrypted(RaiseFormats {
                formats: LEVEL,
                known_by,
            }),
        );
        run(&mut cluster, add(1, false)).unwrap();
        let activation = ring(&cluster, TenantId::DEFAULT).activation.unwrap();
        assert_eq!(activation.is_from_start(), !has_queue);
        assert_eq!(
            ring(&cluster, tenant(1)).plaintext_until_ms.is_some(),
            has_queue
        );
    }
}

#[test]
fn the_first_key_wins_and_a_rotation_keeps_the_hashing_key() {
    let mut cluster = with_key(5);
    run(&mut cluster, add(6, false)).unwrap();
    run(&mut cluster, add(3, true)).unwrap();
    let rotated = ring(&cluster, tenant(1));
    assert!(rotated.keys.keys().eq(&[3, 5]));
    assert_eq!((rotated.current, rotated.hashing), (Some(3), Some(5)));

    run(
        &mut cluster,
        AddDataKey {
            abandoned: [5].into(),
            ..add(9, true)
        },
    )
    .unwrap();
    let replaced = ring(&cluster, tenant(1));
    assert!(replaced.keys[&5].is_abandoned && !replaced.keys[&3].is_abandoned);
    assert_eq!(replaced.hashing, Some(9));
}

#[test]
fn a_configured_tenant_keeps_its_keys_when_it_gets_a_name() {
    let mut cluster = with_key(5);
    assert!(cluster.metadata.tenant(tenant(1)).unwrap().is_unnamed());
    let create = |name: &str| CreateTenant {
        tenant: tenant(1),
        name: name.to_owned(),
    };
    assert_eq!(run(&mut cluster, create("acme")), Ok(false));
    assert!(run(&mut cluster, create("other")).is_err());
    assert_eq!(cluster.metadata.tenant(tenant(1)).unwrap().name, "acme");
    assert_eq!(ring(&cluster, tenant(1)).current, Some(5));
}

#[test]
fn a_deleted_tenant_has_no_keys_but_names_all_their_wrappers() {
    let mut cluster = with_key(5);
    run(&mut cluster, reseal(5, 2)).unwrap();
    let before = ring(&cluster, tenant(1));
    run(
        &mut cluster,
        SetTenantState {
            tenant: tenant(1),
            state: TenantState::Deleted,
        },
    )
    .unwrap();
    run(&mut cluster, reseal(5, 3)).unwrap();
    let deleted = Err(EncryptionError::Deleted(tenant(1)));
    assert_eq!(run(&mut cluster, add(6, true)), deleted);
    assert_eq!(
        run(
            &mut cluster,
            MergeKeyRing {
                tenant: tenant(1),
                ring: before
            }
        ),
        deleted
    );
    let after = ring(&cluster, tenant(1));
    assert!(after.is_empty());
    assert_eq!(after.wrappers, [1, 2, 3].map(Wrapper::Sealing).into());
}

#[test]
fn rings_merge_and_the_newer_wrapping_wins() {
    let (mut ours, mut theirs) = (with_key(1), with_key(2));
    let old = ring(&theirs, tenant(1));
    run(&mut theirs, reseal(2, 7)).unwrap();
    for ring in [old.clone(), ring(&theirs, tenant(1)), old] {
        run(
            &mut ours,
            MergeKeyRing {
                tenant: tenant(1),
                ring,
            },
        )
        .unwrap();
    }
    let merged = ring(&ours, tenant(1));
    assert_eq!((merged.current, merged.hashing), (Some(1), Some(1)));
    assert_eq!(
        (&merged.keys[&1].wrapped, &merged.keys[&2].wrapped),
        (&wrapped(1), &wrapped(7))
    );
}

#[test]
fn older_routers_get_a_tenant_without_its_ring() {
    let mut record = with_key(5).metadata.tenant(tenant(1)).unwrap().clone();
    assert_eq!(TenantRecord::decode(&record.encode()).as_ref(), Ok(&record));
    record.downgrade(FormatLevel(9));
    assert_eq!(record.encode()[0], 1, "the version without extensions");
}

#[test]
fn the_commands_of_version_0_9_0_keep_their_bytes() {
    let raise = RaiseFormats {
        formats: LEVEL,
        known_by: Vec::new(),
    };
    let key = WrappedKey {
        wrapper: Wrapper::Transit("k".to_owned()),
        bytes: vec![9],
    };
    let owner = tenant(1).number().to_le_bytes();
    let five = 5_u64.to_le_bytes();
    let key_bytes = [2, 1, 0, 0, 0, b'k', 1, 0, 0, 0, 9];
    let reseal = Reseal {
        data_keys: [(5, key.clone())].into(),
        ..reseal(5, 1)
    };
    let merge = MergeKeyRing {
        tenant: tenant(1),
        ring: KeyRing::default(),
    };
    for (command, bytes) in [
        (EnableEncryption.into(), vec![55]),
        (
            BootstrapEncrypted(raise).into(),
            vec![56, 10, 0, 0, 0, 0, 0, 0, 0],
        ),
        (
            AddDataKey {
                wrapped: key,
                ..add(5, true)
            }
            .into(),
            [&[57][..], &owner, &five, &key_bytes, &[1, 0, 0, 0, 0]].concat(),
        ),
        (
            reseal.into(),
            [&[58][..], &owner, &[1, 0, 0, 0], &five, &key_bytes, &[0; 4]].concat(),
        ),
        (merge.into(), [&[59][..], &owner, &[0; 12]].concat()),
    ] {
        let envelope = Envelope {
            request_id: hikyaku_queue::RequestId(0),
            not_after: 0,
            command,
        };
        assert!(envelope.encode().ends_with(&bytes), "{envelope:?}");
        assert_eq!(Envelope::decode(&envelope.encode()), Ok(envelope));
    }
}
