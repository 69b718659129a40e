//! An action as metrics and spans see it, without the types of its service.

/// The position and the names of an action of any service.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ActionLabel {
    /// The position of its service in the registry.
    pub(crate) service: usize,
    /// Its position in the service's table of actions.
    pub(crate) index: usize,
    pub(crate) name: &'static str,
    /// The span attribute `messaging.operation.type`, for an action that handles messages.
    pub(crate) operation_type: Option<&'static str>,
}
