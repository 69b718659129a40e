//! An access key and a region, checked for use in headers.

use std::fmt;

use http::HeaderValue;
use zeroize::Zeroizing;

/// The form of an access key id and of a region, for errors.
pub(crate) const WORD_FORM: &str = "only ASCII letters, digits, hyphens and underscores";

/// The key that signs, and the region. Never shown.
pub struct Credentials {
    pub(crate) access_key_id: String,
    pub(crate) secret: Zeroizing<String>,
    pub(crate) session_token: Option<Zeroizing<String>>,
    pub(crate) region: String,
}

/// A credential that cannot be in a header; it is not shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CredentialError {
    /// The access key's id.
    #[error("the access key id is malformed: expected {WORD_FORM}")]
    AccessKeyId,
    /// The region.
    #[error("the region is malformed: expected {WORD_FORM}")]
    Region,
    /// The token of temporary credentials.
    #[error("the session token is malformed: expected no line break or other control character")]
    SessionToken,
}

impl Credentials {
    /// Credentials that can be in a request's headers.
    ///
    /// # Errors
    /// When one of them cannot.
    pub fn new(
        access_key_id: String,
        secret: Zeroizing<String>,
        session_token: Option<Zeroizing<String>>,
        region: String,
    ) -> Result<Self, CredentialError> {
        if !is_word(&access_key_id) {
            return Err(CredentialError::AccessKeyId);
        }
        if !is_word(&region) {
            return Err(CredentialError::Region);
        }
        let is_header = |token: &Zeroizing<String>| HeaderValue::from_str(token).is_ok();
        if !session_token.as_ref().is_none_or(is_header) {
            return Err(CredentialError::SessionToken);
        }
        Ok(Self {
            access_key_id,
            secret,
            session_token,
            region,
        })
    }
}

/// Whether a text has the form [`WORD_FORM`].
pub(crate) fn is_word(text: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'_' || byte == b'-';
    !text.is_empty() && text.bytes().all(is_allowed)
}

/// Leaves out the secret and the token.
impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Credentials")
            .field("access_key_id", &self.access_key_id)
            .field("region", &self.region)
            .finish_non_exhaustive()
    }
}
