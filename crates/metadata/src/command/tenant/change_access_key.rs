//! ChangeAccessKey: disables an access key, enables it again, or deletes it.

use crate::codec::{DecodeError, Reader, Writer, unknown};
use crate::coded::{Coded, variants};
use crate::record::tenant::AccessKeyState;
use crate::state::ClusterState;

/// Sets the state of an access key, or deletes it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChangeAccessKey {
    /// The id.
    pub key: String,
    /// The new state; `None` deletes the key.
    pub state: Option<AccessKeyState>,
}

/// Why the key was not changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ChangeAccessKeyError {
    /// It does not exist, or is only in the configuration of nodes.
    #[error(
        "the access key does not exist; keys from a node's configuration can only be changed there"
    )]
    NoSuchKey,
}

impl ChangeAccessKey {
    pub(crate) fn apply(self, state: &mut ClusterState) -> Result<(), ChangeAccessKeyError> {
        let owner = state.owner_of_key(&self.key);
        let mut record = owner.ok_or(ChangeAccessKeyError::NoSuchKey)?.clone();
        match self.state {
            None => {
                record.keys.remove(&self.key);
            }
            Some(state) => {
                let key = record.keys.get_mut(&self.key);
                let key = key.expect("an owner has its keys");
                if key.state == state {
                    return Ok(());
                }
                key.state = state;
            }
        }
        state.put_tenant(record);
        Ok(())
    }
}

impl Coded for ChangeAccessKey {
    fn write(&self, writer: &mut Writer) {
        writer.text(&self.key);
        writer.u8(match self.state {
            None => 0,
            Some(AccessKeyState::Active) => 1,
            Some(AccessKeyState::Disabled) => 2,
        });
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            key: reader.text()?,
            state: match reader.u8()? {
                0 => None,
                1 => Some(AccessKeyState::Active),
                2 => Some(AccessKeyState::Disabled),
                change => return Err(unknown("change of an access key", change)),
            },
        })
    }
}

variants!(ChangeAccessKeyError, "error of changing an access key", {
    1 => NoSuchKey,
});
