//! Usage records as CSV. The columns are fixed, and later releases only append to them.

use serde::Serialize;

use super::usage::UsageRecord;

/// A column's name, and the function that returns its cell.
type Column = (&'static str, fn(&UsageRecord) -> String);

const COLUMNS: [Column; 22] = [
    ("id", |record| text(&record.id)),
    ("tenant", |record| text(&record.tenant)),
    ("tenant_name", |record| {
        optional(record.tenant_name.as_deref())
    }),
    ("queue", |record| optional(record.queue.as_deref())),
    ("start", |record| text(&record.start)),
    ("end", |record| text(&record.end)),
    ("complete", |record| record.complete.to_string()),
    ("requests", |record| record.requests.to_string()),
    ("standard_units", |record| record.standard_units.to_string()),
    ("fifo_units", |record| record.fifo_units.to_string()),
    ("messages_sent", |record| record.messages_sent.to_string()),
    ("messages_received", |record| {
        record.messages_received.to_string()
    }),
    ("messages_deleted", |record| {
        record.messages_deleted.to_string()
    }),
    ("bytes_in", |record| record.bytes_in.to_string()),
    ("bytes_out", |record| record.bytes_out.to_string()),
    ("estimated_byte_hours", |record| {
        record.estimated_byte_hours.to_string()
    }),
    ("requests_by_action", |record| {
        json(&record.requests_by_action)
    }),
    ("labels", |record| json(&record.labels)),
    ("deliveries", |record| record.deliveries.to_string()),
    ("delivery_bytes", |record| record.delivery_bytes.to_string()),
    ("plan", |record| optional(record.plan.as_deref())),
    ("plans", |record| json(&record.plans)),
];

/// Returns one CSV line per record, after a line of column names if `header` is set. Maps and lists are written as JSON.
pub fn usage_csv(records: &[UsageRecord], header: bool) -> String {
    const IN_MEMORY: &str = "writing rows of equal length to memory succeeds";
    let mut writer = csv::Writer::from_writer(Vec::new());
    if header {
        let names = COLUMNS.map(|(name, _)| name);
        writer.write_record(names).expect(IN_MEMORY);
    }
    for record in records {
        let cells = COLUMNS.map(|(_, cell)| cell(record));
        writer.write_record(cells).expect(IN_MEMORY);
    }
    String::from_utf8(writer.into_inner().expect(IN_MEMORY)).expect("every cell is UTF-8")
}

/// Prefixes an apostrophe to text that a spreadsheet would evaluate as a formula.
fn text(value: &str) -> String {
    if value.starts_with(['=', '+', '-', '@', '\t', '\r', '\n']) {
        format!("'{value}")
    } else {
        value.to_owned()
    }
}

fn optional(value: Option<&str>) -> String {
    value.map(text).unwrap_or_default()
}

fn json(value: &impl Serialize) -> String {
    serde_json::to_string(value).expect("all keys are strings")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn writes_fixed_columns_with_an_optional_header() {
        let record = UsageRecord {
            id: "a".into(),
            tenant: "000000000007".into(),
            tenant_name: Some("acme".into()),
            labels: [("note".into(), "a,\"b\"".into())].into(),
            queue: None,
            start: "2026-01-01T00:00:00Z".into(),
            end: "2026-01-01T01:00:00Z".into(),
            complete: true,
            requests: 1,
            requests_by_action: [("SendMessage".into(), 1)].into(),
            standard_units: 2,
            fifo_units: 3,
            messages_sent: 4,
            messages_received: 5,
            messages_deleted: 6,
            bytes_in: 7,
            bytes_out: 8,
            estimated_byte_hours: 9,
            deliveries: 10,
            delivery_bytes: 11,
            plan: Some("pro".into()),
            plans: Vec::new(),
        };
        let header = "id,tenant,tenant_name,queue,start,end,complete,requests,standard_units,fifo_units,messages_sent,\
            messages_received,messages_deleted,bytes_in,bytes_out,estimated_byte_hours,requests_by_action,labels,\
            deliveries,delivery_bytes,plan,plans\n";
        let row = r#"a,000000000007,acme,,2026-01-01T00:00:00Z,2026-01-01T01:00:00Z,true,1,2,3,4,5,6,7,8,9,"{""SendMessage"":1}","{""note"":""a,\""b\""""}",10,11,pro,[]"#;

        assert_eq!(usage_csv(&[], true), header);
        assert_eq!(usage_csv(&[record], false), format!("{row}\n"));
    }

    #[test]
    fn no_cell_starts_a_formula() {
        for hostile in ["=1+1", "+1", "-A1", "@SUM(A1)", "\t=1", "\r=1"] {
            let record = UsageRecord {
                tenant_name: Some(hostile.into()),
                queue: Some(hostile.into()),
                labels: [(hostile.into(), hostile.into())].into(),
                ..UsageRecord::default()
            };

            let written = usage_csv(&[record], true);

            let mut reader = csv::Reader::from_reader(written.as_bytes());
            let row = reader.records().next().unwrap().unwrap();
            assert_eq!(row[2], format!("'{hostile}"));
            assert_eq!(row[3], format!("'{hostile}"));
            assert!(row[17].starts_with('{'));
        }
    }
}
