//! The SQL that reads and changes the table.
//!
//! Reads jump through the index from one destination or group to the next, so their cost does not depend on the number
//! of rows that a group or a destination holds back.

use super::table::{FAILED, PENDING, TableName};

/// The most rows of one group in a page.
const GROUP_ROWS_MAX: usize = 10;

/// A page ends with the row that reaches this size, in bytes.
pub(super) const PAGE_BYTES: i64 = 4 << 20;

/// Larger rows are not read, in bytes: twice the largest message, because attributes are larger as JSON.
const ROW_BYTES_MAX: usize = 2 << 20;

/// The count of failed rows stops here, to bound its cost.
const FAILED_ROWS_MAX: usize = 100_000;

/// The table's statistics are always stale, so the planner is restricted to ordered index scans. The timeouts release
/// the table if the relay hangs, and end a statement before the relay abandons it.
pub(super) const BEGIN: &str = "BEGIN ISOLATION LEVEL READ COMMITTED; \
    SET LOCAL enable_seqscan = off; SET LOCAL enable_bitmapscan = off; SET LOCAL enable_sort = off; \
    SET LOCAL jit = off; SET LOCAL max_parallel_workers_per_gather = 0; \
    SET LOCAL statement_timeout = '25s'; SET LOCAL idle_in_transaction_session_timeout = '30s'";

/// Keeps a locked row from occupying the connection, which all destinations share.
pub(super) const LIMIT_LOCK_WAITS: &str = "SET LOCAL lock_timeout = '50ms'";

/// The statements for one table. Of a pair, the first starts at the beginning and the second after a cursor.
#[derive(Debug)]
pub(super) struct Statements {
    /// Fails unless the relay has all the columns and privileges that it needs.
    pub(super) check: String,
    /// A plan that sorts if the index is missing.
    pub(super) explain: String,
    /// Takes the cursor and a limit.
    pub(super) destinations: [String; 2],
    /// Takes the destination, the busy groups, a limit and the cursor. A busy or held-back group yields one row with a
    /// null `seq`, so that the limit bounds the work and the cursor advances.
    pub(super) groups: [String; 2],
    /// Takes the destination, the busy rows and a limit.
    pub(super) ungrouped: String,
    /// Takes `seq` and `id` values. `id` guards against a `seq` that is reused after a failover or a truncation.
    pub(super) delete: String,
    /// Takes the same values, and yields the rows that are still there.
    pub(super) undeleted: String,
    /// Takes `seq` values, and yields those that another transaction has locked.
    pub(super) locked: String,
    /// Takes `seq`, `id` and `error` values.
    pub(super) record_errors: String,
    /// Yields the age of the oldest row and the number of failed rows.
    pub(super) backlog: String,
}

impl Statements {
    pub(super) fn new(table: &TableName) -> Self {
        let sent = "seq = ANY($1) AND (id::text IN (SELECT unnest($2))) IS NOT FALSE";
        Self {
            check: format!(
                "SELECT seq::bigint, id, destination, group_id, body, attributes, created_at, error \
                 FROM {table} WHERE false; \
                 DELETE FROM {table} WHERE false; UPDATE {table} SET error = NULL WHERE false"
            ),
            explain: format!(
                "EXPLAIN SELECT 1 FROM {table} WHERE {PENDING} ORDER BY destination, group_id, seq LIMIT 1"
            ),
            destinations: [">=", ">"].map(|operator| destinations(table, operator)),
            groups: [">=", ">"].map(|operator| page(&groups(table, operator))),
            ungrouped: page(&format!(
                "SELECT group_id, seq, id, body, attributes FROM {table} \
                 WHERE destination = $1 AND group_id IS NULL AND {PENDING} AND seq NOT IN (SELECT unnest($2)) \
                 ORDER BY group_id, seq LIMIT $3"
            )),
            delete: format!("DELETE FROM {table} WHERE {sent}"),
            undeleted: format!("SELECT seq::bigint FROM {table} WHERE {sent}"),
            locked: format!(
                "SELECT seq::bigint FROM {table} WHERE seq = ANY($1) \
                 AND seq NOT IN (SELECT seq FROM {table} WHERE seq = ANY($1) FOR UPDATE SKIP LOCKED)"
            ),
            record_errors: format!(
                "UPDATE {table} AS outbox SET error = attempt.error \
                 FROM unnest($1, $2, $3) AS attempt (seq, id, error) \
                 WHERE outbox.seq = ANY($1) AND outbox.seq = attempt.seq \
                 AND coalesce(outbox.id::text, '') = attempt.id AND outbox.error IS DISTINCT FROM attempt.error"
            ),
            backlog: format!(
                "SELECT (SELECT greatest(extract(epoch FROM clock_timestamp() - created_at), 0)::float8 \
                         FROM {table} ORDER BY seq LIMIT 1), \
                        (SELECT count(*) FROM (SELECT FROM {table} WHERE {FAILED} LIMIT {FAILED_ROWS_MAX}) AS failed)"
            ),
        }
    }
}

fn destinations(table: &TableName, operator: &str) -> String {
    let next = |condition: &str| {
        format!(
            "(SELECT destination FROM {table} WHERE destination {condition} AND {PENDING} \
              ORDER BY destination, group_id, seq LIMIT 1)"
        )
    };
    let (first, next) = (next(&format!("{operator} $1")), next("> hikyaku_key.name"));
    format!(
        "WITH RECURSIVE hikyaku_key (name) AS \
             ({first} UNION ALL SELECT next.* FROM hikyaku_key, LATERAL {next} AS next) \
         SELECT name::text FROM hikyaku_key LIMIT $2"
    )
}

/// `BETWEEN` stands for `=`, with which the planner could get the order from a scan of the whole primary key. The two
/// conditions after it do not depend on the row, so they are evaluated before the scan.
fn groups(table: &TableName, operator: &str) -> String {
    let next = |condition: &str| {
        format!(
            "(SELECT group_id FROM {table} WHERE destination = $1 AND group_id {condition} AND {PENDING} \
              ORDER BY group_id, seq LIMIT 1)"
        )
    };
    let (first, next) = (next(&format!("{operator} $4")), next("> hikyaku_key.name"));
    format!(
        "WITH RECURSIVE hikyaku_key (name) AS \
             ({first} UNION ALL SELECT next.* FROM hikyaku_key, LATERAL {next} AS next) \
         SELECT hikyaku_key.name AS group_id, head.* FROM hikyaku_key LEFT JOIN LATERAL ( \
             SELECT seq, id, body, attributes FROM {table} \
             WHERE destination = $1 AND {PENDING} AND group_id BETWEEN hikyaku_key.name AND hikyaku_key.name \
             AND hikyaku_key.name NOT IN (SELECT unnest($2)) \
             AND (SELECT true FROM {table} \
                  WHERE destination = $1 AND group_id = hikyaku_key.name AND {FAILED} LIMIT 1) IS NULL \
             ORDER BY group_id, seq LIMIT {GROUP_ROWS_MAX} \
         ) AS head ON true LIMIT $3"
    )
}

/// Converts the columns, and cuts the rows off at [`PAGE_BYTES`]. `octet_length` does not load a large body.
fn page(rows: &str) -> String {
    format!(
        "SELECT group_id::text, seq::bigint, id::text, \
                CASE WHEN bytes <= {ROW_BYTES_MAX} THEN body::text END, \
                CASE WHEN bytes <= {ROW_BYTES_MAX} THEN attributes::text END, bytes, total \
         FROM (SELECT *, sum(least(bytes, {ROW_BYTES_MAX})) OVER (ROWS UNBOUNDED PRECEDING) AS total \
               FROM (SELECT *, coalesce(octet_length(body::text), 0) + coalesce(octet_length(attributes::text), 0) \
                     AS bytes FROM ({rows}) AS selected) AS sized) AS summed \
         WHERE total - least(bytes, {ROW_BYTES_MAX}) < {PAGE_BYTES}"
    )
}
