use futures_util::FutureExt;

use super::*;
use crate::limits::fair_queue::Turn;
use crate::limits::scheduler::Work;
use crate::limits::window::{Usage, Window};

fn commit(partition: u32, latency_ms: u64) -> Commit {
    Commit {
        partition: PartitionId(partition),
        queue: QueueId(1),
        body_bytes: 0,
        is_delete: false,
        latency: Duration::from_millis(latency_ms),
    }
}

/// A detector that has measured one write of 10 ms, and then writes of 60 ms for ten seconds.
fn after_slow_writes(interval_ms: usize) -> Detector {
    let start = Instant::now();
    let mut detector = Detector::new(|_| None, start);
    detector.measure(commit(0, 10), start);
    for elapsed_ms in (0..10_000).step_by(interval_ms) {
        detector.measure(commit(0, 60), start + Duration::from_millis(elapsed_ms));
    }
    detector
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_slower_disk_becomes_the_baseline() {
    let detector = after_slow_writes(10);
    assert_eq!(detector.baselines[&PartitionId(0)].latency.as_millis(), 60);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_lasting_flood_does_not_become_the_baseline() {
    // Twenty writes are in progress, so even the smallest window holds this flood.
    let mut detector = after_slow_writes(3);
    assert_eq!(detector.baselines[&PartitionId(0)].latency.as_millis(), 10);
    assert_eq!(detector.update_baseline(commit(1, 60)).as_millis(), 20);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn large_writes_widen_the_window_only_on_slow_disks() {
    for (baseline_ms, widens) in [(4, false), (12, true)] {
        let now = Instant::now();
        let mut detector = Detector::new(|_| None, now);
        detector.measure(commit(0, baseline_ms), now);
        let large = Commit {
            body_bytes: 1 << 20,
            ..commit(0, baseline_ms + 6)
        };
        let write = detector.measure(large, now);
        assert_eq!(write.latency < write.unqueued_latency, widens);
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_lingering_delete_is_not_late() {
    for is_delete in [true, false] {
        let background = Arc::new(Background::default());
        let delays = Delays::new(
            Arc::clone(&background),
            |_| Some(TenantId::DEFAULT),
            |_| None,
        );
        delays.observe(commit(0, 1), Instant::now());
        let slower = Commit {
            is_delete,
            ..commit(0, 7)
        };
        for _ in 0..200 {
            delays.observe(slower, Instant::now());
        }
        assert_eq!(background.take_findings().delayed.is_empty(), is_delete);
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn during_a_flood_the_baseline_changes_only_with_the_flush_time() {
    let mut now = Instant::now();
    let mut detector = Detector::new(|_| None, now);
    detector.measure(commit(0, 5), now);
    for (flush_ms, expected_ms) in [(2, 5), (2, 5), (40, 43), (40, 43), (2, 5)] {
        detector.flush_time_of = Box::new(move |_| Some(Duration::from_millis(flush_ms)));
        for _ in 0..200 {
            now += PERIOD / 200;
            detector.measure(commit(0, 200), now);
        }
        let baseline = detector.update_baseline(commit(0, 200));
        assert_eq!(
            baseline.as_millis(),
            expected_ms,
            "flushes of {flush_ms} ms"
        );
    }
}

/// For each latency, one tenant writes steadily for a second. Returns whether it was delayed in each second.
async fn delayed_seconds(latencies_ms: &[u64]) -> Vec<bool> {
    let background = Arc::new(Background::default());
    let delays = Delays::new(
        Arc::clone(&background),
        |_| Some(TenantId::DEFAULT),
        |_| None,
    );
    let mut delayed = Vec::new();
    for latency_ms in latencies_ms {
        for _ in 0..20 {
            tokio::time::advance(Duration::from_millis(50)).await;
            delays.observe(commit(0, *latency_ms), Instant::now());
        }
        delayed.push(!background.take_findings().delayed.is_empty());
    }
    delayed
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_queue_that_grows_as_slowly_as_a_share_is_reported_each_time() {
    let mut latencies_ms = vec![5, 6, 7, 8, 9, 10, 12, 14, 16];
    // Each report halves the share, and with it the queue.
    latencies_ms.extend([18, 20, 22, 24, 27, 34].repeat(5));
    let delayed = delayed_seconds(&latencies_ms).await;
    let expected: Vec<bool> = latencies_ms.iter().map(|ms| *ms == 34).collect();
    assert_eq!(delayed, expected);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_latency_that_outlasts_its_reports_is_no_longer_reported() {
    let mut latencies_ms = [60; 20];
    latencies_ms[..4].fill(5);
    let delayed = delayed_seconds(&latencies_ms).await;
    assert!(delayed[4], "{delayed:?}");
    assert!(!delayed[14..].contains(&true), "{delayed:?}");
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_full_window_asks_for_the_delays_of_other_processes() {
    let background = Arc::new(Background::default());
    let owner_of = |_| Some(TenantId::DEFAULT);
    let delays = Delays::new(Arc::clone(&background), owner_of, |_| None);
    let requests = Arc::new(FairQueue::default());
    delays.report_to(Arc::clone(&requests));
    requests.note_steady(TenantId::SYSTEM);
    let has_asked = || {
        let notified = background.needs_activity.notified();
        notified.now_or_never().is_some()
    };
    let large = Work::Other { bytes: 1 << 20 };
    let turns = [Turn::default(), Turn::default()];
    let take = |position: usize| turns[position].take(&requests, TenantId::DEFAULT, || 1, large);

    take(0).await.expect("the window is empty");
    delays.observe(commit(0, 10), Instant::now());
    assert!(!has_asked());

    let mut waiting = Box::pin(take(1));
    assert!(waiting.as_mut().now_or_never().is_none());
    delays.observe(commit(0, 10), Instant::now());
    assert!(has_asked());
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_baseline_from_the_middle_of_a_flood_is_corrected_for_good() {
    const SMALLEST_WINDOW: u64 = 24;
    /// The cluster commits two writes per millisecond.
    const WRITES_PER_MS: u64 = 2;
    /// From this latency on, another process reports a steady tenant as delayed.
    const DELAYED_MS: u64 = 44;

    let start = Instant::now();
    let mut now = start;
    let mut detector = Detector::new(|_| None, now);
    let mut window = Window::new(now);
    // Even the first writes meet a queue.
    let mut slots = 60;
    let mut highest_ms = 0;
    while now < start + Duration::from_secs(60) {
        let latency_ms = slots / WRITES_PER_MS;
        for _ in 0..slots {
            let mut write = detector.measure(commit(0, latency_ms), now);
            write.unqueued_latency = write.unqueued_latency.mul_f64(window.target_fraction(now));
            let is_full = true;
            window.adapt(write, Usage { slots, is_full });
        }
        if latency_ms >= DELAYED_MS {
            window.note_delay(now);
        }
        if now > start + Duration::from_secs(5) {
            highest_ms = highest_ms.max(latency_ms);
        }
        now += Duration::from_millis(latency_ms);
        slots = SMALLEST_WINDOW + window.extra_slots();
    }
    assert!(
        highest_ms <= 3 * SMALLEST_WINDOW / WRITES_PER_MS,
        "{highest_ms} ms"
    );
}
