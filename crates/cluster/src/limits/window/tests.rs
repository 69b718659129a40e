use super::*;

const SLOTS_MIN: u64 = 24;
const COMMIT: Duration = Duration::from_millis(30);

/// The slowest resource serves 10,000 writes per second.
const SERVICE: Duration = Duration::from_micros(100);

/// Floods a window for five seconds beside a second tenant. Returns the window and the highest latency.
fn flood(start: Instant, second_tenant_interval: Duration) -> (Window, Duration) {
    let mut window = Window::new(start);
    let mut second_tenant_at = start;
    let mut now = start + 5 * PERIOD;
    let mut highest = Duration::ZERO;
    while now < start + 10 * PERIOD {
        while second_tenant_at <= now {
            window.note_request(TenantId::from_random(1), 1, second_tenant_at);
            second_tenant_at += second_tenant_interval;
        }
        let usage = Usage {
            slots: SLOTS_MIN + window.extra_slots(),
            is_full: true,
        };
        let write = Write {
            latency: COMMIT.max(SERVICE * usage.slots as u32),
            unqueued_latency: COMMIT,
            slots: 1,
        };
        for _ in 0..usage.slots {
            window.note_request(TenantId::DEFAULT, 1, now);
            window.adapt(write, usage);
        }
        highest = highest.max(write.latency);
        now += write.latency;
    }
    (window, highest)
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_flood_saturates_the_slowest_resource_and_keeps_its_queue_short() {
    let (window, highest) = flood(Instant::now(), Duration::from_millis(4));
    assert!(SERVICE * (SLOTS_MIN + window.extra_slots()) as u32 >= COMMIT);
    assert!(highest <= COMMIT + 2 * WAIT_MIN, "{highest:?}");
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn the_queue_beside_a_nearly_idle_tenant_is_longer_but_bounded() {
    let (_, highest) = flood(Instant::now(), PERIOD);
    assert!(
        (WAIT_MAX..=COMMIT + WAIT_MAX).contains(&highest),
        "{highest:?}"
    );
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_later_flood_finds_the_smallest_window() {
    let start = Instant::now();
    let (mut window, _) = flood(start, PERIOD);
    window.note_request(TenantId::DEFAULT, 1, start + 60 * PERIOD);
    assert_eq!(window.extra_slots(), 0);
    assert_eq!(window.demands.len(), 1);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_very_slow_write_takes_only_its_own_slots() {
    let (mut window, _) = flood(Instant::now(), PERIOD);
    let slots = window.extra_slots();
    let write = Write {
        latency: Duration::from_secs(20),
        unqueued_latency: COMMIT,
        slots: 3,
    };
    let is_full = true;
    window.adapt(write, Usage { slots, is_full });
    assert_eq!(window.extra_slots(), slots - 3);
}
