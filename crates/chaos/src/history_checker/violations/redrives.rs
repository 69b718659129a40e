//! Dead letters that come back, and do not as they should.

use super::breaks;
use crate::history_checker::Rule;
use crate::history_checker::scenario::Scenario;

/// A queue whose messages move after one receive, its dead-letter queue with one of them, seen there
/// and visible again, and a move task for it.
fn with_a_move() -> Scenario {
    let mut scenario = Scenario::on("dead", &[]);
    scenario.queue = "scenario".into();
    let policy = r#"{"deadLetterTargetArn":"arn:aws:sqs:r:111111111111:dead","maxReceiveCount":1}"#;
    scenario.create_queue(&[("RedrivePolicy", policy)]);
    scenario.send("a");
    scenario.receive(&["a"]);
    scenario.pass(31);
    scenario.queue = "dead".into();
    scenario.receive(&["a"]);
    scenario.pass(31);
    scenario.start_moves();
    scenario.queue = "scenario".into();
    scenario
}

/// The same, and the message is back.
fn with_a_message_back() -> Scenario {
    let mut scenario = with_a_move();
    let back = scenario.delivery_again("a", 1);
    scenario.receive_these(vec![back]);
    scenario
}

/// Both queues emptied twice, as the rules require; what is deleted is gone before.
fn drain_all(scenario: &mut Scenario) {
    for queue in ["scenario", "dead", "scenario", "dead"] {
        scenario.queue = queue.into();
        scenario.drain(&[]);
    }
}

#[test]
fn a_message_that_moved_back_is_lost() {
    breaks(Rule::AcknowledgedSend, with_a_move, |s, wrong| {
        if !wrong {
            let back = s.delivery_again("a", 1);
            s.receive_these(vec![back]);
            s.delete_again("a");
        }
        drain_all(s);
    });
}

#[test]
fn a_message_moves_back_and_stays() {
    breaks(Rule::DeadLetter, with_a_message_back, |s, wrong| {
        s.queue = "dead".into();
        s.pass(31);
        s.receive(if wrong { &["a"] } else { &[] });
    });
}

#[test]
fn a_task_makes_two_of_one() {
    breaks(Rule::DeadLetter, with_a_message_back, |s, wrong| {
        let mut twin = s.delivery_again("a", 1);
        twin.message_id = "twin".into();
        s.receive_these(if wrong { vec![twin] } else { vec![] });
    });
}

#[test]
fn a_message_has_a_new_id_before_any_task() {
    breaks(Rule::DeadLetter, with_a_move, |s, wrong| {
        let begun = s.history.operations.len() - 1;
        let back = s.delivery_again("a", 1);
        let place = s.receive_these(vec![back]);
        let (from, until) = {
            let received = &s.history.operations[begun - 1];
            (received.invoked_us, received.returned_us)
        };
        if wrong {
            // After the dead letter was received, before the task began.
            s.stretch(place, from + 1_000_000, until + 1_000_000);
        }
    });
}

#[test]
fn a_deleted_dead_letter_comes_back_under_another_id() {
    fn deleted() -> Scenario {
        let mut scenario = with_a_move();
        scenario.queue = "dead".into();
        scenario.receive(&["a"]);
        scenario.delete("a");
        scenario.queue = "scenario".into();
        scenario
    }
    breaks(Rule::Delete, deleted, |s, wrong| {
        let back = s.delivery_again("a", 1);
        s.receive_these(if wrong { vec![back] } else { vec![] });
    });
}

#[test]
fn a_task_counts_a_message_that_did_not_come() {
    breaks(Rule::DeadLetter, with_a_message_back, |s, wrong| {
        s.delete_again("a");
        drain_all(s);
        s.queue = "dead".into();
        s.list_moves(if wrong { 2 } else { 1 });
    });
}

#[test]
fn a_task_does_not_count_a_message_that_came() {
    breaks(Rule::DeadLetter, with_a_message_back, |s, wrong| {
        s.queue = "dead".into();
        s.list_moves(if wrong { 0 } else { 1 });
    });
}

#[test]
fn a_purged_dead_letter_is_received() {
    breaks(Rule::Purge, with_a_move, |s, wrong| {
        s.queue = "dead".into();
        s.purge();
        s.receive(if wrong { &["a"] } else { &[] });
    });
}

#[test]
fn a_dead_letter_queue_that_is_made_again_has_old_messages() {
    breaks(Rule::Queue, with_a_move, |s, wrong| {
        s.queue = "dead".into();
        s.delete_queue();
        s.create_queue(&[]);
        s.receive(if wrong { &["a"] } else { &[] });
    });
}

/// Without its dead-letter queue a message stays where it is, however often it is received.
#[test]
fn a_message_is_lost_after_its_dead_letter_queue_was_deleted() {
    fn without() -> Scenario {
        let mut scenario = Scenario::on("dead", &[]);
        scenario.delete_queue();
        scenario.queue = "scenario".into();
        let policy =
            r#"{"deadLetterTargetArn":"arn:aws:sqs:r:111111111111:dead","maxReceiveCount":1}"#;
        scenario.create_queue(&[("RedrivePolicy", policy)]);
        scenario.send("a");
        scenario
    }
    breaks(Rule::AcknowledgedSend, without, |s, wrong| {
        for _ in 0..3 {
            s.receive(&["a"]);
            s.pass(31);
        }
        s.drain(if wrong { &[] } else { &["a"] });
        s.queue = "dead".into();
        s.create_queue(&[]);
        s.drain(&[]);
    });
}

/// The message with the new id is as old as its task, although a later send without a response has the same content.
/// An earlier task of an unrelated queue does not make the message older.
#[test]
fn a_message_that_moved_back_is_numbered_before_its_task() {
    fn with_a_fifo_move() -> Scenario {
        let mut scenario = Scenario::on("dead.fifo", &[("FifoQueue", "true")]);
        scenario.queue = "scenario.fifo".into();
        let policy =
            r#"{"deadLetterTargetArn":"arn:aws:sqs:r:111111111111:dead.fifo","maxReceiveCount":1}"#;
        scenario.create_queue(&[("FifoQueue", "true"), ("RedrivePolicy", policy)]);
        scenario.send("a");
        scenario.receive(&["a"]);
        scenario.pass(31);
        scenario.queue = "unrelated".into();
        scenario.create_queue(&[]);
        scenario.start_moves();
        scenario.queue = "scenario.fifo".into();
        scenario.send("before");
        scenario.queue = "dead.fifo".into();
        scenario.start_moves();
        scenario.queue = "scenario.fifo".into();
        scenario.send("after");
        scenario.send_unanswered("a");
        scenario
    }
    breaks(Rule::Sequence, with_a_fifo_move, |scenario, wrong| {
        let before = scenario.delivery("before");
        let mut back = scenario.delivery_again("a", 1);
        let after = scenario.delivery("after");
        if wrong {
            back.sequence = before.sequence.map(|sequence| sequence - 1);
            scenario.receive_these(vec![back, before, after]);
        } else {
            back.sequence = before.sequence.map(|sequence| sequence + 1);
            scenario.receive_these(vec![before, back, after]);
        }
    });
}
