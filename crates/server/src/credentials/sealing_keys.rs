//! The keys that encrypt ("seal") data keys and the secrets of access keys in the metadata, read from a file.
//!
//! The file has one line, or two during a rotation: secrets are sealed with the first key and opened with both. Each key
//! is 64 random bytes in hexadecimal. Every node has the same file.
//!
//! A running node reads changes of the file: it can open with a new key soon, but seals with the old one until it is
//! restarted or gets SIGHUP, since other nodes may not have the new key yet.

use crate::credentials::reload::Reload;
use hikyaku_metadata::{SEALING_KEY_BYTES, SealingKey, SealingKeys};
use hikyaku_text::read_text;
use std::io;
use std::path::{Path, PathBuf};
use zeroize::Zeroizing;

/// Why the sealing keys cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum SealingError {
    /// Their file cannot be read.
    #[error("cannot read the sealing keys from {}: {source}", path.display())]
    Read {
        /// The file.
        path: PathBuf,
        /// Why.
        source: io::Error,
    },
    /// Their file holds something else.
    #[error(
        "invalid sealing keys in {}: expected one or two lines of {} hexadecimal digits each; generate a key with \
         `openssl rand -hex {SEALING_KEY_BYTES}`",
        path.display(),
        2 * SEALING_KEY_BYTES
    )]
    Unusable {
        /// The file.
        path: PathBuf,
    },
}

/// Sealing keys that follow changes of their file.
pub(crate) struct SealingFile {
    path: PathBuf,
    keys: SealingKeys,
    /// The text that was last checked; `None` after a refusal.
    checked: Option<Zeroizing<String>>,
}

impl SealingFile {
    /// Reads the file, which has to be valid now.
    pub(crate) fn open(path: &Path) -> Result<Self, SealingError> {
        let text = text_of(path)?;
        Ok(Self {
            path: path.to_owned(),
            keys: keys_of(&text, path)?,
            checked: Some(text),
        })
    }

    /// The keys; this value changes with the file.
    pub(crate) fn keys(&self) -> SealingKeys {
        self.keys.clone()
    }

    fn update(&self, read: &SealingKeys, forced: bool) {
        let before = self.keys.numbers();
        if forced {
            self.keys.replace(read)
        } else {
            self.keys.learn(read)
        }
        let after = self.keys.numbers();
        if after != before {
            let shown: Vec<String> = after.iter().map(|it| format!("{it:08x}")).collect();
            tracing::info!(seals = shown[0], opens = ?shown, "reloaded sealing keys");
        }
    }
}

impl Reload for SealingFile {
    fn reload(&mut self, forced: bool) {
        let text = text_of(&self.path);
        let is_known = text
            .as_ref()
            .is_ok_and(|it| self.checked.as_ref() == Some(it));
        if is_known && !forced {
            return;
        }
        let read = text.and_then(|text| Ok((keys_of(&text, &self.path)?, text)));
        match read {
            Ok((keys, text)) => {
                self.update(&keys, forced);
                self.checked = Some(text);
            }
            // Logged once, and again with each SIGHUP.
            Err(error) => {
                if self.checked.take().is_some() || forced {
                    tracing::warn!(%error, "failed to reload sealing keys; keeping the previous ones");
                }
            }
        }
    }
}

fn text_of(path: &Path) -> Result<Zeroizing<String>, SealingError> {
    read_text(path).map_err(|source| SealingError::Read {
        path: path.to_owned(),
        source,
    })
}

fn keys_of(text: &str, path: &Path) -> Result<SealingKeys, SealingError> {
    parse(text).ok_or_else(|| SealingError::Unusable {
        path: path.to_owned(),
    })
}

fn parse(text: &str) -> Option<SealingKeys> {
    let lines = text.lines().map(str::trim);
    let mut lines = lines.filter(|line| !line.is_empty());
    let current = key(lines.next()?)?;
    let previous = match lines.next() {
        Some(line) => Some(key(line)?),
        None => None,
    };
    lines
        .next()
        .is_none()
        .then(|| SealingKeys::new(current, previous))
}

fn key(line: &str) -> Option<SealingKey> {
    let digits = line.as_bytes();
    if digits.len() != 2 * SEALING_KEY_BYTES {
        return None;
    }
    let mut secret = Zeroizing::new([0; SEALING_KEY_BYTES]);
    for (byte, pair) in secret.iter_mut().zip(digits.as_chunks::<2>().0) {
        let [high, low] = pair.map(|digit| char::from(digit).to_digit(16));
        *byte = u8::try_from(high? * 16 + low?).ok()?;
    }
    // Sixty-four equal bytes are not random: a placeholder.
    let drawn = secret.iter().any(|byte| *byte != secret[0]);
    drawn.then(|| SealingKey::new(secret))
}

#[cfg(test)]
mod tests {
    use super::{Reload, SEALING_KEY_BYTES, SealingError, SealingFile, SealingKeys};
    use std::path::Path;

    fn read(path: &Path) -> Result<SealingKeys, SealingError> {
        SealingFile::open(path).map(|file| file.keys())
    }

    fn line(start: u8) -> String {
        let bytes = (0..SEALING_KEY_BYTES as u8).map(|at| start.wrapping_add(at));
        bytes.map(|byte| format!("{byte:02x}")).collect()
    }

    #[test]
    fn one_line_or_two_are_keys_and_the_first_seals() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("keys");
        let current = |text: &str| {
            std::fs::write(&path, text).unwrap();
            read(&path).unwrap().current()
        };
        let (old, new) = (line(1), line(2));
        let number = current(&old);
        for text in [format!("{old}\n"), format!("{old}\r\n"), old.to_uppercase()] {
            assert_eq!(current(&text), number);
        }
        assert_eq!(current(&format!("{old}\n{new}\n")), number);
        assert_eq!(current(&format!("{new}\n{old}\n")), current(&new));
    }

    #[test]
    fn a_running_node_opens_with_a_new_key_and_seals_with_it_after_sighup() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("keys");
        let (old, new) = (line(1), line(2));
        std::fs::write(&path, &old).unwrap();
        let mut file = SealingFile::open(&path).unwrap();
        let keys = file.keys();
        let before = keys.current();

        std::fs::write(&path, format!("{new}\n{old}\n")).unwrap();
        file.reload(false);
        assert_eq!((keys.current(), keys.numbers().len()), (before, 2));
        std::fs::write(&path, "half of").unwrap();
        for forced in [false, true] {
            file.reload(forced);
            assert_eq!((keys.current(), keys.numbers().len()), (before, 2));
        }
        std::fs::write(&path, format!("{new}\n{old}\n")).unwrap();
        file.reload(true);
        assert_eq!(keys.numbers(), [keys.current(), before]);
        assert_ne!(keys.current(), before);
    }

    #[test]
    fn a_mark_and_blank_lines_do_not_matter() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("keys");
        let key = line(1);
        std::fs::write(&path, &key).unwrap();
        let plain = read(&path).unwrap().numbers();
        std::fs::write(&path, format!("\u{feff}{key} \r\n\r\n")).unwrap();
        assert_eq!(read(&path).unwrap().numbers(), plain);
    }

    #[test]
    fn an_invalid_key_is_refused_and_not_shown() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("keys");
        let key = line(1);
        for text in [
            String::new(),
            "secret".to_owned(),
            "00".repeat(SEALING_KEY_BYTES),
            format!("{key}0"),
            format!("x{}", &key[1..]),
            format!("{key}\n{key}\n{key}\n"),
        ] {
            std::fs::write(&path, &text).unwrap();
            let refusal = read(&path).err().unwrap();
            assert!(matches!(refusal, SealingError::Unusable { .. }), "{text}");
            assert!(!format!("{refusal} {refusal:?}").contains(&key));
        }
        let absent = read(&directory.path().join("absent"));
        assert!(matches!(absent, Err(SealingError::Read { .. })));
    }
}
