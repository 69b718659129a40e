//! The SQL that reads and changes the table.
//!
//! Reads jump through the index from one destination or group to the next, so their cost does not depend on the number
//! of rows that a group or a destination holds back.

use super::bounds::GROUPS_MAX;
use super::layout::{Column, Layout};
use super::table::{FAILED, PENDING, RETRYING, TableName};

/// The most rows of one group in a page.
const GROUP_ROWS_MAX: usize = 10;

/// A page ends with the row that reaches this size, in bytes.
pub(super) const PAGE_BYTES: i64 = 4 << 20;

/// Larger rows are not read, in bytes: twice the largest message, because attributes are larger as JSON.
const ROW_BYTES_MAX: usize = 2 << 20;

/// The count of failed rows stops here, to bound its cost.
const FAILED_ROWS_MAX: usize = 100_000;

/// The most rows of a scan for bounds, which takes about a second.
pub(super) const SCAN_ROWS_MAX: i64 = 2_000_000;

/// The rows that are searched at once for unreadable ones.
const PROBE_ROWS: usize = 500;

/// The table's statistics are always stale, so the planner is restricted to ordered index scans. The timeouts release
/// the table if the relay hangs, and end a statement before the relay abandons it.
pub(super) const BEGIN: &str = "BEGIN ISOLATION LEVEL READ COMMITTED; \
    SET LOCAL enable_seqscan = off; SET LOCAL enable_bitmapscan = off; SET LOCAL enable_sort = off; \
    SET LOCAL jit = off; SET LOCAL max_parallel_workers_per_gather = 0; \
    SET LOCAL statement_timeout = '25s'; SET LOCAL idle_in_transaction_session_timeout = '30s'";

/// Lifts the planner's restrictions.
pub(super) const USE_STATISTICS: &str = "SET LOCAL enable_seqscan = on; SET LOCAL enable_sort = on";

/// Keeps a locked row from occupying the connection, which all destinations share.
pub(super) const LIMIT_LOCK_WAITS: &str = "SET LOCAL lock_timeout = '50ms'";

/// The statements for one table. Of a pair, the first starts at the beginning and the second after a cursor.
#[derive(Debug)]
pub(super) struct Statements {
    /// A plan that sorts if the index is missing.
    pub(super) explain: String,
    /// Takes the cursor and a limit.
    pub(super) destinations: [String; 2],
    /// Takes the destination, the busy groups, a limit and the cursor. A busy or held-back group yields one row with a
    /// null `seq`, so that the limit bounds the work and the cursor advances.
    pub(super) groups: [String; 2],
    /// Takes the groups to read in place of the busy ones, ignores the cursor, and takes the bounds of the groups.
    pub(super) bounded_groups: String,
    /// Takes the destination, the busy rows, a limit and the lowest `seq`.
    pub(super) ungrouped: String,
    /// Takes `seq` values and fingerprints, which guard against a `seq` that is reused after a failover or a truncation.
    pub(super) delete: String,
    /// Takes the same values, and yields the rows that are still there.
    pub(super) undeleted: String,
    /// Takes `seq` values, and yields those that another transaction has locked.
    pub(super) locked: String,
    /// Takes `seq` values, optional fingerprints and `error` values.
    pub(super) record_errors: String,
    /// Takes the same values, and yields the failed rows that are still pending.
    pub(super) unmarked: String,
    /// Takes the lowest pending `seq` and a limit, and yields the age of the oldest row and the number of failed rows.
    pub(super) backlog: String,
    /// Yields the open transactions that have drawn a `seq`. `None` if the table cannot have bounds.
    pub(super) writers: Option<String>,
    /// Takes the lowest `seq`, and yields each destination and group with its first and last `seq` and its rows.
    pub(super) scan: String,
    /// Takes a `seq`, and yields the next pending ones.
    pub(super) pending: String,
    /// Takes `seq` values, and fails if a read of one of the rows would.
    pub(super) probe: String,
    /// Takes a `seq`, and yields its destination and group.
    pub(super) key: String,
}

impl Statements {
    pub(super) fn new(table: &TableName, layout: &Layout) -> Self {
        let (destination, fingerprint) = (layout.destination.cast("$1"), layout.fingerprint());
        // `IS TRUE` keeps the planner from making a join of it.
        let sent = format!(
            "seq = ANY($1) AND ((seq::bigint, {fingerprint}) IN (SELECT * FROM unnest($1, $2))) IS TRUE"
        );
        let attempts =
            "unnest($1, $2, $3) AS attempt (hikyaku_seq, hikyaku_fingerprint, hikyaku_error)";
        let attempted = format!(
            "seq = ANY($1) AND seq = hikyaku_seq \
             AND CASE WHEN hikyaku_fingerprint IS NULL THEN true ELSE hikyaku_fingerprint = {fingerprint} END"
        );
        // The cast truncates to the column's length.
        let error = format!("hikyaku_error::{}", layout.error.type_name);
        let has_canonical_keys =
            layout.destination.has_canonical_text && layout.group.has_canonical_text;
        let probes = [
            &layout.id,
            &layout.destination,
            &layout.group,
            &layout.body,
            &layout.attributes,
        ]
        .map(|column| {
            let is_raw = layout.is_sql_ascii && ["body", "attributes"].contains(&column.name);
            let encoding = if is_raw { "SQL_ASCII" } else { "UTF8" };
            format!("count(convert_to({}::text, '{encoding}'))", column.name)
        });
        let columns = layout.read_columns();
        let ungrouped = format!(
            "SELECT group_id, {columns}, false AS is_empty FROM {table} \
             WHERE destination = {destination} AND group_id IS NULL AND {PENDING} AND seq >= $4 \
             AND seq NOT IN (SELECT unnest($2)) ORDER BY group_id, seq LIMIT $3"
        );
        Self {
            explain: format!(
                "EXPLAIN SELECT 1 FROM {table} WHERE {PENDING} ORDER BY destination, group_id, seq LIMIT 1"
            ),
            destinations: starts(&layout.destination, "$1")
                .map(|start| destinations(table, &start)),
            groups: starts(&layout.group, "$4")
                .map(|start| page(layout, &groups(table, layout, &start))),
            bounded_groups: page(layout, &bounded_groups(table, layout)),
            ungrouped: page(layout, &ungrouped),
            delete: format!("DELETE FROM {table} WHERE {sent}"),
            undeleted: format!("SELECT seq::bigint FROM {table} WHERE {sent}"),
            locked: format!(
                "SELECT seq::bigint FROM {table} WHERE seq = ANY($1) \
                 AND seq NOT IN (SELECT seq FROM {table} WHERE seq = ANY($1) FOR UPDATE SKIP LOCKED)"
            ),
            record_errors: format!(
                "UPDATE {table} AS outbox SET error = {error} FROM {attempts} \
                 WHERE {attempted} AND error IS DISTINCT FROM {error}"
            ),
            unmarked: format!(
                "SELECT seq::bigint FROM {table} AS outbox, {attempts} \
                 WHERE {attempted} AND ({FAILED}) IS NOT TRUE AND hikyaku_error NOT LIKE '{RETRYING}%'"
            ),
            backlog: format!(
                "SELECT (SELECT greatest(date_part('epoch', clock_timestamp()) \
                                         - date_part('epoch', created_at::timestamptz), 0) \
                         FROM {table} WHERE seq >= least($1, hikyaku_failed.oldest) ORDER BY seq LIMIT 1), total \
                 FROM (SELECT min(seq) AS oldest, count(*) AS total \
                       FROM (SELECT seq FROM {table} WHERE {FAILED} LIMIT {FAILED_ROWS_MAX}) AS failed \
                 ) AS hikyaku_failed LIMIT $2"
            ),
            writers: layout.sequence.filter(|_| has_canonical_keys).map(writers),
            scan: format!(
                "SELECT destination::text, group_id::text, min(seq)::bigint, max(seq)::bigint, count(*) \
                 FROM (SELECT destination, group_id, seq FROM {table} \
                       WHERE seq >= $1 AND destination IS NOT NULL AND (group_id IS NOT NULL OR {PENDING}) \
                       ORDER BY seq LIMIT {SCAN_ROWS_MAX}) AS scanned \
                 GROUP BY 1, 2 LIMIT {GROUPS_MAX} + 1"
            ),
            pending: format!(
                "SELECT seq::bigint FROM {table} AS outbox WHERE seq > $1 AND {PENDING} \
                 ORDER BY outbox.seq LIMIT {PROBE_ROWS}"
            ),
            probe: format!(
                "SELECT {}, count({fingerprint}) FROM {table} WHERE seq = ANY($1)",
                probes.join(", ")
            ),
            key: format!("SELECT destination::text, group_id::text FROM {table} WHERE seq = $1"),
        }
    }
}

/// `nextval` locks the sequence until its transaction ends, even before the transaction has an id.
fn writers(sequence: u32) -> String {
    format!(
        "SELECT ARRAY(SELECT CASE WHEN pid IS NOT NULL THEN virtualtransaction END FROM pg_locks \
                      WHERE relation = {sequence} AND mode = 'RowExclusiveLock')"
    )
}

/// The conditions on a column for a pair of statements.
fn starts(column: &Column, cursor: &str) -> [String; 2] {
    [
        "IS NOT NULL".to_owned(),
        format!("> {}", column.cast(cursor)),
    ]
}

fn destinations(table: &TableName, start: &str) -> String {
    let next = |condition: &str| {
        format!(
            "(SELECT destination FROM {table} WHERE destination {condition} AND {PENDING} \
              ORDER BY destination, group_id, seq LIMIT 1)"
        )
    };
    let (first, next) = (next(start), next("> hikyaku_key.name"));
    format!(
        "WITH RECURSIVE hikyaku_key (name) AS \
             ({first} UNION ALL SELECT next.* FROM hikyaku_key, LATERAL {next} AS next) \
         SELECT name::text FROM hikyaku_key LIMIT $2"
    )
}

fn groups(table: &TableName, layout: &Layout, start: &str) -> String {
    let destination = layout.destination.cast("$1");
    let next = |condition: &str| {
        format!(
            "(SELECT group_id FROM {table} WHERE destination = {destination} AND group_id {condition} AND {PENDING} \
              ORDER BY group_id, seq LIMIT 1)"
        )
    };
    let (first, next) = (next(start), next("> hikyaku_key.name"));
    let heads = heads(
        table,
        layout,
        "hikyaku_key.name::text NOT IN (SELECT unnest($2))",
    );
    format!(
        "WITH RECURSIVE hikyaku_key (name) AS \
             ({first} UNION ALL SELECT next.* FROM hikyaku_key, LATERAL {next} AS next) \
         SELECT false AS is_empty, {heads}"
    )
}

fn bounded_groups(table: &TableName, layout: &Layout) -> String {
    let (name, has_no_failure) = (layout.group.cast("name"), has_no_failure(table, layout));
    let heads = heads(table, layout, "seq >= hikyaku_key.bound");
    format!(
        "WITH hikyaku_key (name, bound) AS (SELECT {name}, bound FROM unnest($2, $5) AS given (name, bound)) \
         SELECT head.seq IS NULL AND {has_no_failure} AS is_empty, {heads}"
    )
}

/// The end of a query for the oldest rows of the groups in `hikyaku_key`. `BETWEEN` stands for `=`, with which the
/// planner could get the order from a scan of the whole primary key. Conditions that do not depend on the row are
/// evaluated before the scan.
fn heads(table: &TableName, layout: &Layout, condition: &str) -> String {
    let destination = layout.destination.cast("$1");
    let columns = layout.read_columns();
    let has_no_failure = has_no_failure(table, layout);
    format!(
        "hikyaku_key.name AS group_id, head.* FROM hikyaku_key LEFT JOIN LATERAL ( \
             SELECT {columns} FROM {table} \
             WHERE destination = {destination} AND {PENDING} AND group_id BETWEEN hikyaku_key.name AND hikyaku_key.name \
             AND {condition} AND {has_no_failure} ORDER BY group_id, seq LIMIT {GROUP_ROWS_MAX} \
         ) AS head ON true LIMIT $3"
    )
}

fn has_no_failure(table: &TableName, layout: &Layout) -> String {
    let destination = layout.destination.cast("$1");
    format!(
        "(SELECT true FROM {table} \
          WHERE destination = {destination} AND group_id = hikyaku_key.name AND {FAILED} LIMIT 1) IS NULL"
    )
}

/// Converts the columns, and cuts the rows off at [`PAGE_BYTES`]. `octet_length` does not load a large body.
fn page(layout: &Layout, rows: &str) -> String {
    let (contents, fingerprint) = ([&layout.body, &layout.attributes], layout.fingerprint());
    let [body, attributes] = contents.map(|column| layout.bytes(column));
    let bytes = contents
        .map(|column| format!("coalesce(octet_length({}), 0)", Layout::string(column)))
        .join(" + ");
    format!(
        "SELECT group_id::text, seq::bigint, id::text, \
                CASE WHEN bytes <= {ROW_BYTES_MAX} THEN {body} END, \
                CASE WHEN bytes <= {ROW_BYTES_MAX} THEN {attributes} END, bytes, total, {fingerprint}, is_empty \
         FROM (SELECT *, sum(least(bytes, {ROW_BYTES_MAX})) OVER (ROWS UNBOUNDED PRECEDING) AS total \
               FROM (SELECT *, {bytes} AS bytes FROM ({rows}) AS selected) AS sized) AS summed \
         WHERE total - least(bytes, {ROW_BYTES_MAX}) < {PAGE_BYTES}"
    )
}
