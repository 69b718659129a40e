//! SHA-256 for signatures. On processors without SHA instructions, `ring` uses vector instructions and `sha2` does not.

use ring::digest::{Context, SHA256};

/// The hash of the concatenated parts.
pub(super) fn sha256(parts: &[&[u8]]) -> [u8; 32] {
    let mut context = Context::new(&SHA256);
    for part in parts {
        context.update(part);
    }
    let digest = context.finish();
    digest.as_ref().try_into().expect("SHA-256 has 32 bytes")
}
