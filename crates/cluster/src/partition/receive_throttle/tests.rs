use super::*;

const ALLOWANCE_MESSAGES: usize = 8_000;
const ALLOWANCE_BYTES: usize = ALLOWANCE_MESSAGES * RECORD_BYTES;

/// The queues from this one on belong to a second tenant.
const SECOND_TENANT: u64 = 1_000;

/// The dead-letter queue of the second tenant's queues.
const DEAD_LETTERS: u64 = 1_999;

#[derive(Default)]
struct Queues(BTreeMap<QueueId, StateBytes>);

impl Measure for Queues {
    fn partition(&self) -> StateBytes {
        StateBytes {
            records: self.0.values().map(|bytes| bytes.records).sum(),
            responses: self.0.values().map(|bytes| bytes.responses).sum(),
        }
    }

    fn dead_letter_queue(&self, source: QueueId) -> Option<QueueId> {
        (source.0 >= SECOND_TENANT).then_some(QueueId(DEAD_LETTERS))
    }

    fn queue(&self, queue: QueueId) -> StateBytes {
        self.0.get(&queue).copied().unwrap_or_default()
    }
}

/// A partition whose queues always have messages.
struct Scene {
    queues: Queues,
    throttle: ReceiveThrottle,
    now: Instant,
}

impl Scene {
    fn new() -> Self {
        let queues = Queues::default();
        let allowance = StateBytes {
            records: ALLOWANCE_BYTES,
            responses: ALLOWANCE_BYTES,
        };
        Self {
            throttle: ReceiveThrottle::new(&queues, allowance),
            queues,
            now: Instant::now(),
        }
    }

    fn bytes(&mut self, queue: u64) -> &mut StateBytes {
        self.queues.0.entry(QueueId(queue)).or_default()
    }

    /// A receive that is not applied yet.
    fn admit(&mut self, queue: u64, batch_size: u16) -> Option<Admitted> {
        let owner = format!("{:012}", queue / SECOND_TENANT);
        let receive = Receive {
            owner: TenantId::parse(&owner).expect("twelve digits"),
            queue: QueueId(queue),
            batch_size,
            at: self.now,
        };
        self.throttle.admit(receive, &self.queues)
    }

    /// Returns the number of received messages.
    fn receive(&mut self, queue: u64, batch_size: u16) -> usize {
        let admitted = self.admit(queue, batch_size);
        let messages = admitted.map_or(0, |admitted| admitted.batch_size.into());
        self.bytes(queue).records += messages * RECORD_BYTES;
        messages
    }

    fn delete(&mut self, queue: u64, messages: usize) {
        self.bytes(queue).records -= messages * RECORD_BYTES;
    }

    /// Receives until the first rejection, and returns the number of messages.
    fn hoard(&mut self, queue: u64) -> usize {
        let batches = (0..ALLOWANCE_MESSAGES).map(|_| self.receive(queue, 1_000));
        batches.take_while(|messages| *messages > 0).sum()
    }
}

#[test]
fn a_tenant_keeps_its_share_however_many_queues_it_or_another_tenant_has() {
    let mut scene = Scene::new();
    for queue in SECOND_TENANT + 1..SECOND_TENANT + 100 {
        scene.receive(queue, 1);
        scene.delete(queue, 1);
        scene.bytes(queue).responses = 100;
    }
    for queue in 0..100 {
        scene.hoard(queue);
    }
    scene.now += RECOUNT_INTERVAL;
    assert!(scene.hoard(SECOND_TENANT) >= ALLOWANCE_MESSAGES / 2);
}

#[test]
fn a_shared_dead_letter_queue_counts_once() {
    let mut scene = Scene::new();
    scene.hoard(0);
    for queue in SECOND_TENANT..SECOND_TENANT + 50 {
        scene.receive(queue, 1);
        scene.delete(queue, 1);
    }
    scene.bytes(DEAD_LETTERS).records += 100 * RECORD_BYTES;
    scene.now += RECOUNT_INTERVAL;
    let held = scene.hoard(SECOND_TENANT);
    assert!(held.abs_diff(ALLOWANCE_MESSAGES / 2 - 100) <= 20, "{held}");
}

#[test]
fn many_queues_do_not_multiply_the_allowance() {
    let mut scene = Scene::new();
    let held: usize = (0..100).map(|queue| scene.hoard(queue)).sum();
    assert!(held < 5 * ALLOWANCE_MESSAGES / 2, "{held}");
}

#[test]
fn a_healthy_queue_continues_beside_a_throttled_queue_of_its_tenant() {
    let mut scene = Scene::new();
    scene.hoard(1);
    for _ in 0..100 {
        assert_eq!(scene.receive(2, 500), 500);
        scene.delete(2, 500);
    }
}

#[test]
fn only_a_busy_queue_of_a_tenant_above_its_share_waits_for_responses_to_expire() {
    let mut scene = Scene::new();
    for queue in (0..100).chain([SECOND_TENANT]) {
        scene.receive(queue, 1);
        scene.bytes(queue).responses = 100;
    }
    scene.bytes(0).responses = ALLOWANCE_BYTES;
    scene.bytes(SECOND_TENANT).responses = ALLOWANCE_BYTES / 4;
    scene.now += RECOUNT_INTERVAL;
    assert_eq!(scene.receive(0, 10), 0);
    assert_eq!(scene.receive(1, 1_000), 10);
    assert_eq!(scene.receive(SECOND_TENANT, 10), 10);
    scene.bytes(0).responses = 0;
    assert_eq!(scene.receive(0, 10), 10);
}

#[test]
fn a_throttled_queue_waits_long_only_while_it_grows() {
    let mut scene = Scene::new();
    scene.hoard(1);
    scene.now += TRIAL_INTERVAL_MIN / 2;
    assert_eq!(scene.receive(1, 100), 0);
    scene.now += TRIAL_INTERVAL_MIN / 2;
    assert_eq!(scene.receive(1, 100), 10);
    scene.delete(1, 10);
    assert_eq!(scene.receive(1, 100), 0);
    scene.now += DRAIN_INTERVAL;
    assert_eq!(scene.receive(1, 100), 10);
}

#[test]
fn many_throttled_queues_wait_longer_until_they_are_gone() {
    let mut scene = Scene::new();
    for queue in 0..100 {
        scene.hoard(queue);
    }
    scene.now += 99 * TRIAL_INTERVAL_PER_QUEUE;
    assert_eq!(scene.receive(0, 10), 0);
    scene.now += TRIAL_INTERVAL_PER_QUEUE;
    assert!((0..100).all(|queue| scene.receive(queue, 10) == 10));

    scene.queues.0.retain(|queue, _| queue.0 == 0);
    scene.now += TRIAL_INTERVAL_MIN;
    assert_eq!(scene.receive(0, 100), 10);
}

#[test]
fn many_throttled_queues_wait_for_each_dead_letter_of_a_small_batch() {
    const QUEUES: u32 = 100;
    let mut scene = Scene::new();
    for queue in 0..QUEUES {
        scene.hoard(queue.into());
    }
    // The last small batch has added 10 records itself.
    scene.bytes(0).records += 90 * RECORD_BYTES;

    scene.now += 9 * QUEUES * TRIAL_INTERVAL_PER_QUEUE;
    assert_eq!(scene.receive(0, 10), 0);
    scene.now += QUEUES * TRIAL_INTERVAL_PER_QUEUE;
    assert_eq!(scene.receive(0, 10), 10);
}

#[test]
fn receives_that_wait_for_a_slow_disk_reserve_their_room_until_they_end() {
    const RECEIVES: usize = 100;
    let mut scene = Scene::new();
    let mut unapplied = Vec::new();
    for _ in 0..RECEIVES {
        unapplied.push(scene.admit(0, 1_000).expect("reservations reject nothing"));
        scene.now += RECOUNT_INTERVAL;
    }
    let batch_sizes = unapplied.iter().map(|admitted| admitted.batch_size);
    let messages: usize = batch_sizes.map(usize::from).sum();
    assert!(messages <= ALLOWANCE_MESSAGES + 10 * RECEIVES, "{messages}");
    assert_eq!(scene.receive(SECOND_TENANT, 1_000), 1_000);

    drop(unapplied);
    assert_eq!(scene.receive(0, 1_000), 1_000);
}

#[test]
fn the_room_that_one_tenant_frees_does_not_enlarge_the_allowance_of_another() {
    let mut scene = Scene::new();
    scene.bytes(SECOND_TENANT).records = 5 * ALLOWANCE_BYTES;
    scene.throttle = ReceiveThrottle::new(&scene.queues, scene.throttle.allowance);
    scene.delete(SECOND_TENANT, 5 * ALLOWANCE_MESSAGES);
    let held = scene.hoard(0);
    assert!(held.abs_diff(ALLOWANCE_MESSAGES) <= 20, "{held}");
}

#[test]
fn a_throttled_queue_waits_in_proportion_to_its_growth() {
    let mut scene = Scene::new();
    scene.hoard(1);
    scene.now += TRIAL_INTERVAL_MIN;
    assert_eq!(scene.receive(1, 100), 10);
    scene.delete(1, 9);
    scene.now += TRIAL_INTERVAL_MIN / 20;
    assert_eq!(scene.receive(1, 100), 0);
    scene.now += TRIAL_INTERVAL_MIN / 20;
    assert_eq!(scene.receive(1, 100), 10);
}

#[test]
fn large_receives_that_find_nothing_do_not_cause_rejections() {
    let mut scene = Scene::new();
    for queue in 0..100 {
        scene.admit(queue, 1);
    }
    scene.bytes(0).records = 100 * RECORD_BYTES;
    // The sends of another tenant use up the allowance of the partition.
    scene.bytes(SECOND_TENANT).records = 2 * ALLOWANCE_BYTES;
    assert!((0..100).all(|_| scene.admit(0, 1_000).is_some()));
}
