//! Servers, clients, network, disks and time in one thread, driven by one seed.
//!
//! A run draws its faults from the seed: when servers are killed, when the network delays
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
mod backups;
mod bit_rot;
mod clients;
mod cluster;
mod endpoints;
mod events;
mod fake_server;
mod faults;
mod issuer;
mod links;
mod machine;
mod operator;
mod options;
mod ports;
mod queue_owners;
mod queues;
mod replicas;
mod runner;
mod scenarios;
mod site;
mod tenants;
mod topics;

use clients::{DeadLetters, Spread};
use fake_server::Mistake;
use queue_owners::DeadLetterOwner;
use queues::Kind;
use runner::{Case, Expected, Outcome};
use scenarios::{
    clocks, connectivity, empty_receives, encryption, flow_control, large_state, life_cycle,
    limits, outage, power, recovery, relay, slowness, web_identity,
};
use site::Topology;

/// The limit on messages also bounds deliveries from topics, which would otherwise exceed the simulated log's small entries.
const THREE: Topology = Topology {
    message_bytes: Some(128 << 10),
    ..Topology::THREE_REPLICAS
};

/// What is run; the names read as sentences.
/// `cargo test-quick` omits the cases whose names begin with `long::`.
const CASES: &[Case] = &[
    Case {
        name: "long::three_nodes_keep_their_promises_on_a_standard_queue",
        run: |seed| cluster::run(seed, THREE, Kind::Standard, Spread::OfItsKind, None),
        expected: Expected::Kept,
    },
    Case {
        name: "long::three_nodes_keep_their_promises_while_a_standard_queue_spreads_and_shrinks",
        run: |seed| cluster::run(seed, THREE, Kind::Standard, Spread::Changing, None),
        expected: Expected::Kept,
    },
    Case {
        name: "long::three_nodes_keep_their_promises_on_a_fifo_queue",
        run: |seed| cluster::run(seed, THREE, Kind::Fifo, Spread::OfItsKind, None),
        expected: Expected::Kept,
    },
    Case {
        name: "long::three_nodes_keep_their_promises_on_a_fifo_queue_of_many_partitions",
        run: |seed| {
            cluster::run(
                seed,
                THREE,
                Kind::FifoByMessageGroup,
                Spread::OfItsKind,
                None,
            )
        },
        expected: Expected::Kept,
    },
    Case {
        name: "long::three_nodes_keep_their_promises_on_dead_letters_of_a_spreading_queue_that_move_back",
        run: |seed| {
            let moves = dead_letters(2, DeadLetterOwner::Moves);
            cluster::run(seed, THREE, Kind::Standard, Spread::Changing, moves)
        },
        expected: Expected::Kept,
    },
    Case {
        name: "long::three_nodes_keep_their_promises_on_dead_letters_of_a_fifo_queue_that_move_back",
        run: |seed| {
            let moves = dead_letters(1, DeadLetterOwner::Moves);
            cluster::run(
                seed,
                THREE,
                Kind::FifoByMessageGroup,
                Spread::OfItsKind,
                moves,
            )
        },
        expected: Expected::Kept,
    },
    Case {
        name: "long::three_nodes_keep_their_promises_on_dead_letters_whose_queue_is_purged_and_made_again",
        run: |seed| {
            let ends = dead_letters(2, DeadLetterOwner::Ends);
            cluster::run(seed, THREE, Kind::Standard, Spread::OfItsKind, ends)
        },
        expected: Expected::Kept,
    },
    Case {
        name: "long::five_replicas_keep_their_promises_with_small_peer_messages",
        run: |seed| {
            let topology = Topology::FIVE_REPLICAS.with_small_messages();
            cluster::run(
                seed,
                topology,
                Kind::FifoByMessageGroup,
                Spread::OfItsKind,
                None,
            )
        },
        expected: Expected::Kept,
    },
    Case {
        name: "long::backups_of_encrypted_messages_are_taken_and_restored_under_faults",
        run: backups::run,
        expected: Expected::Kept,
    },
    Case {
        name: "long::ticks_events_and_debounced_messages_arrive_once_under_faults",
        run: events::random::run,
        expected: Expected::Kept,
    },
    Case {
        name: "long::scenario_each_task_that_panics_follows_its_policy",
        run: life_cycle::panics,
        expected: Expected::Kept,
    },
    Case {
        name: "scenario_a_graceful_shutdown_reports_usage_and_hands_over",
        run: life_cycle::graceful_shutdown,
        expected: Expected::Kept,
    },
    Case {
        name: "long::scenario_a_majority_of_five_replaces_a_leader_that_reaches_one_follower",
        run: connectivity::leader_reaches_one_follower,
        expected: Expected::Kept,
    },
    Case {
        name: "scenario_queues_are_served_while_a_leader_connects_one_way",
        run: connectivity::leader_connects_one_way,
        expected: Expected::Kept,
    },
    Case {
        name: "long::scenario_queues_are_served_while_a_leader_is_partly_reachable",
        run: connectivity::leader_is_partly_reachable,
        expected: Expected::Kept,
    },
    Case {
        name: "long::scenario_a_leader_is_elected_on_slow_disks",
        run: slowness::election_on_slow_disks,
        expected: Expected::Kept,
    },
    Case {
        name: "scenario_acknowledged_messages_survive_a_power_cut_of_all_nodes",
        run: |seed| power::all_nodes_lose_power(seed, power::Flushes::Complete),
        expected: Expected::Kept,
    },
    Case {
        name: "scenario_acknowledged_messages_survive_a_power_cut_during_a_flush",
        run: |seed| power::all_nodes_lose_power(seed, power::Flushes::InProgress),
        expected: Expected::Kept,
    },
    Case {
        name: "long::scenario_acknowledged_messages_survive_a_power_cut_after_a_failed_flush",
        run: |seed| power::all_nodes_lose_power(seed, power::Flushes::Failed),
        expected: Expected::Kept,
    },
    Case {
        name: "long::scenario_a_stale_volume_does_not_elect_a_node_that_lacks_messages",
        run: power::a_node_returns_stale,
        expected: Expected::Kept,
    },
    Case {
        name: "long::scenario_a_log_that_lost_its_end_does_not_elect_a_node_that_lacks_messages",
        run: power::a_node_returns_with_a_short_log,
        expected: Expected::Kept,
    },
    Case {
        name: "long::scenario_a_step_of_most_clocks_deletes_nothing_and_delivers_nothing_early",
        run: clocks::most_clocks_run_ahead,
        expected: Expected::Kept,
    },
    Case {
        name: "long::scenario_an_accepted_step_and_its_correction_keep_durations_and_schedules",
        run: clocks::a_step_is_accepted_and_corrected,
        expected: Expected::Kept,
    },
    Case {
        name: "long::scenario_a_clock_that_stood_still_during_an_outage_shortens_no_delay",
        run: clocks::a_clock_stood_still_during_an_outage,
        expected: Expected::Kept,
    },
    Case {
        name: "long::scenario_a_cluster_that_is_to_encrypt_stores_no_plaintext",
        run: encryption::a_node_is_down_during_the_bootstrap,
        expected: Expected::Kept,
    },
    Case {
        name: "long::scenario_a_restarted_node_serves_with_round_trips_of_over_a_second",
        run: slowness::restart_on_slow_links,
        expected: Expected::Kept,
    },
    Case {
        name: "long::scenario_a_failover_is_quick_once_slow_links_have_recovered",
        run: slowness::failover_after_slow_links,
        expected: Expected::Kept,
    },
    Case {
        name: "long::scenario_a_leader_that_is_cut_off_fails_receives",
        run: empty_receives::a_leader_is_cut_off,
        expected: Expected::Kept,
    },
    Case {
        name: "long::scenario_an_interrupted_long_poll_fails_unless_its_messages_are_back",
        run: empty_receives::a_long_poll_is_interrupted,
        expected: Expected::Kept,
    },
    Case {
        name: "long::scenario_a_node_catches_up_on_slow_links",
        run: slowness::catch_up_on_slow_links,
        expected: Expected::Kept,
    },
    Case {
        name: "long::scenario_a_node_and_a_router_join_with_state_beyond_the_message_limit",
        run: large_state::node_and_router_join,
        expected: Expected::Kept,
    },
    Case {
        name: "long::scenario_tenants_stay_isolated_after_forced_recovery_of_three_nodes",
        run: |seed| recovery::from_stale_metadata(seed, 3),
        expected: Expected::Kept,
    },
    Case {
        name: "long::scenario_tenants_stay_isolated_after_forced_recovery_of_five_nodes",
        run: |seed| recovery::from_stale_metadata(seed, 5),
        expected: Expected::Kept,
    },
    Case {
        name: "long::scenario_a_frozen_leader_that_wakes_an_hour_later_delivers_nothing_twice",
        run: relay::source_leader_is_frozen,
        expected: Expected::Kept,
    },
    Case {
        name: "scenario_a_subscriber_that_is_down_delays_no_other",
        run: relay::target_is_down,
        expected: Expected::Kept,
    },
    Case {
        name: "long::scenario_an_outage_of_three_days_shifts_no_due_time",
        run: outage::three_days,
        expected: Expected::Kept,
    },
    Case {
        name: "long::scenario_caps_and_rates_wake_long_polls_and_outlast_a_leader",
        run: flow_control::run,
        expected: Expected::Kept,
    },
    Case {
        name: "long::scenario_sessions_outlast_outages_and_end_when_revoked_or_expired",
        run: web_identity::run,
        expected: Expected::Kept,
    },
    Case {
        name: "long::scenario_limits_every_stored_byte_is_charged_to_one_tenant",
        run: limits::charges::run,
        expected: Expected::Kept,
    },
    Case {
        name: "long::scenario_limits_a_tenant_that_consumes_gets_room_again",
        run: limits::consumption::run,
        expected: Expected::Kept,
    },
    Case {
        name: "long::scenario_limits_background_work_has_a_budget_and_fair_shares",
        run: limits::shares::run,
        expected: Expected::Kept,
    },
    Case {
        name: "long::scenario_limits_ticks_arrive_once_and_wait_during_a_suspension",
        run: limits::ticks::run,
        expected: Expected::Kept,
    },
    Case {
        name: "long::scenario_limits_on_requests_and_connections_outlast_a_router_and_a_leader",
        run: limits::rates::run,
        expected: Expected::Kept,
    },
    Case {
        name: "long::scenario_limits_hold_after_random_operations",
        run: limits::random::run,
        expected: Expected::Kept,
    },
    Case {
        name: "long::a_good_server_keeps_its_promises_on_a_standard_queue",
        run: |seed| Outcome::History(fake_server::run(seed, Kind::Standard, Mistake::None)),
        expected: Expected::Kept,
    },
    Case {
        name: "a_good_server_keeps_its_promises_on_a_fifo_queue",
        run: |seed| Outcome::History(fake_server::run(seed, Kind::Fifo, Mistake::None)),
        expected: Expected::Kept,
    },
    Case {
        name: "long::an_acknowledgement_before_the_disk_is_noticed",
        run: |seed| {
            Outcome::History(fake_server::run(
                seed,
                Kind::Standard,
                Mistake::AcknowledgesTooSoon,
            ))
        },
        expected: Expected::Broken(Rule::AcknowledgedSend),
    },
    Case {
        name: "long::forgotten_receives_are_noticed",
        run: |seed| {
            Outcome::History(fake_server::run(
                seed,
                Kind::Standard,
                Mistake::ForgetsReceives,
            ))
        },
        expected: Expected::Broken(Rule::ReceiveCount),
    },
    Case {
        name: "forgotten_deletes_are_noticed",
        run: |seed| Outcome::History(fake_server::run(seed, Kind::Fifo, Mistake::ForgetsDeletes)),
        expected: Expected::Broken(Rule::Delete),
    },
    Case {
        name: "long::forgotten_deduplication_is_noticed",
        run: |seed| {
            Outcome::History(fake_server::run(
                seed,
                Kind::Fifo,
                Mistake::ForgetsDeduplication,
            ))
        },
        expected: Expected::Broken(Rule::Deduplication),
    },
    Case {
        name: "long::a_clock_that_jumps_is_noticed",
        run: |seed| Outcome::History(fake_server::run(seed, Kind::Standard, Mistake::ClockJumps)),
        expected: Expected::Broken(Rule::Visibility),
    },
];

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
