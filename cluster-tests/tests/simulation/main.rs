//! Servers, clients, network, disks and time in one thread, driven by one seed.
//!
//! A run draws its settings and faults from the seed: when servers are killed, when the network delays
//! messages or loses them. Clients work meanwhile and write a history, which is checked. The same seed
//! gives the same run, so a failure can be repeated. For that each run is a process of its own, in which
//! clocks and random numbers follow the simulation, those of libraries too.
//!
//! The cases in [`scenarios`] keep one fault in place instead, and check that the cluster makes progress meanwhile.
//!
//! ```sh
//! cargo test -p hikyaku-cluster-tests --test simulation              # one seed of every case
//! HIKYAKU_SEEDS=5000 cargo test ... --test simulation a_good         # a long night of some cases
//! HIKYAKU_SEED=17 HIKYAKU_LOG=info cargo test ... --test simulation  # one seed, and the nodes' logs
//! HIKYAKU_SEED=17 HIKYAKU_FAULTS=PowerCut,Hold cargo test ...        # one seed, without its other faults
//! ```
//!
//! A failed run keeps its history in a file and says where; `HIKYAKU_KEEP=1` keeps that of any run, for
//! `cargo run -p hikyaku-cluster-tests --bin check_history -- FILE --evidence`. `HIKYAKU_ENTRIES=FILE` writes down
//! what the replicas of three nodes applied.

#![expect(
    clippy::print_stdout,
    reason = "this is a test harness: its output is its result"
)]

use std::process::ExitCode;

use hikyaku_chaos::history_checker::Rule;

mod access_keys;
mod admin_port;
mod arguments;
mod backlog;
mod backups;
mod bit_rot;
mod clients;
mod cluster;
mod corrected_hold;
mod endpoints;
mod events;
mod fake_server;
mod faults;
mod idle_polls;
mod issuer;
mod links;
mod machine;
mod one_of;
mod operator;
mod options;
mod place;
mod ports;
mod queue_owners;
mod queues;
mod random_shape;
mod rare_paths;
mod receive_path;
mod replicas;
mod retry;
mod reverted_logs;
mod router_polls;
mod runner;
mod scenarios;
mod shape;
mod site;
mod skipped_sleep;
mod spread_changes;
mod status;
mod tenants;
mod topics;
mod variation;

use clients::DeadLetters;
use fake_server::Mistake;
use queue_owners::DeadLetterOwner::{self, Ends, Moves};
use queues::Kind::{Fifo, FifoByMessageGroup, Standard};
use queues::Spread::{Changing, OfItsKind};
use runner::{Case, Expected};
use scenarios::{
    bootstrap, clocks, connectivity, empty_catalogue, empty_receives, encryption, flow_control,
    large_state, life_cycle, limits, outage, power, recovery, relay, slowness, web_identity,
};
use site::Topology;

/// The limit on messages also bounds deliveries from topics, which would otherwise exceed the simulated log's small entries.
const THREE: Topology = Topology {
    message_bytes: Some(128 << 10),
    ..Topology::THREE_REPLICAS
};

const FIVE: Topology = Topology::FIVE_REPLICAS.with_small_messages();

/// A row has the name of a case and its run. No seed may break a promise, unless the row names the rule that one `breaks`.
/// A row can also name what its default seed `fires`.
macro_rules! cases {
    (@expected) => { Expected::Kept };
    (@expected $rule:ident) => { Expected::Broken(Rule::$rule) };
    ($($name:literal => $run:expr $(, breaks $rule:ident)? $(, fires $event:literal)?;)+) => {
        &[$(Case { name: $name, run: $run, expected: cases!(@expected $($rule)?), fires: &[$($event)?] }),+]
    };
}

/// What is run; the names read as sentences.
/// `cargo test-quick` omits the cases whose names begin with `long::`, and the gate omits `long::extended::`.
const CASES: &[Case] = cases! {
    "long::extended::three_replicas_keep_their_promises_on_a_standard_queue" =>
        |seed| cluster::run(seed, THREE, Standard, OfItsKind, None);
    "long::extended::three_replicas_keep_their_promises_while_a_standard_queue_spreads_and_shrinks" =>
        |seed| cluster::run(seed, THREE, Standard, Changing, None);
    "long::three_replicas_keep_their_promises_on_a_fifo_queue" =>
        |seed| cluster::run_with_router(seed, THREE, Fifo), fires "CancelledReceivesChecked";
    "long::extended::three_replicas_keep_their_promises_on_a_fifo_queue_of_many_partitions" =>
        |seed| cluster::run(seed, THREE, FifoByMessageGroup, OfItsKind, None);
    "long::extended::three_replicas_keep_their_promises_on_dead_letters_of_a_spreading_queue_that_move_back" =>
        |seed| cluster::run(seed, THREE, Standard, Changing, dead_letters(2, Moves));
    "long::extended::three_replicas_keep_their_promises_on_dead_letters_of_a_fifo_queue_that_move_back" =>
        |seed| cluster::run(seed, THREE, FifoByMessageGroup, OfItsKind, dead_letters(1, Moves));
    "long::extended::three_replicas_keep_their_promises_on_dead_letters_whose_queue_is_purged_and_made_again" =>
        |seed| cluster::run(seed, THREE, Standard, OfItsKind, dead_letters(2, Ends));
    "long::extended::five_replicas_keep_their_promises_with_small_peer_messages" =>
        |seed| cluster::run(seed, FIVE, FifoByMessageGroup, OfItsKind, None);
    "long::extended::backups_of_encrypted_messages_are_taken_and_restored_under_faults" =>
        backups::run;
    "long::extended::ticks_events_and_debounced_messages_arrive_once_under_faults" =>
        events::random::run, fires "Arrived-schedule";
    "long::three_replicas_keep_their_promises_while_fifo_queues_widen_and_narrow" =>
        |seed| cluster::run(seed, THREE, Fifo, Changing, None);
    "long::extended::three_replicas_keep_their_promises_on_dead_letters_of_a_changing_fifo_queue_that_move_back" =>
        |seed| cluster::run(seed, THREE, FifoByMessageGroup, Changing, dead_letters(1, Moves));
    "long::scenario_each_task_that_panics_follows_its_policy" =>
        life_cycle::panics;
    "scenario_a_graceful_shutdown_reports_usage_and_hands_over" =>
        life_cycle::graceful_shutdown;
    "long::scenario_a_majority_of_five_replaces_a_leader_that_reaches_one_follower" =>
        connectivity::leader_reaches_one_follower;
    "scenario_queues_are_served_while_a_leader_connects_one_way" =>
        connectivity::leader_connects_one_way;
    "long::scenario_queues_are_served_while_a_leader_is_partly_reachable" =>
        connectivity::leader_is_partly_reachable;
    "long::scenario_a_leader_is_elected_on_slow_disks" =>
        slowness::election_on_slow_disks;
    "long::scenario_a_leader_with_a_hung_disk_gives_way" =>
        |seed| scenarios::hung_disks::a_leader_hangs(seed, hikyaku_storage::Hang::ReadsAndFlushes);
    "long::scenario_a_leader_with_hung_reads_gives_way" =>
        |seed| scenarios::hung_disks::a_leader_hangs(seed, hikyaku_storage::Hang::Reads);
    "long::scenario_a_metadata_leader_with_hung_flushes_gives_way" =>
        scenarios::hung_disks::the_metadata_leader_hangs;
    "long::scenario_hung_disks_on_all_nodes_cause_no_election_and_no_dead_letter" =>
        scenarios::hung_disks::all_disks_hang;
    "long::scenario_hung_reads_stop_no_sends_while_a_node_is_down" =>
        scenarios::hung_disks::reads_hang_while_a_node_is_down;
    "long::scenario_hung_reads_on_all_nodes_stop_no_sends" =>
        scenarios::hung_disks::reads_hang_on_all_nodes;
    "scenario_acknowledged_messages_survive_a_power_cut_of_all_nodes" =>
        |seed| power::all_nodes_lose_power(seed, power::Flushes::Complete);
    "scenario_acknowledged_messages_survive_a_power_cut_during_a_flush" =>
        |seed| power::all_nodes_lose_power(seed, power::Flushes::InProgress);
    "long::scenario_acknowledged_messages_survive_a_power_cut_after_a_failed_flush" =>
        |seed| power::all_nodes_lose_power(seed, power::Flushes::Failed);
    "long::scenario_a_stale_volume_does_not_elect_a_node_that_lacks_messages" =>
        power::a_node_returns_stale;
    "long::scenario_a_running_leader_repairs_two_stale_volumes" =>
        power::two_nodes_return_stale, fires "RevertedLogs";
    "long::scenario_a_log_that_lost_its_end_does_not_elect_a_node_that_lacks_messages" =>
        power::a_node_returns_with_a_short_log;
    "long::scenario_a_step_of_most_clocks_deletes_nothing_and_delivers_nothing_early" =>
        clocks::most_clocks_run_ahead;
    "long::scenario_an_accepted_step_and_its_correction_keep_durations_and_schedules" =>
        clocks::a_step_is_accepted_and_corrected;
    "long::scenario_a_clock_that_stood_still_during_an_outage_shortens_no_delay" =>
        clocks::a_clock_stood_still_during_an_outage;
    "long::scenario_wrong_clocks_at_boot_delete_and_release_nothing" =>
        scenarios::restart_clocks::wrong_at_boot;
    "long::scenario_messages_sent_during_a_held_outage_do_not_age_by_it" =>
        scenarios::restart_clocks::sends_during_the_hold;
    "long::scenario_schedules_created_during_a_held_outage_fire_no_past_tick" =>
        scenarios::restart_clocks::schedules_during_the_hold;
    "long::scenario_schedules_created_under_wrong_clocks_skip_no_tick" =>
        scenarios::restart_clocks::schedules_before_a_correction;
    "long::scenario_a_rule_created_just_before_a_correction_skips_no_tick" =>
        scenarios::restart_clocks::a_rule_just_before_a_correction;
    "long::scenario_schedules_backed_up_during_a_hold_of_wrong_clocks_skip_no_tick" =>
        scenarios::restored_schedules::from_wrong_clocks;
    "long::scenario_schedules_backed_up_during_a_real_held_outage_fire_no_past_tick" =>
        scenarios::restored_schedules::from_a_real_outage;
    "long::scenario_schedules_backed_up_after_firing_early_fire_again" =>
        scenarios::restored_schedules::from_an_accepted_jump;
    "long::scenario_a_step_of_the_clocks_before_a_restart_is_no_outage" =>
        scenarios::restart_clocks::a_step_before_a_restart;
    "long::scenario_a_cluster_that_is_to_encrypt_stores_no_plaintext" =>
        encryption::a_node_is_down_during_the_bootstrap;
    "long::scenario_a_log_that_is_corrupted_during_the_bootstrap_is_rebuilt" =>
        bootstrap::a_log_is_corrupted;
    "long::scenario_damage_to_one_log_is_repaired_on_a_half_full_volume" =>
        scenarios::damaged_logs::one_log_on_a_half_full_volume;
    "long::scenario_damage_to_two_of_three_logs_is_recovered_from_the_third" =>
        scenarios::damaged_logs::two_logs;
    "long::scenario_damage_to_two_logs_beside_a_lagging_one_is_recovered_with_one_command" =>
        scenarios::damaged_logs::two_logs_and_a_lagging_node;
    "long::scenario_damage_to_two_logs_is_reported_although_the_third_looks_complete" =>
        scenarios::damaged_logs::two_logs_and_a_write_that_no_node_remembers;
    "long::scenario_damage_to_all_logs_is_recovered_with_one_command" =>
        |seed| scenarios::damaged_logs::all_logs(seed, 3, 3);
    "long::scenario_damage_to_an_entry_of_two_logs_loses_no_later_entry" =>
        scenarios::damaged_logs::entries_behind_a_corrupted_one;
    "long::scenario_damage_to_another_entry_in_each_log_loses_nothing" =>
        scenarios::damaged_logs::another_entry_in_each_log;
    "long::scenario_damage_to_an_entry_of_the_only_log_loses_no_other_entry" =>
        scenarios::damaged_logs::one_entry_on_the_only_node;
    "long::scenario_damage_to_all_logs_loses_no_body_that_one_of_them_has" =>
        scenarios::damaged_logs::bodies_on_one_node;
    "long::scenario_damage_to_unreplicated_logs_is_recovered_with_one_command" =>
        |seed| scenarios::damaged_logs::all_logs(seed, 3, 1);
    "long::scenario_damage_to_the_only_log_is_recovered_with_one_command" =>
        |seed| scenarios::damaged_logs::all_logs(seed, 1, 1);
    "long::scenario_damage_that_an_earlier_release_quarantined_is_repaired" =>
        |seed| scenarios::damaged_logs::logs_in_quarantine(seed, &[2]);
    "long::scenario_damage_that_an_earlier_release_quarantined_on_a_majority_is_recovered" =>
        |seed| scenarios::damaged_logs::logs_in_quarantine(seed, &[2, 3]);
    "long::scenario_damage_to_a_deleted_message_costs_the_only_node_nothing" =>
        scenarios::damaged_logs::a_deleted_message_on_the_only_node;
    "long::scenario_a_new_cluster_takes_its_level_while_a_founder_is_down" =>
        bootstrap::a_node_returns_late;
    "scenario_a_backup_finds_every_partition_through_a_router_without_a_catalogue" =>
        empty_catalogue::a_backup_reads_through_a_new_router;
    "long::scenario_a_restarted_node_serves_with_round_trips_of_over_a_second" =>
        slowness::restart_on_slow_links;
    "long::scenario_a_failover_is_quick_once_slow_links_have_recovered" =>
        slowness::failover_after_slow_links;
    "long::scenario_a_leader_that_is_cut_off_fails_receives" =>
        empty_receives::a_leader_is_cut_off;
    "long::scenario_an_interrupted_long_poll_fails_unless_its_messages_are_back" =>
        empty_receives::a_long_poll_is_interrupted;
    "long::scenario_a_snapshot_needs_no_space_for_bodies_that_the_node_has" =>
        scenarios::disk_space::the_backlog_has_grown;
    "long::scenario_a_snapshot_takes_the_space_of_an_obsolete_backlog" =>
        scenarios::disk_space::the_backlog_was_replaced;
    "long::scenario_a_snapshot_takes_the_space_of_another_obsolete_queue" =>
        scenarios::disk_space::two_queues_share_the_new_backlog;
    "long::scenario_a_snapshot_is_declined_while_the_disk_is_full" =>
        scenarios::disk_space::a_disk_has_no_free_byte;
    "long::scenario_thirty_nodes_and_ten_routers_send_little_while_idle" =>
        scenarios::large_cluster::idle_traffic;
    "long::scenario_a_node_catches_up_on_slow_links" =>
        slowness::catch_up_on_slow_links;
    "long::scenario_a_node_and_a_router_join_with_state_beyond_the_message_limit" =>
        large_state::node_and_router_join;
    "long::scenario_tenants_stay_isolated_after_forced_recovery_of_three_nodes" =>
        |seed| recovery::from_stale_metadata(seed, 3);
    "long::scenario_tenants_stay_isolated_after_forced_recovery_of_five_nodes" =>
        |seed| recovery::from_stale_metadata(seed, 5);
    "long::scenario_a_frozen_leader_that_wakes_an_hour_later_delivers_nothing_twice" =>
        relay::source_leader_is_frozen;
    "scenario_a_removed_replay_delivers_what_it_has_withheld_after_a_failover" =>
        scenarios::removed_replay::leader_fails_after_removal;
    "scenario_a_subscriber_that_is_down_delays_no_other" =>
        relay::target_is_down;
    "long::scenario_pipelined_batches_arrive_once_and_in_order_while_leaders_fail" =>
        scenarios::pipelining::leaders_fail;
    "long::scenario_an_outage_of_three_days_shifts_no_due_time" =>
        outage::three_days;
    "long::scenario_caps_and_rates_wake_long_polls_and_outlast_a_leader" =>
        flow_control::run;
    "long::scenario_length_limits_hold_and_copies_arrive_while_each_node_fails" =>
        scenarios::length_limits::run;
    "long::scenario_sessions_outlast_outages_and_end_when_revoked_or_expired" =>
        web_identity::run;
    "long::scenario_limits_every_stored_byte_is_charged_to_one_tenant" =>
        limits::charges::run;
    "long::scenario_limits_a_tenant_that_consumes_gets_room_again" =>
        limits::consumption::run;
    "long::scenario_limits_background_work_has_a_budget_and_fair_shares" =>
        limits::shares::run;
    "long::scenario_limits_a_nearly_idle_tenant_slows_no_requests" =>
        limits::throughput::requests;
    "long::scenario_limits_a_nearly_idle_tenant_slows_no_fan_out" =>
        limits::throughput::fan_out;
    "long::scenario_limits_a_flood_through_another_process_spares_a_steady_tenant" =>
        limits::steady::flood_elsewhere;
    "long::scenario_limits_shares_recover_after_disks_slow_down_under_load" =>
        limits::steady::slower_disks;
    "long::scenario_limits_ticks_arrive_once_and_wait_during_a_suspension" =>
        limits::ticks::run;
    "long::scenario_limits_slow_commits_cost_a_webhook_no_throughput_or_attempts" =>
        limits::webhooks::run;
    "long::scenario_limits_on_requests_and_connections_outlast_a_router_and_a_leader" =>
        limits::rates::run;
    "long::scenario_limits_hold_after_random_operations" =>
        limits::random::run;
    "long::a_good_server_keeps_its_promises_on_a_standard_queue" =>
        |seed| fake_server::run(seed, Standard, Mistake::None);
    "a_good_server_keeps_its_promises_on_a_fifo_queue" =>
        |seed| fake_server::run(seed, Fifo, Mistake::None);
    "long::an_acknowledgement_before_the_disk_is_noticed" =>
        |seed| fake_server::run(seed, Standard, Mistake::AcknowledgesTooSoon),
        breaks AcknowledgedSend;
    "long::forgotten_receives_are_noticed" =>
        |seed| fake_server::run(seed, Standard, Mistake::ForgetsReceives), breaks ReceiveCount;
    "forgotten_deletes_are_noticed" =>
        |seed| fake_server::run(seed, Fifo, Mistake::ForgetsDeletes), breaks Delete;
    "long::forgotten_deduplication_is_noticed" =>
        |seed| fake_server::run(seed, Fifo, Mistake::ForgetsDeduplication), breaks Deduplication;
    "long::a_clock_that_jumps_is_noticed" =>
        |seed| fake_server::run(seed, Standard, Mistake::ClockJumps), breaks Visibility;
    "long::a_stalled_queue_with_a_healthy_status_is_noticed" =>
        cluster::stalled_queue::is_noticed;
};

#[expect(
    clippy::unnecessary_wraps,
    reason = "it is what a run takes, and most runs have none"
)]
fn dead_letters(max_receive_count: u32, owner: DeadLetterOwner) -> Option<DeadLetters> {
    Some(DeadLetters {
        max_receive_count,
        owner,
    })
}

fn main() -> ExitCode {
    runner::main(CASES)
}
