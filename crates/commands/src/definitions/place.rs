//! The kinds of resources in a queues file, and how errors and plans name them.

use super::file_entry::Problem;
use super::subscriber::masked;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Queue,
    Topic,
    Subscription,
    Bus,
    Rule,
    Target,
    Schedule,
}

impl Kind {
    /// The key of the table that holds its children, and their kind.
    pub fn children(self) -> Option<(&'static str, Self)> {
        match self {
            Self::Topic => Some(("subscriptions", Self::Subscription)),
            Self::Bus => Some(("rules", Self::Rule)),
            Self::Rule => Some(("targets", Self::Target)),
            Self::Queue | Self::Subscription | Self::Target | Self::Schedule => None,
        }
    }
}

/// A resource, and where a file has it or would have it.
#[derive(Clone, Debug)]
pub struct Place {
    pub kind: Kind,
    /// Its name, id or endpoint.
    pub name: String,
    /// The top-level table: a queue's name, `topic:NAME`, `bus:NAME` or `schedule:[GROUP/]NAME`.
    pub table: String,
    /// Its label within that table, such as `rules.paid`; empty for the table itself.
    pub path: String,
}

impl Place {
    pub fn of_table(table: &str) -> Self {
        let (prefix, name) = kind_and_name(table);
        let kind = match prefix {
            "topic" => Kind::Topic,
            "bus" => Kind::Bus,
            "schedule" => Kind::Schedule,
            _ => Kind::Queue,
        };
        Self {
            kind,
            name: name.to_owned(),
            table: table.to_owned(),
            path: String::new(),
        }
    }

    pub fn topic(name: &str) -> Self {
        Self::of_table(&format!("topic:{name}"))
    }

    pub fn bus(name: &str) -> Self {
        Self::of_table(&format!("bus:{name}"))
    }

    pub fn schedule(name: &str) -> Self {
        Self::of_table(&format!("schedule:{name}"))
    }

    pub fn child(&self, name: &str) -> Self {
        let (key, kind) = self.kind.children().expect("only parents have children");
        let path = if kind == Kind::Subscription {
            format!("subscription {}", masked(name))
        } else {
            format!("{}.{name}", self.label(key))
        };
        Self {
            kind,
            name: name.to_owned(),
            table: self.table.clone(),
            path,
        }
    }

    /// The label of one of its keys, such as `rules.paid.State`; its own if the key is empty.
    pub fn label(&self, key: &str) -> String {
        let separator = match (self.kind, key) {
            _ if self.path.is_empty() || key.is_empty() => "",
            (Kind::Subscription, _) => ": ",
            (_, "created" | "deleted") => " ",
            _ => ".",
        };
        format!("{}{separator}{key}", self.path)
    }

    pub fn problem(&self, key: &str, cause: impl ToString) -> Problem {
        Problem::new(&self.table, &self.label(key), cause)
    }

    /// Its name in a message, such as `bus shop: rules.paid`.
    pub fn subject(&self) -> String {
        let separator = if self.path.is_empty() { "" } else { ": " };
        format!("{}{separator}{}", subject(&self.table), self.path)
    }
}

/// What a table declares, such as `topic`, and its name.
pub fn kind_and_name(table: &str) -> (&str, &str) {
    match table.split_once(':') {
        Some((kind @ ("topic" | "bus" | "schedule"), name)) => (kind, name),
        Some(_) | None => ("queue", table),
    }
}

/// What a table declares, as messages name it.
pub fn subject(table: &str) -> String {
    let (kind, name) = kind_and_name(table);
    format!("{kind} {name}")
}
