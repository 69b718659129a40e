//! Prometheus's text format.

use std::fmt::{Arguments, Display, Write as _};

/// The media type of a page of metrics.
pub const CONTENT_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";

/// Writes a family of series to a page. `kind` is `counter`, `gauge` or `histogram`. A series has its labels, such as
/// `partition="7"` or nothing, and its value.
pub fn write_family<L: Display, V: Display>(
    page: &mut String,
    (kind, name, help): (&str, &str, &str),
    series: impl IntoIterator<Item = (L, V)>,
) {
    let mut line = |line: Arguments<'_>| {
        writeln!(page, "{line}").expect("a String takes every character");
    };
    line(format_args!("# HELP {name} {help}"));
    line(format_args!("# TYPE {name} {kind}"));
    for (labels, value) in series {
        match labels.to_string() {
            none if none.is_empty() => line(format_args!("{name} {value}")),
            labels => line(format_args!("{name}{{{labels}}} {value}")),
        }
    }
}

/// Writes the samples of one histogram, after [`write_family`] has written its family without series. Each bucket is an upper
/// bound, and the number of observations up to that bound.
pub fn write_histogram(
    page: &mut String,
    name: &str,
    labels: &str,
    buckets: impl IntoIterator<Item = (f64, u64)>,
    sum: f64,
    count: u64,
) {
    let mut line = |line: Arguments<'_>| {
        writeln!(page, "{name}_{line}").expect("a String takes every character");
    };
    let (before_bound, alone) = match labels {
        "" => (String::new(), String::new()),
        labels => (format!("{labels},"), format!("{{{labels}}}")),
    };
    for (bound, so_far) in buckets {
        line(format_args!(
            "bucket{{{before_bound}le=\"{bound}\"}} {so_far}"
        ));
    }
    line(format_args!("bucket{{{before_bound}le=\"+Inf\"}} {count}"));
    line(format_args!("sum{alone} {sum}"));
    line(format_args!("count{alone} {count}"));
}

/// Writes metrics to a page, in this order: `gauge NAME "help" => value;`. One with a label has pairs of the label's value
/// and its own: `gauge NAME[label] "help" => pairs;`.
#[macro_export]
macro_rules! write_metrics {
    ($page:expr; $($kind:ident $name:ident $([$label:ident])? $help:literal => $value:expr;)*) => {
        $($crate::write_metrics!(@one $page, $kind $name $([$label])? $help => $value);)*
    };
    (@one $page:expr, $kind:ident $name:ident $help:literal => $value:expr) => {
        $crate::write_family(
            $page,
            (stringify!($kind), stringify!($name), $help),
            [("", $value)],
        )
    };
    (@one $page:expr, $kind:ident $name:ident [$label:ident] $help:literal => $value:expr) => {
        $crate::write_family(
            $page,
            (stringify!($kind), stringify!($name), $help),
            $value.into_iter().map(|(label, value)| {
                (format!(concat!(stringify!($label), "=\"{}\""), label), value)
            }),
        )
    };
}
