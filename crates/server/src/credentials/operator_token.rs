//! The token that operators have to present, read from its file.

use hikyaku_admin::{InvalidToken, Token};
use hikyaku_text::read_text;
use std::io;
use std::path::{Path, PathBuf};
use zeroize::Zeroizing;

/// Why the operator's token cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum TokenError {
    /// Its file cannot be read.
    #[error("cannot read the admin token from {}: {source}", path.display())]
    Read {
        /// The file.
        path: PathBuf,
        /// Why.
        source: io::Error,
    },
    /// Its file holds something else.
    #[error("invalid admin token in {}: {source}", path.display())]
    Unusable {
        /// The file.
        path: PathBuf,
        /// Why.
        source: InvalidToken,
    },
}

/// Reads a token; white space around it is not part of it.
pub(crate) fn read(path: &Path) -> Result<Token, TokenError> {
    let text = read_text(path).map_err(|source| TokenError::Read {
        path: path.to_owned(),
        source,
    })?;
    let token = Zeroizing::new(text.trim().to_owned());
    Token::new(token).map_err(|source| TokenError::Unusable {
        path: path.to_owned(),
        source,
    })
}
