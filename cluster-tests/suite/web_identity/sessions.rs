//! Where a session is accepted, and what ends it.

use anyhow::Context;
use hikyaku_cluster_tests::process::Server;
use hikyaku_cluster_tests::web_identity::{Credentials, OK, SESSION_NAME};
use hikyaku_identity::Session;
use hikyaku_metadata::{SealingKey, SealingKeys};
use rustix::process::{Pid, Signal, kill_process};

use super::fixture::{Fixture, call, create_role, send, start_cluster};
use crate::backup::node::{Node, WAIT};

const REJECTED: &str = "403 InvalidClientTokenId";

pub async fn every_process_accepts_those_of_the_others(fixture: &Fixture) -> anyhow::Result<()> {
    for node in fixture.processes.iter().rev() {
        let session = fixture.session(node).await?;
        expect_everywhere(fixture, &session, OK).await?;
        let identity = call(node, &session, "sts:GetCallerIdentity", &[]).await?;
        assert_eq!(
            identity.text("Arn")?,
            format!("arn:aws:sts::111111111111:assumed-role/orders/{SESSION_NAME}")
        );
    }
    Ok(())
}

pub async fn altered_ones_are_rejected(fixture: &Fixture) -> anyhow::Result<()> {
    let router = fixture.router();
    let (session, other) = (
        fixture.session(router).await?,
        fixture.session(router).await?,
    );
    let (original, length) = (&session.token, session.token.len());
    let mut tokens = vec![
        other.token,
        original[..length - 4].to_owned(),
        format!("{original}AAAA"),
    ];
    tokens.extend([0, 10, length / 2, length - 1].map(|index| {
        let replacement = if original.as_bytes()[index] == b'A' {
            'Q'
        } else {
            'A'
        };
        format!(
            "{}{replacement}{}",
            &original[..index],
            &original[index + 1..]
        )
    }));
    let wrong_secret = Credentials {
        secret: other.secret,
        ..session.clone()
    };
    for cache in ["cold", "warm"] {
        for token in &tokens {
            let altered = Credentials {
                token: token.clone(),
                ..session.clone()
            };
            assert_eq!(send(router, &altered).await?, REJECTED, "{cache} cache");
        }
        assert_eq!(
            send(router, &wrong_secret).await?,
            "403 SignatureDoesNotMatch"
        );
        assert_eq!(send(router, &session).await?, OK);
    }
    Ok(())
}

/// It has the same sealing key, issuer and role as its source.
pub async fn a_restored_cluster_accepts_only_its_own(fixture: &Fixture) -> anyhow::Result<()> {
    let source = fixture.router();
    let target = start_cluster(Server::partitioned_cluster(1, 1)?)
        .await?
        .remove(0);
    let of_source = fixture.session(source).await?;
    source.backup("create", &source.location()).await?;
    target.backup("restore", &source.location()).await?;
    let of_target = fixture.session(&target).await?;
    for (session, own, other) in [(&of_source, source, &target), (&of_target, &target, source)] {
        assert_eq!(send(own, session).await?, OK);
        assert_eq!(send(other, session).await?, REJECTED);
    }

    // A restore also changes the role's id. These two sessions differ in nothing but their cluster.
    let key: [u8; 64] = std::array::from_fn(|index| 0x01 + 0x22 * (index % 8) as u8);
    let keys = SealingKeys::new(SealingKey::new(key.into()), None);
    let open = |session: &Credentials| Session::open(&session.token, &session.key_id, &keys);
    for (origin, outcome) in [(&of_source, REJECTED), (&of_target, OK)] {
        let mut session = fixture.session(&target).await?;
        let mut state = open(&session)?;
        state.cluster = open(origin)?.cluster;
        session.token = state.seal(&keys, &session.key_id);
        assert_eq!(send(&target, &session).await?, outcome);
    }
    Ok(())
}

/// Restores the backup of the previous step, which is older than each end.
pub async fn ended_ones_stay_rejected(fixture: &Fixture) -> anyhow::Result<()> {
    let router = fixture.router();
    let restore = format!(
        "backup restore {} --skip-existing",
        router.location().display()
    );
    let redeclare = [fixture.create_issuer(), create_role()].map(|line| line + " --replace");
    for (end, undo) in [
        ("iam-role revoke acme orders --yes", restore),
        ("issuer delete k8s --yes", fixture.create_issuer()),
        ("iam-role delete acme orders --yes", create_role()),
        // Now both roles are in their first generation.
        ("iam-role delete acme orders --yes", create_role()),
    ] {
        let session = fixture.session(router).await?;
        router.run_all(&[&redeclare[0], &redeclare[1]]).await?;
        expect_everywhere(fixture, &session, OK).await?;
        router.run(end).await?;
        await_rejection(fixture, &session).await.context(end)?;
        router.run(&undo).await?;
        expect_everywhere(fixture, &fixture.session(router).await?, OK).await?;
        expect_everywhere(fixture, &session, REJECTED)
            .await
            .context(end)?;
    }
    Ok(())
}

/// Follows the manual's rotation, one process at a time.
pub async fn they_last_as_long_as_their_sealing_key(fixture: &Fixture) -> anyhow::Result<()> {
    let router = fixture.router();
    let old = fixture.session(router).await?;
    for keys in [[1, 2], [2, 1]] {
        for node in &fixture.processes {
            load_sealing_keys(node, &keys).await?;
            expect_everywhere(fixture, &old, OK).await?;
            expect_everywhere(fixture, &fixture.session(node).await?, OK).await?;
        }
    }
    let new = fixture.session(router).await?;
    WAIT.until("a reseal", async || {
        Ok(router.try_run("encryption reseal").await?.code == 0)
    })
    .await?;
    expect_everywhere(fixture, &old, OK).await?;
    for node in &fixture.processes {
        load_sealing_keys(node, &[2]).await?;
    }
    await_rejection(fixture, &old).await?;
    expect_everywhere(fixture, &new, OK).await
}

async fn load_sealing_keys(node: &Node, keys: &[u8]) -> anyhow::Result<()> {
    let reloads = || node.server.log().matches("reloaded sealing keys").count();
    let before = reloads();
    node.server.write_sealing_keys(keys)?;
    let pid = Pid::from_raw(node.server.pid().try_into()?).context("a process id is positive")?;
    kill_process(pid, Signal::HUP)?;
    WAIT.until("a reload", async || Ok(reloads() > before))
        .await
}

async fn expect_everywhere(
    fixture: &Fixture,
    session: &Credentials,
    expected: &str,
) -> anyhow::Result<()> {
    for (index, node) in fixture.processes.iter().enumerate() {
        let outcome = send(node, session).await?;
        anyhow::ensure!(
            outcome == expected,
            "process {index}: {outcome} instead of {expected}"
        );
    }
    Ok(())
}

async fn await_rejection(fixture: &Fixture, session: &Credentials) -> anyhow::Result<()> {
    WAIT.until("the end of a session", async || {
        Ok(expect_everywhere(fixture, session, REJECTED).await.is_ok())
    })
    .await
}
