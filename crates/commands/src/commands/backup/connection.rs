//! The admin port as the cluster of a backup or restore.

use std::time::Duration;

use hikyaku_backup::{BackupError, Cluster, PATIENCE};
use hikyaku_proto::admin as wire;
use tokio::time::{Instant, sleep};

use crate::connection::admin::{Connection, NotReady};
use crate::connection::channel::Client;
use crate::output::note;

const PAUSE: Duration = Duration::from_secs(1);

macro_rules! rpcs {
    ($($name:ident($request:ident) -> $response:ident;)+) => {
        impl Cluster for Connection {
            $(async fn $name(&mut self, request: wire::$request) -> Result<wire::$response, BackupError> {
                patiently(async || self.call(Client::$name, Clone::clone(&request)).await).await
            })+
        }
    };
}

hikyaku_backup::cluster_rpcs!(rpcs);

async fn patiently<T>(
    mut attempt: impl AsyncFnMut() -> anyhow::Result<T>,
) -> Result<T, BackupError> {
    let deadline = Instant::now() + PATIENCE;
    let mut is_noted = false;
    loop {
        match attempt().await {
            Err(error) if error.is::<NotReady>() && Instant::now() < deadline => {
                if !std::mem::replace(&mut is_noted, true) {
                    let cause = error.to_string();
                    let cause = cause.trim_end_matches("; try again");
                    note(&format!(
                        "{cause}; retrying for up to {} s",
                        PATIENCE.as_secs()
                    ));
                }
                sleep(PAUSE).await;
            }
            result => return result.map_err(|error| BackupError::Cluster(format!("{error:#}"))),
        }
    }
}
