//! Decides and shows what `backup verify` has found.

use anyhow::ensure;
use hikyaku_backup::{Backup, Contents, Corruption, KeyProblems, Repository, verify_keys};
use serde_json::{Value, json};

use crate::commands::Unhealthy;
use crate::connection::ConnectionArgs;
use crate::connection::admin::Connection;
use crate::output::table::Table;
use crate::output::{OutputArgs, note};

/// The findings for one backup.
pub struct Verdict {
    id: String,
    corrupted: Vec<Corruption>,
    /// What was left out when it was created.
    incomplete: Vec<String>,
    /// `None` if its keys were not checked.
    keys: Option<KeyProblems>,
}

impl Verdict {
    pub fn new(
        id: String,
        contents: &Contents,
        corrupted: Vec<Corruption>,
        keys: Option<KeyProblems>,
    ) -> Self {
        let sources = contents.unfinished_restores.iter();
        let mut incomplete: Vec<_> = sources
            .map(|source| {
                format!("it lacks the queues that were being restored from backup {source}")
            })
            .collect();
        if contents.corrupted > 0 {
            incomplete.push(format!(
                "it lacks {} messages that no replica could read",
                contents.corrupted
            ));
        }
        Self {
            id,
            corrupted,
            incomplete,
            keys,
        }
    }

    fn unreadable(&self) -> &[String] {
        self.keys.as_ref().map_or(&[], |keys| &keys.unreadable)
    }

    fn erased(&self) -> &[String] {
        self.keys.as_ref().map_or(&[], |keys| &keys.erased)
    }

    fn problems(&self) -> Vec<String> {
        let corrupted = self.corrupted.iter().map(ToString::to_string);
        let incomplete = self
            .incomplete
            .iter()
            .map(|text| format!("incomplete: {text}"));
        let unreadable = self
            .unreadable()
            .iter()
            .map(|text| format!("cannot decrypt {text}"));
        corrupted.chain(incomplete).chain(unreadable).collect()
    }

    fn json(&self) -> Value {
        json!({
            "id": self.id,
            "intact": self.problems().is_empty(),
            "corrupted": self.corrupted,
            "incomplete": self.incomplete,
            "keys_checked": self.keys.is_some(),
            "unreadable": self.unreadable(),
            "erased": self.erased(),
        })
    }
}

/// Checks the keys of each backup if that `is_required`, or if a cluster is configured and allows it. Empty otherwise.
pub async fn check_keys(
    repository: &Repository,
    backups: &[Backup],
    args: &ConnectionArgs,
    is_required: bool,
) -> anyhow::Result<Vec<KeyProblems>> {
    let checked = async {
        ensure!(
            is_required || !args.chosen()?.admin.is_empty(),
            "--keys checks them against a cluster"
        );
        let mut connection = Connection::open(args).await?;
        anyhow::Ok(verify_keys(repository, backups, &mut connection).await?)
    };
    match checked.await {
        Err(error) if !is_required => {
            note(&format!("the keys were not checked: {error}"));
            Ok(Vec::new())
        }
        checked => checked,
    }
}

/// Prints the verdicts, and fails unless all backups are intact.
pub fn report(verdicts: &[Verdict], output: &OutputArgs) -> anyhow::Result<()> {
    let mut table = Table::new(&["ID", "RESULT"]);
    for verdict in verdicts {
        let (id, problems) = (&verdict.id, verdict.problems());
        if problems.is_empty() {
            table.row([id.as_str(), "intact"]);
        }
        for problem in problems {
            table.row([id.clone(), problem]);
        }
        for tenant in verdict.erased() {
            note(&format!(
                "a restore of {id} needs --skip-unreadable for the deleted {tenant}"
            ));
        }
    }
    output.print(&table, || verdicts.iter().map(Verdict::json).collect())?;

    let failure = |kind: &str, advice: &str, applies: fn(&&Verdict) -> bool| {
        let count = verdicts.iter().filter(applies).count();
        (count > 0).then(|| format!("{kind} backups: {count}. {advice}"))
    };
    let failures = [
        failure(
            "corrupted",
            "Take a new one with `hikyaku backup create --full`",
            |verdict| !verdict.corrupted.is_empty(),
        ),
        failure(
            "incomplete",
            "Take a new one once `hikyaku cluster status` shows no problem",
            |verdict| !verdict.incomplete.is_empty(),
        ),
        failure(
            "unreadable",
            "Give the nodes the missing key, or take a new backup if it was rotated",
            |verdict| !verdict.unreadable().is_empty(),
        ),
    ];
    let failures: Vec<_> = failures.into_iter().flatten().collect();
    ensure!(failures.is_empty(), Unhealthy(failures.join("; ")));
    Ok(())
}
