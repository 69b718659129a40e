use super::*;

const ALLOWANCE_BYTES: usize = 1 << 20;
const OWNER: TenantId = TenantId::DEFAULT;
const QUEUE: QueueId = QueueId(1);

fn other_tenant() -> TenantId {
    TenantId::parse("111122223333").expect("twelve digits")
}

fn holding(bytes: usize) -> Holdings {
    Holdings {
        bytes,
        ..Holdings::default()
    }
}

fn recount(holdings: impl IntoIterator<Item = (TenantId, Holdings)>) -> Recount {
    Recount {
        at: Instant::now(),
        state_bytes: 0,
        allowance_bytes: ALLOWANCE_BYTES,
        holdings: holdings.into_iter().collect(),
    }
}

fn grown() -> Recount {
    recount([(OWNER, holding(2 * ALLOWANCE_BYTES))])
}

fn limit_after(second_recount: Recount) -> GrowthLimit {
    let mut limit = GrowthLimit::default();
    limit.update(recount([(OWNER, holding(0))]), |_| false);
    limit.update(second_recount, |_| false);
    limit
}

fn empty_and_polled(queue: QueueId) -> Receiver {
    Receiver {
        owner: OWNER,
        queue,
        is_drained: true,
        has_long_poll: true,
    }
}

#[test]
fn only_the_tenants_that_have_grown_divide_the_allowance() {
    let mut limit = GrowthLimit::default();
    let both =
        |first, second| recount([(OWNER, holding(first)), (other_tenant(), holding(second))]);
    limit.update(both(7, 7), |_| false);

    limit.update(both(7 + ALLOWANCE_BYTES, 7), |_| false);
    assert!(limit.beyond_share(OWNER).is_none());

    limit.update(both(7 + ALLOWANCE_BYTES, 8), |_| false);
    assert!(limit.beyond_share(OWNER).is_some());
    assert!(limit.beyond_share(other_tenant()).is_none());
}

#[test]
fn growth_between_two_shortages_does_not_count() {
    let mut limit = limit_after(recount([]));
    limit.update(grown(), |_| false);
    assert!(limit.beyond_share(OWNER).is_none());
}

#[test]
fn only_an_empty_queue_is_refilled() {
    let not_empty = Receiver {
        is_drained: false,
        ..empty_and_polled(QUEUE)
    };
    assert!(!limit_after(grown()).admit_batch(not_empty));
}

#[test]
fn queues_without_a_recent_consumer_leave_places_for_the_others() {
    let mut limit = limit_after(grown());
    let without_long_poll = |queue| Receiver {
        has_long_poll: false,
        ..empty_and_polled(QueueId(queue))
    };
    let admitted = (1..100).filter(|queue| limit.admit_batch(without_long_poll(*queue)));
    assert_eq!(admitted.count(), UNPOLLED_QUEUES_MAX);

    limit.note_receive(OWNER, QueueId(100), Instant::now());
    limit.note_receive(OWNER, QueueId(101), Instant::now());
    assert!(limit.admit_batch(without_long_poll(100)));

    let at = Instant::now() + CONSUMER_IDLE_AFTER;
    limit.update(Recount { at, ..grown() }, |_| false);
    assert!(!limit.admit_batch(without_long_poll(101)));
}

#[test]
fn a_refilled_queue_keeps_its_place_until_it_is_empty_again() {
    let mut limit = limit_after(grown());
    let queues = (1..100).map(QueueId);
    let admitted = queues.filter(|queue| limit.admit_batch(empty_and_polled(*queue)));
    assert_eq!(admitted.count(), REFILLED_QUEUES_MAX);

    limit.update(grown(), |_| false);
    assert!(!limit.admit_batch(empty_and_polled(QueueId(100))));

    limit.update(grown(), |queue| queue == QUEUE);
    assert!(limit.admit_batch(empty_and_polled(QueueId(100))));
}

#[test]
fn stuck_queues_give_up_one_place_per_interval() {
    let mut limit = limit_after(grown());
    let refill = |limit: &mut GrowthLimit, first: u64| {
        let queues = (first..first + 100).map(QueueId);
        queues
            .filter(|queue| limit.admit_batch(empty_and_polled(*queue)))
            .count()
    };
    assert_eq!(refill(&mut limit, 100), REFILLED_QUEUES_MAX);

    let at = Instant::now() + EVICTION_INTERVAL;
    limit.update(Recount { at, ..grown() }, |_| false);
    assert_eq!(refill(&mut limit, 200), 1);

    limit.update(Recount { at, ..grown() }, |_| false);
    assert_eq!(refill(&mut limit, 300), 0);
}

#[test]
fn copies_for_a_stuck_queue_pause_replays_but_not_the_copies_for_other_queues() {
    let healthy = QueueId(2);
    let holdings = Holdings {
        bytes: 2 * ALLOWANCE_BYTES,
        waiting_copies: [(QUEUE, TENANT_COPIES_MAX), (healthy, QUEUE_COPIES_MAX - 1)].into(),
    };
    let limit = limit_after(recount([(OWNER, holdings)]));
    assert!(limit.pauses_copies(OWNER, QUEUE));
    assert!(!limit.pauses_copies(OWNER, healthy));
    assert!(limit.pauses_replays(OWNER));
    assert!(!limit_after(grown()).pauses_replays(OWNER));
}

#[test]
fn attempts_are_paced_only_beyond_the_share() {
    let now = Instant::now();
    let mut limit = limit_after(recount([(OWNER, holding(1))]));
    limit.note_attempt(OWNER, now);
    assert!(!limit.pauses_attempts(OWNER, now));

    limit.update(grown(), |_| false);
    assert!(limit.pauses_attempts(OWNER, now + ATTEMPT_INTERVAL / 2));
    assert!(!limit.pauses_attempts(OWNER, now + ATTEMPT_INTERVAL));
}
