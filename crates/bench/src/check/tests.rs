//! Runs made by hand: each fault is reported, and what is allowed is not.

use super::*;

const SECOND: u64 = 1_000_000_000;
const VISIBILITY_TIMEOUT: u64 = 30 * SECOND;

/// One queue with two streams and two consumers; a second queue with one stream.
struct Scenario {
    check: Check,
    now: u64,
}

impl Scenario {
    fn new(fifo: bool) -> Self {
        Self {
            check: Check::new(vec![0, 0, 1], fifo, VISIBILITY_TIMEOUT, 2),
            now: SECOND,
        }
    }

    fn send(&mut self, stream: u32, outcome: SendOutcome) -> MessageKey {
        let key = (stream, self.check.begin_send(stream));
        self.check.end_send(key, outcome);
        key
    }

    fn sent(&mut self, stream: u32) -> MessageKey {
        self.send(stream, SendOutcome::Acknowledged)
    }

    /// Consumer 0 receives it from queue 0, at once.
    fn receive(&mut self, key: MessageKey) -> bool {
        self.check.begin_receive(0, self.now);
        let first = self.answer(0, key);
        self.check.end_receive(0);
        first
    }

    /// A receive that is out brings it.
    fn answer(&mut self, consumer: usize, (stream, sequence): MessageKey) -> bool {
        self.now += 1;
        let stamp = Stamp {
            stream,
            sequence,
            sent_at: 0,
        };
        self.check.received(consumer, 0, &stamp, self.now)
    }

    fn delete(&mut self, key: MessageKey) {
        self.now += 1;
        self.check.deleted(key, self.now);
        self.now += 1;
    }

    fn counts(&self) -> Vec<(Fault, u64)> {
        let tally = self.check.result();
        let counts = Fault::ALL.map(|fault| (fault, tally.count(fault)));
        counts.into_iter().filter(|(_, count)| *count > 0).collect()
    }
}

#[test]
fn a_whole_life_is_clean_and_leaves_nothing() {
    for fifo in [false, true] {
        let mut scenario = Scenario::new(fifo);
        for _ in 0..100 {
            let key = scenario.sent(0);
            assert!(scenario.receive(key));
            scenario.delete(key);
        }
        assert_eq!(scenario.check.outstanding(), 0);
        assert_eq!(scenario.check.kept, 0);
        assert!(scenario.check.in_flight.is_empty() && scenario.check.recent_deletes.is_empty());
        let tally = scenario.check.close();
        assert!(tally.is_clean(), "{:?}", tally.described);
        assert_eq!(
            (tally.acknowledged, tally.received, tally.deleted),
            (100, 100, 100)
        );
        assert_eq!(tally.peak_bytes, 1);
    }
}

#[test]
fn what_was_acknowledged_and_never_came_is_lost() {
    let mut scenario = Scenario::new(false);
    let first = scenario.sent(0);
    scenario.sent(0);
    scenario.send(0, SendOutcome::Unknown);
    scenario.send(0, SendOutcome::Refused);
    scenario.receive(first);
    assert_eq!(scenario.check.outstanding(), 1);
    let tally = scenario.check.close();
    assert_eq!(tally.count(Fault::Lost), 1);
    assert_eq!(
        tally.described,
        ["lost: message 1 of stream 0 was acknowledged but never received"]
    );
}

#[test]
fn a_receive_may_overtake_the_answer_of_its_send() {
    let mut scenario = Scenario::new(true);
    let key = (0, scenario.check.begin_send(0));
    assert!(scenario.receive(key));
    scenario.delete(key);
    scenario.check.end_send(key, SendOutcome::Acknowledged);
    assert_eq!((scenario.check.outstanding(), scenario.check.kept), (0, 0));
    assert!(scenario.check.close().is_clean());
}

#[test]
fn what_nobody_sent_is_foreign() {
    let mut scenario = Scenario::new(false);
    let refused = scenario.send(0, SendOutcome::Refused);
    let other_queue = scenario.sent(2);
    scenario.receive((0, 5));
    scenario.receive((9, 0));
    scenario.receive(other_queue);
    scenario.check.stranger(0, "has no stamp");
    assert_eq!(scenario.counts(), [(Fault::Foreign, 4)]);
    // It is settled, as what was deleted is.
    scenario.receive(refused);
    assert_eq!(
        scenario.counts(),
        [(Fault::Foreign, 4), (Fault::Returned, 1)]
    );
}

#[test]
fn a_message_that_came_before_it_was_refused_is_foreign() {
    let mut scenario = Scenario::new(false);
    let key = (0, scenario.check.begin_send(0));
    scenario.receive(key);
    scenario.check.end_send(key, SendOutcome::Refused);
    assert_eq!(scenario.counts(), [(Fault::Foreign, 1)]);
}

#[test]
fn order_holds_within_a_stream_of_fifo_alone() {
    for (fifo, counts) in [(true, vec![(Fault::Misordered, 1)]), (false, vec![])] {
        let mut scenario = Scenario::new(fifo);
        let (first, second) = (scenario.sent(0), scenario.sent(0));
        let other = scenario.sent(1);
        for key in [second, other, first] {
            assert!(scenario.receive(key));
        }
        assert_eq!(scenario.counts(), counts);
    }
}

#[test]
fn a_send_of_unknown_outcome_may_be_anywhere() {
    let mut scenario = Scenario::new(true);
    let unknown = scenario.send(0, SendOutcome::Unknown);
    let second = scenario.sent(0);
    scenario.receive(second);
    scenario.receive(unknown);
    assert_eq!(scenario.counts(), []);
}

#[test]
fn what_was_deleted_does_not_return() {
    for fifo in [false, true] {
        let mut scenario = Scenario::new(fifo);
        let key = scenario.sent(0);
        let after = scenario.sent(0);
        scenario.receive(key);
        scenario.delete(key);
        assert!(!scenario.receive(key));
        assert_eq!(scenario.counts(), [(Fault::Returned, 1)]);
        assert_eq!(scenario.check.result().duplicates, 1);
        assert!(scenario.receive(after));
    }
}

#[test]
fn a_receive_that_was_out_at_the_delete_may_bring_it_again() {
    let mut scenario = Scenario::new(false);
    let key = scenario.sent(0);
    scenario.check.begin_receive(1, scenario.now);
    scenario.receive(key);
    scenario.delete(key);
    assert!(!scenario.answer(1, key));
    scenario.check.end_receive(1);
    assert_eq!(scenario.counts(), []);
    assert_eq!(scenario.check.result().duplicates, 1);
    assert!(scenario.check.recent_deletes.is_empty());
    scenario.receive(key);
    assert_eq!(scenario.counts(), [(Fault::Returned, 1)]);
}

#[test]
fn in_flight_means_hidden_on_fifo_alone() {
    for (fifo, counts) in [(true, vec![(Fault::TooSoon, 1)]), (false, vec![])] {
        let mut scenario = Scenario::new(fifo);
        let key = scenario.sent(0);
        scenario.receive(key);
        scenario.now += VISIBILITY_TIMEOUT / 2;
        assert!(!scenario.receive(key));
        assert_eq!(scenario.counts(), counts);
        // Hidden again since then, and then visible.
        scenario.now += VISIBILITY_TIMEOUT;
        scenario.receive(key);
        assert_eq!(scenario.counts(), counts);
        scenario.delete(key);
        assert_eq!(scenario.check.kept, 0);
    }
}

#[test]
fn faults_beyond_the_first_ones_are_counted() {
    let mut scenario = Scenario::new(false);
    for number in 0..100 {
        scenario.receive((0, number));
    }
    let tally = scenario.check.result();
    assert_eq!(tally.count(Fault::Foreign), 100);
    assert_eq!(tally.described.len(), DESCRIBED_FAULTS);
}
