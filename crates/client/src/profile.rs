//! Credentials for an SQS endpoint, from where AWS's tools have them: the environment, or a profile in the user's files.

use crate::amazon::{amazon_region, sts_beside};
use crate::credential_process;
use crate::credentials::Credentials;
use crate::session::CredentialSource;
use crate::trust::Trust;
use crate::web_identity::{ForeignToken, WebIdentity};
use anyhow::{Context, bail};
use hikyaku_text::read_text;
use std::collections::BTreeMap;
use std::env;
use std::io::ErrorKind;
use std::path::PathBuf;
use std::time::SystemTime;
use zeroize::Zeroizing;

pub use crate::credential_process::AccessKey;

const DEFAULT_REGION: &str = "us-east-1";

/// The key that signs on loopback when none is given: `hikyaku dev` and emulators take any.
const ANY_KEY: &str = "any";

/// The token file, role and session name of a web identity, in the environment and in a profile.
const IDENTITY_VARIABLES: [&str; 3] = [
    "AWS_WEB_IDENTITY_TOKEN_FILE",
    "AWS_ROLE_ARN",
    "AWS_ROLE_SESSION_NAME",
];
const IDENTITY_SETTINGS: [&str; 3] = ["web_identity_token_file", "role_arn", "role_session_name"];

/// What happens if no profile is named and no key is found.
#[derive(Clone, Copy, Debug)]
pub enum Fallback {
    /// It is an error.
    Fail,
    /// A placeholder key signs. The function shows a warning about an unusable default profile.
    Placeholder(fn(&str)),
}

/// The SQS endpoint that credentials are for.
#[derive(Clone, Copy, Debug)]
pub struct Server<'a> {
    /// Its URL.
    pub url: &'a str,
    /// The CAs to trust, also for STS.
    pub trust: &'a Trust,
}

/// Credentials, and when the caller must load them again. Web identity renews itself.
pub type Loaded = (CredentialSource, Option<SystemTime>);

/// A search for credentials.
struct Lookup<'a> {
    server: Server<'a>,
    profile: Profile,
    region: String,
    /// The environment, as far as it applies.
    variable: &'a dyn Fn(&str) -> Option<String>,
}

/// The credentials for an endpoint, in `region` or else the profile's. Those of the environment win over the profile.
pub fn credentials(
    server: Server<'_>,
    profile: Option<String>,
    region: Option<String>,
    fallback: Fallback,
) -> anyhow::Result<Loaded> {
    let named = profile.or_else(|| variable("AWS_PROFILE"));
    let profile = Profile::read(named.as_deref())?;
    let lookup = Lookup::new(server, profile, region, &variable);
    match (
        variable("AWS_ACCESS_KEY_ID"),
        variable("AWS_SECRET_ACCESS_KEY"),
    ) {
        (Some(id), Some(secret)) => {
            lookup.fixed(AccessKey::new(id, secret, variable("AWS_SESSION_TOKEN")))
        }
        (None, None) => lookup.load(named.as_deref(), fallback),
        (Some(_), None) => bail!("AWS_ACCESS_KEY_ID is set without AWS_SECRET_ACCESS_KEY"),
        (None, Some(_)) => bail!("AWS_SECRET_ACCESS_KEY is set without AWS_ACCESS_KEY_ID"),
    }
}

/// The credentials of a profile, in `region` or else its own. The environment supplies only a missing region.
pub fn credentials_of(
    server: Server<'_>,
    name: &str,
    region: Option<String>,
) -> anyhow::Result<Loaded> {
    let profile = Profile::read(Some(name))?;
    let region = region
        .or_else(|| profile.text("region"))
        .or_else(region_variable);
    Lookup::new(server, profile, region, &|_| None).load(Some(name), Fallback::Fail)
}

/// The web identity of the environment or its profile, if there is one for this server.
pub fn web_identity(server: Server<'_>, region: &str) -> anyhow::Result<Option<CredentialSource>> {
    match ambient_identity(server, None, Some(region.to_owned())) {
        Err(error) if error.is::<ForeignToken>() => Ok(None),
        identity => Ok(identity?.map(CredentialSource::web_identity)),
    }
}

/// Where a web identity for this server is exchanged. Without it, the SDK of a child process would send the token to AWS.
pub fn sts_url(server: Server<'_>, profile: Option<&str>) -> Option<String> {
    Some(
        ambient_identity(server, profile, region_variable())
            .ok()??
            .sts_url,
    )
}

fn ambient_identity(
    server: Server<'_>,
    profile: Option<&str>,
    region: Option<String>,
) -> anyhow::Result<Option<WebIdentity>> {
    let profile = Profile::selected(profile).unwrap_or_default();
    Lookup::new(server, profile, region, &variable).identity()
}

/// The region of the environment.
pub fn region_variable() -> Option<String> {
    variable("AWS_REGION").or_else(|| variable("AWS_DEFAULT_REGION"))
}

/// The region of the environment, or else of its profile, or else `us-east-1`.
pub fn configured_region() -> String {
    let region = region_variable().or_else(|| Profile::selected(None).ok()?.text("region"));
    region.unwrap_or_else(|| DEFAULT_REGION.to_owned())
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
        "AWS_WEB_IDENTITY_TOKEN_FILE",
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

impl<'a> Lookup<'a> {
    fn new(
        server: Server<'a>,
        profile: Profile,
        region: Option<String>,
        variable: &'a dyn Fn(&str) -> Option<String>,
    ) -> Self {
        let region = region.or_else(|| profile.text("region"));
        let region = amazon_region(server.url).or(region.as_deref());
        Self {
            server,
            profile,
            region: region.unwrap_or(DEFAULT_REGION).to_owned(),
            variable,
        }
    }

    fn fixed(&self, key: AccessKey) -> anyhow::Result<Loaded> {
        let credentials =
            Credentials::new(key.id, key.secret, key.session_token, self.region.clone())?;
        Ok((credentials.into(), key.expires_at))
    }

    /// The web identity of the environment, or else of the profile.
    fn identity(&self) -> anyhow::Result<Option<WebIdentity>> {
        let of_profile = || self.identity_in(IDENTITY_SETTINGS, &|name| self.profile.text(name));
        match self.identity_in(IDENTITY_VARIABLES, self.variable) {
            Ok(None) => of_profile(),
            Err(error) if error.is::<ForeignToken>() => of_profile()?.ok_or(error).map(Some),
            identity => identity,
        }
    }

    fn identity_in(
        &self,
        [file, role, session]: [&str; 3],
        value: &dyn Fn(&str) -> Option<String>,
    ) -> anyhow::Result<Option<WebIdentity>> {
        let Some(token_file) = value(file) else {
            return Ok(None);
        };
        let configured = self.profile.endpoint("sts", self.variable)?;
        let is_configured = configured.is_some();
        let sts_url = configured.unwrap_or_else(|| sts_beside(self.server.url, &self.region));
        let identity = WebIdentity {
            role_arn: value(role).with_context(|| format!("{file} is set without {role}"))?,
            session_name: value(session)
                .unwrap_or_else(|| format!("hikyaku-{:08x}", fastrand::u32(..))),
            token_file: token_file.into(),
            region: self.region.clone(),
            sts: self
                .server
                .trust
                .endpoint(&sts_url)
                .context("STS endpoint")?
                .into(),
            sts_url,
            is_configured,
        };
        identity.token()?;
        Ok(Some(identity))
    }

    /// A web identity, or else the profile's key.
    fn load(&self, named: Option<&str>, fallback: Fallback) -> anyhow::Result<Loaded> {
        let of_profile = || {
            self.profile
                .key()
                .with_context(|| format!("profile {}", named.unwrap_or("default")))
        };
        let key = match self.identity() {
            Ok(Some(identity)) => return Ok((CredentialSource::web_identity(identity), None)),
            Ok(None) => of_profile(),
            // EKS injects a token for AWS, which must not hide the key for another server.
            Err(error) if error.is::<ForeignToken>() && self.profile.text("role_arn").is_none() => {
                of_profile().and_then(|key| key.ok_or(error).map(Some))
            }
            Err(error) => Err(error),
        };
        self.fixed(or_fallback(key, named, fallback)?)
    }
}

fn or_fallback(
    key: anyhow::Result<Option<AccessKey>>,
    named: Option<&str>,
    fallback: Fallback,
) -> anyhow::Result<AccessKey> {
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
            "no credentials found: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, AWS_ROLE_ARN and \
             AWS_WEB_IDENTITY_TOKEN_FILE, or AWS_PROFILE"
        ),
    }
}

/// Fails if one of these sources of credentials is set.
fn reject(sources: &[&str], value: impl Fn(&str) -> Option<String>) -> anyhow::Result<()> {
    match sources.iter().find(|name| value(name).is_some()) {
        Some(name) => bail!(
            "{name} is not supported: use access keys, credential_process or a role with web_identity_token_file, or \
             export keys with `aws configure export-credentials --format env`"
        ),
        None => Ok(()),
    }
}

/// An environment variable; `None` if it is empty.
pub(crate) fn variable(name: &str) -> Option<String> {
    env::var(name).ok().filter(|value| !value.is_empty())
}

/// The settings of a profile, from both files.
#[derive(Default)]
pub struct Profile {
    settings: BTreeMap<String, String>,
    /// The `services` section that it names.
    services: BTreeMap<String, String>,
}

impl Profile {
    /// Reads a profile, or else that of `AWS_PROFILE`, or else the default one.
    pub(crate) fn selected(named: Option<&str>) -> anyhow::Result<Self> {
        Self::read(named.or(variable("AWS_PROFILE").as_deref()))
    }

    /// Reads a profile, or the default one, which need not exist.
    pub fn read(named: Option<&str>) -> anyhow::Result<Self> {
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

    /// The URL for a service, from `variable` or else from this profile.
    pub fn endpoint(
        &self,
        service: &str,
        variable: impl Fn(&str) -> Option<String>,
    ) -> anyhow::Result<Option<String>> {
        let ignore = variable("AWS_IGNORE_CONFIGURED_ENDPOINT_URLS")
            .or_else(|| self.text("ignore_configured_endpoint_urls"));
        if ignore.is_some_and(|value| value.eq_ignore_ascii_case("true")) {
            return Ok(None);
        }
        let specific = variable(&format!("AWS_ENDPOINT_URL_{}", service.to_uppercase()));
        if let Some(url) = specific.or_else(|| variable("AWS_ENDPOINT_URL")) {
            return Ok(Some(url));
        }
        let specific = self.service_setting(service, "endpoint_url")?;
        Ok(specific.or_else(|| self.text("endpoint_url")))
    }

    /// A setting of one service. Fails if the profile names a `services` section that does not exist.
    fn service_setting(&self, service: &str, key: &str) -> anyhow::Result<Option<String>> {
        if let Some(name) = self.text("services").filter(|_| self.services.is_empty()) {
            bail!("section [services {name}] not found in ~/.aws/config");
        }
        let value = self.services.get(&format!("{service}.{key}"));
        Ok(value.filter(|value| !value.is_empty()).cloned())
    }

    /// The profile's access key, if it has a source for one.
    pub fn key(&self) -> anyhow::Result<Option<AccessKey>> {
        let setting = |name: &str| self.text(name);
        // Keys next to a role belong to another identity: the one that assumes it.
        reject(&["role_arn"], setting)?;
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
        Ok(None)
    }

    /// A setting; `None` if it is empty.
    pub fn text(&self, key: &str) -> Option<String> {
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
    use base64::Engine;
    use base64::engine::general_purpose::URL_SAFE_NO_PAD;

    use super::*;

    /// Only resolves the settings, and connects nowhere.
    #[test]
    fn by_default_a_token_goes_only_to_the_server_of_its_audience() {
        let folder = tempfile::tempdir().unwrap();
        let (token_file, ca_file) = (folder.path().join("token"), folder.path().join("ca"));
        let authority = rcgen::generate_simple_self_signed(["ca".to_owned()]).unwrap();
        std::fs::write(&ca_file, authority.cert.pem()).unwrap();
        let config = format!(
            "[default]\nrole_arn=r\nweb_identity_token_file={}",
            token_file.display()
        );
        let sts_url = |url: &str, audience: &str, configured: Option<&str>| {
            let claims = URL_SAFE_NO_PAD.encode(format!(r#"{{"aud":{audience}}}"#));
            std::fs::write(&token_file, format!("e30.{claims}.c2ln")).unwrap();
            let variable = |name: &str| {
                configured
                    .filter(|_| name == "AWS_ENDPOINT_URL_STS")
                    .map(str::to_owned)
            };
            let server = Server {
                url,
                trust: &Trust::Only(ca_file.clone()),
            };
            let profile = Profile::parse("default", &config, "");
            let identity = Lookup::new(server, profile, None, &variable).identity();
            identity.map(|identity| identity.unwrap().sts_url)
        };
        let (ours, amazon) = (r#""hikyaku""#, r#"["other","sts.amazonaws.com"]"#);
        let (local, regional) = ("http://127.0.0.1:1", "https://sts.us-east-1.amazonaws.com");
        for (url, amazon_sts) in [
            (local, None),
            ("https://sqs-1.elb.eu-west-1.amazonaws.com", None),
            ("https://sqs.notamazonaws.com", None),
            (
                "http://sqs.eu-west-1.api.aws:80",
                Some("https://sts.eu-west-1.api.aws"),
            ),
            ("https://sqs.us-east-1.amazonaws.com", Some(regional)),
            ("https://Queue.AmazonAWS.com.", Some(regional)),
            (
                "https://vpce-1.sqs.us-east-1.vpce.amazonaws.com",
                Some(regional),
            ),
        ] {
            let (own, foreign) = amazon_sts.map_or((ours, amazon), |_| (amazon, ours));
            assert_eq!(sts_url(url, own, None).unwrap(), amazon_sts.unwrap_or(url));
            assert!(
                sts_url(url, foreign, None)
                    .unwrap_err()
                    .is::<ForeignToken>()
            );
            assert_eq!(sts_url(url, foreign, Some(local)).unwrap(), local);
        }
    }

    #[test]
    fn a_profile_has_the_settings_of_its_section() {
        let text = "[default]\r\nregion=eu\r\n\r\n[profile  shop] # ours\r\n# region = no\r\nregion = us = 1\r\n[x]\nregion=z";
        let region = |section| section_of(text, section).remove("region");
        assert_eq!(region("default").as_deref(), Some("eu"));
        assert_eq!(region("profile shop").as_deref(), Some("us = 1"));
        assert_eq!(region("shop"), None);
    }
}
