use std::future::pending;
use std::pin::pin;

use futures_util::FutureExt;
use futures_util::future::join_all;
use tokio::time::{sleep, timeout};

use super::*;
use crate::limits::activity::ACTIVE_FOR;
use crate::limits::copy_lanes::COPIES_BURST;
use crate::limits::fair_queue::WAIT_MAX;

const NOISY: TenantId = TenantId::DEFAULT;
const QUIET: TenantId = TenantId::SYSTEM;

fn copies(owner: TenantId, count: u32) -> [LaneCopies; 1] {
    [LaneCopies {
        owner,
        count,
        is_skippable: false,
    }]
}

fn with_active(tenants: &[TenantId]) -> Background {
    let background = Background::default();
    background.inform(tenants.iter().copied());
    background
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_tenant_is_alone_only_while_the_leader_says_so() {
    let background = with_active(&[QUIET]);
    assert!(background.is_contended(NOISY));

    sleep(ACTIVE_FOR).await;
    assert!(background.is_contended(NOISY));

    background.inform([NOISY]);
    assert!(!background.turn(NOISY, 1, 1 << 20).await.is_taken());
    for _ in 0..2 {
        assert_eq!(
            background.pace(NOISY, 1, &copies(NOISY, u32::MAX)),
            Ok(Duration::ZERO)
        );
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn stalled_jobs_delay_no_other_tenant_and_give_up_their_slots() {
    let background = with_active(&[NOISY, QUIET]);
    let mut stalled = pin!(join_all((0..30).map(|_| async {
        let turn = background.turn(NOISY, 1, 20 << 10).await;
        turn.run(pin!(pending::<()>())).await;
    })));
    assert!(stalled.as_mut().now_or_never().is_none());
    assert_eq!(background.load().waiting, 22);

    assert!(background.turn(QUIET, 1, 0).now_or_never().is_some());

    assert!(timeout(Duration::from_secs(1), &mut stalled).await.is_err());
    let load = background.load();
    assert_eq!((load.waiting, load.used_slots), (0, 0));
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn only_a_burst_of_large_copies_beside_a_steady_tenant_has_pauses() {
    const LARGE: usize = 1 << 20;
    let background = with_active(&[NOISY, QUIET]);
    let _turn = background.turn(NOISY, 1, LARGE).await;
    let mut next = Box::pin(background.turn(NOISY, 1, LARGE));
    assert!(next.as_mut().now_or_never().is_none());
    assert!(!background.spaces_copy(NOISY, LARGE));

    background.note_steady(QUIET, Instant::now());
    assert!(background.spaces_copy(NOISY, LARGE));
    assert!(!background.spaces_copy(NOISY, 128 << 10));
    assert_eq!(background.pause_of_copy(NOISY, LARGE), Some(COPY_PAUSE_MAX));

    let mut other = Box::pin(background.turn(QUIET, 1, LARGE));
    assert!(other.as_mut().now_or_never().is_none());
    assert_eq!(background.pause_of_copy(NOISY, LARGE), None);

    drop((next, other));
    assert_eq!(background.pause_of_copy(NOISY, LARGE), None);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_grown_share_runs_large_copies_together_only_beyond_a_short_burst() {
    const LARGE: usize = 250_000;
    let background = Background::default();
    for _ in 0..200 {
        background.inform([NOISY, QUIET]);
        background.note_steady(QUIET, Instant::now());
        background.note_limited(NOISY);
        sleep(Duration::from_millis(100)).await;
    }
    assert!(background.share(NOISY) > Some(4.0));
    let started = Instant::now();
    let copy_time = Duration::from_millis(10);

    let ended_after = join_all((0..=BURST_JOBS_MAX + 4).map(|_| async {
        let _turn = background.spaced_turn(NOISY, 1, LARGE).await;
        sleep(copy_time).await;
        started.elapsed()
    }))
    .await;

    let (burst, rest) = ended_after.split_at(BURST_JOBS_MAX + 1);
    assert!(burst.windows(2).all(|pair| pair[1] >= pair[0] + copy_time));
    assert!(rest[3] <= burst[BURST_JOBS_MAX] + copy_time, "{rest:?}");
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn short_bursts_of_large_copies_do_not_grow_a_share() {
    let background = Background::default();
    for _ in 0..50 {
        background.inform([NOISY, QUIET]);
        background.note_steady(QUIET, Instant::now());
        join_all((0..10).map(|_| async {
            let _turn = background.spaced_turn(NOISY, 1, 250_000).await;
            sleep(Duration::from_millis(10)).await;
        }))
        .await;
    }

    assert_eq!(background.share(NOISY), Some(1.0));
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn publishes_are_delayed_by_their_tenants_copies_and_then_throttled() {
    let background = with_active(&[NOISY, QUIET]);
    let per_second = COPIES_PER_THREAD;
    for second in 0..=WAIT_MAX.as_secs() {
        let delay = Duration::from_secs(second).saturating_sub(COPIES_BURST);
        assert_eq!(
            background.pace(NOISY, 1, &copies(NOISY, per_second)),
            Ok(delay)
        );
    }
    assert_eq!(
        background.pace(NOISY, 1, &copies(NOISY, per_second)),
        Err(NoTurn)
    );
    assert_eq!(
        background.pace(NOISY, 1, &copies(NOISY, 0)),
        Ok(Duration::ZERO)
    );
    assert_eq!(
        background.pace(QUIET, 2, &copies(QUIET, per_second)),
        Ok(Duration::ZERO)
    );
    let at_double_weight = Duration::from_millis(500) - COPIES_BURST;
    assert_eq!(
        background.pace(QUIET, 2, &copies(QUIET, 1)),
        Ok(at_double_weight)
    );

    sleep(Duration::from_secs(1)).await;
    assert!(
        background
            .pace(NOISY, 1, &copies(NOISY, per_second))
            .is_ok()
    );
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_share_grows_with_its_copies_until_another_tenant_is_delayed() {
    let background = with_active(&[NOISY, QUIET]);
    let end = Instant::now() + Duration::from_secs(2);
    while Instant::now() < end {
        sleep(background.pace(NOISY, 1, &copies(NOISY, 500)).unwrap()).await;
    }
    let grown = background.share(NOISY).unwrap();
    assert!(grown > 8.0, "{grown}");

    background.note_delay(NOISY, Instant::now());
    assert_eq!(background.share(NOISY), Some(grown));

    background.note_delay(QUIET, Instant::now());
    assert_eq!(background.share(NOISY), Some(grown / 2.0));
    assert_eq!(background.take_findings().delayed, [NOISY, QUIET]);

    sleep(ACTIVITY_LIFETIME).await;
    assert_eq!(background.share(NOISY), Some(1.0));
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn beside_a_steady_tenant_a_share_starts_again_and_grows_slowly() {
    let background = with_active(&[NOISY, QUIET]);
    let share_after_a_second = async || {
        for _ in 0..10 {
            background.note_limited(NOISY);
            sleep(Duration::from_millis(100)).await;
        }
        background.share(NOISY).unwrap()
    };
    background.note_steady(NOISY, Instant::now());
    assert!(share_after_a_second().await > 3.0);

    background.learn(&Findings {
        steady: vec![QUIET],
        delayed: Vec::new(),
    });
    assert!((1.1..1.2).contains(&share_after_a_second().await));
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn steps_have_their_full_size_until_another_tenant_is_steady_or_delayed() {
    for note in [Background::note_steady, Background::note_delay] {
        let background = with_active(&[NOISY, QUIET]);
        assert_eq!(background.step_share(NOISY), None);

        note(&background, QUIET, Instant::now());
        assert_eq!(background.step_share(NOISY), Some(1.0));
    }
}

/// Enqueues large jobs at the largest share, notes a finding, and counts the jobs that then start together.
async fn jobs_that_start_after(note: fn(&Background, TenantId, Instant)) -> usize {
    let background = with_active(&[NOISY, QUIET]);
    for _ in 0..40 {
        background.note_limited(NOISY);
        sleep(Duration::from_millis(100)).await;
    }
    let job = || {
        Box::pin(tokio::task::unconstrained(background.turn(
            NOISY,
            1,
            1 << 20,
        )))
    };
    let running: Vec<Turn> = std::iter::from_fn(|| job().now_or_never()).collect();
    let mut waiting: Vec<_> = std::iter::repeat_with(job).take(200).collect();
    assert!(waiting.iter_mut().all(|job| job.now_or_never().is_none()));

    note(&background, QUIET, Instant::now());
    drop(running);

    let mut started = Vec::new();
    for job in &mut waiting {
        started.extend(job.now_or_never());
    }
    started.len()
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_reduced_share_applies_to_the_jobs_that_already_wait() {
    assert_eq!(jobs_that_start_after(|_, _, _| ()).await, 96);
    assert_eq!(jobs_that_start_after(Background::note_delay).await, 48);
    assert_eq!(jobs_that_start_after(Background::note_steady).await, 1);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn prefetches_get_more_turns_until_another_tenant_is_steady_or_delayed() {
    const RECEIVE_BYTES: usize = 92 << 10;
    let findings: [fn(&Background, TenantId, Instant); 2] =
        [Background::note_steady, Background::note_delay];
    for note in findings {
        let background = with_active(&[NOISY, QUIET]);
        let take_turns = || -> Vec<Turn> {
            std::iter::from_fn(|| {
                background
                    .prefetch_turn(NOISY, 1, RECEIVE_BYTES)
                    .now_or_never()
            })
            .collect()
        };
        assert_eq!(take_turns().len(), 16);

        note(&background, QUIET, Instant::now());
        assert_eq!(take_turns().len(), 4);
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn stored_copies_are_charged_to_a_throttled_lane() {
    let background = with_active(&[NOISY, QUIET]);
    let batch = copies(QUIET, 20 * COPIES_PER_THREAD);
    assert_eq!(background.pace_stored(NOISY, 1, &batch), Duration::ZERO);
    assert_eq!(background.pace_stored(NOISY, 1, &batch), WAIT_MAX);
    let delay = background.delay_of_copies(NOISY, QUIET);
    assert_eq!(delay + COPIES_BURST, Duration::from_secs(40));
}
