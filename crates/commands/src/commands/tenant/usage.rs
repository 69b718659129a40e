//! `hikyaku usage`: metered usage, for billing.

use crate::commands::block_on;
use crate::commands::records::{self, Record};
use crate::connection::ConnectionArgs;
use crate::output::table::{Cell, Table};
use crate::times::Time;
use clap::{Args, ValueEnum};
use hikyaku_admin_api::v1::{self, time::Month};

#[derive(Debug, Args)]
pub struct Usage {
    #[command(flatten)]
    args: ConnectionArgs,

    /// Show only the tenant with this id or name.
    #[arg(long)]
    tenant: Option<String>,

    /// The start of the range, rounded down to an hour: an RFC 3339 time, a date in UTC, or a duration ago such as `7d`.
    /// Defaults to 24 hours before the end.
    #[arg(long, value_name = "TIME", value_parser = Time::parse)]
    from: Option<Time>,

    /// The end of the range, exclusive and rounded up to an hour. Defaults to now.
    #[arg(long, value_name = "TIME", value_parser = Time::parse)]
    to: Option<Time>,

    /// Use this calendar month in UTC as the range.
    #[arg(long, value_name = "YYYY-MM", value_parser = Month::parse, conflicts_with_all = ["from", "to"])]
    month: Option<Month>,

    /// The period of one record. Defaults to `total` with --month, and otherwise to `hour`.
    #[arg(long, value_enum)]
    granularity: Option<Granularity>,

    /// Show a record for each queue instead of each tenant.
    #[arg(long)]
    by_queue: bool,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Granularity {
    /// One hour.
    Hour,
    /// One day in UTC.
    Day,
    /// The whole range.
    Total,
}

impl Usage {
    pub fn run(self) -> anyhow::Result<()> {
        let (from, to, default) = match self.month {
            Some(Month { from, to }) => (Some(from), Some(to), Granularity::Total),
            None => (
                self.from.map(Time::past),
                self.to.map(Time::past),
                Granularity::Hour,
            ),
        };
        let request = v1::ListUsage {
            tenant: self.tenant,
            from,
            to,
            granularity: Some(match self.granularity.unwrap_or(default) {
                Granularity::Hour => v1::Granularity::Hour,
                Granularity::Day => v1::Granularity::Day,
                Granularity::Total => v1::Granularity::Total,
            }),
            by_queue: Some(self.by_queue),
            ..v1::ListUsage::default()
        };
        block_on(records::print(&self.args, request))
    }
}

impl Record for v1::UsageRecord {
    /// The columns are a subset of the CSV's, and have the same names there.
    fn table(records: &[Self]) -> Table {
        let mut table = Table::new(&[
            "START",
            "TENANT",
            "NAME",
            "QUEUE",
            "REQUESTS",
            "STANDARD UNITS",
            "FIFO UNITS",
            "SENT",
            "RECEIVED",
            "BYTES IN",
            "BYTES OUT",
            "EST. BYTE-HOURS",
            "COMPLETE",
            "DELIVERIES",
            "PLAN",
        ])
        .named_by("TENANT")
        .csv_name("NAME", "tenant_name")
        .csv_name("SENT", "messages_sent")
        .csv_name("RECEIVED", "messages_received")
        .csv_name("EST. BYTE-HOURS", "estimated_byte_hours");
        for record in records {
            table.row([
                record.start.as_str().into(),
                record.tenant.as_str().into(),
                record.tenant_name.as_deref().unwrap_or_default().into(),
                record.queue.as_deref().unwrap_or_default().into(),
                record.requests.to_string().into(),
                record.standard_units.to_string().into(),
                record.fifo_units.to_string().into(),
                record.messages_sent.to_string().into(),
                record.messages_received.to_string().into(),
                Cell::Bytes(record.bytes_in),
                Cell::Bytes(record.bytes_out),
                record.estimated_byte_hours.to_string().into(),
                record.complete.to_string().into(),
                record.deliveries.to_string().into(),
                record.plan.as_deref().unwrap_or_default().into(),
            ]);
        }
        table
    }

    fn csv(records: &[Self], with_headers: bool) -> anyhow::Result<String> {
        Ok(v1::usage_csv(records, with_headers))
    }
}
