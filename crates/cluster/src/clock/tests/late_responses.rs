//! All machines pause while responses are on their way.

use super::*;

const START_MS: u64 = 50_000;
const PAUSE_MS: u64 = 23_000;

fn hear_both(clock: &LogClock, reading: FollowerClock, round_trip_ms: u64) {
    let response = FollowerClock {
        round_trip: Duration::from_millis(round_trip_ms),
        ..reading
    };
    for node in [2, 3] {
        clock.heard_follower(node, response);
    }
}

#[test]
fn late_responses_do_not_set_the_time_of_day_back() {
    let (hands, clock) = clock_at(START_MS);
    hear_both(&clock, follower(START_MS, 0), 0);
    clock.lead(applied(0));
    assert_eq!(clock.day_offset_ms(), 0);

    hands.pass(PAUSE_MS);
    hear_both(&clock, follower(START_MS, START_MS), PAUSE_MS);
    assert_eq!(clock.day_offset_ms(), 0);
    assert_eq!(clock.day_reading().margin_ms, 0);

    // A prompt response with the same wall clock shows that the clock was set back.
    hear_both(&clock, follower(START_MS, START_MS + PAUSE_MS), 0);
    assert_eq!(clock.day_offset_ms(), -PAUSE_MS.cast_signed());
}

#[test]
fn a_long_delay_is_not_early_if_the_first_responses_of_a_term_are_late() {
    for pause_ms in [300, PAUSE_MS, 2 * STEP_MS_MAX] {
        for leads_before_pause in [false, true] {
            let (hands, clock) = clock_at(START_MS);
            let time = DatedTime {
                time_ms: START_MS,
                day_ms: START_MS,
            };
            clock.heard_leader(1, time);
            assert!(clock.is_ready_to_lead(2));
            if leads_before_pause {
                clock.lead(applied(START_MS));
            }
            hands.pass(pause_ms);
            // Requests carry a log time only once their sender leads. Several were in flight.
            let believed_time_ms = if leads_before_pause { START_MS } else { 0 };
            hear_both(&clock, follower(START_MS, believed_time_ms), pause_ms);
            hear_both(&clock, follower(START_MS, believed_time_ms), pause_ms);
            if !leads_before_pause {
                clock.lead(applied(START_MS));
            }
            let reading = clock.day_reading();
            assert_eq!(reading.offset_ms + reading.margin_ms.cast_signed(), 0);

            let now_ms = START_MS + pause_ms;
            hear_both(&clock, follower(now_ms, now_ms), 0);
            let reading = clock.day_reading();
            assert_eq!((reading.offset_ms, reading.margin_ms), (0, 0));
        }
    }
}

/// Two late estimates would outvote the leader's own, and log time would skip the pause.
#[test]
fn a_new_leader_waits_for_estimates_from_after_the_pause() {
    let (hands, clock) = clock_at(START_MS);
    clock.heard_leader(1, undated(START_MS));
    hands.pass(PAUSE_MS);
    hear_both(&clock, follower(START_MS, START_MS), PAUSE_MS);
    assert!(!clock.is_ready_to_lead(2));

    let now_ms = START_MS + PAUSE_MS;
    hear_both(&clock, follower(now_ms, now_ms), 0);
    assert!(clock.is_ready_to_lead(2));
    clock.lead(applied(START_MS));
    assert_eq!(clock.now_ms(), Some(now_ms));
}

/// The pause uses up the grace for late messages, so only the lag from before the pause may count.
#[test]
fn a_heartbeat_from_before_the_pause_does_not_set_a_follower_of_its_term_back() {
    let (hands, clock) = clock_at(START_MS);
    clock.heard_leader(1, undated(START_MS));
    hands.pass(200);
    clock.heard_leader(1, undated(START_MS + 100));

    hands.pass(PAUSE_MS);
    clock.heard_leader(1, undated(START_MS + 200));

    assert!(clock.now_ms() >= Some(START_MS + PAUSE_MS));
}

/// The leader of term 2 may have skipped the pause, or its message may be from before the pause. The followers see the
/// same in both cases, so they choose the time at which no timer of term 2 ends early.
#[test]
fn a_failover_does_not_count_a_pause_that_the_previous_leader_may_have_skipped() {
    let (other_hands, other) = clock_at(START_MS);
    let (hands, clock) = clock_at(START_MS);
    for (hands, clock) in [(&hands, &clock), (&other_hands, &other)] {
        clock.heard_leader(1, undated(START_MS));
        hands.pass(PAUSE_MS);
        clock.heard_leader(2, undated(START_MS));
    }

    let response = FollowerClock {
        believed: other.believed_time(),
        ..follower(other_hands.wall_ms(), 0)
    };
    clock.heard_follower(2, response);
    clock.lead(applied(START_MS));

    assert_eq!(clock.now_ms(), Some(START_MS + AHEAD_US / 1_000));
}

#[test]
fn a_late_response_from_an_earlier_election_delays_no_failover() {
    let (hands, clock) = clock_at(START_MS);
    hands.pass(PAUSE_MS);
    hear_both(&clock, follower(START_MS, START_MS), PAUSE_MS);

    hands.pass(1);
    clock.heard_leader(2, undated(START_MS + PAUSE_MS));

    assert!(clock.is_ready_to_lead(2));
}

#[test]
fn late_responses_after_a_long_pause_show_no_step() {
    let (hands, clock) = clock_at(START_MS);
    hear_both(&clock, follower(START_MS, 0), 0);
    clock.lead(applied(0));
    assert_eq!(clock.doubt(), None);

    hands.pass(HOUR_MS);
    hear_both(&clock, follower(START_MS, START_MS), HOUR_MS);
    assert_eq!(clock.doubt(), None);
}

#[test]
fn clocks_that_are_set_back_just_before_a_pause_are_read_correctly() {
    for set_back_ms in [2 * STEP_MS_MAX, HOUR_MS] {
        // The followers read their clocks before the pause, or after it.
        for read_after_ms in [0, 3 * STEP_MS_MAX] {
            let (hands, clock) = clock_at(YEAR_MS);
            hear_both(&clock, follower(YEAR_MS, 0), 0);
            clock.lead(applied(0));
            assert_eq!(clock.doubt(), None);

            let corrected_ms = YEAR_MS - set_back_ms;
            hands.wall_ms.store(corrected_ms, Ordering::Relaxed);
            hands.pass(3 * STEP_MS_MAX);
            let reading = follower(corrected_ms + read_after_ms, YEAR_MS + read_after_ms);
            hear_both(&clock, reading, 3 * STEP_MS_MAX);
            assert!(clock.doubt().is_some());
            clock.accept_wall_clocks();
            assert_eq!(clock.dated_time().day_ms, hands.wall_ms());
        }
    }
}
