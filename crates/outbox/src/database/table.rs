//! The table's name and definition.

use std::fmt;
use std::str::FromStr;

/// The longest identifier, in bytes. PostgreSQL silently truncates longer ones.
const IDENTIFIER_BYTES_MAX: usize = 63;

/// Begins an `error` that does not hold back its group.
pub(super) const RETRYING: &str = "retrying: ";

/// The rows that may be sent, and the others. Queries repeat these predicates of the partial indexes literally.
pub(super) const PENDING: &str = "(error IS NULL OR error LIKE 'retrying: %')";
pub(super) const FAILED: &str = "error NOT LIKE 'retrying: %'";

/// `TABLE` or `SCHEMA.TABLE`. Both parts are case-sensitive, and are displayed as quoted identifiers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TableName(String);

/// Why a text is not a table's name.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "expected TABLE or SCHEMA.TABLE, each of 1 to {IDENTIFIER_BYTES_MAX} bytes without control characters"
)]
pub struct TableNameError;

impl FromStr for TableName {
    type Err = TableNameError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let quote = |part: &str| {
            let is_valid = (1..=IDENTIFIER_BYTES_MAX).contains(&part.len())
                && !part.contains(char::is_control);
            is_valid.then(|| format!("\"{}\"", part.replace('"', "\"\"")))
        };
        let parts: Option<Vec<_>> = text.split('.').map(quote).collect();
        let parts = parts.filter(|parts| parts.len() <= 2);
        Ok(Self(parts.ok_or(TableNameError)?.join(".")))
    }
}

impl fmt::Display for TableName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl TableName {
    /// The SQL statements that create the table and its indexes.
    #[must_use]
    pub fn schema(&self) -> String {
        format!(
            "\
CREATE TABLE {self} (
    seq bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
    id uuid NOT NULL DEFAULT gen_random_uuid(),
    destination text COLLATE \"C\" NOT NULL,
    group_id text COLLATE \"C\",
    body text NOT NULL,
    attributes jsonb,
    created_at timestamptz NOT NULL DEFAULT now(),
    error text
) WITH (
    -- Every row is deleted, so vacuum early. Truncation would block inserts.
    autovacuum_vacuum_scale_factor = 0,
    autovacuum_vacuum_threshold = 10000,
    vacuum_truncate = false
);
CREATE INDEX ON {self} (destination, group_id, seq) WHERE {PENDING};
CREATE INDEX ON {self} (destination, group_id) WHERE {FAILED};
"
        )
    }

    /// The quoted name as a string literal, whatever `standard_conforming_strings` is.
    pub(super) fn literal(&self) -> String {
        format!("E'{}'", self.0.replace('\\', "\\\\").replace('\'', "''"))
    }
}

#[cfg(test)]
mod tests {
    use super::{FAILED, PENDING, RETRYING, TableName, TableNameError};

    #[test]
    fn each_part_is_quoted() {
        let name: TableName = r#"Shop.a"b'c\ d"#.parse().unwrap();
        assert_eq!(name.to_string(), r#""Shop"."a""b'c\ d""#);
        assert_eq!(name.literal(), r#"E'"Shop"."a""b''c\\ d"'"#);
    }

    #[test]
    fn rejects_names_that_postgresql_would_change_or_reject() {
        for text in ["", "a.", ".a", "a.b.c", "a\0", &"é".repeat(32)] {
            assert_eq!(text.parse::<TableName>(), Err(TableNameError), "{text:?}");
        }
        assert!("a".repeat(63).parse::<TableName>().is_ok());
    }

    #[test]
    fn the_predicates_use_the_prefix() {
        for predicate in [PENDING, FAILED] {
            assert!(predicate.contains(&format!("'{RETRYING}%'")));
        }
    }
}
