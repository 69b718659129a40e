//! Every message that a tenant has tried to store. A body begins with its number, by which it is found in the log and
//! in envelopes.

use hikyaku_metadata::TenantId;

const MARKER: &str = "message-";

/// The index of a message is its number.
#[derive(Default)]
pub struct Ledger(Vec<Entry>);

#[derive(Clone, Copy)]
pub struct Entry {
    pub sender: TenantId,
    pub bytes: u64,
}

impl Ledger {
    /// Returns the number and the body of a new message.
    pub fn add(&mut self, sender: TenantId, bytes: u64) -> (usize, String) {
        let number = self.0.len();
        self.0.push(Entry { sender, bytes });
        let label = label(number);
        let padding = "x".repeat(bytes as usize - label.len());
        (number, label + &padding)
    }

    /// The message that a stored body contains, if any.
    pub fn find(&self, body: &[u8]) -> Option<Entry> {
        number_in(&String::from_utf8_lossy(body)).map(|number| self.0[number])
    }
}

/// The beginning of a message's body.
pub fn label(number: usize) -> String {
    format!("{MARKER}{number}.")
}

pub fn number_in(text: &str) -> Option<usize> {
    // The headers of a webhook's request contain the marker too.
    text.split(MARKER)
        .skip(1)
        .find_map(|rest| rest.split_once('.')?.0.parse().ok())
}
