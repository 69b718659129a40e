//! Issuers and IAM roles. Their declarations change through [`Node::change`].

use crate::node::Node;

impl Node {
    /// An id for an issuer or role.
    pub fn draw_identity_id(&self) -> u128 {
        self.entropy().draw_u128()
    }
}
