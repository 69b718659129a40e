//! A forced recovery keeps the messages that were sent behind a lost entry.

use hikyaku_queue::{Feature, Partition, PartitionId};

use crate::support::{DAY, Queue, SECOND, message};

fn skip_lost_entries(queue: &mut Queue) {
    let descriptors = vec![queue.descriptor.clone()];
    queue.partition.skip_lost_entries(descriptors);
}

#[test]
fn a_lost_purge_spares_later_messages_and_the_next_purge_works() {
    let mut queue = Queue::standard();
    queue.descriptor.version += 1;
    queue.descriptor.purge_epoch += 1;
    skip_lost_entries(&mut queue);
    queue.send(SECOND, &["m1"]);
    queue.reopen();
    queue.put(2 * SECOND, |_| ());
    assert_eq!(queue.receive_texts(3 * SECOND, 10), ["m1"]);
    queue.put(4 * SECOND, |descriptor| descriptor.purge_epoch += 1);
    assert!(queue.receive(DAY, 10).is_empty());
}

#[test]
fn a_lost_extension_of_the_retention_still_holds() {
    let mut queue = Queue::standard();
    queue.send(SECOND, &["m1"]);
    queue.descriptor.version += 1;
    queue.descriptor.retention_ms = 14 * DAY;
    skip_lost_entries(&mut queue);
    assert_eq!(queue.receive_texts(5 * DAY, 10), ["m1"]);
}

#[test]
fn a_send_survives_the_loss_of_its_first_descriptor() {
    let mut queue = Queue::fifo();
    queue.partition = Partition::new(PartitionId(3));
    queue.descriptor.version += 1;
    queue.descriptor.spread = vec![PartitionId(4)];
    queue.descriptor.draining = vec![PartitionId(3)];
    skip_lost_entries(&mut queue);
    assert!(queue.send_to(SECOND, "group", "m1").sequence.is_some());
    assert_eq!(queue.partition.rejected_entries(), 0);
    queue.reopen();
    queue.put(2 * SECOND, |_| ());
    assert_eq!(queue.receive_texts(3 * SECOND, 10), ["m1"]);
}

#[test]
fn a_send_survives_the_loss_of_its_format_level() {
    let mut queue = Queue::standard();
    skip_lost_entries(&mut queue);
    let mut with_option = message("m1");
    with_option.options.ttl_seconds = Some(60);
    queue.send_messages(SECOND, vec![with_option]);
    queue.reopen();
    assert!(
        queue
            .partition
            .format_level()
            .supports(Feature::QueueOptions)
    );
    assert_eq!(queue.receive_texts(2 * SECOND, 10), ["m1"]);
}

#[test]
fn entries_with_sends_to_an_unknown_queue_are_counted() {
    let mut queue = Queue::standard();
    queue.partition = Partition::new(PartitionId(3));
    queue.partition.skip_lost_entries(Vec::new());
    queue.send(SECOND, &["m1", "m2"]);
    queue.partition.skip_lost_entries(Vec::new());
    queue.send(SECOND, &["m3"]);
    assert_eq!(queue.partition.rejected_entries(), 2);
}
