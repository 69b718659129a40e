//! The life of a process: its background tasks, and its graceful shutdown.

use std::collections::BTreeSet;
use std::time::Duration;

use hikyaku_cluster::ConditionKind;
use hikyaku_metadata::GroupKey;
use hikyaku_records::UsageQuery;
use hikyaku_server::Platform;
use serde_json::json;

use super::driver::{Driver, EVENTUALLY};
use super::fanouts::Fanouts;
use crate::machine::Ended;
use crate::options::client::Message;
use crate::runner::Outcome;
use crate::site::Topology;

const CRITICAL: &str = "admin_listener client_listener disk_watchdog elections fast_failover heartbeats peer_listener peer_stream \
    replica_placement restart_monitor";

/// Without the jobs `tick`, `replay`, `redrive`, `delivery_turn` and `webhook`, which panic in the tests of their features.
const RESTARTING: &str = "address_search announcement audit_log catalogue catalogue_cache catalogue_check catch_up \
    checkpoints clock_monitor connectivity credential_reload delivery_turns disk_monitor dissemination format_level full_disk \
    group_bootstrap handovers issuer_keys join_monitor key_monitor key_use leader_route long_polls memory_monitor metadata_leader outbox partition_leader \
    peer_watch raft_group reconciler redrives relay repair replays replica_balancer rule_timers settings_sync \
    skip_reports snapshot_monitor spread_scaler stale_replica_check tenant_activity tenant_demand ticks time_notes time_series \
    two_voters undelivered_messages unknown_issuer_keys unreadable_monitor usage_reports usage_roll_up volume_monitor webhooks zone_monitor";

/// Every kind of task panics: the restarting ones at their start and again under load, and then each critical one.
pub fn panics(seed: u64) -> Outcome {
    let topology = Topology {
        injects_panics: true,
        ..Topology::THREE_REPLICAS
    };
    let mut cluster = Driver::before_bootstrap(seed, topology);
    let supervisors: Vec<_> = cluster
        .machines()
        .iter()
        .map(|machine| machine.supervisor())
        .collect();
    let inject_everywhere = || {
        for (supervisor, name) in supervisors
            .iter()
            .flat_map(|one| RESTARTING.split(' ').map(move |name| (one, name)))
        {
            supervisor.inject_panic(name);
        }
    };
    inject_everywhere();
    cluster.begin_load();
    let fanouts = Fanouts::create(&mut cluster);
    fanouts.publish(&mut cluster, "before");
    inject_everywhere();
    fanouts.publish(&mut cluster, "after");
    fanouts.drain(&mut cluster);
    assert_eq!(fanouts.outstanding(), 0, "published messages are lost");
    cluster.expect_progress(&cluster.running(), EVENTUALLY);

    let restarts = supervisors
        .iter()
        .flat_map(|supervisor| supervisor.watch_restarts().borrow().clone());
    let restarted: BTreeSet<_> = restarts.map(|(name, _)| name).collect();
    assert_eq!(restarted, RESTARTING.split(' ').collect());
    let names: BTreeSet<_> = supervisors
        .iter()
        .flat_map(|supervisor| supervisor.names())
        .collect();
    assert_eq!(&names - &restarted, CRITICAL.split(' ').collect());
    for number in cluster.running() {
        cluster.expect_condition(&[number], ConditionKind::TaskRestarted, Duration::ZERO);
    }

    for name in CRITICAL.split(' ') {
        let group = cluster.random_group();
        let (leader, _) = cluster.roles(group);
        cluster.machine(leader).supervisor().inject_panic(name);
        let ended = cluster.expect_exit(leader);
        assert!(
            matches!(&ended, Ended::Failed(error) if error.contains(name)),
            "{ended:?}"
        );
        cluster.start(leader);
        cluster.expect_progress(&cluster.running(), EVENTUALLY);
    }

    // A node that cannot hand over yet still accepts publishes, so its relay has to run until then.
    let (leader, followers) = cluster.roles(GroupKey::Metadata);
    let supervisor = cluster.machine(leader).supervisor();
    followers
        .iter()
        .for_each(|node| cluster.set_frozen(*node, true));
    cluster.machine(leader).tell_to_stop();
    let mut restarts = supervisor.watch_restarts();
    cluster.run_for(Duration::from_millis(200));
    supervisor.inject_panic("relay");
    let before = restarts.borrow_and_update().get("relay").copied();
    cluster.run_for(Duration::from_millis(10));
    assert!(
        restarts.borrow().get("relay").copied() > before,
        "the relay has stopped"
    );
    followers
        .iter()
        .for_each(|node| cluster.set_frozen(*node, false));
    assert_eq!(cluster.expect_exit(leader), Ended::Stopped);
    cluster.start(leader);

    // The condition ends ten minutes after the last restart. A panic that still awaits its task may come with the first sleep.
    for _ in 0..2 {
        cluster.run_for(Duration::from_secs(3));
        cluster.sleep(Duration::from_secs(600));
    }
    cluster.finish()
}

/// A node that is stopped right after its responses hands over its leaderships, and reports their usage first.
pub fn graceful_shutdown(seed: u64) -> Outcome {
    const SENDS: u64 = 7;
    let mut cluster = Driver::new(seed, Topology::THREE_REPLICAS);
    let (leader, followers) = cluster.roles(GroupKey::Metadata);
    let (mut client, machine) = (
        cluster.client(leader),
        cluster.machines()[leader as usize - 1].clone(),
    );
    let url = cluster.call(followers[0], async move |_, _| {
        let url = client.create_queue("billed", json!({})).await;
        for _ in 0..SENDS {
            let message = Message {
                body: "billed".to_owned(),
                ..Message::default()
            };
            client.send(&url, &[message]).await.ok()?;
        }
        machine.tell_to_stop();
        Some(url)
    });
    assert_eq!(cluster.expect_exit(leader), Ended::Stopped);
    assert!(
        followers
            .iter()
            .any(|node| cluster.node(*node).control().leads().is_some())
    );

    let records = cluster.machine(followers[0]).records().expect("it runs");
    let query = UsageQuery {
        tenant: None,
        hours: 0..u32::MAX.into(),
        period_hours: None,
        by_queue: true,
        after: None,
        limit: 100,
    };
    let rows = cluster.call(followers[0], async move |_, _| {
        records.usage(query).await.ok()
    });
    let billed = rows
        .iter()
        .filter(|row| !row.key.queue.is_empty() && url.ends_with(&row.key.queue));
    assert_eq!(
        billed
            .map(|row| row.usage.quantities.messages_sent)
            .sum::<u64>(),
        SENDS
    );
    cluster.start(leader);
    cluster.finish()
}
