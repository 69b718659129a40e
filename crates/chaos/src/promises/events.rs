//! Events that a rule routes to the inbox.

use std::cell::RefCell;

use serde_json::json;

use super::context::{Context, PERIOD, body, retry};
use super::inbox::INBOX;
use super::ledger::Ledger;

/// Of the rule, and of the source that it matches.
const NAME: &str = "hikyaku-chaos";

pub async fn create(context: &Context<'_>) -> anyhow::Result<()> {
    let pattern = format!("EventPattern={}", json!({ "source": [NAME] }));
    let rule = ["bus", "put-rule", "default", NAME, &pattern];
    retry(async || context.hikyaku(&rule).await).await?;
    let target = ["bus", "put-target", "default", NAME, INBOX];
    retry(async || context.hikyaku(&target).await.map(drop)).await
}

pub async fn send(context: &Context<'_>, events: &RefCell<Ledger>) {
    let step = async || {
        let number = events.borrow_mut().begin(context.now());
        let detail = json!({ "body": body("event", number) }).to_string();
        let flags = ["--source", NAME, "--detail-type", NAME];
        let command = [["bus", "send", "default", &detail], flags].concat();
        if context.hikyaku(&command).await.is_ok() {
            events.borrow_mut().acknowledge(number);
        }
    };
    context.repeat(2 * PERIOD, step).await;
}
