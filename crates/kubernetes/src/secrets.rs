//! Fills the Secrets that the chart renders without data, and keeps a backup of them outside the manifest.

use crate::api::ApiError;
use crate::generate::{Content, Data};
use crate::lost_secrets::{LostSecret, LostSecrets};
use crate::release::Release;
use crate::secret_plan::{IMPORTED, Writer, plan};
use base64::prelude::{BASE64_STANDARD, Engine};
use serde::Deserialize;
use serde_json::{Map, Value, json};
use std::collections::BTreeSet;
use std::str::FromStr;

/// Charts that have the values of Secrets in their manifests, as prefixes of the label `helm.sh/chart`.
const OLD_CHARTS: [&str; 2] = ["hikyaku-0.1.", "hikyaku-0.2."];

/// Keeps the generated Secrets of a release and their backup in step.
pub struct SecretSync {
    specs: Vec<SecretSpec>,
    instance: String,
    delete_with_volumes: bool,
    /// The Secrets that this process has backed up.
    watched: BTreeSet<String>,
    missing: Vec<String>,
    lost: Vec<LostSecret>,
}

/// A generated Secret, parsed from JSON such as `{"name": "queues-admin", "kind": "adminTokens"}`.
#[derive(Clone, Debug, Deserialize)]
pub struct SecretSpec {
    name: String,
    #[serde(flatten)]
    content: Content,
}

/// Why the Secrets are not complete.
#[derive(Debug, thiserror::Error)]
pub enum SecretError {
    /// A request failed.
    #[error(transparent)]
    Api(#[from] ApiError),
    /// A name is not valid in a certificate.
    #[error("cannot generate a certificate: {0}")]
    Certificate(#[from] rcgen::Error),
    /// New values would lock clients out, or not decrypt existing volumes.
    #[error("{0}")]
    Lost(LostSecrets),
}

impl FromStr for SecretSpec {
    type Err = serde_json::Error;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        serde_json::from_str(text)
    }
}

impl SecretSync {
    /// `instance` labels the backup. With `delete_with_volumes` the StatefulSet owns it, as it owns the volume claims.
    pub fn new(specs: Vec<SecretSpec>, instance: String, delete_with_volumes: bool) -> Self {
        Self {
            specs,
            instance,
            delete_with_volumes,
            watched: BTreeSet::new(),
            missing: Vec::new(),
            lost: Vec::new(),
        }
    }

    /// Checks each Secret once, and returns the names of those whose values it wrote.
    pub async fn run(&mut self, release: &Release) -> Result<Vec<String>, SecretError> {
        self.missing.clear();
        self.lost.clear();
        let mut written = Vec::new();
        for spec in self.specs.clone() {
            if self.sync(release, &spec).await? {
                written.push(spec.name);
            }
        }
        if !self.lost.is_empty() {
            return Err(SecretError::Lost(LostSecrets(std::mem::take(
                &mut self.lost,
            ))));
        }
        Ok(written)
    }

    /// The generated certificates, with the names of their Secrets.
    pub(crate) fn certificates(&self) -> Vec<(String, Content)> {
        self.specs
            .iter()
            .filter(|spec| matches!(spec.content, Content::Certificate { .. }))
            .map(|spec| (spec.name.clone(), spec.content.clone()))
            .collect()
    }

    /// The Secrets that did not exist during the last run.
    pub fn missing(&self) -> &[String] {
        &self.missing
    }

    async fn sync(&mut self, release: &Release, spec: &SecretSpec) -> Result<bool, SecretError> {
        let path = release.path(&format!("secrets/{}", spec.name));
        // The manifest decides whether the Secret exists.
        let Some(secret) = release.api.get(&path).await? else {
            self.missing.push(spec.name.clone());
            return Ok(false);
        };
        let backup = release
            .api
            .get(&backup_path(release))
            .await?
            .unwrap_or_default();
        let prefix = format!("{}.", spec.name);
        let (live, saved) = (decode(&secret, ""), decode(&backup, &prefix));
        let writer = self.writer(spec, &secret);
        let wanted = match plan(&spec.content, &live, &saved, writer) {
            Some(wanted) => wanted,
            None => match LostSecret::of(&spec.name, &spec.content, &live) {
                Some(lost) if was_used(release, &secret).await? => {
                    self.lost.push(lost);
                    return Ok(false);
                }
                Some(_) | None => spec.content.generate()?,
            },
        };
        let changed = wanted
            .iter()
            .any(|(key, value)| live.get(key) != Some(value));
        // Applying unchanged values makes this a co-owner of them, so Helm's server-side apply does not remove them.
        if changed || writer == Writer::Unknown {
            let object = update(&spec.name, &secret, encode(&wanted, ""));
            release.api.apply(&path, &object).await?;
        }
        let lacks_owner =
            self.delete_with_volumes && backup["metadata"]["ownerReferences"].is_null();
        if wanted != saved || writer == Writer::Unknown || lacks_owner {
            let mut data = backup["data"].as_object().cloned().unwrap_or_default();
            data.retain(|key, _| !key.starts_with(&prefix));
            data.extend(encode(&wanted, &prefix));
            if spec.content == Content::SealingKey && wanted != saved {
                data.extend(encode(&saved, "previous."));
            }
            self.save(release, &backup, data).await?;
        }
        let imported = live.into_keys().filter(|key| key.starts_with(IMPORTED));
        let removals: Map<_, _> = imported.map(|key| (key, Value::Null)).collect();
        if !removals.is_empty() {
            release
                .api
                .patch(&path, &json!({ "data": removals }))
                .await?;
        }
        self.watched.insert(spec.name.clone());
        Ok(changed)
    }

    fn writer(&self, spec: &SecretSpec, secret: &Value) -> Writer {
        let chart = secret["metadata"]["labels"]["helm.sh/chart"]
            .as_str()
            .unwrap_or_default();
        if !self.watched.contains(&spec.name) {
            Writer::Unknown
        } else if OLD_CHARTS.iter().any(|old| chart.starts_with(old)) {
            Writer::OldChart
        } else {
            Writer::Operator
        }
    }

    async fn save(
        &self,
        release: &Release,
        backup: &Value,
        data: Map<String, Value>,
    ) -> Result<(), ApiError> {
        let mut object = update(&backup_name(release), backup, data);
        let metadata = &mut object["metadata"];
        metadata["labels"] = json!({ "app.kubernetes.io/name": "hikyaku", "app.kubernetes.io/instance": self.instance });
        // Argo CD may take everything with the instance label for its own.
        metadata["annotations"] = json!({
            "argocd.argoproj.io/sync-options": "Prune=false,Delete=false",
            "argocd.argoproj.io/compare-options": "IgnoreExtraneous",
        });
        if self.delete_with_volumes {
            let Some(set) = release.stateful_set().await? else {
                return Ok(());
            };
            let uid = &set["metadata"]["uid"];
            metadata["ownerReferences"] = json!([{ "apiVersion": "apps/v1", "kind": "StatefulSet", "name": release.name, "uid": uid }]);
        }
        release.api.apply(&backup_path(release), &object).await
    }
}

/// Whether nodes have run before. In a new release the Secret is created before the claims, and no node starts without it.
async fn was_used(release: &Release, secret: &Value) -> Result<bool, ApiError> {
    let set = release.stateful_set().await?.unwrap_or_default();
    let created_at = secret["metadata"]["creationTimestamp"]
        .as_str()
        .unwrap_or_default();
    let claims = release.claims().await?;
    Ok(set["status"]["readyReplicas"].as_u64().unwrap_or(0) > 0
        || claims
            .iter()
            .any(|claim| claim.provisioned && *claim.created_at < *created_at))
}

fn backup_name(release: &Release) -> String {
    format!("{}-key-backup", release.name)
}

fn backup_path(release: &Release) -> String {
    release.path(&format!("secrets/{}", backup_name(release)))
}

/// A Secret to apply, which is rejected if `current` has changed since it was read.
fn update(name: &str, current: &Value, data: Map<String, Value>) -> Value {
    let version = current["metadata"]["resourceVersion"]
        .as_str()
        .unwrap_or_default();
    let metadata = json!({ "name": name, "resourceVersion": version });
    json!({ "apiVersion": "v1", "kind": "Secret", "metadata": metadata, "data": data })
}

pub(crate) fn decode(secret: &Value, prefix: &str) -> Data {
    let entry = |(key, value): (&String, &Value)| {
        let value = BASE64_STANDARD.decode(value.as_str()?).ok()?;
        Some((key.strip_prefix(prefix)?.to_owned(), value))
    };
    secret["data"]
        .as_object()
        .into_iter()
        .flatten()
        .filter_map(entry)
        .collect()
}

pub(crate) fn encode(data: &Data, prefix: &str) -> Map<String, Value> {
    let entry = |(key, value)| {
        (
            format!("{prefix}{key}"),
            BASE64_STANDARD.encode(value).into(),
        )
    };
    data.iter().map(entry).collect()
}
