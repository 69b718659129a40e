//! Issuers, IAM roles, and the limits on them.

use hikyaku_metadata::IdentityChange::{
    DeleteIssuer, DeleteRole, PutIssuer, PutRole, RevokeRole, SetIssuerKeys, UpdateIssuer,
    UpdateRole,
};
use hikyaku_metadata::IdentityError as Error;
use hikyaku_metadata::{
    Change, ChangeError, Command, Conditional, CreateTenant, FormatLevel, Grant, IamRoleKey,
    IamRoleRecord, IamRoleSettings, IdentityChange, Inheritable, IssuerRecord, IssuerSettings,
    KeySource, ProvenanceRecord, RecordKey, Reply, Resource, RestoreError, RestoreIdentity,
    SetTenantState, TenantState,
};

use crate::encodings::hex;
use crate::fixtures::{envelope, hold_outage, tenant};
use crate::harness::{Cluster, SECOND};
use crate::tenant_settings::{at_level, run};
use crate::topics::copy;

const OLDER: FormatLevel = FormatLevel(13);
const LEVEL: FormatLevel = FormatLevel(14);
const ISSUER: &str = "k8s";

pub fn key() -> IamRoleKey {
    IamRoleKey::new(tenant(1), "orders")
}

fn put_issuer(id: u128, edit: impl Fn(&mut IssuerSettings)) -> IdentityChange {
    let mut settings = IssuerSettings {
        url: "u".into(),
        audiences: ["a".into()].into(),
        tenant: None,
        source: KeySource::Discovery { ca: None },
        managed_by: "m".into(),
    };
    edit(&mut settings);
    PutIssuer {
        name: ISSUER.into(),
        id,
        settings,
    }
}

pub fn put_role(key: IamRoleKey, id: u128, edit: impl Fn(&mut IamRoleSettings)) -> IdentityChange {
    let mut settings = IamRoleSettings {
        issuer: ISSUER.into(),
        subjects: ["s".into()].into(),
        max_session_seconds: 3_600,
        policy: "p".into(),
        managed_by: "m".into(),
    };
    edit(&mut settings);
    PutRole { key, id, settings }
}

fn update_role(policy: Option<&str>, max_session_seconds: Option<u32>) -> IdentityChange {
    UpdateRole {
        key: key(),
        issuer: None,
        subjects: None,
        max_session_seconds,
        policy: policy.map(Into::into),
    }
}

fn set_source(source: KeySource) -> IdentityChange {
    UpdateIssuer {
        name: ISSUER.into(),
        id: 9,
        url: None,
        audiences: None,
        source: Some(source),
    }
}

fn fetched(cluster: &Cluster, keys: &str) -> IdentityChange {
    let IssuerRecord {
        name, id, revision, ..
    } = issuer(cluster);
    SetIssuerKeys {
        name,
        id,
        revision,
        keys: keys.into(),
    }
}

fn command(change: IdentityChange) -> Conditional {
    Conditional {
        changes: vec![Change::Identity(change)],
        ..Conditional::default()
    }
}

pub fn apply(cluster: &mut Cluster, change: IdentityChange) -> Result<bool, ChangeError> {
    run(cluster, command(change))
}

fn issuer(cluster: &Cluster) -> IssuerRecord {
    cluster.metadata.issuer(ISSUER).unwrap().clone()
}

fn role(cluster: &Cluster) -> IamRoleRecord {
    cluster.metadata.iam_role(&key()).unwrap().clone()
}

fn provenance(record: &impl Inheritable) -> RestoreIdentity {
    RestoreIdentity::Provenance(ProvenanceRecord {
        key: record.provenance_key(),
        creator: 7,
        revision: 0,
    })
}

fn with_role() -> Cluster {
    with_role_at(LEVEL)
}

pub fn with_role_at(level: FormatLevel) -> Cluster {
    let mut cluster = at_level(level);
    run(
        &mut cluster,
        CreateTenant {
            tenant: tenant(1),
            name: "acme".into(),
        },
    )
    .unwrap();
    assert_eq!(apply(&mut cluster, put_issuer(1, |_| {})), Ok(false));
    assert_eq!(apply(&mut cluster, put_role(key(), 2, |_| {})), Ok(false));
    cluster
}

#[test]
fn level_13_neither_stores_nor_sees_them() {
    let (mut older, cluster) = (at_level(OLDER), with_role());
    assert_eq!(
        apply(&mut older, put_issuer(1, |_| {})),
        Err(Error::NotFinalized.into())
    );
    assert_eq!(
        run(&mut older, RestoreIdentity::Issuer(issuer(&cluster))),
        Err(RestoreError::NotFinalized)
    );
    let seen = copy(&cluster.metadata, OLDER);
    assert_eq!(
        seen.issuers.values().count() + seen.iam_roles.values().count(),
        0
    );
    assert_eq!(seen.digest(OLDER), cluster.metadata.digest(OLDER));
    assert_ne!(seen.digest(LEVEL), cluster.metadata.digest(LEVEL));
}

#[test]
fn no_declaration_or_patch_undoes_a_revocation_or_another_patch() {
    let mut cluster = with_role();
    apply(&mut cluster, RevokeRole { key: key() }).unwrap();
    let (revision, before) = (cluster.metadata.revision(), role(&cluster));
    for repeated in [put_issuer(8, |_| {}), put_role(key(), 9, |_| {})] {
        assert_eq!(apply(&mut cluster, repeated), Ok(true));
    }
    assert_eq!(cluster.metadata.revision(), revision);

    for change in [
        put_role(key(), 9, |settings| settings.managed_by.clear()),
        update_role(Some("narrow"), None),
        DeleteIssuer {
            name: ISSUER.into(),
        },
        update_role(None, Some(900)),
    ] {
        apply(&mut cluster, change).unwrap();
    }
    let after = role(&cluster);
    assert_eq!((after.id, after.generation), (2, 2));
    assert_eq!(
        (&*after.settings.policy, after.settings.max_session_seconds),
        ("narrow", 900)
    );
    assert!(after.modified_at_ms > before.modified_at_ms);
    apply(&mut cluster, DeleteRole { key: key() }).unwrap();
    assert_eq!(
        apply(&mut cluster, update_role(None, None)),
        Err(Error::NoSuchRole.into())
    );
}

#[test]
fn a_late_fetch_does_not_overwrite_a_changed_issuer() {
    for (change, id, keys) in [
        (
            set_source(KeySource::Discovery {
                ca: Some("c".into()),
            }),
            1,
            Some("old"),
        ),
        (set_source(KeySource::Kubernetes), 1, None),
        (
            set_source(KeySource::Static { keys: "own".into() }),
            1,
            Some("own"),
        ),
        (put_issuer(9, |settings| settings.url.push('2')), 9, None),
        (
            put_issuer(9, |settings| settings.tenant = Some(tenant(1))),
            9,
            Some("old"),
        ),
    ] {
        let mut cluster = with_role();
        let (version, first) = (issuer(&cluster).version(), fetched(&cluster, "old"));
        apply(&mut cluster, first).unwrap();
        assert_eq!(issuer(&cluster).version(), version);
        let late = fetched(&cluster, "late");
        apply(&mut cluster, change).unwrap();
        assert_eq!(apply(&mut cluster, late), Err(Error::IssuerChanged.into()));
        let after = issuer(&cluster);
        assert_eq!((after.id, after.keys.as_deref()), (id, keys));
    }
}

#[test]
fn invalid_declarations_are_rejected() {
    let mut cluster = with_role();
    apply(
        &mut cluster,
        put_issuer(1, |settings| settings.tenant = Some(tenant(1))),
    )
    .unwrap();
    let named = |owner, name| put_role(IamRoleKey::new(tenant(owner), name), 3, |_| {});
    let large = "x".repeat(300_000);
    for (change, error) in [
        (named(0, "foreign"), Error::UnusableIssuer),
        (named(2, "orphan"), Error::NoSuchTenant(tenant(2))),
        (named(1, "a/b"), Error::InvalidRoleName),
        (
            put_role(key(), 3, |settings| settings.subjects.clear()),
            Error::InvalidSubjects,
        ),
        (update_role(Some(""), None), Error::InvalidPolicy),
        (update_role(None, Some(899)), Error::InvalidDuration),
        (
            put_issuer(3, |settings| settings.url.push('\n')),
            Error::InvalidUrl,
        ),
        (
            put_issuer(3, |settings| settings.audiences.clear()),
            Error::InvalidAudiences,
        ),
        (
            set_source(KeySource::Discovery {
                ca: Some(large.as_str().into()),
            }),
            Error::CaTooLarge,
        ),
        (fetched(&cluster, &large), Error::KeysTooLarge),
    ] {
        assert_eq!(apply(&mut cluster, change), Err(error.into()));
    }
}

#[test]
fn the_roles_of_a_tenant_are_limited_in_number_and_size() {
    for (policy_bytes, expected) in [(1, 1_000), (10_000, 379)] {
        let mut cluster = with_role();
        let put = |owner, number: u128| {
            let key = IamRoleKey::new(tenant(owner), &number.to_string());
            put_role(key, number, |settings| {
                settings.policy = "p".repeat(policy_bytes).into()
            })
        };
        let commands = (0..expected).map(|number| command(put(1, number)).into());
        let mut replies = cluster.ask_all(SECOND, commands.collect());
        assert_eq!(
            replies.pop(),
            Some(Reply::Changed(Err(Error::TenantFull.into())))
        );
        assert_eq!(replies.pop(), Some(Reply::Changed(Ok(false))));
        apply(&mut cluster, update_role(Some("q"), None)).unwrap();
        apply(&mut cluster, put(0, 0)).unwrap();
    }
}

#[test]
fn a_deleted_tenant_leaves_nothing_and_a_role_is_restored_once() {
    let mut cluster = with_role();
    apply(
        &mut cluster,
        put_role(IamRoleKey::new(tenant(0), "other"), 3, |_| {}),
    )
    .unwrap();
    apply(
        &mut cluster,
        put_issuer(1, |settings| settings.tenant = Some(tenant(1))),
    )
    .unwrap();
    let saved = role(&cluster);
    for is_first in [true, false] {
        apply(&mut cluster, DeleteRole { key: key() }).unwrap();
        run(&mut cluster, RestoreIdentity::Role(saved.clone())).unwrap();
        run(&mut cluster, provenance(&saved)).unwrap();
        assert_eq!(cluster.metadata.iam_role(&key()).is_some(), is_first);
    }
    apply(&mut cluster, put_role(key(), 4, |_| {})).unwrap();
    run(
        &mut cluster,
        SetTenantState {
            tenant: tenant(1),
            state: TenantState::Deleted,
        },
    )
    .unwrap();
    let left = copy(&cluster.metadata, LEVEL);
    assert_eq!(
        left.issuers.values().count() + left.provenance.values().count(),
        0
    );
    assert_eq!(
        Vec::from_iter(left.iam_roles.values().map(|role| role.id)),
        [3]
    );
    assert_eq!(
        run(&mut cluster, RestoreIdentity::Role(saved)),
        Err(RestoreError::TenantDeleted(tenant(1)))
    );
}

#[test]
fn the_formats_are_pinned() {
    assert_eq!(key().to_bytes(), b"000000000001/orders");
    assert_eq!(IamRoleKey::from_bytes(&key().to_bytes()), Some(key()));
    let mut cluster = with_role();
    let (issuer, role) = (issuer(&cluster), role(&cluster));
    let mut lines = vec![format!("{:x} {:x}", issuer.version(), role.version())];
    let restores = [
        provenance(&issuer),
        provenance(&role),
        RestoreIdentity::Issuer(issuer),
        RestoreIdentity::Role(role),
    ];
    let changes = [
        fetched(&cluster, "k"),
        put_issuer(3, |settings| settings.tenant = Some(tenant(1))),
        set_source(KeySource::JwksUrl {
            url: "j".into(),
            ca: Some("c".into()),
        }),
        set_source(KeySource::Static { keys: "k".into() }),
        set_source(KeySource::Kubernetes),
        put_role(key(), 4, |_| {}),
        update_role(Some("q"), Some(1)),
        RevokeRole { key: key() },
        DeleteRole { key: key() },
        DeleteIssuer {
            name: ISSUER.into(),
        },
    ];
    let mut commands = Vec::from(restores.map(Command::from));
    commands.extend(changes.map(|change| Command::from(command(change))));
    for resource in [Resource::Issuer(ISSUER.into()), Resource::IamRole(key())] {
        commands.push(
            Conditional {
                resource: Some(resource),
                ..Conditional::default()
            }
            .into(),
        );
    }
    for command in commands {
        let reply = run(&mut cluster, command.clone()).encode();
        lines.push(format!(
            "{} {}",
            hex(&envelope(1, 2, command).encode()),
            hex(&reply)
        ));
    }
    assert_eq!(lines.join("\n"), include_str!("identities.hex").trim_end());
}

#[test]
fn the_deletion_of_a_role_does_not_rank_before_changes_that_wrong_clocks_dated() {
    let mut cluster = with_role_at(FormatLevel::LATEST);
    let grant = Grant::IamRole(role(&cluster).into());
    let other = IamRoleKey::new(tenant(1), "other");
    cluster.ask(SECOND, hold_outage(2_000 * SECOND));
    apply(&mut cluster, put_role(other.clone(), 3, |_| {})).unwrap();
    apply(&mut cluster, DeleteRole { key: other }).unwrap();
    cluster.ask(SECOND, hold_outage(0));
    apply(&mut cluster, DeleteRole { key: key() }).unwrap();
    let records = copy(&cluster.metadata, FormatLevel::LATEST);
    let deleted_at_ms = records.grants[&grant.key()].version.changed_at_ms();
    assert_eq!(deleted_at_ms, Some(2_001 * SECOND));
}
