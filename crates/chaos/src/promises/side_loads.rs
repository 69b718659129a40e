//! Sets up the side loads, and runs them together.

use std::time::Duration;

use hikyaku_client::SqsConnector;
use tokio::time::{Instant, sleep};

use super::backlog::Backlog;
use super::backups::{Backups, create_backlogs};
use super::context::{Context, PERIOD, Queue};
use super::dead_letters::DeadLetters;
use super::flow_control::Limit;
use super::inbox::{self, Inbox};
use super::webhooks::Webhook;
use super::{events, priorities, schedules, timers};
use crate::faults::local::Access;
use crate::report::{FaultLog, Findings};
use crate::session::Session;

/// Covers the rounding and the drift of log time.
const TOLERANCE_MIN: Duration = Duration::from_millis(50);

/// Their resources are deleted with the cluster.
pub struct SideLoads {
    inbox: Queue,
    priorities: Queue,
    cap: Queue,
    rate: Queue,
    webhook: Webhook,
    dead_letters: DeadLetters,
    backlogs: Vec<Backlog>,
    access: Access,
    tolerance: Duration,
}

impl SideLoads {
    pub async fn create(
        session: &Session<'_>,
        access: Access,
        tenants: &[SqsConnector],
        outage_tolerance: Duration,
    ) -> anyhow::Result<Self> {
        // A check can span two outages.
        let tolerance = TOLERANCE_MIN + 2 * outage_tolerance;
        let context = Context {
            session,
            access,
            tolerance,
        };
        let inbox = inbox::create(&context).await?;
        let (priorities, cap, rate, webhook, dead_letters, backlogs, ..) = tokio::try_join!(
            priorities::create(&context),
            Limit::Cap.create(&context),
            Limit::Rate.create(&context),
            Webhook::create(&context),
            DeadLetters::create(&context),
            create_backlogs(tenants),
            events::create(&context),
        )?;
        Ok(Self {
            inbox,
            priorities,
            cap,
            rate,
            webhook,
            dead_letters,
            backlogs,
            access: context.access,
            tolerance,
        })
    }

    /// Runs beside the `main` load and its faults, and adds to their findings.
    pub async fn run(
        self,
        session: &Session<'_>,
        main: impl Future<Output = anyhow::Result<(Findings, FaultLog)>>,
    ) -> anyhow::Result<(Findings, FaultLog)> {
        let context = &Context {
            session,
            access: self.access,
            tolerance: self.tolerance,
        };
        let inbox = Inbox::new();
        let producer = Queue {
            url: self.inbox.url.clone(),
            connection: context.connection(),
        };
        let consume = async {
            tokio::select! {
                drained = inbox.consume(context, self.inbox) => drained,
                () = context.session.interrupted(2) => Err(anyhow::anyhow!("the drain was interrupted")),
                never = self.webhook.receive(context, &inbox.webhooks) => match never {},
            }
        };
        let stopped = async {
            session.unless_stopped(std::future::pending::<()>()).await;
            Instant::now()
        };
        let limited = [
            (Limit::Cap, self.cap.url.clone()),
            (Limit::Rate, self.rate.url.clone()),
        ];
        let side = Box::pin(async {
            // The start of the main load has a short time limit, so nothing competes with it.
            while session.meter.acknowledged() == 0 && !*session.halt.borrow() {
                sleep(PERIOD).await;
            }
            Ok(tokio::join!(
                stopped,
                consume,
                Backups::run(context, &self.backlogs, limited),
                priorities::run(context, self.priorities),
                Limit::Cap.run(context, self.cap),
                Limit::Rate.run(context, self.rate),
                self.dead_letters.run(context),
                timers::send(context, producer, &inbox.delays),
                schedules::send(context, &inbox.ticks),
                events::send(context, &inbox.events),
                self.webhook.send(context, &inbox.webhooks),
            ))
        });
        let (
            (mut findings, log),
            (stopped_at, drained, backups, priority, cap, rate, dead_letter, ..),
        ) = tokio::try_join!(main, side)?;
        let arrivals = inbox.finish(drained.is_ok());
        for tally in [priority, cap, rate, dead_letter]
            .into_iter()
            .chain(arrivals)
        {
            let stall = tally.stall(session.epoch..stopped_at);
            findings.doubts.extend(stall);
            tally.add_to(&mut findings);
        }
        let doubt = |cause| format!("the side loads were not checked for losses: {cause}");
        findings.doubts.extend(drained.err().map(doubt));
        backups.finish(&log.records, &mut findings).await;
        Ok((findings, log))
    }
}
