//! The limits of tenants and plans, as flags and in tables.

use crate::output::table::{Cell, Table};
use clap::Args;
use hikyaku_admin_api::v1::{Limits, LimitsPatch, TenantLimits, UNLIMITED, tenant_limits};
use hikyaku_units::{UnitError, bytes};

macro_rules! limit_flags {
    ($($description:literal $((in a patch $patch:literal))? $number:literal $variant:ident $name:ident:
       $unit:ident from $lowest:literal $(to $highest:literal)?, since $feature:ident, $help:literal;)+) => {
        /// One flag for each limit.
        #[derive(Debug, Args)]
        #[command(next_help_heading = "Limits")]
        pub struct LimitArgs {$(
            #[arg(long, help = $help, value_name = stringify!($unit), value_parser = limit_flags!($unit))]
            #[arg(allow_negative_numbers = stringify!($($highest)?).is_empty())]
            $name: Option<Setting>,
        )+}

        impl LimitArgs {
            /// The changes that the flags make.
            pub fn patch(&self) -> LimitsPatch {
                LimitsPatch { $($name: self.$name.map(|setting| setting.0),)+ }
            }
        }
    };
    (SIZE) => { size };
    ($unit:ident) => { count };
}

tenant_limits!(limit_flags);

/// The value of a flag as the API has it; `None` unsets the limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Setting(Option<i64>);

impl LimitArgs {
    /// The limits after these changes.
    pub fn applied_to(&self, mut limits: Limits) -> Limits {
        for ((_, limit), (_, change)) in limits.fields().into_iter().zip(self.patch().fields()) {
            *limit = change.unwrap_or(*limit);
        }
        limits
    }
}

fn count(text: &str) -> Result<Setting, String> {
    match (text, text.parse()) {
        ("inherit", _) => Ok(Setting(None)),
        ("unlimited", _) => Ok(Setting(Some(UNLIMITED))),
        (_, Ok(number @ UNLIMITED..)) => Ok(Setting(Some(number))),
        _ => Err("expected a whole number, `unlimited` or `inherit`".to_owned()),
    }
}

fn size(text: &str) -> Result<Setting, UnitError> {
    count(text).or_else(|_| Ok(Setting(Some(bytes(text)?))))
}

/// A value of the limit with this name.
pub fn cell(name: &str, value: i64) -> Cell {
    match u64::try_from(value) {
        Err(_) => "unlimited".into(),
        Ok(bytes) if name.contains("byte") => Cell::Bytes(bytes),
        Ok(count) => count.to_string().into(),
    }
}

/// Each limit of a tenant with its value, its source and the current use.
pub fn table(tenant: &TenantLimits) -> Table {
    let (mut own, mut effective, used) = (tenant.limits, tenant.effective_limits, &tenant.usage);
    let plan = format!("plan {}", tenant.plan.as_deref().unwrap_or("default"));
    let number = |count: u64| Cell::from(count.to_string());
    let mut table = Table::new(&["LIMIT", "VALUE", "SOURCE", "USED"]);
    for ((name, own), (_, value)) in own.fields().into_iter().zip(effective.fields()) {
        let source = match (own, &value) {
            (Some(_), _) => "tenant",
            (None, Some(_)) => &plan,
            (None, None) => "default",
        };
        let (default, used): (_, Option<Cell>) = match name {
            "requests_per_second" => (
                None,
                used.requests_per_second.map(|it| format!("{it:.1}").into()),
            ),
            "request_burst" => (tenant.effective_limits.requests_per_second, None),
            "bytes_per_second" => (None, used.bytes_per_second.map(|it| Cell::Bytes(it as u64))),
            "byte_burst" => (tenant.effective_limits.bytes_per_second, None),
            "stored_bytes" => (None, used.stored_bytes.map(Cell::Bytes)),
            "queues" => (None, Some(used.queues.to_string().into())),
            "connections" => (None, used.connections.map(|it| it.to_string().into())),
            "weight" => (Some(1), None),
            "event_buses" => (Some(100), used.event_buses.map(number)),
            "rules" => (None, used.rules.map(number)),
            "schedule_groups" => (Some(500), used.schedule_groups.map(number)),
            "schedules" => (None, used.schedules.map(number)),
            _ => (None, None),
        };
        let default = default.filter(|_| source == "default");
        table.row([
            name.into(),
            cell(name, value.or(default).unwrap_or(UNLIMITED)),
            source.into(),
            used.unwrap_or_else(|| "".into()),
        ]);
    }
    table
}

#[cfg(test)]
mod tests {
    use super::{Setting, count, size};

    #[test]
    fn a_limit_is_a_number_unlimited_or_inherited() {
        for (text, value) in [
            ("0", Some(0)),
            ("10GiB", Some(10 << 30)),
            ("2 MB", Some(2_000_000)),
            ("unlimited", Some(-1)),
            ("-1", Some(-1)),
            ("inherit", None),
        ] {
            assert_eq!(size(text), Ok(Setting(value)), "{text}");
        }
        for text in [
            "",
            "-2",
            "-1KiB",
            "1.5GiB",
            "none",
            "9223372036854775808",
            "9999999TiB",
        ] {
            assert!(size(text).is_err(), "{text}");
        }
        assert!(count("1k").is_err());
    }
}
