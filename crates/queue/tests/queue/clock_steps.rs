//! Long delays, histories and keyed timers when the time of day jumps.

use hikyaku_queue::{
    AfterTick, Emit, Feature, FormatLevel, HeldTime, HoldHead, Operation, PutTimer, PutTimers,
    QueueKind, Reply, RestoredTimes, Tick, encode_hold_head, encode_step_head,
};

use crate::keyed_timers::{TARGET, emit, items, tick_of, timer_at};
use crate::options::{HISTORY, LONG_DELAYS, with};
use crate::support::{DAY, HOUR, MINUTE, QUEUE, Queue, message};

/// The log time at which the tests begin, so that the time of day can fall.
const START: u64 = 100 * DAY;
const AHEAD: i64 = DAY.cast_signed();

/// Why the time of day changes, and its new offset.
#[derive(Debug, Clone, Copy)]
enum Change {
    Step(i64),
    Restart(i64),
}
use Change::{Restart, Step};

fn queue_at(level: FormatLevel) -> Queue {
    let mut queue = Queue::with_options(QueueKind::Standard, &[LONG_DELAYS, HISTORY]);
    queue.set_level_and_day(START, level, 0);
    queue
}

fn apply_changes(queue: &mut Queue, now: u64, changes: &[Change]) {
    for (now, change) in (now..).zip(changes) {
        match *change {
            Step(offset_ms) => queue.step_day(now, offset_ms),
            Restart(offset_ms) => {
                queue.set_level_and_day(now, queue.partition.format_level(), offset_ms)
            }
        }
        queue.reopen();
    }
}

fn history_length(queue: &mut Queue, now: u64) -> usize {
    queue.run_timers(now);
    queue.partition.export_history(QUEUE).count()
}

#[test]
fn a_step_head_is_pinned() {
    assert_eq!(
        encode_step_head(5, -2, Feature::ClockSteps.level(), &[]),
        [4, 5, 3, 16, 0]
    );
}

#[test]
fn only_an_outage_shortens_a_long_delay() {
    let hour = HOUR.cast_signed();
    for (changes, left) in [
        (&[Step(AHEAD)][..], 3 * HOUR),
        (&[Step(-AHEAD)], 3 * HOUR),
        (&[Step(AHEAD), Restart(0)], 3 * HOUR),
        (&[Restart(-AHEAD), Step(0)], 3 * HOUR),
        (&[Restart(-AHEAD), Restart(0)], 3 * HOUR),
        (&[Restart(hour)], 2 * HOUR),
        (&[Step(-AHEAD), Restart(hour)], 2 * HOUR),
        (&[Step(-AHEAD), Restart(hour - AHEAD)], 2 * HOUR),
        (&[Step(AHEAD), Step(0), Restart(hour)], 2 * HOUR),
    ] {
        let mut queue = queue_at(FormatLevel::LATEST);
        queue.send_messages(START, vec![with("delayed", 1, None, Some(3 * HOUR))]);
        apply_changes(&mut queue, START + MINUTE, changes);
        for (now, counts) in [(START + left - 1, (0, 0, 1)), (START + left, (1, 0, 0))] {
            queue.run_timers(now);
            assert_eq!(queue.counts(now), counts, "{changes:?}");
        }
    }
}

#[test]
fn a_level_without_steps_keeps_its_due_times() {
    let mut queue = queue_at(Feature::LabelErasure.level());
    queue.send_messages(START, vec![with("delayed", 1, None, Some(3 * HOUR))]);
    apply_changes(&mut queue, START + MINUTE, &[Restart(-AHEAD)]);
    queue.run_timers(START + DAY);
    assert_eq!(queue.counts(START + DAY), (0, 0, 1));
}

#[test]
fn a_history_is_kept_for_its_time_across_a_step() {
    for changes in [
        &[Step(AHEAD)][..],
        &[Step(-AHEAD)],
        &[Step(AHEAD), Step(0)],
        &[Restart(-AHEAD), Step(0)],
    ] {
        let mut queue = queue_at(FormatLevel::LATEST);
        queue.send_messages(START, vec![message("before")]);
        apply_changes(&mut queue, START + MINUTE, changes);
        queue.send_messages(START + 2 * MINUTE, vec![message("after")]);
        let times = [HOUR - 1, HOUR, HOUR + 2 * MINUTE - 1, HOUR + 2 * MINUTE];
        assert_eq!(
            times.map(|time| history_length(&mut queue, START + time)),
            [2, 1, 1, 0],
            "{changes:?}"
        );
    }
}

#[test]
fn what_is_sent_between_a_step_and_its_correction_keeps_its_age() {
    for step_ms in [AHEAD, -AHEAD] {
        let mut queue = queue_at(FormatLevel::LATEST);
        queue.send_messages(START, vec![message("before")]);
        apply_changes(&mut queue, START + MINUTE, &[Step(step_ms)]);
        queue.send_messages(START + 2 * MINUTE, vec![message("between")]);
        apply_changes(&mut queue, START + 3 * MINUTE, &[Step(0)]);
        let stamps = queue
            .partition
            .export_history(QUEUE)
            .map(|(_, at_ms)| at_ms);
        assert!(stamps.eq([START, START + 2 * MINUTE]), "{step_ms}");
    }
}

#[test]
fn a_long_step_back_has_future_ticks_computed_again() {
    let ahead = |step: u64| {
        let mut queue = queue_at(FormatLevel::LATEST);
        queue.step_day(START, step.cast_signed());
        let timer = |key, is_enabled| PutTimer {
            is_enabled,
            last_tick_ms: Some(START + step),
            ..timer_at(key, START + step + MINUTE)
        };
        let timers = vec![
            timer("disabled", false),
            timer("enabled", true),
            PutTimer {
                next: None,
                ..timer("finished", true)
            },
        ];
        queue.apply_to(
            START,
            QUEUE,
            Operation::PutTimers(PutTimers {
                timers,
                timers_max: None,
            }),
        );
        apply_changes(&mut queue, START + 1, &[Restart(0)]);
        queue
    };
    let queue = ahead(15 * MINUTE);
    assert!(
        queue
            .partition
            .next_ticks()
            .eq([(START + 16 * MINUTE, QUEUE)])
    );

    let mut queue = ahead(DAY);
    assert_eq!(
        queue
            .partition
            .timer(QUEUE, "disabled")
            .unwrap()
            .last_tick_ms,
        None
    );
    let due: Vec<_> = queue.partition.due_ticks(QUEUE, START + 1).collect();
    assert_eq!((due.len(), due[0].last_tick_ms), (2, None));
    let next = Tick::at(START + MINUTE);
    let events = due
        .iter()
        .zip([Some(next), None])
        .map(|(timer, next)| tick_of(timer, AfterTick::Reschedule { next }));
    let Operation::Emit(reschedule) = emit(events.collect(), 10) else {
        unreachable!("it is an Emit");
    };
    let reschedule = Operation::Emit(Emit {
        is_current: true,
        ..reschedule
    });
    assert_eq!(
        queue.apply_to(START + 1, QUEUE, reschedule),
        Reply::Emitted(vec![Ok(()); 2])
    );
    assert_eq!(items(&queue, TARGET), []);
    assert!(queue.partition.next_ticks().eq([(next.at_ms, QUEUE)]));
}

#[test]
fn a_hold_head_is_pinned() {
    let held = HeldTime {
        ahead_ms: 4,
        step_ms: 3,
        has_outage: true,
    };
    let head = HoldHead {
        now: 5,
        day_offset_ms: -2,
        is_step: false,
        level: Feature::HeldOutages.level(),
        held,
    };
    assert_eq!(encode_hold_head(head, &[]), [5, 5, 3, 20, 0, 0, 8, 6, 1]);
}

#[test]
fn a_held_outage_ages_only_what_was_sent_before_it() {
    for step in [0, DAY] {
        let mut queue = queue_at(FormatLevel::LATEST);
        queue.send_messages(START, vec![with("before", 1, None, Some(3 * HOUR))]);
        let held = HeldTime {
            ahead_ms: (step + HOUR).cast_signed(),
            step_ms: step.cast_signed(),
            has_outage: true,
        };
        queue.hold(START, 0, held);
        queue.send_messages(START, vec![with("during", 1, None, Some(3 * HOUR))]);
        queue.hold(START, 0, held);
        queue.reopen();
        queue.hold(START + MINUTE, held.ahead_ms, HeldTime::default());

        let history = queue.partition.export_history(QUEUE);
        let stamps: Vec<u64> = history.map(|(_, at_ms)| at_ms).collect();
        assert_eq!(stamps, [START + step, START + step + HOUR]);
        for (passed, delayed) in [
            (2 * HOUR - 1, 2),
            (2 * HOUR, 1),
            (3 * HOUR - 1, 1),
            (3 * HOUR, 0),
        ] {
            queue.run_timers(START + passed);
            assert_eq!(queue.counts(START + passed).2, delayed, "{step}, {passed}");
        }
    }
}

fn hold_outage(queue: &mut Queue, now: u64, length_ms: u64) {
    let held = HeldTime {
        ahead_ms: length_ms.cast_signed(),
        step_ms: 0,
        has_outage: length_ms > 0,
    };
    queue.hold(now, 0, held);
    queue.reopen();
}

/// Puts a timer whose first tick is two days after the start.
fn put_distant_timer(queue: &mut Queue, now: u64) {
    let puts = PutTimers {
        timers: vec![timer_at("a", START + 2 * DAY)],
        timers_max: None,
    };
    queue.apply(now, Operation::PutTimers(puts));
}

fn corrected_start_ms(queue: &Queue, written_ms: u64) -> Option<u64> {
    let timer = queue.partition.timer(QUEUE, "a").unwrap();
    timer.next.unwrap().corrected_start_ms(written_ms)
}

#[test]
fn a_put_that_is_under_way_at_a_correction_is_corrected_too() {
    let mut queue = queue_at(FormatLevel::LATEST);
    hold_outage(&mut queue, START, DAY);
    hold_outage(&mut queue, START + 1, 0);
    put_distant_timer(&mut queue, START + 2);
    assert_eq!(corrected_start_ms(&queue, START + DAY), Some(START));
    // A date from the corrected clocks can be a little ahead of the partition's time.
    assert_eq!(corrected_start_ms(&queue, START + 200), Some(START + 200));

    put_distant_timer(&mut queue, START + HOUR);
    assert_eq!(corrected_start_ms(&queue, START + HOUR), None);
}

#[test]
fn a_correction_does_not_explain_the_future_dates_of_a_later_step() {
    for step_at in [START + 2, START + HOUR] {
        let mut queue = queue_at(FormatLevel::LATEST);
        hold_outage(&mut queue, START, DAY);
        hold_outage(&mut queue, START + 1, 0);
        let real_date = queue.partition.date_before_correction(START + DAY);
        assert_eq!(real_date, Some(START));

        queue.step_day(step_at, -(2 * MINUTE).cast_signed());
        assert_eq!(queue.partition.date_before_correction(step_at), None);
    }
}

#[test]
fn a_correction_does_not_explain_the_future_dates_of_a_reverted_step() {
    let mut queue = queue_at(FormatLevel::LATEST);
    hold_outage(&mut queue, START, DAY);
    hold_outage(&mut queue, START + 1, 0);
    queue.step_day(START + HOUR, HOUR.cast_signed());
    queue.step_day(START + 2 * HOUR, 0);
    let real_date = queue.partition.date_before_correction(START + 3 * HOUR);
    assert_eq!(real_date, None);
}

#[test]
fn a_correction_that_leaves_a_real_outage_skips_no_tick_of_the_hold() {
    let mut queue = queue_at(FormatLevel::LATEST);
    hold_outage(&mut queue, START, DAY);
    put_distant_timer(&mut queue, START);
    hold_outage(&mut queue, START + MINUTE, HOUR);
    queue.hold(START + 11 * MINUTE, HOUR.cast_signed(), HeldTime::default());
    assert_eq!(corrected_start_ms(&queue, START + DAY), Some(START + HOUR));
}

/// The times of a timer that was written during the hold of a day's outage, and is restored at the start.
fn written_at(written_ms: u64) -> RestoredTimes {
    RestoredTimes {
        written_ms,
        held_outage_ms: DAY,
        now_ms: START,
        wall_ms: START,
    }
}

#[test]
fn a_restored_timer_keeps_its_ticks_unless_its_dates_are_in_the_future() {
    let mut saved = PutTimer {
        last_tick_ms: Some(START + MINUTE),
        ..timer_at("a", START + 2 * DAY)
    };
    assert_eq!(saved.restored_start_ms(written_at(START - HOUR)), None);
    let from_wrong_clocks = written_at(START - HOUR + DAY);
    assert_eq!(
        saved.restored_start_ms(from_wrong_clocks),
        Some(START - HOUR)
    );
    assert_eq!(saved.last_tick_ms, Some(START + MINUTE));

    saved.last_tick_ms = Some(START + DAY);
    assert_eq!(saved.restored_start_ms(written_at(0)), Some(START));
    assert_eq!(saved.last_tick_ms, None);
}

#[test]
fn a_restored_timer_keeps_its_ticks_if_only_one_of_the_two_times_is_behind() {
    for (now_ms, wall_ms) in [(START - DAY, START), (START, START - DAY)] {
        let mut saved = PutTimer {
            last_tick_ms: Some(START),
            ..timer_at("a", START + DAY)
        };
        let times = RestoredTimes {
            now_ms,
            wall_ms,
            ..written_at(START)
        };
        assert_eq!(saved.restored_start_ms(times), None);
        assert_eq!(saved.last_tick_ms, Some(START));
    }
}

#[test]
fn a_restore_finishes_a_pending_correction_and_ignores_the_real_outage() {
    let mut queue = queue_at(FormatLevel::LATEST);
    hold_outage(&mut queue, START - 2 * HOUR, DAY);
    put_distant_timer(&mut queue, START - 2 * HOUR);
    hold_outage(&mut queue, START - 2 * HOUR + 1, HOUR);
    let correction = queue.partition.timer(QUEUE, "a").unwrap().next.unwrap();
    let times = RestoredTimes {
        held_outage_ms: HOUR,
        ..written_at(START - 2 * HOUR + DAY)
    };
    // Earlier releases saved it with the second due time.
    for due_ms in [correction.due_ms, correction.at_ms] {
        let mut saved = PutTimer {
            next: Some(Tick {
                due_ms,
                ..correction
            }),
            ..timer_at("a", 0)
        };
        assert_eq!(saved.restored_start_ms(times), Some(START - HOUR));
    }
}

#[test]
fn a_restored_timer_keeps_an_overdue_tick_despite_a_future_date() {
    let mut saved = timer_at("a", START - HOUR);
    let corrected_long_ago = RestoredTimes {
        held_outage_ms: 0,
        ..written_at(START + 300 * DAY)
    };
    assert_eq!(saved.restored_start_ms(corrected_long_ago), None);
}
