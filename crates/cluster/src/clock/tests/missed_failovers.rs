//! The leader of term 2 started behind the leader of term 1, and some replicas never heard it.

use super::*;

/// The log time of term 2, at which its timers began.
const CURRENT_MS: u64 = 50_000;

/// One lag is within the range in which estimates agree, and one is beyond it.
const SKIPPED_MS: [u64; 2] = [1_500, 23_000];

fn follower_of(term: u64, time_ms: u64) -> FollowerClock {
    FollowerClock {
        believed: BelievedTime { time_ms, term },
        ..follower(YEAR_MS, 0)
    }
}

fn lead_term(clock: &LogClock, term: u64) {
    clock.lead(LoggedTime { term, ..applied(1) });
}

#[test]
fn followers_that_missed_a_failover_do_not_move_log_time_ahead() {
    for skipped_ms in SKIPPED_MS {
        let (_, clock) = clock_at(YEAR_MS);
        clock.heard_leader(2, undated(CURRENT_MS));
        for node in [2, 3] {
            clock.heard_follower(node, follower_of(1, CURRENT_MS + skipped_ms));
        }
        lead_term(&clock, 3);
        assert_eq!(clock.now_ms(), Some(CURRENT_MS));
    }
}

#[test]
fn a_leader_that_missed_a_failover_does_not_move_log_time_ahead() {
    for skipped_ms in SKIPPED_MS {
        let (_, clock) = clock_at(YEAR_MS);
        clock.heard_leader(1, undated(CURRENT_MS + skipped_ms));
        clock.heard_follower(2, follower_of(1, CURRENT_MS + skipped_ms));
        clock.heard_follower(3, follower_of(2, CURRENT_MS));
        lead_term(&clock, 3);
        assert_eq!(clock.now_ms(), Some(CURRENT_MS));
    }
}

#[test]
fn a_leader_that_is_elected_again_keeps_the_time_of_its_own_term() {
    for skipped_ms in SKIPPED_MS {
        let (_, clock) = clock_at(YEAR_MS);
        clock.heard_leader(1, undated(CURRENT_MS));
        lead_term(&clock, 2);
        clock.follow();
        assert_eq!(clock.believed_time().term, 2);
        for node in [2, 3] {
            clock.heard_follower(node, follower_of(1, CURRENT_MS + skipped_ms));
        }
        lead_term(&clock, 3);
        assert_eq!(clock.now_ms(), Some(CURRENT_MS));
    }
}

#[test]
fn followers_that_missed_a_failover_still_outvote_a_clock_that_ran_away() {
    let (hands, clock) = clock_at(YEAR_MS);
    clock.heard_leader(2, undated(CURRENT_MS));
    hands.pass(HOUR_MS);
    for node in [2, 3] {
        clock.heard_follower(node, follower_of(1, CURRENT_MS));
    }
    lead_term(&clock, 3);
    assert_eq!(clock.now_ms(), Some(CURRENT_MS));
}

#[test]
fn followers_of_an_earlier_release_still_outvote_a_clock_that_stood_still() {
    let (_, clock) = clock_at(YEAR_MS);
    clock.heard_leader(2, undated(CURRENT_MS - 5_000));
    for node in [2, 3] {
        clock.heard_follower(node, follower_of(0, CURRENT_MS));
    }
    lead_term(&clock, 3);
    assert_eq!(clock.now_ms(), Some(CURRENT_MS));
}

#[test]
fn a_new_term_has_no_log_time_until_its_leader_has_chosen_one() {
    let (_, clock) = clock_at(YEAR_MS);
    clock.heard_leader(1, undated(CURRENT_MS));
    assert_eq!(clock.time_of_term_ms(3), None);
    lead_term(&clock, 3);
    assert_eq!(clock.time_of_term_ms(3), Some(CURRENT_MS));
}
