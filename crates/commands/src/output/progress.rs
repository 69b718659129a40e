//! How far long work is, on standard error: one line that changes on a terminal, elsewhere a line for each change.

use std::io::{IsTerminal, Write, stderr};

/// Clears the line that the cursor is on.
const CLEAR_LINE: &str = "\r\x1b[K";

/// The progress of one command.
#[derive(Debug)]
pub struct Progress {
    is_terminal: bool,
    shown: String,
}

impl Progress {
    pub fn new() -> Self {
        Self {
            is_terminal: stderr().is_terminal(),
            shown: String::new(),
        }
    }

    /// Shows a text unless it is shown already.
    pub fn show(&mut self, text: &str) {
        if self.shown == text {
            return;
        }
        text.clone_into(&mut self.shown);
        // If standard error is closed the text is lost.
        let _ = if self.is_terminal {
            write!(stderr(), "{CLEAR_LINE}{text}")
        } else {
            writeln!(stderr(), "{text}")
        };
    }
}

/// The answer follows on a line of its own.
impl Drop for Progress {
    fn drop(&mut self) {
        if self.is_terminal && !self.shown.is_empty() {
            let _ = write!(stderr(), "{CLEAR_LINE}");
        }
    }
}
