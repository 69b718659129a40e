//! Reads the current topics of a tenant.

use super::state::{Sqs, find};
use crate::connection::admin::RefusedAction;
use crate::connection::endpoint::Rejection;
use anyhow::ensure;
use hikyaku_admin_api::topics::{DescribeTopic, ListTopics, TopicDescription, TopicSummary};
use std::collections::BTreeSet;

/// What an endpoint hides if [`all_topics`] returns nothing.
pub const UNLISTED_TOPICS: &str =
    "any topics, because the endpoint has no SNS or denies ListTopics";

/// The topics whose names start with `prefix`, from all pages.
pub async fn list_topics(sqs: &mut impl Sqs, prefix: &str) -> anyhow::Result<Vec<TopicSummary>> {
    let (mut topics, mut tokens, mut next_token) = (Vec::new(), BTreeSet::new(), None);
    loop {
        let prefix = prefix.to_owned();
        let page = sqs.admin(&ListTopics { prefix, next_token }).await?;
        topics.extend(page.topics);
        let Some(token) = page.next_token else {
            return Ok(topics);
        };
        ensure!(
            tokens.insert(token.clone()),
            "the server returned the same page of topics twice"
        );
        next_token = Some(token);
    }
}

/// All topics; `None` from a release before 0.7.0, or from an endpoint that has no SNS or denies the request.
pub async fn all_topics(sqs: &mut impl Sqs) -> anyhow::Result<Option<Vec<TopicSummary>>> {
    match list_topics(sqs, "").await {
        Ok(topics) => Ok(Some(topics)),
        Err(error) if RefusedAction::is(&error, "UnknownOperationException") => Ok(None),
        Err(error) if error.is::<Rejection>() => Ok(None),
        Err(error) => Err(error.context("cannot list the topics")),
    }
}

/// A topic with its subscriptions; `None` if it does not exist.
pub async fn read_topic(
    sqs: &mut impl Sqs,
    name: &str,
) -> anyhow::Result<Option<TopicDescription>> {
    let subject = format!("topic {name}");
    let name = name.to_owned();
    find(sqs, &DescribeTopic { name }, &subject).await
}
