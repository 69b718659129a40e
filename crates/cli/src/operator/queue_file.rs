//! The queues file: TOML with a table for each queue, and attributes as SQS names them.
//!
//! Names and values are validated here with the server's own parsers. Rules that depend on existing queues are checked
//! when the changes are planned.

use super::escape;
use anyhow::{Context, anyhow, bail, ensure};
use hikyaku_server::{read_text, read_text_from};
use hikyaku_sqs::error::SqsError;
use hikyaku_sqs::queue_attributes::changes::AttributeChanges;
use hikyaku_sqs::queue_attributes::redrive::MAX_RECEIVE_COUNT as RECEIVES_MAX;
use hikyaku_sqs::queue_attributes::table::QueueAttributeName as Attribute;
use hikyaku_sqs::queue_name::QueueName;
use hikyaku_sqs::queue_url::QueueRef;
use hikyaku_sqs::tags::Tags;
use std::collections::BTreeMap;
use std::io::stdin;
use std::path::Path;
use toml::{Table, Value};
use toml_edit::{Document, Item};

/// Short forms of `RedrivePolicy`, which has an ARN.
pub const DEAD_LETTER_QUEUE: &str = "DeadLetterQueue";
pub const MAX_RECEIVE_COUNT: &str = "MaxReceiveCount";
pub const TAGS: &str = "tags";

/// How often a message is received before it is a dead letter, if the file does not say.
const DEFAULT_RECEIVES: u32 = 3;

/// Problems that one error lists.
const PROBLEMS_SHOWN: usize = 50;

/// The largest edit distance at which a key is suggested for an unknown one.
const SUGGESTION_DISTANCE: usize = 3;

/// A parsed file.
#[derive(Debug, Default)]
pub struct QueueFile {
    pub queues: Queues,
    /// The file's name in errors.
    source: String,
    /// Line numbers by queue and key; the empty key is the queue's header.
    lines: BTreeMap<String, BTreeMap<String, usize>>,
}

/// The queues of a file, by name.
pub type Queues = BTreeMap<String, WantedQueue>;

/// A queue as the file declares it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WantedQueue {
    /// Attributes with their texts.
    pub attributes: BTreeMap<String, String>,
    /// The name of the dead-letter queue, and after how many receives messages go there.
    pub dead_letters: Option<(String, u32)>,
    /// All tags, if the file has any for the queue.
    pub tags: Option<BTreeMap<String, String>>,
}

/// An invalid entry of a file.
#[derive(Debug)]
pub struct Problem {
    queue: String,
    key: String,
    cause: String,
}

impl Problem {
    /// A problem with a key of a queue; with the queue itself if the key is empty.
    pub fn new(queue: &str, key: &str, cause: impl ToString) -> Self {
        Self {
            queue: queue.to_owned(),
            key: key.to_owned(),
            cause: cause.to_string(),
        }
    }
}

impl QueueFile {
    /// Reads a file, or standard input for `-`.
    pub fn read(path: &Path) -> anyhow::Result<Self> {
        let (source, text) = match path == Path::new("-") {
            true => ("standard input".to_owned(), read_text_from(stdin())),
            false => (path.display().to_string(), read_text(path)),
        };
        let text = text.with_context(|| format!("cannot read {source}"))?;
        Self::parse(&source, &text)
    }

    /// Parses and validates a file's contents. The error lists every problem.
    pub fn parse(source: &str, text: &str) -> anyhow::Result<Self> {
        let breaks: Vec<usize> = text.match_indices('\n').map(|(at, _)| at).collect();
        let line_at = |offset: usize| 1 + breaks.partition_point(|at| *at < offset);
        let line_of = |parent: &Item, key: &str| {
            let span = parent.as_table_like().and_then(|it| it.key(key)?.span());
            line_at(span.unwrap_or_default().start)
        };
        let tables: Table = text.parse().map_err(|error: toml::de::Error| {
            let line = line_at(error.span().unwrap_or_default().start);
            let (cause, hint) = (escape::line(error.message()), format_hint(text));
            anyhow!("{source}, line {line}: invalid TOML: {cause}{hint}")
        })?;
        // Only the document has positions, and distinguishes declared tables from implicit ones.
        let document = Document::parse(text)?;
        let root = document.as_item();
        let mut declared = Vec::new();
        for (name, table) in tables {
            let (item, line) = (&root[&name], line_of(root, &name));
            let Value::Table(mut table) = table else {
                let name = escape::line(&name);
                bail!(
                    "{source}, line {line}: {name} is not a queue: each queue is a table, [{name}]"
                );
            };
            // `[jobs.fifo]` without quotes is the table `fifo` in `jobs`.
            if let Some(Value::Table(fifo)) = table.get("fifo").cloned() {
                table.remove("fifo");
                declared.push((
                    format!("{name}.fifo"),
                    fifo,
                    &item["fifo"],
                    line_of(item, "fifo"),
                ));
                let has_header = item.as_table().is_some_and(|it| !it.is_implicit());
                if table.is_empty() && !has_header {
                    continue;
                }
            }
            declared.push((name, table, item, line));
        }
        let mut file = Self {
            source: source.to_owned(),
            ..Self::default()
        };
        let mut problems = Vec::new();
        for (name, table, item, line) in declared {
            let lines = table.keys().map(|key| (key.clone(), line_of(item, key)));
            let lines = lines.chain([(String::new(), line)]).collect();
            if file.lines.insert(name.clone(), lines).is_some() {
                problems.push(Problem::new(&name, "", "the queue is declared twice"));
            }
            let wanted = parse_queue(&name, table, &mut problems);
            file.queues.insert(name, wanted);
        }
        file.reject(problems)?;
        Ok(file)
    }

    /// File, line and queue, as the prefix of an error about a key.
    pub fn position(&self, queue: &str, key: &str) -> String {
        match self.line(queue, key) {
            Some(line) => format!("{}, line {line}: queue {queue}", self.source),
            None => format!("queue {queue}"),
        }
    }

    fn line(&self, queue: &str, key: &str) -> Option<usize> {
        let lines = self.lines.get(queue)?;
        lines.get(key).or(lines.get("")).copied()
    }

    /// Fails with the problems in file order, if there are any.
    pub fn reject(&self, mut problems: Vec<Problem>) -> anyhow::Result<()> {
        problems.sort_by_key(|it| self.line(&it.queue, &it.key));
        let describe = |Problem { queue, key, cause }: &Problem| {
            let separator = if key.is_empty() { "" } else { ": " };
            escape::line(&format!(
                "{}: {key}{separator}{cause}",
                self.position(queue, key)
            ))
        };
        let mut lines: Vec<String> = problems.iter().take(PROBLEMS_SHOWN).map(describe).collect();
        if problems.len() > PROBLEMS_SHOWN {
            lines.push(format!("and {} more", problems.len() - PROBLEMS_SHOWN));
        }
        ensure!(
            lines.is_empty(),
            "invalid queues file; nothing was changed\n  {}",
            lines.join("\n  ")
        );
        Ok(())
    }
}

/// An error of the SQS parsers, with the detail that AWS's message omits.
pub fn explain(error: SqsError) -> anyhow::Error {
    match error.detail {
        Some(detail) => anyhow!("{} ({detail})", error.message.trim_end_matches('.')),
        None => anyhow!(error.message),
    }
}

/// Advice for a file that looks like the configuration of another SQS emulator.
fn format_hint(text: &str) -> &'static str {
    let mut lines = text
        .lines()
        .filter_map(|line| line.split('#').next())
        .map(str::trim);
    let first = lines.find(|line| !line.is_empty() && !line.starts_with("//"));
    let first = first.unwrap_or_default();
    if first.starts_with("include ") || first == "---" || first.ends_with(['{', ':']) {
        "; convert HOCON (ElasticMQ) or YAML (goaws) to one [NAME] table per queue"
    } else {
        ""
    }
}

fn parse_queue(name: &str, table: Table, problems: &mut Vec<Problem>) -> WantedQueue {
    let mut wanted = WantedQueue::default();
    let mut report =
        |key: &str, cause: anyhow::Error| problems.push(Problem::new(name, key, cause));
    let name = match QueueName::parse(name) {
        Ok(name) => name,
        Err(error) => {
            report("", anyhow!("invalid name: {}", error.message));
            return wanted;
        }
    };
    let has_target = table.contains_key(DEAD_LETTER_QUEUE);
    let (mut target, mut receives) = (None, DEFAULT_RECEIVES);
    for (key, value) in table {
        let parsed = match key.as_str() {
            DEAD_LETTER_QUEUE => parse_target(value).map(|it| target = Some(it)),
            MAX_RECEIVE_COUNT if !has_target => Err(anyhow!("requires {DEAD_LETTER_QUEUE}")),
            MAX_RECEIVE_COUNT => parse_receives(value).map(|it| receives = it),
            "RedrivePolicy" if has_target => Err(anyhow!("conflicts with {DEAD_LETTER_QUEUE}")),
            TAGS => parse_tags(&name, value).map(|it| wanted.tags = Some(it)),
            "fifo" | "FifoQueue" => check_type(&name, value),
            "Hikyaku" => Err(anyhow!(
                "quote a key that contains a dot: \"Hikyaku.Spread\""
            )),
            _ => parse_attribute(&key, value).map(|it| {
                wanted.attributes.insert(key.clone(), it);
            }),
        };
        if let Err(cause) = parsed {
            report(&key, cause);
        }
    }
    wanted.dead_letters = target.map(|target| (target, receives));
    if name.is_fifo() {
        wanted
            .attributes
            .insert("FifoQueue".to_owned(), "true".to_owned());
    }
    wanted
}

fn parse_attribute(key: &str, value: Value) -> anyhow::Result<String> {
    if Attribute::from_name(key).is_none() {
        let known = Attribute::ALL.into_iter().map(Attribute::as_str);
        let known = known.chain([DEAD_LETTER_QUEUE, MAX_RECEIVE_COUNT, TAGS]);
        let distance =
            |known: &str| strsim::levenshtein(&known.to_lowercase(), &key.to_lowercase());
        match known.map(|it| (distance(it), it)).min() {
            Some((..=SUGGESTION_DISTANCE, nearest)) => {
                bail!("unknown attribute; did you mean {nearest}?")
            }
            Some(_) | None => bail!("unknown attribute"),
        }
    }
    let value = text(value)?;
    AttributeChanges::parse([(key, &*value)]).map_err(explain)?;
    Ok(value)
}

fn parse_target(value: Value) -> anyhow::Result<String> {
    let value = text(value)?;
    let queue = QueueRef::parse(&value).map_err(|_| anyhow!("{value:?} is not a queue name"))?;
    Ok(queue.name.to_string())
}

fn parse_receives(value: Value) -> anyhow::Result<u32> {
    let count = text(value)?.parse().ok();
    let count = count.filter(|count| (1..=RECEIVES_MAX).contains(count));
    count.with_context(|| format!("expected an integer from 1 to {RECEIVES_MAX}"))
}

fn parse_tags(name: &QueueName, value: Value) -> anyhow::Result<BTreeMap<String, String>> {
    let Value::Table(tags) = value else {
        bail!("expected a table, such as {{ team = \"mail\" }}");
    };
    let tags = tags.into_iter().map(|(tag, value)| Ok((tag, text(value)?)));
    let tags = Tags::new(name.as_str(), tags.collect::<anyhow::Result<_>>()?);
    Ok(tags.map_err(explain)?.into_map())
}

/// The name decides the type of a queue; a key may only confirm it.
fn check_type(name: &QueueName, value: Value) -> anyhow::Result<()> {
    match (text(value)?.to_lowercase().parse(), name.is_fifo()) {
        (Ok(true), true) | (Ok(false), false) => Ok(()),
        (Ok(true), false) => {
            bail!("the name of a FIFO queue must end with .fifo: write [\"{name}.fifo\"]")
        }
        (Ok(false), true) => bail!("a queue whose name ends with .fifo is a FIFO queue"),
        (Err(_), _) => bail!("expected true or false"),
    }
}

/// The text that SQS takes for a value: policies may be written as tables.
fn text(value: Value) -> anyhow::Result<String> {
    match value {
        Value::String(text) => Ok(text),
        Value::Integer(number) => Ok(number.to_string()),
        Value::Boolean(flag) => Ok(flag.to_string()),
        Value::Table(_) | Value::Array(_) => Ok(serde_json::to_string(&value)?),
        Value::Float(_) | Value::Datetime(_) => bail!("expected a string or an integer"),
    }
}

#[cfg(test)]
mod tests {
    use super::{QueueFile, Queues, WantedQueue};
    use std::collections::BTreeMap;

    fn parse(text: &str) -> anyhow::Result<Queues> {
        Ok(QueueFile::parse("queues.toml", text)?.queues)
    }

    fn texts(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
        let pairs = pairs.iter();
        pairs
            .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
            .collect()
    }

    #[test]
    fn a_table_is_a_queue() {
        let file = r#"
            [failed]

            [orders]
            VisibilityTimeout = 60
            DeadLetterQueue = "failed"
            Policy = { Statement = [{ Action = "sqs:*", Effect = "Deny", Principal = "*" }] }
            tags = { team = "mail" }

            [jobs.fifo]
            ContentBasedDeduplication = true
        "#;
        let policy = r#"{"Statement":[{"Action":"sqs:*","Effect":"Deny","Principal":"*"}]}"#;
        let orders = WantedQueue {
            attributes: texts(&[("VisibilityTimeout", "60"), ("Policy", policy)]),
            dead_letters: Some(("failed".to_owned(), 3)),
            tags: Some(texts(&[("team", "mail")])),
        };
        let jobs = WantedQueue {
            attributes: texts(&[("FifoQueue", "true"), ("ContentBasedDeduplication", "true")]),
            ..WantedQueue::default()
        };
        let queues = Queues::from([
            ("failed".to_owned(), WantedQueue::default()),
            ("orders".to_owned(), orders),
            ("jobs.fifo".to_owned(), jobs),
        ]);
        assert_eq!(parse(file).unwrap(), queues);
    }

    #[test]
    fn what_is_wrong_is_named() {
        for (file, expected) in [
            ("name = 1", "each queue is a table, [name]"),
            ("[orders]\nDelaySeconds = 1.5", "orders: DelaySeconds"),
            ("[orders]\nMaxReceiveCount = 2", "requires DeadLetterQueue"),
            ("[orders]\n= 3", "line 2"),
        ] {
            let error = format!("{:#}", parse(file).unwrap_err());
            assert!(error.contains(expected), "{error}");
        }
    }
}
