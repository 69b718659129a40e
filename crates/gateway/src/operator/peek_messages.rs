//! `PeekMessages`.

use hikyaku_admin_api::operations::{PeekMessages, PeekedMessages};
use hikyaku_sqs::error::SqsError;

use super::Handler;
use super::call::Call;
use super::selection::select;

impl Handler for PeekMessages {
    async fn handle(self, call: &Call<'_>) -> Result<PeekedMessages, SqsError> {
        let selected = select(&self.0, call).await?;
        Ok(PeekedMessages {
            messages: selected.messages.into_iter().map(|it| it.message).collect(),
            progress: selected.progress,
        })
    }
}
