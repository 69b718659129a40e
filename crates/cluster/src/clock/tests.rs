mod late_responses;
mod missed_failovers;
mod outages;

use hikyaku_queue::{FormatLevel, HeldTime, STEP_MS_MAX};

use super::day_offset::STEP_HOLD;
use super::*;
use std::sync::atomic::{AtomicU64, Ordering};

const HOUR_MS: u64 = 3_600_000;
const YEAR_MS: u64 = 365 * 24 * HOUR_MS;

#[derive(Default)]
struct Hands {
    elapsed_ms: AtomicU64,
    wall_ms: AtomicU64,
}

impl Hands {
    fn pass(&self, ms: u64) {
        self.elapsed_ms.fetch_add(ms, Ordering::Relaxed);
        self.set_ahead(ms);
    }

    /// Moves the wall clock only.
    fn set_ahead(&self, ms: u64) {
        self.wall_ms.fetch_add(ms, Ordering::Relaxed);
    }
}

impl Clock for Hands {
    fn elapsed(&self) -> Duration {
        Duration::from_millis(self.elapsed_ms.load(Ordering::Relaxed))
    }

    fn wall_ms(&self) -> u64 {
        self.wall_ms.load(Ordering::Relaxed)
    }
}

fn clock_at(wall_ms: u64) -> (Arc<Hands>, LogClock) {
    let hands = Arc::new(Hands::default());
    hands.set_ahead(wall_ms);
    (Arc::clone(&hands), LogClock::new(hands))
}

/// The answer of a follower that has heard a log time, or none (0).
fn follower(wall_clock_ms: u64, believed_time_ms: u64) -> FollowerClock {
    FollowerClock {
        wall_clock_ms,
        believed: BelievedTime {
            time_ms: believed_time_ms,
            term: 1,
        },
        noted: DatedTime::default(),
        round_trip: Duration::ZERO,
    }
}

/// The answer of a follower that knows log time only from its volume, which noted it at `day_ms`.
fn restarted(wall_clock_ms: u64, time_ms: u64, day_ms: u64) -> FollowerClock {
    FollowerClock {
        wall_clock_ms,
        believed: BelievedTime::default(),
        noted: DatedTime { time_ms, day_ms },
        round_trip: Duration::ZERO,
    }
}

fn undated(time_ms: u64) -> DatedTime {
    DatedTime { time_ms, day_ms: 0 }
}

/// A log whose last entry has this log time, and no time of day.
fn applied(time_ms: u64) -> LoggedTime {
    LoggedTime {
        applied: undated(time_ms),
        held: HeldTime::default(),
        level: FormatLevel::LATEST,
        term: 1,
    }
}

#[test]
fn a_new_group_starts_from_the_wall_clocks() {
    let (hands, clock) = clock_at(50_000);
    assert_eq!(clock.now_ms(), None);
    clock.heard_follower(2, follower(51_000, 0));
    clock.heard_follower(3, follower(90_000, 0));
    clock.lead(applied(0));
    assert_eq!(clock.now_ms(), Some(51_000));
    hands.pass(10);
    assert_eq!(clock.now_ms(), Some(51_010));
}

#[test]
fn a_new_leader_continues_from_what_was_heard() {
    let (hands, clock) = clock_at(900_000);
    clock.heard_leader(1, undated(20_000));
    hands.pass(500);
    clock.heard_follower(2, follower(900_500, 20_700));
    clock.lead(applied(19_000));
    assert_eq!(clock.now_ms(), Some(20_700));
}

#[test]
fn a_follower_whose_clock_ran_away_does_not_move_the_time() {
    let (_, clock) = clock_at(900_000);
    clock.heard_leader(1, undated(20_000));
    clock.heard_follower(2, follower(900_000, 20_000 + HOUR_MS));
    clock.lead(applied(19_000));
    assert_eq!(clock.now_ms(), Some(20_000));
}

#[test]
fn a_leader_whose_clock_ran_away_takes_its_followers_word() {
    let (hands, clock) = clock_at(900_000);
    clock.heard_leader(1, undated(20_000));
    hands.pass(HOUR_MS);
    clock.heard_follower(2, follower(900_000, 20_300));
    clock.heard_follower(3, follower(900_000, 20_400));
    clock.lead(applied(19_000));
    assert_eq!(clock.now_ms(), Some(20_400));
}

#[test]
fn never_starts_below_what_is_applied() {
    let (_, clock) = clock_at(1_000);
    clock.heard_leader(1, undated(3_000));
    clock.lead(applied(5_000));
    assert_eq!(clock.now_ms(), Some(5_000));
}

#[test]
fn a_jump_of_the_wall_clock_moves_the_time_of_day_alone() {
    let (hands, clock) = clock_at(YEAR_MS);
    clock.lead(applied(0));
    assert_eq!(clock.time_of_day_ms(YEAR_MS), YEAR_MS);
    hands.set_ahead(STEP_MS_MAX);
    hands.pass(1_000);
    assert_eq!(clock.now_ms(), Some(YEAR_MS + 1_000));
    assert_eq!(
        clock.time_of_day_ms(YEAR_MS + 1_000),
        YEAR_MS + STEP_MS_MAX + 1_000
    );
}

#[test]
fn a_large_step_is_held_until_it_has_lasted_or_is_accepted() {
    for step_ms in [HOUR_MS.cast_signed(), -HOUR_MS.cast_signed()] {
        for is_accepted in [false, true] {
            let (hands, clock) = clock_at(YEAR_MS);
            clock.lead(applied(0));
            assert_eq!((clock.day_offset_ms(), clock.doubt()), (0, None));
            // A step that was undone does not shorten the hold of the next.
            for by_ms in [step_ms, -step_ms, step_ms] {
                hands.set_ahead(by_ms.cast_unsigned());
                assert_eq!(clock.day_offset_ms(), 0);
                hands.pass(millis(STEP_HOLD) - 1);
            }
            let doubt = TimeDoubt::HeldStep {
                by_ms: step_ms,
                accepted_in: Duration::from_millis(1),
            };
            assert_eq!((clock.day_offset_ms(), clock.doubt()), (0, Some(doubt)));
            assert!(!clock.has_stepped());
            match is_accepted {
                true => clock.accept_wall_clocks(),
                false => hands.pass(1),
            }
            assert_eq!((clock.day_offset_ms(), clock.doubt()), (step_ms, None));
            assert!(clock.has_stepped());
        }
    }
}

#[test]
fn a_restarted_leader_holds_the_step_that_its_followers_hold() {
    let (_, other) = clock_at(YEAR_MS + HOUR_MS);
    let time = DatedTime {
        time_ms: 20_000,
        day_ms: YEAR_MS,
    };
    other.heard_leader(1, time);
    let stale_note = DatedTime {
        time_ms: 10_000,
        day_ms: HOUR_MS,
    };
    for (noted, day_ms) in [
        (other.noted_time(), YEAR_MS),
        (stale_note, YEAR_MS + HOUR_MS),
    ] {
        let (_, clock) = clock_at(YEAR_MS + HOUR_MS);
        let response = FollowerClock {
            noted,
            ..follower(YEAR_MS + HOUR_MS, other.believed_time().time_ms)
        };
        clock.heard_follower(2, response);
        clock.lead(applied(19_000));
        assert_eq!(clock.dated_time().day_ms, day_ms);
    }
}

#[test]
fn without_a_hold_after_a_full_stop_the_time_has_a_margin_until_a_majority_of_clocks_agrees() {
    let now_ms = YEAR_MS + HOUR_MS;
    for (voters, stopped_clocks) in [(3, 1), (5, 1), (5, 2)] {
        let (_, clock) = clock_at(now_ms);
        let hear = |node| {
            let wall_ms = if node <= stopped_clocks {
                YEAR_MS
            } else {
                now_ms
            };
            clock.heard_follower(node, restarted(wall_ms, 70_000, YEAR_MS));
        };
        clock.remember(DatedTime {
            time_ms: 70_000,
            day_ms: YEAR_MS,
        });
        (1..=voters / 2).for_each(hear);
        assert!(!clock.is_ready_to_lead(voters as usize - 1));
        clock.accept_outages();
        clock.lead(applied(60_000));
        assert_eq!(
            clock.dated_time().day_ms + clock.day_reading().margin_ms,
            now_ms
        );
        assert_eq!(
            clock.doubt(),
            Some(TimeDoubt::NoMajority { spread_ms: HOUR_MS })
        );
        clock.accept_wall_clocks();
        assert_eq!(clock.leader_time().day_ms, 0);
        (1..voters).for_each(hear);
        assert_eq!(clock.leader_time().day_ms, now_ms);
        assert_eq!((clock.day_reading().margin_ms, clock.doubt()), (0, None));
    }
}

#[test]
fn a_small_difference_leaves_the_time_of_day_steady() {
    let (hands, clock) = clock_at(YEAR_MS);
    clock.lead(applied(0));
    let offset = clock.day_offset_ms();
    hands.set_ahead(DAY_TOLERANCE_MS);
    assert_eq!(clock.day_offset_ms(), offset);
    hands.set_ahead(1);
    assert_eq!(clock.day_offset_ms(), offset + 251);
}

#[test]
fn one_wall_clock_of_three_does_not_set_the_time_of_day() {
    let (hands, clock) = clock_at(50_000);
    clock.heard_follower(2, follower(50_000, 0));
    clock.heard_follower(3, follower(50_100, 0));
    clock.lead(applied(0));
    hands.set_ahead(YEAR_MS);
    assert_eq!(clock.now_ms(), Some(50_000));
    assert_eq!(clock.time_of_day_ms(50_000), 50_100, "two of three say so");
}

#[test]
fn after_a_full_stop_the_time_goes_on_from_the_notes() {
    let (_, clock) = clock_at(YEAR_MS);
    clock.remember(DatedTime {
        time_ms: 70_000,
        day_ms: YEAR_MS - 40_000,
    });
    clock.heard_follower(2, restarted(YEAR_MS, 71_000, YEAR_MS - 39_500));
    clock.heard_follower(3, restarted(YEAR_MS, 70_000 + HOUR_MS, YEAR_MS));
    clock.lead(applied(60_000));
    assert_eq!(clock.now_ms(), Some(110_500));
}

#[test]
fn without_a_hold_a_long_stop_counts_a_quarter_of_an_hour() {
    let (_, clock) = clock_at(YEAR_MS);
    clock.remember(DatedTime {
        time_ms: 70_000,
        day_ms: 0,
    });
    clock.accept_outages();
    clock.lead(applied(60_000));
    assert_eq!(clock.now_ms(), Some(70_000 + HOUR_MS / 4));
}

#[test]
fn a_long_outage_is_reported_until_a_log_time_is_known() {
    let hour = Duration::from_millis(HOUR_MS);
    for (outage_ms, expected) in [(SHORT_OUTAGE_MS_MAX, None), (HOUR_MS, Some(hour))] {
        let (_, clock) = clock_at(YEAR_MS + outage_ms);
        assert_eq!(clock.long_outage(), None, "a new cluster has no note");
        clock.remember(DatedTime {
            time_ms: 10_000,
            day_ms: HOUR_MS,
        });
        clock.heard_follower(2, restarted(YEAR_MS + outage_ms, 70_000, YEAR_MS));
        assert_eq!(clock.long_outage(), expected, "the latest note counts");
        clock.lead(applied(60_000));
        assert_eq!(clock.long_outage(), None);
    }
}

#[test]
fn a_wall_clock_that_was_set_during_the_stop_moves_nothing() {
    let (_, clock) = clock_at(YEAR_MS + HOUR_MS);
    clock.remember(DatedTime {
        time_ms: 70_000,
        day_ms: YEAR_MS,
    });
    clock.heard_follower(2, follower(YEAR_MS + 5, 0));
    clock.heard_follower(3, follower(YEAR_MS + 7, 0));
    clock.lead(applied(60_000));
    assert_eq!(clock.now_ms(), Some(70_007), "two of three say so");
}

#[test]
fn a_time_that_was_heard_counts_more_than_a_note() {
    let (_, clock) = clock_at(YEAR_MS);
    clock.remember(DatedTime {
        time_ms: 90_000,
        day_ms: YEAR_MS,
    });
    clock.heard_follower(2, follower(YEAR_MS, 70_000));
    clock.lead(applied(60_000));
    assert_eq!(clock.now_ms(), Some(70_000));
}

#[test]
fn a_follower_has_the_time_of_day_from_the_leader() {
    let (hands, clock) = clock_at(YEAR_MS);
    clock.heard_leader(
        1,
        DatedTime {
            time_ms: 20_000,
            day_ms: YEAR_MS + HOUR_MS,
        },
    );
    hands.pass(300);
    let expected = DatedTime {
        time_ms: 20_300,
        day_ms: YEAR_MS + HOUR_MS + 300,
    };
    assert_eq!(clock.dated_time(), expected);
}

#[test]
fn without_notes_the_time_goes_on_from_the_last_entry() {
    let (_, clock) = clock_at(YEAR_MS);
    clock.lead(applied(60_000));
    assert_eq!(clock.now_ms(), Some(60_000));
    assert_eq!(clock.time_of_day_ms(60_000), YEAR_MS);
}

#[test]
fn wall_clocks_beyond_all_time_are_cut_off() {
    let (_, clock) = clock_at(u64::MAX);
    clock.lead(applied(0));
    assert_eq!(clock.now_ms(), Some(LATEST_LOG_TIME));
    assert_eq!(clock.time_of_day_ms(LATEST_LOG_TIME), LATEST_LOG_TIME);
}

#[test]
fn who_hears_followers_alone_has_heard_no_leader() {
    let (hands, clock) = clock_at(50_000);
    clock.heard_follower(2, follower(50_000, 20_000));
    assert_eq!(clock.leader_age(), None);
    clock.heard_leader(1, undated(20_000));
    hands.pass(700);
    clock.heard_follower(2, follower(50_700, 20_700));
    assert_eq!(clock.leader_age(), Some(Duration::from_millis(700)));
    clock.lead(applied(20_700));
    hands.pass(300);
    assert_eq!(clock.leader_age(), Some(Duration::ZERO));
    clock.follow();
    hands.pass(200);
    assert_eq!(clock.leader_age(), Some(Duration::from_millis(200)));
}

#[test]
fn clocks_that_were_wrong_in_different_terms_are_no_majority() {
    let (hands, clock) = clock_at(50_000);
    clock.heard_follower(2, follower(50_000 + HOUR_MS, 0));
    clock.heard_follower(3, follower(50_000, 0));
    clock.lead(applied(0));
    clock.follow();
    hands.set_ahead(HOUR_MS);
    clock.heard_follower(3, follower(50_000, 50_000));
    clock.lead(applied(50_000));
    assert_eq!(clock.dated_time().day_ms, 50_000);
}

#[test]
fn a_belief_never_runs_far_ahead_of_what_is_heard() {
    let (hands, clock) = clock_at(0);
    clock.heard_leader(1, undated(1_000));
    hands.pass(100);
    clock.heard_leader(2, undated(1_050));
    assert_eq!(clock.now_ms(), Some(1_055));
}

#[test]
fn late_messages_set_the_estimate_back_only_if_they_stay_late() {
    let (hands, clock) = clock_at(0);
    clock.heard_leader(1, undated(1_000));
    hands.pass(1_500);
    clock.heard_leader(1, undated(1_100));
    clock.heard_leader(1, undated(1_200));
    assert_eq!(clock.now_ms(), Some(2_498));
    hands.pass(10_000);
    clock.heard_leader(1, undated(11_200));
    assert_eq!(clock.now_ms(), Some(11_205));
}

#[test]
fn a_leader_elected_behind_a_congested_link_loses_only_the_possible_drift() {
    let (hands, clock) = clock_at(0);
    clock.heard_leader(1, undated(1_000));
    // The link carries half of what the leader sends, so the delay grows.
    for heartbeat in 1..=20 {
        hands.pass(200);
        clock.heard_leader(1, undated(1_000 + heartbeat * 100));
    }
    clock.lead(applied(0));
    assert_eq!(clock.now_ms(), Some(4_996));
}

#[test]
fn a_fast_clock_is_corrected_by_each_message() {
    let (hands, clock) = clock_at(0);
    for second in 1..=100 {
        hands.pass(1_001);
        clock.heard_leader(1, undated(second * 1_000));
        assert!(clock.now_ms() <= Some(second * 1_000 + AHEAD_US / 1_000));
    }
}

#[test]
fn one_wall_clock_of_two_does_not_set_the_time_of_day() {
    for wrong_ms in [YEAR_MS - HOUR_MS, YEAR_MS + HOUR_MS] {
        for (own_ms, other_ms) in [(YEAR_MS, wrong_ms), (wrong_ms, YEAR_MS)] {
            for has_restarted in [false, true] {
                let (_, clock) = clock_at(own_ms);
                let time = DatedTime {
                    time_ms: 20_000,
                    day_ms: YEAR_MS,
                };
                match has_restarted {
                    true => clock.remember(time),
                    false => clock.heard_leader(1, time),
                }
                clock.heard_follower(2, follower(other_ms, 0));
                clock.lead(applied(19_000));
                assert_eq!(clock.dated_time(), time, "{own_ms} and {other_ms}");
            }
        }
    }
}

#[test]
fn an_old_note_does_not_favour_a_wall_clock_that_is_behind() {
    // A minute has passed since the note. The other replica kept running, and knows the log time.
    let noted = DatedTime {
        time_ms: 20_000,
        day_ms: YEAR_MS,
    };
    let (right_ms, wrong_ms) = (YEAR_MS + 60_000, YEAR_MS + 10_000);
    for (own_ms, other_ms) in [(right_ms, wrong_ms), (wrong_ms, right_ms)] {
        // Without a note, log time is the best guess: a new group starts it from the wall clocks.
        for (note, time_ms) in [(noted, 80_000), (DatedTime::default(), right_ms)] {
            let (_, clock) = clock_at(own_ms);
            clock.remember(note);
            clock.heard_follower(2, follower(other_ms, time_ms));
            clock.lead(applied(19_000));
            assert_eq!(clock.dated_time().day_ms, right_ms, "{own_ms}, {note:?}");
        }
    }
}

#[test]
fn the_clocks_of_former_members_do_not_count() {
    let (hands, clock) = clock_at(YEAR_MS);
    for node in 2..6 {
        clock.heard_follower(node, follower(YEAR_MS, 0));
    }
    clock.lead(applied(0));
    hands.pass(HOUR_MS);
    hands.set_ahead(HOUR_MS);
    clock.heard_follower(6, follower(YEAR_MS + 2 * HOUR_MS, 0));
    assert_eq!(clock.dated_time().day_ms, YEAR_MS + 2 * HOUR_MS);
}
