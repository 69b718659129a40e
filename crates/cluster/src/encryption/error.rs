//! Why a body cannot be encrypted or decrypted.

use hikyaku_metadata::TenantId;

use crate::metadata::control_plane::ControlUnavailable;
use crate::router::CallError;

/// Why a key cannot be used. The texts have no secrets, and are for operators, not for tenants.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum KeyError {
    /// This process lacks the wrapping key, or it was destroyed.
    #[error("{0}")]
    Missing(String),
    /// The key service or the metadata leader did not respond, or the service rejected this process.
    #[error("{0}")]
    Unreachable(String),
    /// The data key is permanently gone: its tenant is deleted, or an operator has abandoned it.
    #[error("the data key of tenant {0} was deleted or abandoned")]
    Erased(TenantId),
    /// The ciphertext was altered.
    #[error("the encrypted message is corrupt")]
    Corrupt,
}

impl KeyError {
    /// Whether the same call may succeed later.
    pub fn is_temporary(&self) -> bool {
        matches!(self, Self::Missing(_) | Self::Unreachable(_))
    }
}

impl From<ControlUnavailable> for KeyError {
    fn from(error: ControlUnavailable) -> Self {
        Self::Unreachable(error.to_string())
    }
}

impl From<KeyError> for CallError {
    fn from(error: KeyError) -> Self {
        match error {
            KeyError::Erased(_) => Self::QueueGone,
            KeyError::Missing(_) | KeyError::Unreachable(_) | KeyError::Corrupt => {
                Self::KeyUnavailable
            }
        }
    }
}
