//! Why a backup command failed.

use serde::Serialize;

/// An object that is not as it was written.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, thiserror::Error)]
#[error("{object} is {problem}")]
pub struct Corruption {
    /// Its path in the location.
    pub object: String,
    /// What is wrong with it.
    pub problem: String,
}

/// Why a command failed.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    /// The location, the selection or the state of the cluster does not allow the command.
    #[error("{0}")]
    Invalid(String),
    /// An object is missing, truncated or altered.
    #[error("the backup is corrupted: {0}")]
    Corrupted(#[from] Corruption),
    /// The store failed.
    #[error("cannot access the backup location: {0}")]
    Store(String),
    /// The cluster failed or rejected a request.
    #[error("{0}")]
    Cluster(String),
}

impl From<object_store::Error> for BackupError {
    fn from(error: object_store::Error) -> Self {
        let mut text = match &error {
            object_store::Error::Generic { source, .. } => source.to_string(),
            _ => error.to_string(),
        };
        let causes = std::iter::successors(std::error::Error::source(&error), |it| it.source());
        if let Some(root) = causes.last().map(ToString::to_string)
            && !text.contains(&root)
        {
            text = format!("{text}: {root}");
        }
        Self::Store(text)
    }
}

pub(crate) type Result<T> = std::result::Result<T, BackupError>;

/// A few items, separated by semicolons, and how many more there are.
pub(crate) fn some_of(items: &[impl ToString]) -> String {
    const SHOWN: usize = 10;
    let mut shown: Vec<_> = items.iter().take(SHOWN).map(ToString::to_string).collect();
    if items.len() > SHOWN {
        shown.push(format!("and {} more", items.len() - SHOWN));
    }
    shown.join("; ")
}
