//! `hikyaku doctor`: finds out why something does not work, step by step as a user would.
//!
//! A step that fails ends the steps that need it. Each finding is one line with the cause and what to do. Nothing is changed.

mod cluster;
mod configuration;
mod endpoint;
mod patterns;
mod policies;
mod port;
mod queues;
mod report;
mod tags;
mod targets;
mod zones;

use super::{Unhealthy, block_on};
use crate::connection::{DEFAULT_ADDRESS, TenantArgs};
use crate::output::table::Table;
use anyhow::Error;
use clap::Args;
use report::{Finding, Report};
use serde_json::{Value, json};
use std::path::PathBuf;

#[derive(Debug, Args)]
pub struct Doctor {
    #[command(flatten)]
    args: TenantArgs,

    /// Also check a local node: this configuration file, the files it refers to, the data directory and the ports.
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,

    /// Also check a queue URL that a client uses. Requires `--endpoint-url`.
    #[arg(long, value_name = "URL", requires = "endpoint_url")]
    queue_url: Option<String>,
}

impl Doctor {
    pub fn run(self) -> anyhow::Result<()> {
        block_on(async {
            let report = self.examine().await;
            let output = &self.args.connection.output;
            let mut table =
                Table::new(&["CHECK", "RESULT", "DETAILS"]).csv_name("DETAILS", "found");
            for finding in &report.0 {
                let result = if finding.is_good { "ok" } else { "problem" };
                let check = match finding.check {
                    port::CHECK if output.is_text() => "admin port",
                    check => check,
                };
                table.row([check, result, &finding.text]);
            }
            let json = |finding: &Finding| json!({ "check": finding.check, "ok": finding.is_good, "found": finding.text });
            output.print(&table, || report.0.iter().map(json).collect::<Value>())?;
            match report.faults() {
                0 => Ok(()),
                1 => Err(Error::new(Unhealthy("found 1 problem".to_owned()))),
                several => Err(Error::new(Unhealthy(format!("found {several} problems")))),
            }
        })
    }

    async fn examine(&self) -> Report {
        let mut report = Report::default();
        let mut local = None;
        if let Some(file) = &self.config {
            match configuration::check(file, &mut report) {
                Some(config) => local = Some(config),
                None => return report,
            }
        }
        let chosen = report.take("context", self.args.chosen());
        let Some(mut chosen) = chosen else {
            return report;
        };
        let url = chosen.endpoint_url.clone();
        if let Some(config) = local {
            configuration::check_ready(&config, &mut report).await;
            if chosen.admin.is_empty() {
                chosen.admin = configuration::operators_port(&config).into_iter().collect();
                chosen.token_file = chosen.token_file.or(config.admin.token_file);
            }
        } else if chosen.admin.is_empty() && url.is_none() {
            chosen.admin.push(DEFAULT_ADDRESS.to_owned());
        }
        let mut survey = None;
        for address in &chosen.admin {
            let answer = port::check(&chosen, address, &mut report).await;
            survey = survey.or(answer);
        }
        if let Some((mut connection, survey)) = survey {
            cluster::check(&survey, &mut report);
            zones::check(&survey, &mut report);
            // Its lists would wait for missing leaders.
            if survey.current && survey.groups.iter().all(|group| group.leader.is_some()) {
                targets::check(&mut connection, &mut report).await;
                tags::check(&mut connection, &mut report).await;
                queues::check(&mut connection, &mut report).await;
                policies::check(&mut connection, &mut report).await;
            }
        }
        if let Some(url) = url {
            endpoint::check(&url, self.queue_url.as_deref(), &chosen, &mut report).await;
        }
        report
    }
}
