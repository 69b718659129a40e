//! The entries of the usage journals, and their stored format.
//!
//! An entry begins with a version and a kind. Numbers are LEB128 varints; texts and lists begin with their length. Equal
//! entries have equal bytes.
//!
//! The deliveries of a row are the first two quantities of an *extension row*, which precedes it and has the same key.
//! Releases before 0.10.0 keep only the last row of a key, so their routers still read everything else.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use hikyaku_metadata::TenantId;
use hikyaku_queue::DecodeError;

use super::counts::{Quantities, Rows, Usage, UsageKey};
use crate::journal::position::JournalPosition;

const VERSION: u64 = 1;

const REPORT: u64 = 1;
const CHUNK: u64 = 2;
const MANIFEST: u64 = 3;

/// The longest text, in bytes. Names of queues, actions and positions are shorter.
const TEXT_BYTES_MAX: usize = 128;

/// The most rows in an entry: about 20 KiB, and 300 KiB at worst.
const ROWS_MAX: usize = 500;

/// An entry of a usage journal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum UsageEntry {
    /// Counts of one process.
    Report(Report),
    /// Consecutive rows of a closed hour.
    Chunk(Chunk),
    /// The index of a closed hour.
    Manifest(Manifest),
}

/// Counts of one process. A report without rows only closes earlier hours.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Report {
    /// A random number that the process drew at its start.
    pub incarnation: u64,
    /// Increases with each report of the process, from 1.
    pub sequence: u64,
    /// For a sample of stored bytes, its partition and the number of its interval since the epoch.
    pub sample: Option<(u64, u64)>,
    /// The counts since the previous report, or the sampled bytes.
    pub rows: Rows,
}

/// Consecutive rows of a closed hour.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Chunk {
    pub hour: u64,
    pub rows: Rows,
}

/// Makes a closed hour visible, after its chunks are stored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Manifest {
    pub hour: u64,
    /// The first key of each chunk, and the position after which the chunk is the next entry.
    pub chunks: Vec<(UsageKey, JournalPosition)>,
    /// Where the search for the chunks of the next hour begins.
    pub chunks_end: JournalPosition,
    pub checkpoint: Checkpoint,
}

/// What a ledger needs to continue after a closed hour.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Checkpoint {
    /// The last report that was applied.
    pub position: JournalPosition,
    /// By incarnation: the hour and the sequence number of its last report.
    pub senders: BTreeMap<u64, (u64, u64)>,
    /// By partition: its last sampled interval, and the incarnation whose sample counts.
    pub samples: BTreeMap<u64, (u64, u64)>,
}

/// Splits rows into the parts that fit into one entry each.
pub(super) fn split(rows: impl IntoIterator<Item = (UsageKey, Usage)>) -> Vec<Rows> {
    let mut rows = rows.into_iter();
    let parts = std::iter::repeat_with(|| rows.by_ref().take(ROWS_MAX).collect::<Rows>());
    parts.take_while(|part| !part.is_empty()).collect()
}

impl UsageEntry {
    /// The bytes that are stored.
    pub fn encode(&self) -> Bytes {
        let mut writer = Writer(Vec::new());
        writer.number(VERSION);
        match self {
            Self::Report(report) => {
                writer.number(REPORT);
                writer.pair((report.incarnation, report.sequence));
                writer.number(report.sample.is_some().into());
                report.sample.into_iter().for_each(|it| writer.pair(it));
                writer.rows(&report.rows);
            }
            Self::Chunk(chunk) => {
                writer.number(CHUNK);
                writer.number(chunk.hour);
                writer.rows(&chunk.rows);
            }
            Self::Manifest(manifest) => {
                writer.number(MANIFEST);
                writer.number(manifest.hour);
                writer.length(manifest.chunks.len());
                for (first, after) in &manifest.chunks {
                    writer.key(first);
                    writer.position(*after);
                }
                writer.position(manifest.chunks_end);
                writer.position(manifest.checkpoint.position);
                writer.pairs(&manifest.checkpoint.senders);
                writer.pairs(&manifest.checkpoint.samples);
            }
        }
        writer.0.into()
    }

    /// Reads stored bytes.
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let mut reader = Reader(bytes);
        let version = reader.byte()?;
        if u64::from(version) != VERSION {
            return Err(DecodeError::UnknownVersion(version));
        }
        let kind = reader.byte()?;
        let entry = match u64::from(kind) {
            REPORT => Self::Report(Report {
                incarnation: reader.number()?,
                sequence: reader.number()?,
                sample: match reader.byte()? {
                    0 => None,
                    1 => Some(reader.pair()?),
                    other => return Err(DecodeError::UnknownTag("flag", other)),
                },
                rows: reader.rows()?,
            }),
            CHUNK => Self::Chunk(Chunk {
                hour: reader.number()?,
                rows: reader.rows()?,
            }),
            MANIFEST => Self::Manifest(Manifest {
                hour: reader.number()?,
                chunks: reader.list(|it| Ok((it.key()?, it.position()?)))?,
                chunks_end: reader.position()?,
                checkpoint: Checkpoint {
                    position: reader.position()?,
                    senders: reader.list(|it| Ok((it.number()?, it.pair()?)))?,
                    samples: reader.list(|it| Ok((it.number()?, it.pair()?)))?,
                },
            }),
            _ => return Err(DecodeError::UnknownTag("usage entry", kind)),
        };
        match reader.0.len() {
            0 => Ok(entry),
            left => Err(DecodeError::LeftOver(left)),
        }
    }
}

/// The quantities of a row's extension row, if it needs one.
fn extension_of(usage: &Usage) -> Option<[u64; 8]> {
    let Quantities {
        deliveries,
        delivery_bytes,
        ..
    } = usage.quantities;
    (deliveries > 0 || delivery_bytes > 0).then_some([deliveries, delivery_bytes, 0, 0, 0, 0, 0, 0])
}

struct Writer(Vec<u8>);

impl Writer {
    fn number(&mut self, mut value: u64) {
        while value >= 0x80 {
            self.0.push(value as u8 | 0x80);
            value >>= 7;
        }
        self.0.push(value as u8);
    }

    fn length(&mut self, length: usize) {
        self.number(length as u64);
    }

    fn text(&mut self, text: &str) {
        self.length(text.len());
        self.0.extend_from_slice(text.as_bytes());
    }

    fn position(&mut self, position: JournalPosition) {
        self.text(&position.to_string());
    }

    fn pair(&mut self, (first, second): (u64, u64)) {
        self.number(first);
        self.number(second);
    }

    fn pairs(&mut self, pairs: &BTreeMap<u64, (u64, u64)>) {
        self.length(pairs.len());
        for (key, pair) in pairs {
            self.number(*key);
            self.pair(*pair);
        }
    }

    fn key(&mut self, key: &UsageKey) {
        let tenant = key.tenant.to_string().parse();
        self.number(tenant.expect("a tenant id is a number"));
        self.text(&key.queue);
    }

    /// Writes the names of the actions once; rows refer to them by index.
    fn rows(&mut self, rows: &Rows) {
        let requests = rows.values().flat_map(|usage| &usage.requests);
        let actions: BTreeSet<&str> = requests.map(|(action, _)| &**action).collect();
        let actions: Vec<&str> = actions.into_iter().collect();
        self.length(actions.len());
        actions.iter().for_each(|action| self.text(action));
        self.length(rows.len() + rows.values().filter_map(extension_of).count());
        for (key, usage) in rows {
            if let Some(extension) = extension_of(usage) {
                self.key(key);
                self.length(0);
                extension.into_iter().for_each(|field| self.number(field));
            }
            self.key(key);
            self.length(usage.requests.len());
            for (action, count) in &usage.requests {
                self.length(actions.partition_point(|it| *it < &**action));
                self.number(*count);
            }
            let mut quantities = usage.quantities;
            for field in quantities.fields() {
                self.number(*field);
            }
        }
    }
}

struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    fn take(&mut self, length: usize) -> Result<&'a [u8], DecodeError> {
        let split = self.0.split_at_checked(length);
        let (taken, rest) = split.ok_or(DecodeError::UnexpectedEnd("a usage entry"))?;
        self.0 = rest;
        Ok(taken)
    }

    fn byte(&mut self) -> Result<u8, DecodeError> {
        Ok(self.take(1)?[0])
    }

    fn number(&mut self) -> Result<u64, DecodeError> {
        let mut value = 0_u128;
        for shift in (0..64).step_by(7) {
            let byte = self.byte()?;
            value |= u128::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return u64::try_from(value).map_err(|_| DecodeError::Impossible("number"));
            }
        }
        Err(DecodeError::Impossible("number"))
    }

    fn below(&mut self, limit: usize, what: &'static str) -> Result<usize, DecodeError> {
        let number = usize::try_from(self.number()?).ok();
        let number = number.filter(|number| *number < limit);
        number.ok_or(DecodeError::Impossible(what))
    }

    fn text(&mut self) -> Result<&'a str, DecodeError> {
        let length = self.below(TEXT_BYTES_MAX + 1, "string length")?;
        std::str::from_utf8(self.take(length)?).map_err(|_| DecodeError::Impossible("text"))
    }

    fn position(&mut self) -> Result<JournalPosition, DecodeError> {
        let position = self.text()?.parse();
        position.map_err(|_| DecodeError::Impossible("position"))
    }

    fn pair(&mut self) -> Result<(u64, u64), DecodeError> {
        Ok((self.number()?, self.number()?))
    }

    fn list<T, C: FromIterator<T>>(
        &mut self,
        mut item: impl FnMut(&mut Self) -> Result<T, DecodeError>,
    ) -> Result<C, DecodeError> {
        let length = self.below(self.0.len(), "length of a list")?;
        (0..length).map(|_| item(self)).collect()
    }

    fn key(&mut self) -> Result<UsageKey, DecodeError> {
        let tenant = TenantId::parse(&format!("{:012}", self.number()?));
        Ok(UsageKey {
            tenant: tenant.map_err(|_| DecodeError::Impossible("tenant"))?,
            queue: self.text()?.to_owned(),
        })
    }

    fn rows(&mut self) -> Result<Rows, DecodeError> {
        let actions: Vec<&str> = self.list(Self::text)?;
        let stored: Vec<(UsageKey, Usage)> =
            self.list(|reader| Ok((reader.key()?, reader.usage(&actions)?)))?;
        let mut rows = Rows::new();
        for (key, mut usage) in stored {
            if let Some(extension) = rows.get_mut(&key) {
                let [deliveries, delivery_bytes, ..] = extension.quantities.fields();
                usage.quantities.deliveries = *deliveries;
                usage.quantities.delivery_bytes = *delivery_bytes;
            }
            rows.insert(key, usage);
        }
        Ok(rows)
    }

    fn usage(&mut self, actions: &[&str]) -> Result<Usage, DecodeError> {
        let mut usage = Usage::default();
        for _ in 0..self.below(actions.len() + 1, "number of actions")? {
            let action = actions[self.below(actions.len(), "action")?];
            usage.add_requests(action.to_owned().into(), self.number()?);
        }
        for field in usage.quantities.fields() {
            *field = self.number()?;
        }
        Ok(usage)
    }
}
