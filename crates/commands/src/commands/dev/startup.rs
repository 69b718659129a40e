//! What a development server prints and creates while it starts.

use crate::commands::apply::apply_at_start;
use crate::definitions::queue_file::QueueFile;
use anyhow::ensure;
use hikyaku_server::{Config, DevHooks, LocalTenant, Setup, TenantId};
use serde_json::json;
use std::io::{Write, stderr, stdout};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;

/// The admin address that the CLI uses by default.
pub const OPERATORS: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 9326);

pub struct Startup {
    pub ephemeral: bool,
    pub queues: Option<Arc<QueueFile>>,
    /// A generated token of the admin port.
    pub admin_token: Option<String>,
}

// A closed output loses these lines, and is no reason to stop.
impl DevHooks for Startup {
    fn listening(&self, config: &Config) {
        let _ = self.print_greeting(config);
    }

    fn setup(&self, config: &Config, tenant: LocalTenant) -> Setup {
        let has_own_account = config.auth.default_tenant() != TenantId::DEFAULT;
        let queues = self.queues.clone();
        Box::pin(async move {
            if has_own_account {
                check_default_account_is_empty(&tenant).await?;
            }
            if let Some(file) = queues {
                apply_at_start(tenant, &file)
                    .await
                    .map_err(|error| format!("cannot create the queues: {error:#}"))?;
                let count = file.queues.len();
                let _ = writeln!(stderr(), "hikyaku dev: {count} queues are ready");
            }
            Ok(())
        })
    }

    fn ready(&self, config: &Config) {
        if self.ephemeral {
            let addresses = json!({
                "endpoint": local_endpoint(config),
                "admin": config.admin.listen,
                "console": console(config),
                "region": config.region,
                "account": config.auth.default_tenant().to_string(),
            });
            let _ = writeln!(stdout(), "{addresses}");
        }
    }
}

impl Startup {
    /// Prints the endpoint, the console, the data directory and the variables for an SDK to standard error.
    fn print_greeting(&self, config: &Config) -> std::io::Result<()> {
        let public_url = config.public_url.as_ref();
        let endpoint = public_url.map_or_else(|| local_endpoint(config), |url| url.0.clone());
        let note = if self.ephemeral {
            " (removed on exit)"
        } else {
            ""
        };
        let mut err = stderr().lock();
        let credentials = if config.auth.accept_any_credentials {
            &format!("account {}, any credentials", config.auth.default_tenant())
        } else if config.auth.keys.is_empty() {
            "credentials from `hikyaku key create`"
        } else {
            "credentials from auth.keys"
        };
        writeln!(err, "hikyaku dev: SQS at {endpoint}, {credentials}")?;
        if let Some(console) = console(config) {
            writeln!(err, "console at {console}")?;
        }
        if let Some(token) = &self.admin_token {
            writeln!(err, "admin token {token}")?;
        }
        writeln!(err, "data in {}{note}", config.data_dir.display())?;
        writeln!(err)?;
        writeln!(err, "{}", endpoint_exports(&endpoint, &config.region))?;
        if config.auth.accept_any_credentials {
            writeln!(
                err,
                "  export AWS_ACCESS_KEY_ID=any AWS_SECRET_ACCESS_KEY=any"
            )?;
        }
        // Earlier versions of AWS's command line do not read the endpoint from the environment.
        writeln!(
            err,
            "  aws --endpoint-url {endpoint} sqs create-queue --queue-name orders"
        )?;
        match config.admin.listen {
            Some(OPERATORS) => writeln!(err, "  hikyaku queue list")?,
            Some(other) => writeln!(err, "  hikyaku queue list --admin {other}")?,
            None => {}
        }
        writeln!(err)
    }
}

fn local_endpoint(config: &Config) -> String {
    let mut address = config.listen;
    if address.ip().is_unspecified() {
        address.set_ip(Ipv4Addr::LOCALHOST.into());
    }
    format!("{}://{address}", config.scheme())
}

fn console(config: &Config) -> Option<String> {
    let address = config.admin.listen?;
    Some(format!("{}://{address}/", config.admin_scheme()))
}

/// Shell commands that direct an SDK to the server. `AWS_ENDPOINT_URL` would also redirect other services, such as S3.
fn endpoint_exports(endpoint: &str, region: impl std::fmt::Display) -> String {
    format!(
        "  export AWS_ENDPOINT_URL_SQS={endpoint} AWS_REGION={region} AWS_DEFAULT_REGION={region} \
         AWS_ENDPOINT_URL_SNS={endpoint}\n  \
         export AWS_ENDPOINT_URL_EVENTBRIDGE={endpoint} AWS_ENDPOINT_URL_SCHEDULER={endpoint}"
    )
}

/// With `--account-id`, commands for the default account act on the new one, and could hit a queue of the same name.
async fn check_default_account_is_empty(tenant: &LocalTenant) -> anyhow::Result<()> {
    let default = tenant.of(TenantId::DEFAULT);
    let listed = default.run("ListQueues", br#"{"MaxResults":1}"#).await?;
    let listed: serde_json::Value = serde_json::from_slice(&listed)?;
    ensure!(
        listed["QueueUrls"][0].is_null(),
        "--account-id would hide the queues of account {}: use another --data-dir, or delete them first",
        TenantId::DEFAULT
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::endpoint_exports;

    #[test]
    fn the_startup_hint_sets_the_endpoint_of_every_messaging_api() {
        let exports = endpoint_exports("http://127.0.0.1:9324", "us-east-1");
        for service in ["SQS", "SNS", "EVENTBRIDGE", "SCHEDULER"] {
            let variable = format!(" AWS_ENDPOINT_URL_{service}=http://127.0.0.1:9324");
            assert!(exports.contains(&variable), "{exports}");
        }
    }
}
