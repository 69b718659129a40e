//! Token exchanges and sessions on real clusters, with an issuer on loopback.

pub mod fixture;
mod issuers;
mod permissions;
mod sessions;
mod tokens;

use fixture::Fixture;

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn only_a_valid_token_gets_the_permissions_of_its_role() -> anyhow::Result<()> {
    let fixture = Fixture::start(1).await?;
    permissions::policies_name_a_role(&fixture).await?;
    tokens::invalid_ones_are_rejected_whatever_the_role(&fixture).await?;
    tokens::the_audit_log_names_role_and_subject(&fixture).await?;
    issuers::a_namesake_must_adopt_the_roles(&fixture).await?;
    issuers::exchanges_count_towards_the_rate(&fixture).await
}

#[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 2)]
async fn a_session_works_throughout_its_own_cluster_until_it_ends() -> anyhow::Result<()> {
    let fixture = Fixture::start(3).await?;
    sessions::every_process_accepts_those_of_the_others(&fixture).await?;
    sessions::altered_ones_are_rejected(&fixture).await?;
    sessions::a_restored_cluster_accepts_only_its_own(&fixture).await?;
    sessions::ended_ones_stay_rejected(&fixture).await?;
    sessions::they_last_as_long_as_their_sealing_key(&fixture).await
}
