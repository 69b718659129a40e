//! Selects the messages of a command. The server scans for them, a few thousand per request.

use crate::connection::sqs::TenantQueues;
use crate::output::note;
use clap::Args;
use hikyaku_admin_api::operations::PeekMessages;
use hikyaku_admin_api::{Message, ScanProgress, Selection};
use std::collections::BTreeSet;

/// The most messages of one request.
const PAGE_MAX: usize = 1_000;

#[derive(Debug, Args)]
pub struct Filter {
    /// Select messages whose body, group id or attributes contain this text (case-sensitive). Also matches a message
    /// id, or a prefix of one with at least 8 characters.
    #[arg(long, value_name = "TEXT")]
    find: Option<String>,

    /// Select only messages of this message group.
    #[arg(long, value_name = "ID")]
    group: Option<String>,

    /// Select only messages in flight, without scanning the backlog.
    #[arg(long)]
    pub in_flight: bool,

    /// The maximum number of messages to scan for matches.
    #[arg(
        long = "scan-limit",
        visible_alias = "look-at",
        value_name = "MESSAGES",
        default_value_t = 100_000
    )]
    look_at: usize,

    /// Continue an incomplete scan from the position it printed.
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
        self.find.is_some() || self.group.is_some() || self.in_flight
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
        keep: impl Fn(Message) -> T,
    ) -> anyhow::Result<Found<T>> {
        let ids: BTreeSet<String> = ids.iter().cloned().collect();
        let max = if ids.is_empty() {
            max
        } else {
            max.min(ids.len())
        };
        let mut progress = SearchProgress {
            scanned: 0,
            position: self.from.clone(),
        };
        let (mut pages, mut seen) = (Vec::new(), BTreeSet::new());
        loop {
            let start = progress.position.clone();
            let is_filtered = self.is_given() || !ids.is_empty();
            let request = PeekMessages(Selection {
                max_number_of_messages: (max - seen.len()).min(PAGE_MAX),
                message_ids: ids.clone(),
                text: self.find.clone(),
                look_at: is_filtered.then(|| self.look_at - progress.scanned),
                ..self.selection(queue, &progress)
            });
            let response = queues.operate(&request).await?;
            progress.advance(response.progress);
            let mut messages = response.messages;
            // Older servers also match parts of ids.
            messages.retain(|it| self.find.as_ref().is_none_or(|text| it.matches(text)));
            // A FIFO group is listed again if its oldest message is deleted during the search.
            messages.retain(|it| seen.insert(it.message_id.clone()));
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

    /// Selects the messages of a page by their ids, until `run` has reported all of them or the scan ends. `run` sends
    /// one request, and returns the ids in its response.
    pub async fn apply(
        &self,
        queue: &str,
        page: Page<String>,
        mut run: impl AsyncFnMut(Selection) -> anyhow::Result<(Vec<String>, ScanProgress)>,
    ) -> anyhow::Result<()> {
        let mut progress = SearchProgress {
            scanned: 0,
            position: page.start,
        };
        let mut ids: BTreeSet<String> = page.messages.into_iter().collect();
        // An empty list of ids would select every message.
        while !ids.is_empty() {
            let selection = Selection {
                max_number_of_messages: ids.len(),
                message_ids: ids.clone(),
                ..self.selection(queue, &progress)
            };
            let (reported, scanned) = run(selection).await?;
            progress.advance(scanned);
            for id in &reported {
                ids.remove(id);
            }
            if self.is_exhausted(&progress) {
                break;
            }
        }
        Ok(())
    }

    fn selection(&self, queue: &str, progress: &SearchProgress) -> Selection {
        Selection {
            message_group_id: self.group.clone(),
            in_flight: self.in_flight,
            position: progress.position.clone(),
            ..Selection::new(queue)
        }
    }

    fn is_exhausted(&self, progress: &SearchProgress) -> bool {
        progress.position.is_none() || progress.scanned >= self.look_at
    }
}

impl SearchProgress {
    fn advance(&mut self, page: ScanProgress) {
        self.scanned += page.looked_at;
        self.position = page.position;
    }

    /// Says on standard error how to continue, unless the search is complete.
    pub fn note_if_unfinished(&self) {
        if let Some(position) = &self.position {
            let scanned = self.scanned;
            note(&format!(
                "scanned {scanned} messages; continue with --from {position}"
            ));
        }
    }
}
