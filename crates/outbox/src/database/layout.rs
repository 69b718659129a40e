//! What the table's columns are: their types, and in a view the columns or expressions behind them.

use serde_json::Value;

/// Marks of an expression that can have another value in the next statement.
const VARIABLE: [&str; 7] = [
    "()",
    "CURRENT_",
    "LOCALTIME",
    "InitPlan",
    "SubPlan",
    "$0",
    "nextval(",
];

/// Read once for each connection.
#[derive(Debug)]
pub(super) struct Layout {
    pub(super) id: Column,
    pub(super) destination: Column,
    pub(super) group: Column,
    pub(super) body: Column,
    pub(super) attributes: Column,
    pub(super) created_at: Column,
    pub(super) error: Column,
    /// The OID of the sequence behind `seq`, if it hands out its values in order.
    pub(super) sequence: Option<u32>,
    /// Whether the database stores text without validating it.
    pub(super) is_sql_ascii: bool,
}

#[derive(Debug)]
pub(super) struct Column {
    pub(super) name: &'static str,
    /// With its modifier, as in `character varying(20)`.
    pub(super) type_name: String,
    pub(super) is_text: bool,
    pub(super) is_bytea: bool,
    pub(super) is_time: bool,
    /// Whether equal values have equal texts, unlike those of `citext` or `numeric`.
    pub(super) has_canonical_text: bool,
    pub(super) sequence: Option<u32>,
    pub(super) origin: Origin,
}

/// The plan of a query for one column. The catalog does not map the columns of a view.
#[derive(Debug, Default)]
pub(super) struct Origin {
    /// The expressions of all nodes, beginning with the result.
    pub(super) outputs: Vec<String>,
    /// The schema, name and alias of each table.
    pub(super) scans: [Vec<String>; 3],
}

impl Origin {
    /// Takes a node of `EXPLAIN (VERBOSE, FORMAT JSON)`.
    pub(super) fn add(&mut self, node: &Value) {
        let outputs = node["Output"].as_array().into_iter().flatten();
        self.outputs
            .extend(outputs.filter_map(Value::as_str).map(str::to_owned));
        for (names, key) in self
            .scans
            .iter_mut()
            .zip(["Schema", "Relation Name", "Alias"])
        {
            names.push(node[key].as_str().unwrap_or_default().to_owned());
        }
        for child in node["Plans"].as_array().into_iter().flatten() {
            self.add(child);
        }
    }

    fn contains(&self, mark: &str) -> bool {
        self.outputs.iter().any(|output| output.contains(mark))
    }

    fn is_stable(&self) -> bool {
        !VARIABLE.iter().any(|mark| self.contains(mark))
    }
}

impl Column {
    /// Converts a text, so that an index of the column can compare with it.
    pub(super) fn cast(&self, text: &str) -> String {
        match self.is_text {
            true => text.to_owned(),
            false => format!("{text}::{}", self.type_name),
        }
    }
}

impl Layout {
    /// An expression for the bytes of a column. The relay validates them, as PostgreSQL would fail the whole statement.
    pub(super) fn bytes(&self, column: &Column) -> String {
        match self.is_sql_ascii && !column.is_bytea {
            true => format!("convert_to({}::text, 'SQL_ASCII')", column.name),
            false => Self::string(column),
        }
    }

    /// An expression for a column as `text` or `bytea`.
    pub(super) fn string(column: &Column) -> String {
        format!(
            "{}::{}",
            column.name,
            if column.is_bytea { "bytea" } else { "text" }
        )
    }

    /// The columns that a read needs, apart from the group.
    pub(super) fn read_columns(&self) -> &'static str {
        match self.has_time_in_fingerprint() {
            true => "seq, id, body, attributes, created_at",
            false => "seq, id, body, attributes",
        }
    }

    fn has_time_in_fingerprint(&self) -> bool {
        self.created_at.is_time && self.created_at.origin.is_stable()
    }

    /// An expression that tells a row from a later one with the same `seq`. It leaves out whatever a view computes anew
    /// for each statement, because a sent row would then never match its `DELETE`.
    pub(super) fn fingerprint(&self) -> String {
        let mut parts = vec!["''"];
        if self.id.origin.is_stable() {
            parts.push("id");
        }
        if self.has_time_in_fingerprint() {
            parts.push("extract(epoch FROM created_at)");
        }
        if self.body.origin.is_stable() && !self.body.origin.contains("(") {
            parts.push("body");
        }
        let parts: Vec<_> = parts
            .iter()
            .map(|part| format!("{part}::text COLLATE \"C\""))
            .collect();
        format!("hashtextextended(concat_ws(' ', {}), 0)", parts.join(", "))
    }
}
