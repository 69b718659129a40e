//! Which flags are refused, and how streams are divided among producers.

use std::collections::BTreeSet;

use clap::{Args, FromArgMatches};
use proptest::prelude::*;

use super::*;

/// The environment of the tests may have credentials: these are always given.
fn options(flags: &str) -> Options {
    let given = "bench --access-key-id id --secret-access-key se/cret --region eu-north-1 ";
    let command = clap::Command::new("bench").args_override_self(true);
    let command = Options::augment_args(command);
    let flags = format!("{given}{flags}");
    let matches = command.try_get_matches_from(flags.split_whitespace());
    Options::from_arg_matches(&matches.unwrap()).unwrap()
}

fn refusal(flags: &str) -> String {
    match Plan::new(options(flags), 1) {
        Ok(_) => panic!("{flags} is refused"),
        Err(error) => error.to_string(),
    }
}

#[test]
fn refuses_each_flag_out_of_its_range_by_name() {
    for (flags, words) in [
        (
            "--batch 1001",
            "--batch must be between 1 and 1000, got 1001",
        ),
        (
            "--topic raw --batch 11",
            "--batch must be between 1 and 10, got 11",
        ),
        (
            "--topic raw --body-bytes 30000",
            "--batch 10 × --body-bytes 30000 exceeds the limit of 262144 bytes per request",
        ),
        ("--batch 0", "--batch must be between 1 and 1000, got 0"),
        (
            "--attributes 11",
            "--attributes must be between 0 and 10, got 11",
        ),
        (
            "--attributes 2 --body-bytes 104857",
            "--batch 10 × --body-bytes 104857 exceeds the limit of 1047596 bytes per request",
        ),
        ("--queues 0", "--queues must be between 1 and 10000, got 0"),
        (
            "--fifo --groups 0",
            "--groups must be between 1 and 1048576, got 0",
        ),
        (
            "--producers 0",
            "--producers must be between 1 and 10000, got 0",
        ),
        (
            "--consumers 0",
            "--consumers must be between 1 and 10000, got 0",
        ),
        (
            "--seconds 0",
            "--seconds must be between 1 and 86400, got 0",
        ),
        (
            "--timeout 1",
            "--timeout must be between 2 and 86400, got 1",
        ),
        (
            "--visibility-timeout 0",
            "--visibility-timeout must be between 1 and 43200, got 0",
        ),
        (
            "--rate 0",
            "--rate must be a positive number of messages per second, got 0",
        ),
        (
            "--rate=-1",
            "--rate must be a positive number of messages per second, got -1",
        ),
        (
            "--rate NaN",
            "--rate must be a positive number of messages per second, got NaN",
        ),
        (
            "--body-bytes 20",
            "--body-bytes 20 is too small: each body starts with a 54-byte verification header",
        ),
        (
            "--body-bytes 104858",
            "--batch 10 × --body-bytes 104858 exceeds the limit of 1048576 bytes per request",
        ),
        (
            "--region a/b",
            "--region: the region is malformed: expected only ASCII letters, digits, hyphens and underscores",
        ),
    ] {
        assert_eq!(refusal(flags), words);
    }
}

#[test]
fn refuses_flags_that_do_not_go_together() {
    for (flags, words) in [
        ("--groups 5", "add --fifo"),
        ("--high-throughput", "add --fifo"),
        ("--phase receives", "add --preload"),
        ("--phase receives --preload 1 --rate 5", "sends no messages"),
        ("--keep-depth", "add --preload"),
        (
            "--keep-depth --preload 1 --phase sends",
            "requires --phase lifecycle",
        ),
        (
            "--keep-depth --preload 1 --rate 1",
            "cannot be used with --rate",
        ),
        (
            "--fifo --groups 7",
            "--groups 7 is less than the 8 producers per queue",
        ),
        (
            "--fifo --queues 2 --groups 600000",
            "1200000 message groups",
        ),
        ("--endpoint localhost:9324", "expected http://HOST:PORT"),
    ] {
        let refusal = refusal(flags);
        assert!(refusal.contains(words), "{flags}: {refusal}");
    }
}

#[test]
fn an_id_needs_its_secret() {
    let mut half = options("");
    half.secret_access_key = None;
    assert!(matches!(Plan::new(half, 1), Err(PlanError::Together(_))));
}

#[test]
fn options_show_no_secrets() {
    let shown = format!("{:?}", options("--session-token to/ken"));
    assert!(
        !shown.contains("se/cret") && !shown.contains("to/ken"),
        "{shown}"
    );
}

#[test]
fn queues_are_named_after_the_run() {
    let plan = Plan::new(options("--fifo --groups 40 --queues 2"), 0xabc)
        .ok()
        .unwrap();
    assert_eq!(plan.queue_name(1), "hikyaku-bench-000000000abc-1.fifo");
    assert_eq!(plan.stream_queues.len(), 80);
}

#[test]
fn a_preload_fills_its_calls() {
    let batch = |flags| Plan::new(options(flags), 1).ok().unwrap().preload_batch();
    assert_eq!(batch("--batch 1"), 10);
    assert_eq!(batch("--batch 1 --body-bytes 300000"), 3);
    assert_eq!(batch("--batch 1 --body-bytes 262144 --attributes 1"), 3);
    assert_eq!(batch("--batch 1 --body-bytes 1048576"), 1);
}

proptest! {
    #[test]
    fn each_stream_has_one_producer_and_no_client_is_idle(
        queues in 1..20_u32,
        clients in 1..40_u32,
        groups in prop_oneof![Just(0), 40..60_u32],
    ) {
        let (shares, stream_queues) = shares(queues, clients, groups).unwrap();
        let mut seen = BTreeSet::new();
        for share in shares.iter().flatten() {
            prop_assert!(!share.streams.is_empty());
            for stream in &share.streams {
                prop_assert_eq!(stream_queues[*stream as usize], share.queue);
                prop_assert!(seen.insert(*stream));
            }
        }
        prop_assert_eq!(seen.len(), stream_queues.len());
        prop_assert!(shares.iter().all(|shares| !shares.is_empty()));
        let served: BTreeSet<u32> = stream_queues.iter().copied().collect();
        prop_assert_eq!(served.len(), queues as usize);
        if groups > 0 {
            prop_assert_eq!(stream_queues.len(), (queues * groups) as usize);
        }
    }
}

#[test]
fn each_queue_of_a_topic_has_a_copy_of_every_stream() {
    let flags = "--topic raw --queues 2 --producers 2 --fifo --groups 3";
    let plan = Plan::new(options(flags), 1).ok().unwrap();
    assert_eq!(plan.stream_queues, [0, 0, 0, 1, 1, 1]);
    let shares = plan.producers.iter().flatten();
    let streams: Vec<&[u32]> = shares.map(|share| &share.streams[..]).collect();
    assert_eq!(streams, [&[0, 2][..], &[1]]);
    assert!(refusal("--topic raw --preload 1 --keep-depth").contains("--topic"));
}
