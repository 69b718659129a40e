//! Access keys for an SQS endpoint, from where AWS's tools have them: the environment, or a profile in the user's files.

use crate::credential_process::{self, AccessKey};
use crate::credentials::Credentials;
use anyhow::{Context, bail};
use hikyaku_text::read_text;
use std::collections::BTreeMap;
use std::env;
use std::io::ErrorKind;
use std::path::PathBuf;
use std::time::SystemTime;
use zeroize::Zeroizing;

const DEFAULT_REGION: &str = "us-east-1";

/// The key that signs on loopback when none is given: `hikyaku dev` and emulators take any.
const ANY_KEY: &str = "any";

/// What happens if no profile is named and no key is found.
#[derive(Clone, Copy, Debug)]
pub enum Fallback {
    /// It is an error.
    Fail,
    /// A placeholder key signs. The function shows a warning about an unusable default profile.
    Placeholder(fn(&str)),
}

/// The credentials for an endpoint, and when they expire. Those of the environment win over the profile.
pub fn credentials(
    profile: Option<String>,
    region: Option<String>,
    fallback: Fallback,
) -> anyhow::Result<(Credentials, Option<SystemTime>)> {
    let named = profile.or_else(|| variable("AWS_PROFILE"));
    let profile = Profile::read(named.as_deref())?;
    let key = match (
        variable("AWS_ACCESS_KEY_ID"),
        variable("AWS_SECRET_ACCESS_KEY"),
    ) {
        (Some(id), Some(secret)) => AccessKey::new(id, secret, variable("AWS_SESSION_TOKEN")),
        (None, None) => key_of_profile(&profile, named.as_deref(), fallback)?,
        (Some(_), None) => bail!("AWS_ACCESS_KEY_ID is set without AWS_SECRET_ACCESS_KEY"),
        (None, Some(_)) => bail!("AWS_SECRET_ACCESS_KEY is set without AWS_ACCESS_KEY_ID"),
    };
    in_region(key, region.or_else(|| profile.text("region")))
}

/// The credentials of a profile, whatever keys the environment has.
pub fn credentials_of(name: &str) -> anyhow::Result<(Credentials, Option<SystemTime>)> {
    let profile = Profile::read(Some(name))?;
    in_region(
        key_of_profile(&profile, Some(name), Fallback::Fail)?,
        profile.text("region"),
    )
}

/// The same for a region, or else for the profile's own, which here wins over that of the environment.
pub fn credentials_in(
    name: &str,
    region: Option<&str>,
) -> anyhow::Result<(Credentials, Option<SystemTime>)> {
    let (credentials, expires_at) = credentials_of(name)?;
    let own = Profile::read(Some(name))?.text("region");
    match region.or(own.as_deref()) {
        Some(region) => Ok((credentials.in_region(region)?, expires_at)),
        None => Ok((credentials, expires_at)),
    }
}

/// The region of the environment wins over `configured`.
fn in_region(
    key: AccessKey,
    configured: Option<String>,
) -> anyhow::Result<(Credentials, Option<SystemTime>)> {
    let region = variable("AWS_REGION").or_else(|| variable("AWS_DEFAULT_REGION"));
    let region = region
        .or(configured)
        .unwrap_or_else(|| DEFAULT_REGION.to_owned());
    let credentials = Credentials::new(key.id, key.secret, key.session_token, region)?;
    Ok((credentials, key.expires_at))
}

/// The variables that the AWS SDK of a child process needs to find the same key as [`credentials`].
///
/// A real key is not copied, so the SDK renews it by itself. The placeholder is left out if it could hide a real key.
pub fn sdk_variables(profile: Option<&str>) -> Vec<(&'static str, String)> {
    if let Some(name) = profile {
        return vec![("AWS_PROFILE", name.to_owned())];
    }
    let sources = [
        "AWS_ACCESS_KEY_ID",
        "AWS_PROFILE",
        "AWS_CONTAINER_CREDENTIALS_FULL_URI",
        "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI",
    ];
    let is_keyless = |profile: Profile| {
        profile.text("credential_process").is_none() && matches!(profile.key(), Ok(None))
    };
    if sources.iter().any(|name| variable(name).is_some())
        || !Profile::read(None).is_ok_and(is_keyless)
    {
        return Vec::new();
    }
    vec![
        ("AWS_ACCESS_KEY_ID", ANY_KEY.to_owned()),
        ("AWS_SECRET_ACCESS_KEY", ANY_KEY.to_owned()),
    ]
}

fn key_of_profile(
    profile: &Profile,
    named: Option<&str>,
    fallback: Fallback,
) -> anyhow::Result<AccessKey> {
    let key = profile
        .key()
        .with_context(|| format!("profile {}", named.unwrap_or("default")));
    let placeholder = || AccessKey::new(ANY_KEY.to_owned(), ANY_KEY.to_owned(), None);
    match (key, named, fallback) {
        (Ok(Some(key)), ..) => Ok(key),
        (Ok(None), None, Fallback::Placeholder(_)) => Ok(placeholder()),
        // A default profile that is meant for AWS must not block the use of a local server.
        (Err(error), None, Fallback::Placeholder(warn)) => {
            warn(&format!(
                "warning: {error:#}; signing with a placeholder key"
            ));
            Ok(placeholder())
        }
        (Err(error), ..) => Err(error),
        (Ok(None), Some(name), _) => bail!(
            "profile {name} has no credentials: set aws_access_key_id and aws_secret_access_key, or credential_process"
        ),
        (Ok(None), None, Fallback::Fail) => bail!(
            "no credentials found: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_PROFILE"
        ),
    }
}

/// Fails if one of these sources of credentials is set.
fn reject(sources: &[&str], value: impl Fn(&str) -> Option<String>) -> anyhow::Result<()> {
    match sources.iter().find(|name| value(name).is_some()) {
        Some(name) => bail!(
            "{name} is not supported: use access keys or credential_process, or export keys with \
             `aws configure export-credentials --format env`"
        ),
        None => Ok(()),
    }
}

/// An environment variable; `None` if it is empty.
pub(crate) fn variable(name: &str) -> Option<String> {
    env::var(name).ok().filter(|value| !value.is_empty())
}

/// The settings of a profile, from both files.
pub(crate) struct Profile {
    settings: BTreeMap<String, String>,
    /// The `services` section that it names.
    services: BTreeMap<String, String>,
}

impl Profile {
    /// Reads a profile, or the default one, which need not exist.
    pub(crate) fn read(named: Option<&str>) -> anyhow::Result<Self> {
        let config = read("AWS_CONFIG_FILE", ".aws/config")?.unwrap_or_default();
        let keys = read("AWS_SHARED_CREDENTIALS_FILE", ".aws/credentials")?.unwrap_or_default();
        let profile = Self::parse(named.unwrap_or("default"), &config, &keys);
        if let Some(name) = named.filter(|_| profile.settings.is_empty()) {
            bail!("profile {name} not found in ~/.aws/credentials or ~/.aws/config");
        }
        Ok(profile)
    }

    pub(crate) fn parse(name: &str, config: &str, credentials: &str) -> Self {
        let mut settings = match name {
            "default" => section_of(config, name),
            name => section_of(config, &format!("profile {name}")),
        };
        settings.extend(section_of(credentials, name));
        let services = settings.get("services");
        let services = services.map(|name| section_of(config, &format!("services {name}")));
        Self {
            settings,
            services: services.unwrap_or_default(),
        }
    }

    /// A setting of one service. Fails if the profile names a `services` section that does not exist.
    pub(crate) fn service_setting(
        &self,
        service: &str,
        key: &str,
    ) -> anyhow::Result<Option<String>> {
        if let Some(name) = self.text("services").filter(|_| self.services.is_empty()) {
            bail!("section [services {name}] not found in ~/.aws/config");
        }
        let value = self.services.get(&format!("{service}.{key}"));
        Ok(value.filter(|value| !value.is_empty()).cloned())
    }

    /// The profile's access key, if it has a source for one.
    fn key(&self) -> anyhow::Result<Option<AccessKey>> {
        let setting = |name: &str| self.text(name);
        // Keys next to a role belong to another identity: the one that assumes it.
        reject(&["web_identity_token_file", "role_arn"], setting)?;
        if let Some((id, secret)) =
            setting("aws_access_key_id").zip(setting("aws_secret_access_key"))
        {
            return Ok(Some(AccessKey::new(
                id,
                secret,
                setting("aws_session_token"),
            )));
        }
        if let Some(command) = setting("credential_process") {
            return credential_process::run(&command)
                .context("credential_process")
                .map(Some);
        }
        reject(&["sso_session", "sso_start_url", "login_session"], setting)?;
        reject(&["AWS_WEB_IDENTITY_TOKEN_FILE"], variable)?;
        Ok(None)
    }

    pub(crate) fn text(&self, key: &str) -> Option<String> {
        self.settings
            .get(key)
            .filter(|value| !value.is_empty())
            .cloned()
    }
}

/// The text of one of AWS's files; `None` if there is none.
fn read(name: &str, below_home: &str) -> anyhow::Result<Option<Zeroizing<String>>> {
    let home = || Some(env::home_dir()?.join(below_home));
    let Some(path) = variable(name).map(PathBuf::from).or_else(home) else {
        return Ok(None);
    };
    match read_text(&path) {
        Ok(text) => Ok(Some(text)),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error).with_context(|| format!("cannot read {}", path.display())),
    }
}

/// The settings under `[section]`: lines of `key = value`. Comments are lines of their own. A setting that is
/// indented below a key without a value is named `parent.key`.
fn section_of(text: &str, section: &str) -> BTreeMap<String, String> {
    let mut settings = BTreeMap::new();
    let mut is_meant = false;
    let mut parent: Option<(String, usize)> = None;
    for line in text.lines() {
        let indent = line.len() - line.trim_start().len();
        let line = line.trim();
        if let Some(name) = line.strip_prefix('[') {
            let name = name.split(']').next().unwrap_or_default();
            parent = None;
            is_meant = name.split_whitespace().eq(section.split_whitespace());
        } else if is_meant
            && !line.starts_with(['#', ';'])
            && let Some((key, value)) = line.split_once('=')
        {
            let (mut key, value) = (key.trim().to_lowercase(), value.trim());
            match &parent {
                Some((name, outer)) if indent > *outer => key = format!("{name}.{key}"),
                _ => parent = value.is_empty().then(|| (key.clone(), indent)),
            }
            settings.insert(key, value.to_owned());
        }
    }
    settings
}

#[cfg(test)]
mod tests {
    use super::section_of;

    #[test]
    fn a_profile_has_the_settings_of_its_section() {
        let text = "[default]\r\nregion=eu\r\n\r\n[profile  shop] # ours\r\n# region = no\r\nregion = us = 1\r\n[x]\nregion=z";
        let region = |section| section_of(text, section).remove("region");
        assert_eq!(region("default").as_deref(), Some("eu"));
        assert_eq!(region("profile shop").as_deref(), Some("us = 1"));
        assert_eq!(region("shop"), None);
    }
}
