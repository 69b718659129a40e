//! The configured format and level of log output.

use super::value::Value;
use tracing::level_filters::LevelFilter;

/// What is logged, and how.
#[derive(Clone, Debug)]
pub struct LogOutput {
    /// Lines for machines or for people.
    pub format: LogFormat,
    /// The least severe level that is logged, for all and by module.
    pub level: LogFilter,
}

/// The format of log lines.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogFormat {
    /// One JSON object per line.
    Json,
    /// Text for people.
    Text,
}

/// The least severe level that is logged: one for all, and others for modules.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogFilter {
    /// For every module that is not named.
    pub default: LevelFilter,
    /// By module path; the longest that fits counts.
    pub modules: Vec<(String, LevelFilter)>,
}

impl LogFilter {
    /// `info` for all.
    pub const INFO: Self = Self {
        default: LevelFilter::INFO,
        modules: Vec::new(),
    };
}

impl Default for LogOutput {
    fn default() -> Self {
        Self {
            format: LogFormat::Text,
            level: LogFilter::INFO,
        }
    }
}

impl Value for LogFormat {
    fn parse(text: &str) -> Result<Self, String> {
        match text.to_ascii_lowercase().as_str() {
            "json" => Ok(Self::Json),
            "text" => Ok(Self::Text),
            _ => Err("expected json or text".to_owned()),
        }
    }

    fn show(&self) -> String {
        match self {
            Self::Json => "json".to_owned(),
            Self::Text => "text".to_owned(),
        }
    }
}

impl Value for LevelFilter {
    fn parse(text: &str) -> Result<Self, String> {
        match text.to_ascii_lowercase().as_str() {
            "off" => Ok(Self::OFF),
            "error" => Ok(Self::ERROR),
            "warn" => Ok(Self::WARN),
            "info" => Ok(Self::INFO),
            "debug" => Ok(Self::DEBUG),
            "trace" => Ok(Self::TRACE),
            _ => Err(format!(
                "unknown log level {text:?}; expected off, error, warn, info, debug or trace"
            )),
        }
    }

    fn show(&self) -> String {
        self.to_string()
    }
}

impl Value for LogFilter {
    /// Reads `info` or `info,hikyaku_raft=debug`.
    fn parse(text: &str) -> Result<Self, String> {
        let mut filter = Self::INFO;
        for part in text.split(',').map(str::trim) {
            match part.split_once('=') {
                Some((module, level)) => {
                    filter
                        .modules
                        .push((module.to_owned(), LevelFilter::parse(level)?));
                }
                None => filter.default = LevelFilter::parse(part)?,
            }
        }
        Ok(filter)
    }

    fn show(&self) -> String {
        let modules = self.modules.iter();
        let modules = modules.map(|(module, level)| format!(",{module}={}", level.show()));
        self.default.show() + &modules.collect::<String>()
    }
}
