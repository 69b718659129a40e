//! Values as texts, the common form of values in files, the environment and flags.

use std::env;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::str::FromStr;

/// A value that can be parsed from a text, and shown as a text that parses to the same value.
pub(crate) trait Value: Sized {
    /// Parses the text. The error says what was expected.
    fn parse(text: &str) -> Result<Self, String>;
    /// Shows the value.
    fn show(&self) -> String;

    /// Whether the text says that there is no value, where there may be none.
    fn is_none(text: &str) -> bool {
        text.is_empty()
    }
}

fn parsed<T: FromStr>(text: &str, expected: &str) -> Result<T, String> {
    text.parse().map_err(|_| format!("expected {expected}"))
}

/// Whole numbers are shown plainly.
macro_rules! whole_number {
    ($($type:ty),+) => {$(
        impl Value for $type {
            fn parse(text: &str) -> Result<Self, String> {
                parsed(text, &format!("an integer from 0 to {}", <$type>::MAX))
            }

            fn show(&self) -> String {
                self.to_string()
            }
        }
    )+};
}

whole_number!(u8, u32, u64, usize);

impl Value for bool {
    fn parse(text: &str) -> Result<Self, String> {
        parsed(&text.to_ascii_lowercase(), "true or false")
    }

    fn show(&self) -> String {
        self.to_string()
    }
}

impl<T: Value> Value for Option<T> {
    fn parse(text: &str) -> Result<Self, String> {
        if T::is_none(text) {
            Ok(None)
        } else {
            T::parse(text).map(Some)
        }
    }

    fn show(&self) -> String {
        self.as_ref().map(T::show).unwrap_or_default()
    }
}

/// A list is written with commas.
impl<T: Value> Value for Vec<T> {
    fn parse(text: &str) -> Result<Self, String> {
        let parts = text.split(',').map(str::trim).filter(|it| !it.is_empty());
        parts.map(T::parse).collect()
    }

    fn show(&self) -> String {
        let shown: Vec<String> = self.iter().map(T::show).collect();
        shown.join(",")
    }
}

impl Value for String {
    fn parse(text: &str) -> Result<Self, String> {
        if text.is_empty() {
            Err("expected a non-empty string".to_owned())
        } else {
            Ok(text.to_owned())
        }
    }

    fn show(&self) -> String {
        self.clone()
    }
}

impl Value for PathBuf {
    fn parse(text: &str) -> Result<Self, String> {
        if text.is_empty() {
            return Err("expected a path".to_owned());
        }
        // No shell has expanded what is in a file or after a `=`.
        // A folder that is called ~ has the data of a release that took it for a name.
        match text.strip_prefix("~/") {
            Some(below) if !Path::new(text).exists() => match env::home_dir() {
                Some(home) => Ok(home.join(below)),
                None => Err("cannot expand ~ because the home directory is unknown".to_owned()),
            },
            Some(_) | None => Ok(Self::from(text)),
        }
    }

    fn show(&self) -> String {
        self.display().to_string()
    }
}

impl Value for SocketAddr {
    fn parse(text: &str) -> Result<Self, String> {
        // As other servers take them. Other names could mean several addresses.
        let written = match text.strip_prefix("localhost:") {
            Some(port) => format!("127.0.0.1:{port}"),
            None if text.starts_with(':') => format!("0.0.0.0{text}"),
            None => text.to_owned(),
        };
        parsed(&written, "ADDRESS:PORT, such as 127.0.0.1:9324")
    }

    fn show(&self) -> String {
        self.to_string()
    }
}
