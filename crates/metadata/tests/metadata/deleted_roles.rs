//! What the deletion of an IAM role does to the policies that name it.

use hikyaku_metadata::IdentityChange::DeleteRole;
use hikyaku_metadata::{
    Attributes, ChangeError, Command, FormatLevel, IamRoleKey, IamRoleSettings, IdentityError,
    Metadata, Reply, RestoreError, RestoreIdentity, plan_revocations,
};
use hikyaku_queue::QueueId;

use crate::fixtures::tenant;
use crate::harness::{Cluster, SECOND, create};
use crate::identities::{apply, key, put_role, with_role_at};
use crate::topics::copy;

const LEVEL: FormatLevel = FormatLevel(19);
const QUEUE: QueueId = QueueId(1);
const ROLE: &str = "arn:aws:iam::000000000001:role/orders";
const DELETED: &str = "arn:aws:iam::000000000001:role/orders (deleted)";

/// A policy that grants to `grantee` in each possible place, and names [`ROLE`] in those that grant nothing by themselves.
fn policy(grantee: &str) -> String {
    format!(
        r#"{{ "Statement": [
            {{ "Sid": "é", "Principal": {{ "AWS": "{grantee}" }}, "Effect": "Allow" }},
            {{ "Effect": "Deny", "NotPrincipal": {{ "AWS": [ "{grantee}" , "{ROLE}2", "{grantee}"] }} }},
            {{ "Effect": "Deny", "Principal": {{ "AWS": "{ROLE}" }} }},
            {{ "Effect": "Allow", "Principal": "*", "Condition": {{ "ArnEquals": {{ "aws:PrincipalArn": "{ROLE}" }} }} }}
        ] }}"#
    )
}

fn attributes(policy: &str) -> Attributes {
    Attributes {
        policy: Some(policy.to_owned()),
        ..Attributes::default()
    }
}

/// A cluster with the role, and with another tenant's queue that has this policy.
fn with_queue(level: FormatLevel, policy: &str) -> Cluster {
    let mut cluster = with_role_at(level);
    cluster.ask(SECOND, create("q", attributes(policy)));
    cluster
}

fn after_deletion(level: FormatLevel, policy: &str) -> String {
    let mut cluster = with_queue(level, policy);
    apply(&mut cluster, DeleteRole { key: key() }).unwrap();
    cluster.record(QUEUE).settings.policy.clone()
}

#[test]
fn every_spelling_of_the_role_loses_its_grants() {
    for grantee in [
        ROLE,
        "arn:aws:iam::000000000001:role/team/orders",
        r"arn:aws:iam::000000000001:r\u006fle\/orders",
        "arn:aws:sts::000000000001:assumed-role/orders/pod",
    ] {
        assert_eq!(after_deletion(LEVEL, &policy(grantee)), policy(DELETED));
    }
}

#[test]
fn a_private_key_of_the_json_library_does_not_hide_a_grant() {
    for dollar in ["$", r"\u0024"] {
        let action =
            format!(r#""Action": {{"{dollar}serde_json::private::RawValue": "\"*\""}}, "Sid""#);
        let with_key = |grantee: &str| policy(grantee).replace(r#""Sid""#, &action);
        assert_eq!(after_deletion(LEVEL, &with_key(ROLE)), with_key(DELETED));
    }
}

#[test]
fn other_principals_and_invalid_policies_are_unchanged() {
    for text in [
        policy("arn:aws:iam::000000000002:role/orders"),
        policy("arn:aws:iam::000000000001:user/orders"),
        policy("arn:aws:iam::000000000001:role/orders/other"),
        ROLE.to_owned(),
    ] {
        assert_eq!(after_deletion(LEVEL, &text), text);
    }
}

#[test]
fn level_18_changes_no_policy() {
    assert_eq!(after_deletion(FormatLevel(18), &policy(ROLE)), policy(ROLE));
}

#[test]
fn a_policy_does_not_outgrow_its_limit() {
    let padding = " ".repeat(8_192 - policy(ROLE).len());
    let marked = after_deletion(LEVEL, &(policy(ROLE) + &padding));
    assert_eq!(
        marked.trim_end(),
        policy("arn:aws:iam::000000000001:role/!")
    );
}

#[test]
fn a_role_can_be_deleted_after_the_queue_that_named_it() {
    let mut cluster = with_queue(LEVEL, &policy(ROLE));
    cluster.delete(SECOND, QUEUE);
    assert_eq!(apply(&mut cluster, DeleteRole { key: key() }), Ok(false));
}

#[test]
fn a_recovery_repeats_the_deletion_and_later_changes_of_the_policy() {
    for latest in [policy(DELETED), policy("000000000002")] {
        let mut lost = with_queue(LEVEL, &policy(ROLE));
        apply(&mut lost, DeleteRole { key: key() }).unwrap();
        lost.set(2 * SECOND, QUEUE, attributes(&latest));

        let mut cluster = with_queue(LEVEL, &policy(ROLE));
        let mut plan = plan_revocations(
            &copy(&lost.metadata, LEVEL),
            &copy(&cluster.metadata, LEVEL),
        );
        plan.sort_by_key(|(description, _)| !description.starts_with("IAM role"));
        for (_, command) in plan {
            cluster.ask(3 * SECOND, command);
        }
        assert_eq!(cluster.metadata.iam_role(&key()), None);
        assert_eq!(cluster.record(QUEUE).settings.policy, latest);
    }
}

#[test]
fn a_recovery_ends_the_grants_of_a_queue_that_was_deleted_before_the_role() {
    let mut lost = with_queue(LEVEL, &policy(ROLE));
    lost.delete(SECOND, QUEUE);
    apply(&mut lost, DeleteRole { key: key() }).unwrap();

    let mut cluster = with_queue(LEVEL, &policy(ROLE));
    let before = copy(&lost.metadata, LEVEL);
    for (_, command) in plan_revocations(&before, &copy(&cluster.metadata, LEVEL)) {
        cluster.ask(3 * SECOND, command);
    }
    assert_eq!(cluster.record(QUEUE).settings.policy, policy(DELETED));
}

#[test]
fn policies_and_statements_in_the_form_of_arrays_lose_their_grants() {
    for form in [
        r#"{"Statement":[[null,"Allow",{"AWS":"ARN"},null,"*",null,"*",null,null]]}"#,
        r#"[null,null,[[null,"Deny",null,{"AWS":"ARN"},"*",null,"*",null,null]]]"#,
    ] {
        assert_eq!(
            after_deletion(LEVEL, &form.replace("ARN", ROLE)),
            form.replace("ARN", DELETED)
        );
    }
}

/// One entry changes four of these.
fn large_policy() -> String {
    policy(ROLE) + &" ".repeat(32 << 10)
}

fn with_large_policies(count: usize) -> Cluster {
    let mut cluster = with_role_at(LEVEL);
    for number in 0..count {
        cluster.ask(
            SECOND,
            create(&format!("q{number}"), attributes(&large_policy())),
        );
    }
    cluster
}

fn unchanged_policies(cluster: &Cluster) -> usize {
    let queues = cluster.metadata.list(tenant(0), "q", None, usize::MAX);
    queues
        .iter()
        .filter(|queue| queue.settings.policy == large_policy())
        .count()
}

#[test]
fn an_entry_changes_few_policies_and_the_name_is_reserved_until_the_last() {
    let mut cluster = with_large_policies(17);
    let role = cluster.metadata.iam_role(&key()).unwrap().clone();
    apply(&mut cluster, DeleteRole { key: key() }).unwrap();
    assert_eq!(cluster.metadata.iam_role(&key()), None);
    assert_eq!(unchanged_policies(&cluster), 13);
    assert_eq!(
        Metadata::decode(&cluster.metadata.encode()).unwrap(),
        cluster.metadata
    );

    assert!(cluster.metadata.housekeeping_due(SECOND));
    cluster.ask_all(SECOND, vec![Command::Housekeep; 3]);
    assert_eq!(unchanged_policies(&cluster), 9);

    assert_eq!(
        cluster.ask(SECOND, RestoreIdentity::Role(role).into()),
        Reply::RecordRestored(Err(RestoreError::RoleBeingDeleted))
    );
    for remaining in [1, 0] {
        assert_eq!(
            apply(&mut cluster, put_role(key(), 9, |_| ())),
            Err(ChangeError::Identity(IdentityError::RoleBeingDeleted))
        );
        assert_eq!(unchanged_policies(&cluster), remaining);
    }
    assert!(!cluster.metadata.housekeeping_due(SECOND));
    assert_eq!(apply(&mut cluster, put_role(key(), 9, |_| ())), Ok(false));
}

#[test]
fn new_policies_do_not_prolong_a_deletion() {
    let mut cluster = with_large_policies(8);
    apply(&mut cluster, DeleteRole { key: key() }).unwrap();
    cluster.ask(SECOND, create("later", attributes(&large_policy())));
    assert_eq!(unchanged_policies(&cluster), 0);
    assert_eq!(apply(&mut cluster, put_role(key(), 9, |_| ())), Ok(false));
}

#[test]
fn a_tenant_does_not_wait_for_the_deletions_of_another() {
    let mut cluster = with_large_policies(17);
    let other = IamRoleKey::new(tenant(0), "other");
    let put = put_role(other.clone(), 9, IamRoleSettings::distrust_issuer);
    apply(&mut cluster, put.clone()).unwrap();
    let granting = policy("arn:aws:iam::000000000000:role/other");
    cluster.ask(SECOND, create("other", attributes(&granting)));

    apply(&mut cluster, DeleteRole { key: key() }).unwrap();
    apply(&mut cluster, DeleteRole { key: other }).unwrap();
    assert_eq!(apply(&mut cluster, put), Ok(false));
    assert_eq!(unchanged_policies(&cluster), 5);
}

#[test]
fn a_recovery_finishes_an_unfinished_deletion() {
    let mut lost = with_large_policies(6);
    apply(&mut lost, DeleteRole { key: key() }).unwrap();
    assert_eq!(unchanged_policies(&lost), 2);

    let mut cluster = with_large_policies(6);
    for (_, command) in plan_revocations(
        &copy(&lost.metadata, LEVEL),
        &copy(&cluster.metadata, LEVEL),
    ) {
        cluster.ask(3 * SECOND, command);
    }
    assert_eq!(unchanged_policies(&cluster), 0);
}
