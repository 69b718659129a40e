//! The audit event of an admin operation: one log line with what it affected and its outcome.

use std::fmt::{Display, Write as _};

use hikyaku_admin_api::{Declaration, Role};

/// Logged when it is dropped, so that an operation whose client disconnected is recorded too.
pub(crate) struct AuditEvent {
    /// `None` if the operation is not audited.
    operation: Option<String>,
    role: Role,
    details: String,
    outcome: Option<String>,
}

impl AuditEvent {
    pub(crate) fn new(declaration: Declaration<'_>, role: Role) -> Self {
        Self {
            operation: declaration
                .is_audited()
                .then(|| declaration.name.to_owned()),
            role,
            details: String::new(),
            outcome: None,
        }
    }

    /// Adds a parameter or a result. Never pass secrets or message bodies.
    pub(crate) fn record(&mut self, name: &str, value: impl Display) {
        let value = value.to_string();
        let written = match value.chars().all(|it| it.is_ascii_alphanumeric()) {
            true => write!(self.details, " {name}={value}"),
            false => write!(self.details, " {name}={value:?}"),
        };
        written.expect("a String takes every character");
    }

    /// Sets the outcome, unless the handler has already set one.
    pub(crate) fn finish(&mut self, outcome: impl Display) {
        self.outcome.get_or_insert_with(|| outcome.to_string());
    }
}

impl Drop for AuditEvent {
    fn drop(&mut self) {
        if let Some(operation) = &self.operation {
            let (role, details) = (self.role, self.details.trim_start());
            // An interrupted change may still take effect.
            let outcome = self.outcome.as_deref().unwrap_or("Interrupted");
            tracing::info!(operation, ?role, details, outcome, "admin operation");
        }
    }
}
