//! AddCertificate: publishes the certificate of a process's signing key, and drops expired ones.

use hikyaku_queue::Feature;

use super::error::TopicError;
use crate::catalogue::table::Removal;
use crate::coded::fields;
use crate::record::certificate::CertificateRecord;
use crate::state::ClusterState;

/// The most certificates, about 25 MB. Beyond it, those that expire first are dropped.
const CERTIFICATES_MAX: usize = 20_000;

/// Adds a certificate.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AddCertificate {
    /// The certificate.
    pub record: CertificateRecord,
}

impl AddCertificate {
    pub(crate) fn apply(mut self, state: &mut ClusterState) -> Result<(), TopicError> {
        if !state.formats.supports(Feature::Topics) {
            return Err(TopicError::NotFinalized);
        }
        let all = state.records.certificates.values();
        let mut by_expiry: Vec<_> = all.map(|it| (it.expires_at_ms, it.id.clone())).collect();
        by_expiry.sort_unstable();
        let expired = by_expiry.partition_point(|(at_ms, _)| *at_ms <= state.time_of_day());
        let excess = (by_expiry.len() + 1).saturating_sub(CERTIFICATES_MAX);
        for (_, id) in by_expiry.into_iter().take(expired.max(excess)) {
            state.records.certificates.remove(&id);
            let (revision, removal) = (state.next_revision(), Removal::new(id, state.now));
            state
                .records
                .certificates
                .removals
                .insert(revision, removal);
        }
        self.record.revision = state.next_revision();
        state.records.certificates.put(self.record);
        Ok(())
    }
}

fields! { AddCertificate { record } }
