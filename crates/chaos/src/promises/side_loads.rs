//! Sets up the side loads, and runs them together.

use std::time::Duration;

use tokio::time::sleep;

use super::context::{Context, PERIOD, Queue};
use super::flow_control::Limit;
use super::inbox::{self, Inbox};
use super::webhooks::Webhook;
use super::{events, priorities, schedules, timers};
use crate::faults::local::Access;
use crate::report::Tally;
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
    access: Access,
    tolerance: Duration,
}

impl SideLoads {
    pub async fn create(
        session: &Session<'_>,
        access: Access,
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
        let (priorities, cap, rate, webhook, ..) = tokio::try_join!(
            priorities::create(&context),
            Limit::Cap.create(&context),
            Limit::Rate.create(&context),
            Webhook::create(&context),
            events::create(&context),
        )?;
        Ok(Self {
            inbox,
            priorities,
            cap,
            rate,
            webhook,
            access: context.access,
            tolerance,
        })
    }

    /// Runs until the run is halted. Returns the results, and why they are incomplete.
    pub async fn run(self, session: &Session<'_>) -> (Vec<Tally>, Option<String>) {
        let context = &Context {
            session,
            access: self.access,
            tolerance: self.tolerance,
        };
        let inbox = Inbox::new();
        // The start of the main load has a short time limit, so nothing competes with it.
        while context.session.meter.acknowledged() == 0 && !*context.session.halt.borrow() {
            sleep(PERIOD).await;
        }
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
        let (drained, priority, cap, rate, ..) = tokio::join!(
            consume,
            priorities::run(context, self.priorities),
            Limit::Cap.run(context, self.cap),
            Limit::Rate.run(context, self.rate),
            timers::send(context, producer, &inbox.delays),
            schedules::send(context, &inbox.ticks),
            events::send(context, &inbox.events),
            self.webhook.send(context, &inbox.webhooks),
        );
        let mut tallies = vec![priority, cap, rate];
        tallies.extend(inbox.finish(drained.is_ok()));
        let doubt = |cause| format!("the side loads were not checked for losses: {cause}");
        (tallies, drained.err().map(doubt))
    }
}
