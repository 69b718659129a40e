//! The stored form of a target. Its `Input` or `InputTransformer` becomes the body of messages, so it can be encrypted.
//!
//! | version | form |
//! |---|---|
//! | 1 | `1:`, and the target as JSON |
//! | 2 | `2:`, the encrypted input in base64, a colon, and version 1 of the target without its input |

use base64::Engine;
use base64::engine::general_purpose::STANDARD_NO_PAD;

use crate::json;
use crate::target::Target;

const VERSION_2: &str = "2:";

/// A target as a rule's record has it.
#[derive(Clone, Debug, PartialEq)]
pub struct StoredTarget {
    /// Without `Input` and `InputTransformer` if those are encrypted.
    pub target: Target,
    /// The ciphertext of [`Self::plaintext_input`].
    pub encrypted_input: Option<Vec<u8>>,
}

impl From<Target> for StoredTarget {
    fn from(target: Target) -> Self {
        Self {
            target,
            encrypted_input: None,
        }
    }
}

impl StoredTarget {
    /// `None` if its version is unknown.
    #[must_use]
    pub fn decode(stored: &str) -> Option<Self> {
        let Some(rest) = stored.strip_prefix(VERSION_2) else {
            return json::decode::<Target>(stored).map(Self::from);
        };
        let (ciphertext, target) = rest.split_once(':')?;
        Some(Self {
            target: json::decode(target)?,
            encrypted_input: Some(STANDARD_NO_PAD.decode(ciphertext).ok()?),
        })
    }

    /// The text for the record.
    #[must_use]
    pub fn encode(&self) -> String {
        let target = json::encode(&self.target);
        match &self.encrypted_input {
            Some(ciphertext) => {
                format!("{VERSION_2}{}:{target}", STANDARD_NO_PAD.encode(ciphertext))
            }
            None => target,
        }
    }

    /// What is to be encrypted; `None` if there is no input, or if it is encrypted.
    #[must_use]
    pub fn plaintext_input(&self) -> Option<Vec<u8>> {
        let input = Target {
            input: self.target.input.clone(),
            input_transformer: self.target.input_transformer.clone(),
            ..Target::default()
        };
        (input != Target::default()).then(|| json::encode(&input).into_bytes())
    }

    /// Replaces the input with its ciphertext.
    pub fn set_encrypted_input(&mut self, ciphertext: Vec<u8>) {
        (self.target.input, self.target.input_transformer) = (None, None);
        self.encrypted_input = Some(ciphertext);
    }

    /// The whole target, given its decrypted input; `None` if that is invalid.
    #[must_use]
    pub fn with_input(&self, plaintext: &[u8]) -> Option<Target> {
        let Target {
            input,
            input_transformer,
            ..
        } = json::decode(str::from_utf8(plaintext).ok()?)?;
        Some(Target {
            input,
            input_transformer,
            ..self.target.clone()
        })
    }
}
