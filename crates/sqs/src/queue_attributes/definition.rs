//! The columns of the attribute table.

use hikyaku_queue::{ExtensionTag, Feature};

/// One row of the table. `Name` identifies another row.
#[derive(Clone, Copy, Debug)]
pub struct Definition<Name> {
    /// The values that a client may set; `None` for a read-only attribute.
    pub value_type: Option<ValueType>,
    /// The value of a new queue. An attribute without one is removed by setting it to the empty string.
    pub default: Option<&'static str>,
    /// The attribute that a queue must have for this one to be returned.
    pub shown_with: Option<Name>,
    /// Its tag in the descriptor's extension block, which includes the format level that it requires. `None` for
    /// the attributes that predate the block and have fields of their own.
    pub tag: Option<ExtensionTag>,
    queues: Queues,
}

/// The type and range of an attribute.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ValueType {
    /// An integer between two bounds, both inclusive.
    Integer(u32, u32),
    /// A number of bytes from 1 to this bound, which can exceed 32 bits.
    Bytes(u64),
    /// `true` or `false`, in any letter case.
    Boolean,
    /// One of these strings.
    OneOf(&'static [&'static str]),
    /// Any string.
    String,
    /// An access policy.
    Policy,
    /// A redrive policy.
    RedrivePolicy,
    /// A redrive allow policy.
    RedriveAllowPolicy,
    /// The bounds of a backoff, as JSON.
    Backoff,
    /// A delivery rate, as `COUNT/SECONDS[:BURST]`.
    Rate,
    /// `QUIET:LONGEST`, in seconds.
    Debounce,
}

/// The queues that have an attribute.
#[derive(Clone, Copy, Debug)]
enum Queues {
    All,
    Fifo,
    Standard,
}

impl<Name: Copy> Definition<Name> {
    /// An attribute whose value [`super::description::QueueDescription`] computes.
    pub(super) const READ_ONLY: Self = Self {
        value_type: None,
        default: None,
        shown_with: None,
        tag: None,
        queues: Queues::All,
    };

    pub(super) const fn of(value_type: ValueType) -> Self {
        Self {
            value_type: Some(value_type),
            ..Self::READ_ONLY
        }
    }

    pub(super) const fn integer(lowest: u32, highest: u32) -> Self {
        Self::of(ValueType::Integer(lowest, highest))
    }

    pub(super) const fn one_of(strings: &'static [&'static str]) -> Self {
        Self::of(ValueType::OneOf(strings))
    }

    pub(super) const fn default(mut self, value: &'static str) -> Self {
        self.default = Some(value);
        self
    }

    pub(super) const fn shown_with(mut self, other: Name) -> Self {
        self.shown_with = Some(other);
        self
    }

    pub(super) const fn fifo_only(mut self) -> Self {
        self.queues = Queues::Fifo;
        self
    }

    pub(super) const fn standard_only(mut self) -> Self {
        self.queues = Queues::Standard;
        self
    }

    /// Stores the attribute in the extension block. Its default is not stored, so it must never change.
    ///
    /// # Panics
    /// At compile time, if a release of the tag's level cannot decode commands with tagged attributes.
    #[must_use]
    pub const fn stored_as(mut self, tag: ExtensionTag) -> Self {
        assert!(
            tag.level().0 > Feature::Extensions.level().0,
            "a new attribute needs a feature of a new format level"
        );
        self.tag = Some(tag);
        self
    }

    /// Whether a client can set it on a queue of this type.
    #[must_use]
    pub const fn is_settable(self, fifo: bool) -> bool {
        self.value_type.is_some()
            && match self.queues {
                Queues::All => true,
                Queues::Fifo => fifo,
                Queues::Standard => !fifo,
            }
    }
}
