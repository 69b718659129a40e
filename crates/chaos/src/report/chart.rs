//! The timeline as SVG: three charts with one time axis, and the faults and steps as bands across them.

use super::html::{escape, number};
use super::summary::Report;
use super::timeline::Point;

/// The geometry of a chart, in SVG units.
const WIDTH: f64 = 1_000.0;
const LEFT: f64 = 56.0;
const RIGHT: f64 = 984.0;
const TOP: f64 = 30.0;
const BOTTOM: f64 = 160.0;
const HEIGHT: f64 = 182.0;
const STEP_WIDTH_MIN: f64 = 2.0;

/// With more faults than this, their names do not fit in two rows above the bands, and their gaps get a logarithmic scale.
const LABELS_MAX: usize = 16;

/// The distances between ticks of the time axis that are tried, in seconds.
const TICK_SECONDS: [u64; 12] = [
    5, 10, 30, 60, 120, 300, 600, 1_800, 3_600, 10_800, 21_600, 86_400,
];

#[derive(Clone, Copy)]
enum Scale {
    /// From 0 to this value.
    Linear(f64),
    /// From 1 to ten to this power.
    Logarithmic(u32),
}

struct Chart<'a> {
    report: &'a Report,
    scale: Scale,
}

/// The three charts.
pub fn charts(report: &Report) -> String {
    let step = report.timeline.step_seconds as f64;
    let points = &report.timeline.points;
    let highest = |value: fn(&Point) -> u64| points.iter().map(value).max().unwrap_or(0) as f64;

    let scale = Scale::linear(highest(|it| it.sent.max(it.deleted).max(it.failed_requests)) / step);
    let chart = Chart { report, scale };
    let lines = [
        chart.line("first", |it| Some(it.sent as f64 / step)),
        chart.line("second", |it| Some(it.deleted as f64 / step)),
        chart.line("failed", |it| Some(it.failed_requests as f64 / step)),
    ];
    let legend = [
        ("first", "sent"),
        ("second", "deleted"),
        ("failed", "failed requests"),
    ];
    let throughput = chart.figure("Messages per second", &legend, &lines.concat());

    let scale = Scale::logarithmic(highest(|it| it.send_p99_us) / 1e3);
    let chart = Chart { report, scale };
    let ms = |us: u64| (us > 0).then_some(us as f64 / 1e3);
    let lines = [
        chart.line("second", |it| ms(it.send_p99_us)),
        chart.line("first", |it| ms(it.send_p50_us)),
    ];
    let latency = chart.figure(
        "Send latency, ms",
        &[("first", "p50"), ("second", "p99")],
        &lines.concat(),
    );

    let longest = report
        .faults
        .iter()
        .map(|it| it.gap_ms)
        .chain(report.max_gap_ms)
        .max();
    let longest = longest.unwrap_or(0) as f64;
    let scale = match report.faults.len() > LABELS_MAX {
        true => Scale::logarithmic(longest),
        false => Scale::linear(longest),
    };
    let chart = Chart { report, scale };
    let legend = report.max_gap_ms.map(|_| ("failed", "limit"));
    throughput + &latency + &chart.figure("Failover gap, ms", legend.as_slice(), &chart.gaps())
}

impl Scale {
    /// The smallest scale with round ticks that holds `highest`.
    fn linear(highest: f64) -> Self {
        let unit = 10_f64.powf((highest / 4.0).max(1.0).log10().floor());
        let tick = [1.0, 2.0, 3.0, 4.0, 5.0]
            .into_iter()
            .find(|it| 4.0 * it * unit >= highest);
        Self::Linear(4.0 * unit * tick.unwrap_or(10.0))
    }

    fn logarithmic(highest: f64) -> Self {
        Self::Logarithmic(highest.log10().ceil().max(1.0) as u32)
    }

    fn ticks(self) -> Vec<f64> {
        match self {
            Self::Linear(top) => (0..=4).map(|it| top * f64::from(it) / 4.0).collect(),
            Self::Logarithmic(decades) => (0..=decades).map(|it| 10_f64.powf(it.into())).collect(),
        }
    }

    fn y(self, value: f64) -> f64 {
        let fraction = match self {
            Self::Linear(top) => value / top,
            Self::Logarithmic(decades) => value.max(1.0).log10() / f64::from(decades),
        };
        BOTTOM - (BOTTOM - TOP) * fraction
    }
}

impl Chart<'_> {
    fn x(&self, ms: u64) -> f64 {
        LEFT + (RIGHT - LEFT) * (ms as f64 / self.report.duration_ms.max(1) as f64).min(1.0)
    }

    fn figure(&self, title: &str, legend: &[(&str, &str)], content: &str) -> String {
        let keys = legend
            .iter()
            .map(|(class, name)| format!("<span class=\"key {class}\">{name}</span>"));
        format!(
            "<figure><figcaption><b>{title}</b>{}</figcaption><div class=\"scroll\">\
             <svg viewBox=\"0 0 {WIDTH} {HEIGHT}\" role=\"img\" aria-label=\"{title}\">{}{}{content}</svg></div></figure>\n",
            keys.collect::<String>(),
            self.bands(),
            self.axes()
        )
    }

    fn axes(&self) -> String {
        let mut svg = String::new();
        for tick in self.scale.ticks() {
            let (y, label) = (self.scale.y(tick), number(tick as u64));
            svg += &format!(
                "<path class=\"grid\" d=\"M{LEFT} {y:.1}H{RIGHT}\"/><text x=\"{}\" y=\"{:.1}\" text-anchor=\"end\">{label}</text>",
                LEFT - 6.0,
                y + 4.0
            );
        }
        let seconds = self.report.duration_ms / 1_000;
        let step = TICK_SECONDS
            .into_iter()
            .find(|it| seconds / it <= 12)
            .unwrap_or(seconds);
        for tick in (0..=seconds).step_by(step as usize) {
            let label = match step {
                ..60 => format!("{tick} s"),
                60..3_600 => format!("{} min", tick / 60),
                _ => format!("{} h", tick / 3_600),
            };
            svg += &format!(
                "<text x=\"{:.1}\" y=\"{}\" text-anchor=\"middle\">{label}</text>",
                self.x(tick * 1_000),
                BOTTOM + 16.0
            );
        }
        svg
    }

    fn bands(&self) -> String {
        let mut svg = String::new();
        let has_labels = self.report.faults_only().count() <= LABELS_MAX;
        for (record, rise) in self.report.faults_only().zip([5.0, 17.0].iter().cycle()) {
            let (x, name) = (self.x(record.began_ms), record.fault.name());
            let width = (self.x(record.ended_ms) - x).max(0.5);
            svg += &format!(
                "<rect class=\"band\" x=\"{x:.1}\" y=\"{TOP}\" width=\"{width:.1}\" height=\"{}\"><title>{name}: {}; gap {} ms</title></rect>",
                BOTTOM - TOP,
                escape(&record.victims),
                record.gap_ms
            );
            if has_labels {
                svg += &format!(
                    "<text x=\"{:.1}\" y=\"{}\" text-anchor=\"middle\">{name}</text>",
                    x + width / 2.0,
                    TOP - rise
                );
            }
        }
        for record in self.report.steps() {
            let (x, name) = (self.x(record.began_ms), record.fault.name());
            svg += &format!(
                "<rect class=\"step {name}\" x=\"{x:.1}\" y=\"{TOP}\" width=\"{:.1}\" height=\"{}\"><title>{name}: {}; gap {} ms</title></rect>",
                (self.x(record.ended_ms) - x).max(STEP_WIDTH_MIN),
                BOTTOM - TOP,
                escape(&record.victims),
                record.gap_ms
            );
        }
        svg
    }

    /// A line through the points, interrupted where one has no value.
    fn line(&self, class: &str, value: impl Fn(&Point) -> Option<f64>) -> String {
        let step_ms = self.report.timeline.step_seconds * 1_000;
        let (mut path, mut command) = (String::new(), 'M');
        for (index, point) in (0..).zip(&self.report.timeline.points) {
            let Some(value) = value(point) else {
                command = 'M';
                continue;
            };
            path += &format!(
                "{command}{:.1} {:.1}",
                self.x(index * step_ms + step_ms / 2),
                self.scale.y(value)
            );
            command = 'L';
        }
        format!("<path class=\"line {class}\" d=\"{path}\"/>")
    }

    fn gaps(&self) -> String {
        let limit = self.report.max_gap_ms;
        let width = (300.0 / self.report.faults.len() as f64).clamp(1.0, 10.0);
        let mut svg = String::new();
        for record in &self.report.faults {
            let class = if limit.is_some_and(|it| record.gap_ms > it) {
                "failed"
            } else {
                "first"
            };
            let y = self.scale.y(record.gap_ms as f64).min(BOTTOM - 1.0);
            svg += &format!(
                "<rect class=\"bar {class}\" x=\"{:.1}\" y=\"{y:.1}\" width=\"{width:.1}\" height=\"{:.1}\"><title>{}: {} ms</title></rect>",
                self.x(record.began_ms),
                BOTTOM - y,
                record.fault.name(),
                record.gap_ms
            );
        }
        if let Some(limit) = limit {
            svg += &format!(
                "<path class=\"line failed\" d=\"M{LEFT} {:.1}H{RIGHT}\"/>",
                self.scale.y(limit as f64)
            );
        }
        svg
    }
}
