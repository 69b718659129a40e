use super::*;

/// The findings of three seconds in which every write is equally late.
fn findings(interval_ms: usize, lateness: Duration) -> Vec<Finding> {
    let start = Instant::now();
    let mut writers = Writers::default();
    (0..3_000)
        .step_by(interval_ms)
        .map(|elapsed_ms| start + Duration::from_millis(elapsed_ms))
        .map(|now| writers.record(TenantId::DEFAULT, lateness, now))
        .collect()
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_frequent_writer_is_reported_as_steady_once_per_second() {
    for (interval_ms, expected) in [(1, 3), (50, 3), (250, 0)] {
        let findings = findings(interval_ms, Duration::ZERO);
        let reports = findings.iter().filter(|finding| finding.is_steady);
        assert_eq!(reports.count(), expected, "every {interval_ms} ms");
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_nearly_idle_tenant_tolerates_more_lateness_than_a_steady_one() {
    for (interval_ms, lateness_ms, expected) in [
        (50, 2, false),
        (50, 10, true),
        (500, 250, false),
        (500, 251, true),
    ] {
        let findings = findings(interval_ms, Duration::from_millis(lateness_ms));
        let is_delayed = findings.iter().any(|finding| finding.is_delayed);
        assert_eq!(
            is_delayed, expected,
            "{lateness_ms} ms late every {interval_ms} ms"
        );
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn the_allowance_grows_with_the_number_of_writes() {
    let findings = findings(1, LATENESS_PER_WRITE);
    assert!(!findings.iter().any(|finding| finding.is_delayed));
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn idle_tenants_are_forgotten() {
    let mut writers = Writers::default();
    writers.record(TenantId::DEFAULT, Duration::ZERO, Instant::now());
    writers.remove_idle(Instant::now() + REFILL);
    assert!(writers.0.is_empty());
}
