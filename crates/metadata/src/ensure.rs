//! The check of one invariant.

/// `Err` names the broken invariant.
pub(crate) type Checked = Result<(), &'static str>;

pub(crate) fn ensure(held: bool, belief: &'static str) -> Checked {
    if held { Ok(()) } else { Err(belief) }
}
