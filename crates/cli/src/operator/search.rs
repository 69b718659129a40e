//! Which messages of a queue a command means. The server looks for them, some thousands at a time.

use super::output::note;
use super::sqs::TenantQueues;
use clap::Args;
use hikyaku_server::message_matches;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::mem::take;

/// The most messages of one request.
const PAGE_MAX: usize = 1_000;

#[derive(Debug, Args)]
pub struct Filter {
    /// Messages with this text in their body, group or attributes (case-sensitive). An id matches whole or by a
    /// prefix of at least 8 characters.
    #[arg(long, value_name = "TEXT")]
    find: Option<String>,

    /// Those of this message group.
    #[arg(long, value_name = "ID")]
    group: Option<String>,

    /// Look at no more than so many messages of the queue for them.
    #[arg(
        long = "scan-limit",
        visible_alias = "look-at",
        value_name = "MESSAGES",
        default_value_t = 100_000
    )]
    look_at: usize,

    /// Go on where an earlier command ended.
    #[arg(long, value_name = "POSITION")]
    from: Option<String>,
}

/// The result of a search.
pub struct Found<T> {
    pub pages: Vec<Page<T>>,
    pub progress: SearchProgress,
}

/// The matches in one response.
pub struct Page<T> {
    /// The position before them; `None` is the start of the queue.
    pub start: Option<String>,
    pub messages: Vec<T>,
}

/// How far a search got.
pub struct SearchProgress {
    scanned: usize,
    /// Where the next command resumes, if there may be more matches.
    position: Option<String>,
}

impl Filter {
    /// Whether it leaves messages out.
    pub fn is_given(&self) -> bool {
        self.find.is_some() || self.group.is_some()
    }

    /// Whether the search text is empty, which matches every message.
    pub fn has_empty_text(&self) -> bool {
        self.find.as_deref() == Some("")
    }

    /// Finds up to `max` matching messages, among `ids` if there are any, and changes nothing. `keep` reduces each
    /// message to the parts that the caller needs.
    pub async fn search<T>(
        &self,
        queues: &mut TenantQueues,
        (queue, ids, max): (&str, &[String], usize),
        keep: impl Fn(Value) -> T,
    ) -> anyhow::Result<Found<T>> {
        let ids: BTreeSet<&String> = ids.iter().collect();
        let max = if ids.is_empty() {
            max
        } else {
            max.min(ids.len())
        };
        let mut input = json!({ "QueueUrl": queue, "Text": self.find, "MessageIds": ids });
        let mut progress = SearchProgress {
            scanned: 0,
            position: self.from.clone(),
        };
        let (mut pages, mut seen) = (Vec::new(), BTreeSet::new());
        loop {
            let (start, wanted) = (progress.position.clone(), (max - seen.len()).min(PAGE_MAX));
            input["MaxNumberOfMessages"] = wanted.into();
            if self.is_given() || !ids.is_empty() {
                input["LookAt"] = (self.look_at - progress.scanned).into();
            }
            let mut response = self
                .next_page(queues, "PeekMessages", &mut input, &mut progress)
                .await?;
            let mut messages = take_list(&mut response, "Messages");
            // Older servers also match parts of ids.
            messages.retain(|it| {
                self.find
                    .as_ref()
                    .is_none_or(|text| message_matches(it, text))
            });
            // A FIFO group is listed again if its oldest message is deleted during the search.
            messages.retain(|it| seen.insert(it["MessageId"].to_string()));
            if !messages.is_empty() {
                let messages = messages.into_iter().map(&keep).collect();
                pages.push(Page { start, messages });
            }
            if !ids.is_empty() && seen.len() == ids.len() {
                progress.position = None;
            }
            if seen.len() >= max || self.is_exhausted(&progress) {
                return Ok(Found { pages, progress });
            }
        }
    }

    /// Runs an action on the messages of a page, by their ids. `record` gets each response and returns the ids that it
    /// reports.
    pub async fn apply(
        &self,
        queues: &mut TenantQueues,
        (action, mut input): (&str, Value),
        page: Page<&str>,
        mut record: impl FnMut(Value) -> Vec<Value>,
    ) -> anyhow::Result<()> {
        let mut progress = SearchProgress {
            scanned: 0,
            position: page.start,
        };
        let mut ids: BTreeSet<&str> = page.messages.into_iter().collect();
        // An empty list of ids would select every message.
        while !ids.is_empty() {
            input["MessageIds"] = json!(ids);
            input["MaxNumberOfMessages"] = ids.len().into();
            let response = self
                .next_page(queues, action, &mut input, &mut progress)
                .await?;
            for id in record(response) {
                ids.retain(|it| id != *it);
            }
            if self.is_exhausted(&progress) {
                break;
            }
        }
        Ok(())
    }

    async fn next_page(
        &self,
        queues: &mut TenantQueues,
        action: &str,
        input: &mut Value,
        progress: &mut SearchProgress,
    ) -> anyhow::Result<Value> {
        input["MessageGroupId"] = json!(self.group);
        input["Position"] = json!(progress.position);
        let response = queues.run(action, input).await?;
        progress.scanned += usize::try_from(response["LookedAt"].as_u64().unwrap_or(0))?;
        progress.position = response["Position"].as_str().map(str::to_owned);
        Ok(response)
    }

    fn is_exhausted(&self, progress: &SearchProgress) -> bool {
        progress.position.is_none() || progress.scanned >= self.look_at
    }
}

impl SearchProgress {
    /// Says on standard error how to continue, unless the search is complete.
    pub fn note_if_unfinished(&self) {
        if let Some(position) = &self.position {
            let scanned = self.scanned;
            note(&format!(
                "looked at {scanned} messages; --from {position} goes on"
            ));
        }
    }
}

/// Takes a list out of a response.
pub fn take_list(response: &mut Value, name: &str) -> Vec<Value> {
    response[name].as_array_mut().map(take).unwrap_or_default()
}
