//! Every admin operation and SQS action against every role, on the caller's own tenant and on a foreign one.
//!
//! The lists of operations come from their declarations, so a new one fails here until it has a row. The rows state who
//! may run it independently of `Role::grants`. A foreign resource must be indistinguishable from a missing one.

mod actions;
mod backend;
mod conditions;
mod fixture;
mod issuers;
mod operations;
mod secrets;
mod tokens;

use anyhow::ensure;

use fixture::Fixture;

/// One cluster serves all parts, which take far less time than its start.
#[tokio::test(crate = "seeded", flavor = "multi_thread")]
async fn no_role_exceeds_its_permissions_or_reaches_a_foreign_tenant() -> anyhow::Result<()> {
    let mut fixture = Fixture::start().await?;
    let before = fixture.foreign_state().await?;
    issuers::check_scope(&fixture).await?;
    operations::check_api(&fixture).await?;
    operations::check_rpcs(&fixture).await?;
    operations::check_pages(&fixture).await?;
    actions::check_admin_port(&fixture).await?;
    actions::check_queue_policy(&fixture).await?;
    actions::check_client_port(&fixture).await?;
    operations::check_queue_pages(&fixture).await?;
    operations::check_exports(&fixture).await?;
    backend::check_round_trips(&fixture).await?;
    backend::check_last_invoice(&fixture).await?;
    backend::check_pages(&fixture).await?;
    tokens::check_lifecycle(&fixture).await?;
    tokens::check_rate_limits(&fixture).await?;
    secrets::check_urls(&fixture).await?;
    secrets::check_inputs(&fixture).await?;
    secrets::check_default_tenant(&fixture).await?;
    let after = fixture.foreign_state().await?;
    ensure!(before == after, "{before} was changed to {after}");
    tokens::check_without_admin_token(&mut fixture).await
}

#[tokio::test(crate = "seeded", flavor = "multi_thread")]
async fn concurrent_and_repeated_requests_take_effect_once() -> anyhow::Result<()> {
    let fixture = Fixture::start().await?;
    conditions::check_if_match(&fixture).await?;
    conditions::check_every_change_once(&fixture).await?;
    conditions::check_late_retries(&fixture).await
}
