//! The planner against real metadata, and a model of the load.

mod model;

use std::collections::BTreeSet;
use std::time::Duration;

use hikyaku_metadata::{
    AcceptTransfers, Attributes, CreateTenant, Feature, FormatLevel, GroupKey, TenantId,
};
use hikyaku_queue::PartitionId;

use self::model::{Model, PARTITIONS, ROUND};
use super::budget::{BURST, REFILL};
use super::cluster_load::BACKLOG_WIDENS;
use super::narrowing::QUIET_TIME;
use super::{ChangeKind, limited_queues};

const MINUTE: Duration = Duration::from_mins(1);

fn fixed_width(width: u32) -> Attributes {
    Attributes {
        spread_width: Some(width),
        ..Attributes::default()
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn an_overloaded_queue_gets_one_partition_per_node_and_then_stays() {
    for nodes in [2, 3, 9, 16] {
        let mut model = Model::new(nodes);
        let queue = model.queue(0, 100.0);
        model.commit_seconds = 0.0;
        assert!(model.run(2 * MINUTE).len() <= 5);
        assert_eq!(model.spread(queue).len() as u64, nodes);
        assert_eq!(model.leaders_of(queue).len() as u64, nodes);
        assert!(model.run(2 * QUIET_TIME).is_empty());
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn an_overloaded_queue_widens_within_the_row_of_its_home() {
    for home in [0, 7, 12] {
        let mut model = Model::new(9);
        model.commit_seconds = 0.0;
        let queue = model.queue(home, 100.0);
        model.run(2 * MINUTE);
        // The first leaders of a row are not all different yet.
        let row = (0..PARTITIONS).filter(|id| id / 9 == home / 9);
        let row_leaders = row.map(|id| model.leaders[&GroupKey::Partition(PartitionId(id))]);
        let spread = model.spread(queue);
        let in_row = spread.iter().filter(|id| id.0 / 9 == home / 9);
        assert_eq!(spread.len(), 9);
        assert_eq!(in_row.count(), BTreeSet::from_iter(row_leaders).len());
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_queue_widens_to_an_overloaded_partition_only_if_its_own_tenant_fills_a_small_node_there()
{
    for (is_own, is_shared) in [(true, true), (false, false)] {
        let mut model = Model::new(3);
        model.commit_seconds = 1.0;
        model.millicores = 500;
        model.other_cores = 0.5;
        let other = TenantId::parse("111111111111").unwrap();
        let name = "other".to_owned();
        model.apply(
            CreateTenant {
                tenant: other,
                name,
            }
            .into(),
        );
        let owner = if is_own { TenantId::DEFAULT } else { other };
        model.queue_of(owner, fixed_width(1), &[1], 0.2);
        let queue = model.queue(0, 2.0);
        model.run(2 * MINUTE);
        assert_eq!(model.leaders_of(queue).len(), 3);
        assert_eq!(model.spread(queue).contains(&PartitionId(1)), is_shared);
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn two_queues_that_overload_the_cluster_both_reach_every_node() {
    for homes in [[6, 7], [0, 0], [2, 5]] {
        let mut model = Model::new(9);
        model.commit_seconds = 0.0;
        let queues = homes.map(|home| model.queue(home, 100.0));
        model.run(3 * MINUTE);
        assert_eq!(queues.map(|queue| model.leaders_of(queue).len()), [9, 9]);
        assert!(model.run(QUIET_TIME).is_empty());
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn queues_from_different_rows_widen_to_the_same_partitions() {
    let mut model = Model::new(5);
    model.commit_seconds = 0.0;
    let queues = [4, 18, 28].map(|home| model.queue(home, 100.0));
    model.run(3 * MINUTE);
    let spreads = queues.map(|queue| model.spread(queue));
    assert_eq!(spreads.each_ref().map(Vec::len), [5; 3]);
    // Each queue keeps its home.
    let partitions = BTreeSet::from_iter(spreads.iter().flatten());
    assert!(partitions.len() <= 5 + queues.len(), "{spreads:?}");
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_queue_widens_only_as_far_as_it_needs() {
    let mut model = Model::new(9);
    let fits = model.queue(0, 0.6);
    assert!(model.run(2 * MINUTE).is_empty());
    model.set_cores(fits, 0.9);
    model.run(3 * QUIET_TIME);
    assert_eq!(model.spread(fits).len(), 2);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn queues_from_a_smaller_cluster_move_to_the_quiet_nodes_and_then_stay() {
    for queues in [9, 64, 96] {
        let mut model = Model::new(9);
        model.commit_seconds = 0.0;
        for number in 0..queues {
            model.queue(number % 3, 9.0 / f64::from(queues));
        }
        assert!(model.imbalance() > 1.4);
        model.run(3 * MINUTE);
        assert!(
            model.imbalance() < 1.2,
            "{queues} queues: {}",
            model.imbalance()
        );
        model.run(QUIET_TIME + MINUTE);
        let later = model.run(3 * QUIET_TIME);
        assert!(later.is_empty(), "{queues} queues: {later:?}");
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn nothing_changes_while_all_nodes_are_equally_overloaded() {
    let mut model = Model::new(3);
    for partition in 0..3 {
        model.queue(partition, 1.0);
    }
    assert!(model.run(2 * QUIET_TIME).is_empty());
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_light_queue_stays_on_a_node_that_is_busy_for_another_reason() {
    let mut model = Model::new(3);
    model.other_cores = 1.0;
    model.queue(0, 0.005);
    assert!(model.run(2 * MINUTE).is_empty());
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_neighbour_leaves_a_queue_whose_owner_has_fixed_its_width() {
    let mut model = Model::new(6);
    let fixed = model.queue_of(TenantId::DEFAULT, fixed_width(1), &[0], 0.9);
    let neighbour = model.queue(0, 0.1);
    model.run(2 * MINUTE);
    assert_eq!(model.spread(fixed), [PartitionId(0)]);
    assert!(
        model
            .leaders_of(neighbour)
            .is_disjoint(&model.leaders_of(fixed))
    );

    let record_of = |queue| model.metadata.queue(queue).cloned().map(Into::into);
    let [limited] = &limited_queues(&model.load(), record_of)[..] else {
        panic!("one queue is limited");
    };
    assert_eq!(limited.name, model.metadata.queue(fixed).unwrap().name);
    assert!(limited.remedy.contains("Hikyaku.Spread"));
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_quiet_queue_is_halved_every_ten_minutes() {
    let mut model = Model::new(9);
    let queue = model.queue(0, 100.0);
    model.run(2 * MINUTE);
    model.set_cores(queue, 0.01);
    assert!(model.run(QUIET_TIME - MINUTE).is_empty());
    model.run(2 * MINUTE);
    for width in [5, 3, 2, 1, 1] {
        assert_eq!(model.spread(queue).len(), width);
        model.run(QUIET_TIME + ROUND);
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn no_steady_load_widens_and_narrows_a_queue_in_turn() {
    for tenths in [3, 6, 8, 10, 14, 20, 30] {
        let mut model = Model::new(9);
        let queue = model.queue(0, 100.0);
        model.run(2 * MINUTE);
        model.set_cores(queue, f64::from(tenths) / 10.0);
        let rounds = model.run(6 * QUIET_TIME);
        let mut changes = rounds.iter().flatten();
        assert!(
            changes.all(|change| change.kind == ChangeKind::Narrow),
            "{tenths}: {rounds:?}"
        );
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_spread_from_an_earlier_release_shrinks_to_the_size_of_the_cluster() {
    let mut model = Model::new(3);
    let all = Vec::from_iter(0..PARTITIONS);
    let queue = model.queue_of(TenantId::DEFAULT, Attributes::default(), &all, 3.0);
    model.run(2 * MINUTE);
    assert!(model.spread(queue).len() <= 6);
    assert_eq!(model.leaders_of(queue).len(), 3);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_leader_with_spare_cores_gets_a_second_partition_and_no_third() {
    let mut model = Model::new(3);
    model.millicores = 16_000;
    model.commit_seconds = 0.05;
    let queue = model.queue(0, 6.0);
    model.run(2 * QUIET_TIME);
    assert_eq!(model.spread(queue).len(), 6);
    assert_eq!(model.leaders_of(queue).len(), 3);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn slow_disks_do_not_widen_a_queue_beyond_one_partition_per_node() {
    let mut model = Model::new(3);
    model.commit_seconds = 1.0;
    let queue = model.queue(0, 0.3);
    model.run(2 * QUIET_TIME);
    assert_eq!(model.spread(queue).len(), 3);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_very_large_backlog_widens_a_queue_and_keeps_it_wide() {
    let mut model = Model::new(6);
    let queue = model.queue(0, 0.01);
    model.backlogs.insert(queue, BACKLOG_WIDENS + 1);
    assert_eq!(model.run(3 * QUIET_TIME).len(), 1);
    assert_eq!(model.spread(queue).len(), 2);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn nothing_changes_while_a_node_is_silent() {
    let mut model = Model::new(4);
    model.queue(0, 100.0);
    model.silent = Some(4);
    assert!(model.run(2 * MINUTE).is_empty());
    model.silent = None;
    assert!(!model.run(MINUTE).is_empty());
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn an_earlier_format_level_only_widens() {
    let mut model = Model::at_level(9, FormatLevel(Feature::LoadPlacement.level().0 - 1));
    for number in 0..6 {
        model.queue(number % 2, 1.0);
    }
    model.queue_of(TenantId::DEFAULT, Attributes::default(), &[4, 5], 0.0);
    let changes = Vec::from_iter(model.run(2 * QUIET_TIME).into_iter().flatten());
    assert!(!changes.is_empty());
    assert!(
        changes
            .iter()
            .all(|change| change.kind == ChangeKind::Widen)
    );
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn one_tenant_cannot_keep_the_cluster_moving_or_use_up_the_changes_of_another() {
    let mut model = Model::new(9);
    let restless = TenantId::parse("111111111111").unwrap();
    let name = "restless".to_owned();
    model.apply(
        CreateTenant {
            tenant: restless,
            name,
        }
        .into(),
    );
    let mut rounds = 0;
    let time = 3 * REFILL;
    for number in 0..time.as_secs() / 30 {
        let queue = model.queue_of(restless, Attributes::default(), &[number as u32 % 9], 5.0);
        let changes = model.run(Duration::from_secs(30));
        rounds += changes
            .iter()
            .filter(|changes| changes[0].kind != ChangeKind::Narrow)
            .count();
        model.demand.remove(&queue);
    }
    assert!(
        (BURST..=BURST + 3).contains(&(rounds as u32)),
        "{rounds} rounds"
    );

    // The restless tenant spends its last rounds, and then has most of the work beside another tenant.
    for partition in (0..PARTITIONS).step_by(4) {
        model.queue_of(restless, Attributes::default(), &[partition], 5.0);
        model.run(Duration::from_secs(20));
    }
    model.demand.clear();
    model.queue_of(restless, fixed_width(1), &[0], 0.6);
    let other = model.queue(0, 0.4);
    model.run(MINUTE);
    assert_ne!(model.spread(other), [PartitionId(0)]);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn several_wide_queues_follow_the_growth_of_the_cluster() {
    let mut model = Model::new(9);
    model.commit_seconds = 0.0;
    let queues =
        [(); 8].map(|()| model.queue_of(TenantId::DEFAULT, Attributes::default(), &[0, 1, 2], 1.0));
    model.run(3 * MINUTE);
    let leaders = queues.iter().flat_map(|queue| model.leaders_of(*queue));
    assert_eq!(BTreeSet::from_iter(leaders).len(), 9);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_queue_keeps_its_width_longer_each_time_it_has_narrowed_too_early() {
    let mut model = Model::new(3);
    let queue = model.queue(0, 0.0);
    let mut rounds_by_hour = Vec::new();
    for _hour in 0..3 {
        let mut rounds = 0;
        for _burst in 0..4 {
            model.set_cores(queue, 0.9);
            rounds += model.run(MINUTE).len();
            model.set_cores(queue, 0.0);
            rounds += model.run(14 * MINUTE).len();
        }
        rounds_by_hour.push(rounds);
    }
    assert_eq!(rounds_by_hour, [4, 0, 0]);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_busy_queue_leaves_the_partition_that_took_its_late_copies() {
    let mut model = Model::new(3);
    let queue = model.queue(0, 0.5);
    let partition = PartitionId(1);
    model.apply(AcceptTransfers { queue, partition }.into());
    assert_eq!(model.run(MINUTE).len(), 1);
    assert_eq!(
        model
            .metadata
            .queue(queue)
            .unwrap()
            .descriptor
            .visited()
            .count(),
        1
    );

    model.apply(AcceptTransfers { queue, partition }.into());
    assert!(model.run(QUIET_TIME - 2 * MINUTE).is_empty());
    assert_eq!(model.run(2 * MINUTE).len(), 1);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_queue_stays_where_its_skipped_copies_are_counted() {
    let mut model = Model::new(6);
    model.queue_of(TenantId::DEFAULT, fixed_width(1), &[0], 0.9);
    let counted = model.queue(0, 0.1);
    model.with_statistics.insert(counted);
    assert!(model.run(2 * MINUTE).is_empty());
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn queues_even_out_and_then_stay_although_small_entries_fill_every_cpu() {
    let mut model = Model::new(9);
    model.commit_seconds = 0.0;
    model.other_cores = 1.0;
    for number in 0..64 {
        model.queue(number % 3, 0.1);
    }
    assert!(model.imbalance() > 1.4);
    model.run(3 * MINUTE);
    assert!(model.imbalance() < 1.2, "{}", model.imbalance());
    model.run(QUIET_TIME + MINUTE);
    assert!(model.run(3 * QUIET_TIME).is_empty());
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_queue_that_is_heavy_enough_to_widen_does_not_narrow() {
    let mut model = Model::new(3);
    model.commit_seconds = 0.0;
    for _ in 0..15 {
        model.queue_of(TenantId::DEFAULT, Attributes::default(), &[0, 1, 2], 0.2);
    }
    assert!(model.run(2 * QUIET_TIME).is_empty());
}
