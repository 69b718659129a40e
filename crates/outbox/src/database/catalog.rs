//! Queries of the system catalog about the table. None of them needs a privilege.

use serde_json::Value;
use tokio_postgres::types::Type;

use super::error::DatabaseError;
use super::layout::{Column, Layout, Origin};
use super::table::TableName;
use super::transaction::{Parameters, RawBytes, Transactions};

/// Takes the table, a column, the plan's expression for it, and the plan's schemas, tables and aliases.
const COLUMN: &str = "\
    SELECT format_type(shown.atttypid, shown.atttypmod), typcategory = 'S', typsend = 'byteasend'::regproc, \
           typcategory = 'D', \
           typsend::text IN ('textsend', 'varcharsend', 'uuid_send', 'int2send', 'int4send', 'int8send', 'enum_send') \
               AND collisdeterministic IS NOT FALSE, \
           (SELECT seqrelid FROM pg_attribute AS root \
            JOIN pg_depend ON (refclassid, refobjid, refobjsubid) = ('pg_class'::regclass, root.attrelid, root.attnum) \
            JOIN pg_sequence ON classid = 'pg_class'::regclass AND objid = seqrelid \
            WHERE root.attrelid = coalesce(pg_partition_root(stored.attrelid)::oid, stored.attrelid) \
            AND root.attname = stored.attname AND seqincrement = 1 AND seqcache = 1 AND NOT seqcycle LIMIT 1) \
    FROM pg_attribute AS shown JOIN pg_type ON pg_type.oid = shown.atttypid \
    LEFT JOIN pg_collation ON pg_collation.oid = shown.attcollation \
    LEFT JOIN (SELECT pg_attribute.* FROM unnest($4, $5, $6) AS scan (schema_name, table_name, alias) \
               JOIN pg_namespace ON nspname = schema_name::name \
               JOIN pg_class ON relnamespace = pg_namespace.oid AND relname = table_name::name \
               JOIN pg_attribute ON attrelid = pg_class.oid \
               WHERE $3 IN (quote_ident(attname), quote_ident(alias) || '.' || quote_ident(attname)) LIMIT 1 \
    ) AS stored ON true \
    WHERE shown.attrelid = $1::regclass AND shown.attname = $2";

/// Takes the table, and yields the fields of [`Health`]. A view reads its tables as its owner, unless it is a
/// `security_invoker`.
const HEALTH: &str = "\
    WITH RECURSIVE source (relation, reader) AS ( \
        SELECT $1::regclass::oid, quote_ident(current_user)::regrole::oid \
        UNION \
        SELECT refobjid, CASE WHEN (SELECT option_value::boolean FROM pg_options_to_table(reloptions) \
                                    WHERE option_name = 'security_invoker') \
                         THEN quote_ident(current_user)::regrole::oid ELSE relowner END \
        FROM source JOIN pg_class ON pg_class.oid = relation AND relkind = 'v' \
        JOIN pg_rewrite ON ev_class = relation AND ev_type = '1' \
        JOIN pg_depend ON classid = 'pg_rewrite'::regclass AND objid = pg_rewrite.oid \
             AND refclassid = 'pg_class'::regclass) \
    SELECT (SELECT format('%s from the role %I', relation::regclass, rolname) \
            FROM source JOIN pg_class ON pg_class.oid = relation JOIN pg_roles ON pg_roles.oid = reader \
            WHERE relrowsecurity AND NOT rolsuper AND NOT rolbypassrls \
            AND (relforcerowsecurity OR NOT pg_has_role(reader, relowner, 'USAGE')) \
            AND (SELECT bool_or(polpermissive AND pg_get_expr(polqual, polrelid) = 'true') \
                        AND bool_and(polpermissive OR pg_get_expr(polqual, polrelid) = 'true') \
                 FROM pg_policy WHERE polrelid = relation AND polcmd IN ('r', '*') AND EXISTS ( \
                     SELECT FROM unnest(polroles) AS grantee \
                     WHERE grantee = 0 OR pg_has_role(reader, grantee, 'USAGE'))) IS NOT TRUE LIMIT 1), \
           (SELECT sum(pg_stat_get_dead_tuples(coalesce(relid::oid, relation)))::bigint \
            FROM source LEFT JOIN LATERAL pg_partition_tree(relation) ON true), \
           (SELECT held::text FROM ( \
                SELECT unnest(ARRAY[backend_xmin, backend_xid]) FROM pg_stat_get_activity(NULL) \
                WHERE pid <> pg_backend_pid() \
                UNION ALL SELECT xmin FROM pg_get_replication_slots() \
                UNION ALL SELECT transaction FROM pg_prepared_xact()) AS holders (held) \
            WHERE held IS NOT NULL ORDER BY age(held) DESC LIMIT 1)";

/// What can change while the relay is connected, without an error.
#[derive(Debug)]
pub(super) struct Health {
    /// The table and the role, if row-level security can hide rows.
    pub(super) hidden: Option<String>,
    pub(super) dead_rows: i64,
    /// The oldest transaction id that keeps vacuum from removing rows.
    pub(super) horizon: Option<String>,
}

pub(super) async fn health(
    database: &Transactions,
    table: &TableName,
) -> Result<Health, DatabaseError> {
    let record = database
        .query_catalog(HEALTH, &[(&table.to_string(), Type::TEXT)])
        .await?;
    Ok(Health {
        hidden: record.try_get(0)?,
        dead_rows: record.try_get(1)?,
        horizon: record.try_get(2)?,
    })
}

pub(super) async fn layout(
    database: &Transactions,
    table: &TableName,
) -> Result<Layout, DatabaseError> {
    let encoding = database
        .query_catalog("SELECT getdatabaseencoding() = 'SQL_ASCII'", &[])
        .await?;
    Ok(Layout {
        sequence: column(database, table, "seq").await?.sequence,
        id: column(database, table, "id").await?,
        destination: column(database, table, "destination").await?,
        group: column(database, table, "group_id").await?,
        body: column(database, table, "body").await?,
        attributes: column(database, table, "attributes").await?,
        created_at: column(database, table, "created_at").await?,
        error: column(database, table, "error").await?,
        is_sql_ascii: encoding.try_get(0)?,
    })
}

/// Identifies the table among those of all servers. A replica has the same identity as its primary.
pub(super) async fn identity(
    database: &Transactions,
    table: &TableName,
) -> Result<String, DatabaseError> {
    let allowed = "SELECT has_function_privilege('pg_control_system()', 'EXECUTE')";
    let server = match database
        .query_catalog(allowed, &[])
        .await?
        .try_get::<_, bool>(0)?
    {
        true => "(pg_control_system()).system_identifier",
        false => "0",
    };
    let statement = format!(
        "SELECT concat_ws(' ', {server}, current_database(), {}::regclass::oid)",
        table.literal()
    );
    Ok(database.query_catalog(&statement, &[]).await?.try_get(0)?)
}

async fn column(
    database: &Transactions,
    table: &TableName,
    name: &'static str,
) -> Result<Column, DatabaseError> {
    let explain = format!("EXPLAIN (VERBOSE, FORMAT JSON) SELECT {name} FROM {table}");
    let plan = database.query_catalog(&explain, &[]).await?;
    let plan: Value =
        serde_json::from_slice(plan.try_get::<_, RawBytes<'_>>(0)?.0).unwrap_or_default();
    let mut origin = Origin::default();
    origin.add(&plan[0]["Plan"]);
    let (table, expression) = (table.to_string(), origin.outputs.first());
    let [schemas, tables, aliases] = &origin.scans;
    let parameters: &Parameters<'_> = &[
        (&table, Type::TEXT),
        (&name, Type::TEXT),
        (&expression, Type::TEXT),
        (schemas, Type::TEXT_ARRAY),
        (tables, Type::TEXT_ARRAY),
        (aliases, Type::TEXT_ARRAY),
    ];
    let record = database.query_catalog(COLUMN, parameters).await?;
    Ok(Column {
        name,
        type_name: record.try_get(0)?,
        is_text: record.try_get(1)?,
        is_bytea: record.try_get(2)?,
        is_time: record.try_get(3)?,
        has_canonical_text: record.try_get(4)?,
        sequence: record.try_get(5)?,
        origin,
    })
}
