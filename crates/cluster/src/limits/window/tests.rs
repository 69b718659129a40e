use super::*;

const SLOTS_MIN: u64 = 24;
const COMMIT: Duration = Duration::from_millis(30);

/// The slowest resource serves 10,000 writes per second.
const SERVICE: Duration = Duration::from_micros(100);

/// Floods a window for five seconds. Returns the window and the highest latency.
fn flood(start: Instant) -> (Window, Duration) {
    let mut window = Window::new(start);
    let mut now = start;
    let mut highest = Duration::ZERO;
    while now < start + 5 * PERIOD {
        let usage = Usage {
            slots: SLOTS_MIN + window.extra_slots(),
            is_full: true,
        };
        let write = Write {
            latency: COMMIT.max(SERVICE * usage.slots as u32),
            unqueued_latency: 3 * COMMIT,
            slots: 1.0,
        };
        for _ in 0..usage.slots {
            window.remove_unused_slots(now);
            window.adapt(write, usage);
        }
        highest = highest.max(write.latency);
        now += write.latency;
    }
    (window, highest)
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_flood_saturates_the_slowest_resource_and_keeps_its_queue_short() {
    let (window, highest) = flood(Instant::now());
    assert!(SERVICE * (SLOTS_MIN + window.extra_slots()) as u32 >= COMMIT);
    assert!(highest <= 3 * COMMIT, "{highest:?}");
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_later_flood_finds_the_smallest_window() {
    let start = Instant::now();
    let (mut window, _) = flood(start);
    window.remove_unused_slots(start + 60 * PERIOD);
    assert_eq!(window.extra_slots(), 0);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_very_slow_write_takes_only_its_own_slots() {
    let (mut window, _) = flood(Instant::now());
    let slots = window.extra_slots();
    let write = Write {
        latency: Duration::from_secs(20),
        unqueued_latency: COMMIT,
        slots: 3.0,
    };
    let is_full = true;
    window.adapt(write, Usage { slots, is_full });
    assert_eq!(window.extra_slots(), slots - 3);
}

#[test]
fn only_lasting_delays_lower_the_target_until_it_recovers() {
    let start = Instant::now();
    let mut window = Window::new(start);
    let percent_at = |window: &Window, now| (100.0 * window.target_fraction(now)).round();
    for (millis, expected) in [
        (0, 100.0),
        (500, 100.0),
        (3_000, 100.0),
        (4_000, 67.0),
        (4_500, 69.0),
        (5_000, 48.0),
        (6_000, 35.0),
        (7_000, 33.0),
    ] {
        let now = start + Duration::from_millis(millis);
        window.note_delay(now);
        assert_eq!(percent_at(&window, now), expected, "at {millis} ms");
    }
    assert_eq!(percent_at(&window, start + Duration::from_secs(21)), 100.0);
}
