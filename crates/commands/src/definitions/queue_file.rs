//! The queues file: TOML with a table for each queue, topic, bus and schedule, and attributes as AWS names them.
//!
//! Names and values are validated here with the server's own parsers. Rules that depend on existing queues are checked
//! when the changes are planned.

use super::file_entry::{Problem, TAGS, tag_texts, text};
use super::home::{Home, ORIGIN};
use super::place::{Kind, Place, kind_and_name, subject};
use super::queue_attributes::{ParsedAttributes, explain};
use super::tree::Definition;
use crate::output::escape;
use anyhow::{Context, anyhow, bail, ensure};
use hikyaku_admin_api::schedules::{join_name, split_name};
use hikyaku_sqs::queue_attributes::table::QueueAttributeName as Attribute;
use hikyaku_sqs::queue_name::QueueName;
use hikyaku_sqs::tags::Tags;
use hikyaku_text::{read_text, read_text_from};
use std::collections::BTreeMap;
use std::io::stdin;
use std::path::Path;
use toml::{Table, Value};
use toml_edit::{Document, Item, TableLike};

/// Problems that one error lists.
const PROBLEMS_SHOWN: usize = 50;

/// The top-level key with which `--delete-others` spares topics and subscriptions. No queue can have this name.
pub const KEEP_OTHER_TOPICS: &str = "export:keep-other-topics";

/// A parsed file.
#[derive(Clone, Debug, Default)]
pub struct QueueFile {
    pub queues: Queues,
    pub topics: BTreeMap<String, Definition>,
    pub buses: BTreeMap<String, Definition>,
    pub schedules: BTreeMap<String, Definition>,
    /// The region and account that its policies were written for, if they are to be rewritten.
    pub origin: Option<Home>,
    keeps_other_topics: bool,
    /// The file's name in errors.
    source: String,
    /// Line numbers by table and key; the empty key is the table's header.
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

impl QueueFile {
    /// Whether `--delete-others` deletes the topics and subscriptions that it omits.
    pub fn declares_all_topics(&self) -> bool {
        !self.topics.is_empty() && !self.keeps_other_topics
    }

    /// Whether it has a table of this name.
    pub fn declares(&self, table: &str) -> bool {
        self.lines.contains_key(table)
    }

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
        let mut tables: Table = text.parse().map_err(|error: toml::de::Error| {
            let line = line_at(error.span().unwrap_or_default().start);
            let (cause, hint) = (escape::line(error.message()), format_hint(text));
            anyhow!("{source}, line {line}: invalid TOML: {cause}{hint}")
        })?;
        // Only the document has positions, and distinguishes declared tables from implicit ones.
        let document = Document::parse(text)?;
        let root = document.as_item();
        let origin = tables.remove(ORIGIN).map(|value| {
            value.as_str().and_then(Home::parse).with_context(|| {
                format!(
                    "{source}, line {}: {ORIGIN}: expected \"REGION:ACCOUNT\"",
                    line_of(root, ORIGIN)
                )
            })
        });
        let keeps_other_topics = tables.remove(KEEP_OTHER_TOPICS).map(|value| {
            let line = line_of(root, KEEP_OTHER_TOPICS);
            value.as_bool().with_context(|| {
                format!("{source}, line {line}: {KEEP_OTHER_TOPICS}: expected true or false")
            })
        });
        let mut declared = Vec::new();
        for (name, table) in tables {
            let (item, line) = (&root[&name], line_of(root, &name));
            let Value::Table(mut table) = table else {
                let name = escape::line(&name);
                bail!(
                    "{source}, line {line}: {name} is not a queue: each queue is a table, [{name}]"
                );
            };
            if Place::of_table(&name).kind != Kind::Queue {
                declared.push((name, table, item, line));
                continue;
            }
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
            origin: origin.transpose()?,
            keeps_other_topics: keeps_other_topics.transpose()?.unwrap_or_default(),
            source: source.to_owned(),
            ..Self::default()
        };
        let mut problems = Vec::new();
        for (name, table, item, line) in declared {
            let mut place = Place::of_table(&name);
            if place.kind == Kind::Schedule {
                let (group, schedule) = split_name(&place.name);
                place = Place::schedule(&join_name(group, schedule));
            }
            let mut lines = key_lines(&place, item, &line_of);
            lines.insert(String::new(), line);
            if file.lines.insert(place.table.clone(), lines).is_some() {
                let kind = kind_and_name(&name).0;
                problems.push(place.problem("", format!("the {kind} is declared twice")));
            }
            let definitions = match place.kind {
                Kind::Topic => &mut file.topics,
                Kind::Bus => &mut file.buses,
                Kind::Schedule => &mut file.schedules,
                _ => {
                    file.queues
                        .insert(place.name, parse_queue(&name, table, &mut problems));
                    continue;
                }
            };
            definitions.insert(
                place.name.clone(),
                Definition::parse(&place, table, &mut problems),
            );
        }
        file.reject(problems)?;
        Ok(file)
    }

    /// File, line and queue or topic, as the prefix of an error about a key of a table.
    pub fn position(&self, table: &str, key: &str) -> String {
        let subject = subject(table);
        match self.line(table, key) {
            Some(line) => format!("{}, line {line}: {subject}", self.source),
            None => subject,
        }
    }

    fn line(&self, table: &str, key: &str) -> Option<usize> {
        let lines = self.lines.get(table)?;
        lines.get(key).or(lines.get("")).copied()
    }

    /// Fails with the problems in file order, if there are any.
    pub fn reject(&self, mut problems: Vec<Problem>) -> anyhow::Result<()> {
        problems.sort_by_key(|it| self.line(&it.table, &it.key));
        let describe = |Problem { table, key, cause }: &Problem| {
            let separator = if key.is_empty() { "" } else { ": " };
            escape::line(&format!(
                "{}: {key}{separator}{cause}",
                self.position(table, key)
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

/// The line numbers of a resource's keys and of everything below it, by their labels.
fn key_lines(
    place: &Place,
    item: &Item,
    line_of: &impl Fn(&Item, &str) -> usize,
) -> BTreeMap<String, usize> {
    let mut lines = BTreeMap::new();
    for (key, value) in item.as_table_like().into_iter().flat_map(TableLike::iter) {
        lines.insert(place.label(key), line_of(item, key));
        if place
            .kind
            .children()
            .is_some_and(|(children, _)| children == key)
        {
            for (name, child) in value.as_table_like().into_iter().flat_map(TableLike::iter) {
                lines.extend(key_lines(&place.child(name), child, line_of));
                lines.insert(place.child(name).path, line_of(value, name));
            }
        }
    }
    lines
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
    let mut attributes = Table::new();
    for (key, value) in table {
        let parsed = match key.as_str() {
            TAGS => parse_tags(&name, value).map(|it| wanted.tags = Some(it)),
            "fifo" | "FifoQueue" => check_type(&name, value),
            _ if is_misplaced_topic(&name, &key, &value) => Err(anyhow!(
                "unknown attribute; to declare a topic, write [\"topic:{key}\"]"
            )),
            "Hikyaku" => {
                let first = value.as_table().and_then(|it| it.keys().next());
                let name = first.map_or("Spread", String::as_str);
                Err(anyhow!(
                    "quote a key that contains a dot: \"Hikyaku.{name}\""
                ))
            }
            _ => {
                attributes.insert(key, value);
                continue;
            }
        };
        if let Err(cause) = parsed {
            report(&key, cause);
        }
    }
    let parsed = ParsedAttributes::parse(attributes, &[TAGS]);
    for (key, cause) in parsed.problems {
        report(&key, cause);
    }
    wanted.attributes = parsed.attributes;
    wanted.dead_letters = parsed.dead_letters;
    if name.is_fifo() {
        wanted
            .attributes
            .insert("FifoQueue".to_owned(), "true".to_owned());
    }
    wanted
}

/// Whether a key looks like `[topics.NAME]`, which is a key of the queue `topics`.
fn is_misplaced_topic(queue: &QueueName, key: &str, value: &Value) -> bool {
    matches!(queue.as_str(), "topic" | "topics")
        && value.is_table()
        && Attribute::from_name(key).is_none()
}

fn parse_tags(name: &QueueName, value: Value) -> anyhow::Result<BTreeMap<String, String>> {
    let tags = Tags::new(name.as_str(), tag_texts(value)?);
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
