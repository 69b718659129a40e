//! The hold of an outage.

use super::*;

const MINUTE_MS: u64 = 60_000;

/// When the group stopped.
const STOP: DatedTime = DatedTime {
    time_ms: 70_000,
    day_ms: YEAR_MS,
};

fn stopped() -> LoggedTime {
    LoggedTime {
        applied: STOP,
        ..applied(0)
    }
}

#[test]
fn clocks_that_are_corrected_after_the_boot_end_the_hold_if_they_show_a_short_outage() {
    for wrong_ms in [0, YEAR_MS + 9 * HOUR_MS] {
        for (outage_ms, is_held) in [(2 * MINUTE_MS, false), (HOUR_MS, true)] {
            let (hands, clock) = clock_at(wrong_ms);
            clock.lead(stopped());
            assert_eq!(clock.dated_time(), STOP);
            hands.wall_ms.store(YEAR_MS + outage_ms, Ordering::Relaxed);
            assert_eq!(clock.day_reading().held.has_outage, is_held);
            clock.accept_wall_clocks();
            assert_eq!(
                clock.leader_time(),
                DatedTime {
                    day_ms: YEAR_MS + outage_ms,
                    ..STOP
                }
            );
            assert!(!clock.has_stepped());
        }
    }
}

#[test]
fn the_next_leader_holds_an_outage_that_is_not_logged_yet() {
    let wall_ms = YEAR_MS + HOUR_MS;
    let [first, second, third] = [wall_ms; 3].map(|wall_ms| clock_at(wall_ms).1);
    first.lead(stopped());
    for clock in [&second, &third] {
        clock.remember(STOP);
        clock.heard_leader(1, first.leader_time());
    }
    let response = FollowerClock {
        noted: third.noted_time(),
        ..follower(wall_ms, third.believed_time().time_ms)
    };
    second.heard_follower(3, response);
    second.lead(stopped());
    let doubt = TimeDoubt::HeldOutage {
        by_ms: HOUR_MS.cast_signed(),
        accepted_in: STEP_HOLD,
    };
    assert_eq!((second.dated_time(), second.doubt()), (STOP, Some(doubt)));
}

#[test]
fn a_new_group_holds_the_correction_of_its_first_time_only_after_a_failover() {
    let wrong_ms = YEAR_MS - HOUR_MS;
    let (_, first) = clock_at(YEAR_MS);
    first.heard_follower(2, follower(wrong_ms, 0));
    assert!(!first.is_ready_to_lead(2));
    first.lead(applied(0));
    let logged = LoggedTime {
        applied: first.dated_time(),
        ..applied(0)
    };
    assert_eq!(logged.applied.day_ms, wrong_ms);

    first.heard_follower(3, follower(YEAR_MS, 0));
    assert_eq!((first.dated_time().day_ms, first.doubt()), (YEAR_MS, None));

    let (_, second) = clock_at(YEAR_MS);
    second.heard_follower(3, follower(YEAR_MS, 0));
    second.lead(logged);
    let doubt = TimeDoubt::HeldOutage {
        by_ms: HOUR_MS.cast_signed(),
        accepted_in: STEP_HOLD,
    };
    assert_eq!(second.doubt(), Some(doubt));
}

#[test]
fn a_majority_that_starts_later_has_its_outage_held() {
    let (_, clock) = clock_at(YEAR_MS);
    let ahead = restarted(YEAR_MS + HOUR_MS, STOP.time_ms, STOP.day_ms);
    clock.heard_follower(2, ahead);
    assert!(!clock.is_ready_to_lead(2));
    clock.lead(stopped());
    assert_eq!(
        clock.doubt(),
        Some(TimeDoubt::NoMajority { spread_ms: HOUR_MS })
    );
    assert_eq!(clock.day_reading().margin_ms, 0);
    clock.heard_follower(3, ahead);
    assert_eq!(clock.dated_time(), STOP);
    assert!(clock.day_reading().held.has_outage);
}

#[test]
fn a_held_step_is_no_outage_whether_or_not_it_is_corrected() {
    for step_ms in [600_000, -600_000] {
        for remaining_ms in [step_ms, 0] {
            let (_, clock) = clock_at((YEAR_MS + MINUTE_MS).saturating_add_signed(remaining_ms));
            let step = |step_ms| HeldTime {
                ahead_ms: step_ms,
                step_ms,
                has_outage: false,
            };
            clock.lead(LoggedTime {
                held: step(step_ms),
                ..stopped()
            });
            assert_eq!(clock.now_ms(), Some(STOP.time_ms + MINUTE_MS));
            assert_eq!(clock.day_reading().held, step(remaining_ms));
        }
    }
}

#[test]
fn notes_from_before_an_accepted_step_show_no_outage() {
    let (_, clock) = clock_at(YEAR_MS);
    for node in [2, 3] {
        clock.heard_follower(node, restarted(YEAR_MS, 60_000, YEAR_MS - 10 * MINUTE_MS));
    }
    clock.lead(stopped());
    assert_eq!((clock.dated_time(), clock.doubt()), (STOP, None));
}

#[test]
fn notes_from_before_a_small_correction_show_no_outage() {
    let (_, clock) = clock_at(YEAR_MS);
    for node in [2, 3] {
        clock.heard_follower(node, restarted(YEAR_MS, 60_000, YEAR_MS - 15_000));
    }
    clock.lead(stopped());
    assert_eq!((clock.dated_time(), clock.doubt()), (STOP, None));
}

#[test]
fn a_held_outage_does_not_count_after_a_restart_with_corrected_clocks() {
    let wall_ms = YEAR_MS + 5 * MINUTE_MS;
    for error_hours in [9, -9] {
        let (_, clock) = clock_at(wall_ms);
        let held = HeldTime {
            ahead_ms: error_hours * HOUR_MS.cast_signed(),
            step_ms: 0,
            has_outage: true,
        };
        clock.lead(LoggedTime { held, ..stopped() });
        let resumed = DatedTime {
            day_ms: wall_ms,
            ..STOP
        };
        assert_eq!((clock.dated_time(), clock.doubt()), (resumed, None));
    }
}

#[test]
fn a_replica_that_stopped_long_before_the_group_shows_no_long_outage() {
    let wall_ms = YEAR_MS + HOUR_MS + MINUTE_MS;
    let (_, clock) = clock_at(wall_ms);
    clock.heard_follower(
        2,
        restarted(wall_ms, STOP.time_ms + HOUR_MS, YEAR_MS + HOUR_MS),
    );
    clock.lead(stopped());
    assert_eq!((clock.dated_time().day_ms, clock.doubt()), (wall_ms, None));
}

/// A group has four voters while a replica moves.
#[test]
fn two_clocks_are_a_majority_once_the_fourth_voter_has_left() {
    let (_, clock) = clock_at(YEAR_MS + HOUR_MS);
    for node in [2, 3] {
        clock.heard_follower(node, restarted(YEAR_MS, STOP.time_ms, STOP.day_ms));
    }
    clock.is_ready_to_lead(3);
    clock.lead(stopped());
    let no_majority = Some(TimeDoubt::NoMajority { spread_ms: HOUR_MS });
    assert_eq!(clock.doubt(), no_majority);
    clock.forget_former_members(|| [(11, 1), (12, 2), (13, 3)].into());
    assert_eq!(clock.doubt(), None);
}

#[test]
fn the_wrong_clock_of_a_former_member_is_forgotten() {
    let (hands, clock) = clock_at(YEAR_MS);
    clock.heard_follower(2, restarted(YEAR_MS + HOUR_MS, STOP.time_ms, STOP.day_ms));
    clock.lead(stopped());
    hands.pass(MINUTE_MS);
    clock.forget_former_members(|| [(11, 1), (12, 2)].into());
    assert_eq!(
        clock.doubt(),
        Some(TimeDoubt::NoMajority { spread_ms: HOUR_MS })
    );
    clock.forget_former_members(|| [(11, 1)].into());
    assert_eq!(clock.doubt(), None);
}
