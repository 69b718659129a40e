//! The load of a run, in *rounds*.
//!
//! Each round has queues and topics of its own. When the next one has started, a round is drained and checked, and they and its
//! history are dropped. So at most two histories exist at a time, however long the run is.

mod drain;
mod producer;
mod queues;
mod round;
mod topics;

use std::time::Duration;

use hikyaku_client::SqsConnector;
use tokio::time::{sleep, sleep_until};

use crate::history::lines;
use crate::plan::Rules;
use crate::recorder::Recorder;
use crate::report::Findings;
use crate::session::{OUTAGE_LIMIT, Session};
use queues::Queues;
pub use queues::REQUEST_TIMEOUT;
use round::Round;
use topics::{Fanout, Topics};

/// How long the first queues may take. An endpoint that is down then is an error, not a finding.
const START_LIMIT: Duration = Duration::from_secs(10);

/// A round does not end during a stall of this length, which would split a failover gap.
const STALL: Duration = Duration::from_millis(100);

/// The most histories with violations that are saved.
const SAVED_HISTORIES_MAX: usize = 3;

/// The load on one endpoint.
pub struct Load<'a> {
    session: &'a Session<'a>,
    queues: Queues,
    topics: Topics,
    /// By how much a timer of the cluster may expire early.
    timer_tolerance: Duration,
    rounds: u64,
    pub findings: Findings,
}

impl<'a> Load<'a> {
    pub fn new(
        session: &'a Session<'a>,
        tenants: Vec<SqsConnector>,
        timer_tolerance: Duration,
    ) -> Self {
        Self {
            session,
            queues: Queues::new(tenants.clone()),
            topics: Topics::new(tenants),
            timer_tolerance,
            rounds: 0,
            findings: Findings::new(session.plan.rules),
        }
    }

    /// The start of the names of this run's queues.
    pub fn prefix(&self) -> &str {
        self.queues.prefix()
    }

    /// Starts the first round.
    pub async fn start(&mut self) -> anyhow::Result<Round> {
        self.start_round(START_LIMIT).await
    }

    async fn start_round(&mut self, limit: Duration) -> anyhow::Result<Round> {
        self.rounds += 1;
        let recorder = Recorder::since(self.session.epoch);
        let queues = self.queues.create(self.rounds, &recorder, limit).await?;
        let fanout = self.create_topics(&recorder, limit).await?;
        Ok(Round::start(self.session, recorder, queues, fanout))
    }

    /// If the first round cannot have topics, the whole run has none.
    async fn create_topics(
        &mut self,
        recorder: &Recorder,
        limit: Duration,
    ) -> anyhow::Result<Fanout> {
        if self.findings.topics_skipped.is_some() {
            return Ok(Fanout::default());
        }
        let reason = if self.session.plan.rules == Rules::Sqs {
            "--rules sqs covers only queues".to_owned()
        } else {
            match self
                .topics
                .create(&mut self.queues, self.rounds, recorder, limit)
                .await
            {
                Err(error) if self.rounds == 1 => format!("{error:#}"),
                created => return created,
            }
        };
        self.session
            .note(&format!("continuing without topics: {reason}"));
        self.findings.topics_skipped = Some(reason);
        Ok(Fanout::default())
    }

    /// Runs rounds until the run is halted, and checks each.
    pub async fn run(&mut self, mut round: Round) {
        let session = self.session;
        while let Some(next) = session.unless_stopped(self.next_round(&round)).await {
            match next {
                Ok(next) => self.finish(std::mem::replace(&mut round, next)).await,
                Err(error) => self.give_up(format!("{error:#}")),
            }
        }
        // Faults are undone first.
        session.halt.subscribe().wait_for(|halt| *halt).await.ok();
        session.note("draining the queues");
        self.finish(round).await;
    }

    async fn next_round(&mut self, current: &Round) -> anyhow::Result<Round> {
        sleep_until(current.ends_at).await;
        while self.session.meter.stall() >= STALL {
            sleep(STALL).await;
        }
        self.start_round(OUTAGE_LIMIT).await
    }

    async fn finish(&mut self, round: Round) {
        let names = round.names();
        let (history, drained) = round.finish(self.session, self.timer_tolerance).await;
        if let Err(error) = drained {
            self.give_up(format!("{error:#}"));
        }
        self.findings.add_traffic(&history);
        let (history, violations) = self.findings.check(history).await;
        if violations > 0 {
            self.session
                .note(&format!("violations found: {violations}"));
            if self.findings.files.len() < SAVED_HISTORIES_MAX {
                match lines::keep(&history) {
                    Ok(path) => self.findings.files.push(path),
                    Err(error) => self
                        .session
                        .note(&format!("cannot save the history: {error}")),
                }
            }
        }
        if !*self.session.halt.borrow() {
            self.topics.delete(|name| names.contains(name)).await;
            self.queues.delete(&names).await;
        }
    }

    fn give_up(&mut self, reason: String) {
        if !self.findings.doubts.contains(&reason) {
            self.findings.doubts.push(reason);
        }
        self.session.halt.send_replace(true);
    }

    /// Deletes the remaining topics and queues, and reports those that it cannot.
    pub async fn clean_up(&mut self) {
        let mut left = self.topics.delete(|_| true).await;
        left.extend(self.queues.delete_all().await);
        if !left.is_empty() {
            self.session.note(&format!(
                "could not delete these queues or topics: {}",
                left.join(", ")
            ));
        }
    }
}
