//! An encrypted cluster fires, routes and debounces while it is backed up, and a second one restores the backup. Both have
//! random faults.

use std::cell::Cell;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::ops::Range;
use std::time::Duration;

use futures_util::future::{join, join_all, join4};
use hikyaku_backup::{Backup, Repository, RestoreOptions};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tokio::time::{Instant, sleep};

use super::inbox::{self, Inbox};
use super::ledger::{self, Arrivals, Count, Expectation, SKEW, TOLERANCE};
use super::schedules::{LIFETIME, MINUTE};
use super::{debounce, rules, schedules};
use crate::backups::{Admin, SOURCE, TARGET, back_up, restore_fully, simulate};
use crate::options::client::Client;
use crate::runner::{FIRED, Outcome};

/// Far enough from the epoch for clocks to jump back, and so close to a full minute that it falls within the faults.
const START: Duration = Duration::from_secs(86_400 - 8);

const SCHEDULES: usize = 60;
const SERIES: usize = 10;

/// When a schedule, a series or the backup begins: within the faults.
const BEGIN_MS: Range<u64> = 0..12_000;

/// When the machines sleep, and how long, so that second ticks fall within the faults too.
const SLEEP_AFTER: Duration = Duration::from_secs(7);
const SLEEP: Duration = Duration::from_secs(53);

/// How long a target's own subscriptions and rules may take to apply, according to the manual.
const TARGET_CHANGES_APPLY: Duration = Duration::from_secs(1);

const RECEIVE_PAUSE: Duration = Duration::from_millis(200);

/// What remains of the first cluster.
struct Source {
    repository: Repository,
    backup: Backup,
    /// When the backup was taken. Nothing was consumed meanwhile.
    period: Range<Duration>,
    /// Without the ticks of the scheduled rule, which starts anew after a restore.
    expected: Vec<Expectation>,
    arrivals: Arrivals,
    end: Duration,
}

pub fn run(seed: u64) -> Outcome {
    ledger::check_violations_are_found();
    let source = simulate(seed, SOURCE, Duration::ZERO, START, run_source);
    let digest = simulate(
        !seed,
        TARGET,
        Duration::ZERO,
        source.end,
        async move |client, admin| {
            let restored = run_target(client, admin, &source).await;
            BuildHasherDefault::<DefaultHasher>::default().hash_one((&source.arrivals, restored))
        },
    );
    Outcome::Checked { digest }
}

async fn run_source(client: Client, mut admin: Admin) -> Source {
    // A tick reaches all of its targets or none only if they exist.
    let scheduled = async {
        inbox::create(client.clone()).await;
        rules::create_scheduled(client.clone(), "cron(* * * * ? *)").await;
    };
    join(scheduled, rules::create(client.clone())).await;
    let (mut inbox, created) = (Inbox::new(&client), client.now());
    sleep(TARGET_CHANGES_APPLY).await;
    let (repository, is_over) = (Repository::in_memory(), Cell::new(false));
    let seed = admin.rng.random();
    let producers = async {
        let expected = Box::pin(produce(&client, seed)).await;
        is_over.set(true);
        expected
    };
    let consumer = async {
        let until = Instant::now() + Duration::from_millis(admin.rng.random_range(BEGIN_MS));
        consume_until(&mut inbox, || Instant::now() > until).await;
        let began = client.now();
        let backup = back_up(&repository, &mut admin).await;
        let period = began..client.now();
        consume_until(&mut inbox, || is_over.get()).await;
        (backup, period)
    };
    let (expected, (backup, period)) = join(producers, consumer).await;
    println!("the backup took {period:?}");

    client.slept.add(LIFETIME);
    let ticks = rule_ticks(START, created..client.now());
    let all = [expected.clone(), ticks].concat();
    inbox.drain(&all).await;
    assert_eq!(ledger::violations(&all, &inbox.arrivals), [""; 0]);
    for kind in ["schedule", "rule", "event", "series"] {
        let arrived = inbox
            .arrivals
            .keys()
            .filter(|label| label.starts_with(kind))
            .count();
        println!("{FIRED}Arrived-{kind} {arrived}");
        // The faults can prevent the creation of every schedule and series.
        let may_be_missing = matches!(kind, "schedule" | "series");
        assert!(may_be_missing || arrived > 0, "no {kind} was exercised");
    }
    Source {
        repository,
        backup,
        period,
        expected,
        arrivals: inbox.arrivals,
        end: client.now(),
    }
}

async fn produce(client: &Client, seed: u64) -> Vec<Expectation> {
    let begin = async |number: usize| {
        let mut rng = StdRng::seed_from_u64(seed ^ number as u64);
        sleep(Duration::from_millis(rng.random_range(BEGIN_MS))).await;
        rng
    };
    let schedules = (0..SCHEDULES)
        .map(async |number| schedules::run(client.clone(), number, begin(number).await).await);
    let series = (0..SERIES).map(async |number| {
        debounce::run(client.clone(), number, begin(SCHEDULES + number).await).await
    });
    let sleep_machines = async {
        sleep(SLEEP_AFTER).await;
        client.slept.add_during_faults(client.now(), SLEEP);
    };
    let (schedules, series, events, ()) = join4(
        join_all(schedules),
        join_all(series),
        rules::produce(client.clone()),
        sleep_machines,
    )
    .await;
    let ticks = schedules
        .into_iter()
        .flat_map(|schedule| schedule.ticks(client));
    [ticks.collect(), series.concat(), events].concat()
}

async fn consume_until(inbox: &mut Inbox, is_over: impl Fn() -> bool) {
    while !is_over() {
        inbox.consume().await;
        sleep(RECEIVE_PAUSE).await;
    }
}

/// The ticks of the scheduled rule in a cluster that started at `start`. Those within `required` must arrive.
fn rule_ticks(start: Duration, required: Range<Duration>) -> Vec<Expectation> {
    // A drain and a sleep of the machines take less than three minutes.
    let minutes = start.as_secs().div_ceil(60)..=required.end.as_secs() / 60 + 3;
    let ticks = minutes.map(|minute| minute as u32 * MINUTE);
    let expected = ticks.map(|tick| Expectation {
        labels: rules::tick_labels(tick),
        count: match (required.start + TOLERANCE..required.end).contains(&tick) {
            true => Count::All,
            false => Count::AllOrNone,
        },
        due: tick - SKEW,
        acknowledged: None,
    });
    expected.collect()
}

/// What was acknowledged before the backup began still holds for what was consumed before it and after the restore.
async fn run_target(client: Client, mut admin: Admin, source: &Source) -> Arrivals {
    sleep(Duration::from_millis(admin.rng.random_range(BEGIN_MS))).await;
    restore_fully(
        &source.repository,
        &source.backup,
        &mut admin,
        &RestoreOptions::default(),
    )
    .await;
    let restored = client.now();
    client.slept.add(MINUTE + TOLERANCE);
    let mut expected = rule_ticks(source.end, restored..client.now());
    let period = &source.period;
    let is_consumed = |label: &String| {
        source
            .arrivals
            .get(label)
            .is_some_and(|times| times[0] <= period.start)
    };
    let pending = source.expected.iter().filter(|expectation| {
        expectation
            .acknowledged
            .is_some_and(|time| time < period.start)
            && !expectation.labels.iter().any(is_consumed)
    });
    println!("{FIRED}ExpectedAfterRestore {}", pending.clone().count());
    expected.extend(pending.cloned());

    let mut inbox = Inbox::new(&client);
    inbox.drain(&expected).await;
    for (label, copies) in &inbox.arrivals {
        let mut all = source.expected.iter().chain(&expected);
        let expectation = all.find(|expectation| expectation.labels.contains(label));
        assert!(
            expectation.is_some() || source.arrivals.contains_key(label),
            "{label} is unexpected after the restore"
        );
        // A backup reads timers before messages, so it can have a tick that fired meanwhile in both.
        let may_repeat = label.starts_with("schedule")
            && !is_consumed(label)
            && expectation.is_some_and(|tick| tick.due <= period.end);
        assert!(
            copies.len() <= 1 + usize::from(may_repeat),
            "{label} is duplicated after the restore"
        );
    }
    inbox.arrivals
}
