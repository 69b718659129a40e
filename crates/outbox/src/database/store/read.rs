//! Reads a page of a destination's rows.

use tokio_postgres::types::Type;
use tokio_postgres::{Client, Error, Row as Record};

use super::{Store, bigint};
use crate::buffer::Busy;
use crate::database::bounds::Bounds;
use crate::database::statements::PAGE_BYTES;
use crate::database::transaction::{Parameters, RawBytes};
use crate::row::Row;

/// Selects the oldest rows of a destination's next groups, and its oldest rows without a group.
#[derive(Debug)]
pub(crate) struct Read<'a> {
    pub(crate) destination: &'a str,
    /// The cursor of the previous page.
    pub(crate) after: Option<String>,
    pub(crate) busy: Busy,
    /// For each of the two kinds.
    pub(crate) rows_max: usize,
}

#[derive(Debug, Default)]
pub(crate) struct Page {
    /// The rows of each group are adjacent and in order.
    pub(crate) rows: Vec<Row>,
    /// The last group, if others may follow.
    pub(crate) cursor: Option<String>,
    pub(crate) has_more_ungrouped: bool,
    /// The groups of the bounds that have no rows.
    empty_groups: Vec<String>,
}

impl Store {
    pub(super) async fn read(
        &self,
        client: &Client,
        read: &Read<'_>,
        bounds: Option<&Bounds>,
    ) -> Result<Page, Error> {
        let bounded = bounds.map(|bounds| {
            bounds.groups(
                read.destination,
                &read.after,
                &read.busy.groups,
                read.rows_max,
            )
        });
        let (statement, groups, starts) = match &bounded {
            Some((groups, starts)) => (&self.statements.bounded_groups, groups, Some(starts)),
            None => (
                &self.statements.groups[usize::from(read.after.is_some())],
                &read.busy.groups,
                None,
            ),
        };
        let limit = bigint(read.rows_max);
        let of_groups: &Parameters<'_> = &[
            (&read.destination, Type::TEXT),
            (groups, Type::TEXT_ARRAY),
            (&limit, Type::INT8),
            (&read.after, Type::TEXT),
            (&starts, Type::INT8_ARRAY),
        ];
        let start = bounds.map_or(i64::MIN, |bounds| bounds.of(read.destination, &None));
        let of_ungrouped: &Parameters<'_> = &[
            (&read.destination, Type::TEXT),
            (&read.busy.ungrouped_rows, Type::INT8_ARRAY),
            (&limit, Type::INT8),
            (&start, Type::INT8),
        ];
        let (grouped, ungrouped) = tokio::join!(
            biased;
            client.query_typed(statement, of_groups),
            client.query_typed(&self.statements.ungrouped, of_ungrouped)
        );
        let (grouped, ungrouped) = (grouped?, ungrouped?);
        let cursor = match grouped.last() {
            Some(last) if is_full(&grouped, read.rows_max)? => last.try_get(0)?,
            Some(_) | None => None,
        };
        let mut empty_groups = Vec::new();
        for record in &grouped {
            if record.try_get::<_, bool>(8)? {
                empty_groups.push(record.try_get(0)?);
            }
        }
        let rows = grouped.iter().chain(&ungrouped).map(row);
        Ok(Page {
            rows: rows
                .filter_map(Result::transpose)
                .collect::<Result<_, _>>()?,
            cursor,
            empty_groups,
            has_more_ungrouped: is_full(&ungrouped, read.rows_max)?,
        })
    }
}

impl Page {
    /// Call it only after the commit: the read does not see the rows that its own transaction deletes.
    pub(super) fn raise(&self, bounds: &mut Bounds, read: &Read<'_>) {
        let mut ungrouped = read.busy.ungrouped_rows.clone();
        for rows in self.rows.chunk_by(|row, next| row.group == next.group) {
            rows.iter().for_each(|row| bounds.observe(row.seq));
            match &rows[0].group {
                None => ungrouped.push(rows[0].seq),
                group => bounds.set(read.destination, group.clone(), Some(rows[0].seq)),
            }
        }
        bounds.set(read.destination, None, ungrouped.into_iter().min());
        for group in &self.empty_groups {
            bounds.set(read.destination, Some(group.clone()), None);
        }
    }
}

/// Whether a page ended at one of its limits.
fn is_full(records: &[Record], rows_max: usize) -> Result<bool, Error> {
    let bytes = records.last().map(|last| last.try_get::<_, i64>(6));
    Ok(records.len() >= rows_max || bytes.transpose()?.is_some_and(|it| it >= PAGE_BYTES))
}

/// `None` for the placeholder of a skipped group.
fn row(record: &Record) -> Result<Option<Row>, Error> {
    let Some(seq) = record.try_get(1)? else {
        return Ok(None);
    };
    let mut invalid_text = None;
    let mut text = |index: usize, column: &'static str| -> Result<Option<String>, Error> {
        let bytes: Option<RawBytes<'_>> = record.try_get(index)?;
        let text = bytes
            .map(|bytes| str::from_utf8(bytes.0).map(str::to_owned))
            .transpose();
        Ok(text.unwrap_or_else(|error| {
            invalid_text = Some((column, error.valid_up_to()));
            None
        }))
    };
    let (body, attributes) = (text(3, "body")?, text(4, "attributes")?);
    Ok(Some(Row {
        seq,
        fingerprint: record.try_get(7)?,
        group: record.try_get(0)?,
        id: record.try_get::<_, Option<String>>(2)?.unwrap_or_default(),
        deduplication_id: String::new(),
        body,
        attributes,
        invalid_text,
        bytes: usize::try_from(record.try_get::<_, i32>(5)?).unwrap_or_default(),
    }))
}
