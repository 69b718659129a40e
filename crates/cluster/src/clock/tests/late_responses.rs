//! All machines pause while responses are on their way.

use super::*;

const START_MS: u64 = 50_000;
const PAUSE_MS: u64 = 23_000;

fn hear_both(clock: &LogClock, wall_ms: u64, round_trip_ms: u64) {
    let response = FollowerClock {
        round_trip: Duration::from_millis(round_trip_ms),
        ..follower(wall_ms, 0)
    };
    for node in [2, 3] {
        clock.heard_follower(node, response);
    }
}

#[test]
fn late_responses_do_not_set_the_time_of_day_back() {
    let (hands, clock) = clock_at(START_MS);
    hear_both(&clock, START_MS, 0);
    clock.lead(applied(0));
    assert_eq!(clock.day_offset_ms(), 0);

    hands.pass(PAUSE_MS);
    hear_both(&clock, START_MS, PAUSE_MS);
    assert_eq!(clock.day_offset_ms(), 0);
    assert_eq!(clock.day_reading().margin_ms, 0);

    // A prompt response with the same wall clock shows that the clock was set back.
    hear_both(&clock, START_MS, 0);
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
            // Several requests were in flight.
            hear_both(&clock, START_MS, pause_ms);
            hear_both(&clock, START_MS, pause_ms);
            if !leads_before_pause {
                clock.lead(applied(START_MS));
            }
            let reading = clock.day_reading();
            assert_eq!(reading.offset_ms + reading.margin_ms.cast_signed(), 0);

            hear_both(&clock, START_MS + pause_ms, 0);
            let reading = clock.day_reading();
            assert_eq!((reading.offset_ms, reading.margin_ms), (0, 0));
        }
    }
}

#[test]
fn late_responses_after_a_long_pause_show_no_step() {
    let (hands, clock) = clock_at(START_MS);
    hear_both(&clock, START_MS, 0);
    clock.lead(applied(0));
    assert_eq!(clock.doubt(), None);

    hands.pass(HOUR_MS);
    hear_both(&clock, START_MS, HOUR_MS);
    assert_eq!(clock.doubt(), None);
}
