//! Credentials for an SQS endpoint, from where AWS's tools have them: the environment, or a profile in the user's files.

use crate::amazon::{amazon_region, sts_beside};
use crate::credential_process;
use crate::credentials::{Credentials, WORD_FORM, is_word};
use crate::environment::variable;
use crate::profile_file::{ProfileFile, Section, Setting};
use crate::session::CredentialSource;
use crate::setting_form;
use crate::trust::Trust;
use crate::web_identity::{ForeignToken, WebIdentity};
use anyhow::{Context, bail, ensure};
use std::time::SystemTime;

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
        checked_variable("AWS_ACCESS_KEY_ID")?,
        variable("AWS_SECRET_ACCESS_KEY"),
    ) {
        (Some(id), Some(secret)) => {
            let token = session_token(Setting::of_variable("AWS_SESSION_TOKEN", variable))?;
            let key = AccessKey::new(id, secret, token);
            lookup.fixed(key, "AWS_ACCESS_KEY_ID")
        }
        (None, None) => lookup.load(named.as_deref(), fallback),
        (Some(_), None) => bail!("AWS_ACCESS_KEY_ID is set without AWS_SECRET_ACCESS_KEY"),
        (None, Some(_)) => bail!("AWS_SECRET_ACCESS_KEY is set without AWS_ACCESS_KEY_ID"),
    }
}

/// The slips in those values of [`credentials`] that a server without access keys accepts all the same.
pub fn warnings(profile: Option<&str>) -> Vec<String> {
    let of_environment = |name: &str| Setting::of_variable(name, variable);
    let profile = Profile::selected(profile).unwrap_or_default();
    let settings = if variable("AWS_ACCESS_KEY_ID").is_some() {
        Vec::from(["AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN"].map(of_environment))
    } else {
        let keys = ["aws_secret_access_key", "aws_session_token", "role_arn"];
        let mut settings = Vec::from(keys.map(|key| profile.setting(key)));
        settings.push(of_environment("AWS_ROLE_ARN"));
        settings
    };
    settings
        .into_iter()
        .flatten()
        .filter_map(|setting| setting_form::check(&setting.place, &setting.value).err())
        .map(|error| format!("warning: {error}"))
        .collect()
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

    /// Fails for a region that cannot be in a signature, and says where it is set.
    fn check_region(&self) -> anyhow::Result<()> {
        let has_region = |name: &&str| variable(name).as_ref() == Some(&self.region);
        let setting = self.profile.settings.get("region");
        let setting = setting.filter(|setting| setting.value == self.region);
        let place = ["AWS_REGION", "AWS_DEFAULT_REGION"]
            .into_iter()
            .find(has_region)
            .or(setting.map(|setting| setting.place.as_str()));
        check_word(place.unwrap_or("the region"), &self.region)
    }

    /// `id_place` says where the key's id is set.
    fn fixed(&self, key: AccessKey, id_place: &str) -> anyhow::Result<Loaded> {
        check_word(id_place, &key.id)?;
        self.check_region()?;
        let credentials =
            Credentials::new(key.id, key.secret, key.session_token, self.region.clone())?;
        Ok((credentials.into(), key.expires_at))
    }

    /// The web identity of the environment, or else of the profile.
    fn identity(&self) -> anyhow::Result<Option<WebIdentity>> {
        let of_profile = || self.identity_in(IDENTITY_SETTINGS, &|name| self.profile.setting(name));
        let of_environment = |name: &str| Setting::of_variable(name, self.variable);
        match self.identity_in(IDENTITY_VARIABLES, &of_environment) {
            Ok(None) => of_profile(),
            Err(error) if error.is::<ForeignToken>() => of_profile()?.ok_or(error).map(Some),
            identity => identity,
        }
    }

    fn identity_in(
        &self,
        [file, role, session]: [&str; 3],
        setting: &dyn Fn(&str) -> Option<Setting>,
    ) -> anyhow::Result<Option<WebIdentity>> {
        let Some(token_file) = checked_setting(setting(file).as_ref())? else {
            return Ok(None);
        };
        self.check_region()?;
        let configured = self.profile.endpoint("sts", self.variable)?;
        let is_configured = configured.is_some();
        let sts_url = configured.unwrap_or_else(|| sts_beside(self.server.url, &self.region));
        let identity = WebIdentity {
            role_arn: setting(role)
                .with_context(|| format!("{file} is set without {role}"))?
                .value,
            session_name: checked_setting(setting(session).as_ref())?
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
        let id = self.profile.settings.get("aws_access_key_id");
        let id_place = id.map_or("the AccessKeyId of credential_process", |id| &id.place);
        self.fixed(or_fallback(key, named, fallback)?, id_place)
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

/// An environment variable unless it is empty; fails if it is malformed.
fn checked_variable(name: &str) -> anyhow::Result<Option<String>> {
    checked(name, variable(name))
}

/// Passes on the value that is set at a place, unless it is malformed.
fn checked(place: &str, value: Option<String>) -> anyhow::Result<Option<String>> {
    if let Some(value) = &value {
        setting_form::check(place, value)?;
    }
    Ok(value)
}

/// The value of a setting unless it is empty; fails if it is malformed.
fn checked_setting(setting: Option<&Setting>) -> anyhow::Result<Option<String>> {
    match setting.filter(|setting| !setting.value.is_empty()) {
        Some(setting) => checked(&setting.place, Some(setting.value.clone())),
        None => Ok(None),
    }
}

/// The value of a setting; fails if it cannot be sent as a session token.
fn session_token(setting: Option<Setting>) -> anyhow::Result<Option<String>> {
    let Some(setting) = setting else {
        return Ok(None);
    };
    setting_form::check_header(&setting.place, &setting.value)?;
    Ok(Some(setting.value))
}

/// Fails unless a value can be the access key id or the region of a signature.
fn check_word(place: &str, value: &str) -> anyhow::Result<()> {
    setting_form::check(place, value)?;
    ensure!(is_word(value), "{place} is malformed: expected {WORD_FORM}");
    Ok(())
}

/// The settings of a profile, from both files.
#[derive(Default)]
pub struct Profile {
    settings: Section,
    /// The `services` section that it names.
    services: Section,
}

impl Profile {
    /// Reads a profile, or else that of `AWS_PROFILE`, or else the default one.
    pub(crate) fn selected(named: Option<&str>) -> anyhow::Result<Self> {
        Self::read(named.or(variable("AWS_PROFILE").as_deref()))
    }

    /// Reads a profile, or the default one, which need not exist.
    pub fn read(named: Option<&str>) -> anyhow::Result<Self> {
        let config = ProfileFile::read("AWS_CONFIG_FILE", ".aws/config")?;
        let keys = ProfileFile::read("AWS_SHARED_CREDENTIALS_FILE", ".aws/credentials")?;
        let profile = Self::of_files(named.unwrap_or("default"), &config, &keys);
        if let Some(name) = named.filter(|_| profile.settings.is_empty()) {
            bail!("profile {name} not found in ~/.aws/credentials or ~/.aws/config");
        }
        Ok(profile)
    }

    /// The default profile of a `config` file with this text, for tests and the fuzzer.
    #[doc(hidden)]
    pub fn of_config(text: &str) -> Self {
        Self::of_files(
            "default",
            &ProfileFile::with_text(text),
            &ProfileFile::default(),
        )
    }

    fn of_files(name: &str, config: &ProfileFile, credentials: &ProfileFile) -> Self {
        let mut settings = match name {
            "default" => config.section(name),
            name => config.section(&format!("profile {name}")),
        };
        settings.extend(credentials.section(name));
        let services = settings.get("services");
        let services = services.map(|name| config.section(&format!("services {}", name.value)));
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
        let ignore = Setting::of_variable("AWS_IGNORE_CONFIGURED_ENDPOINT_URLS", &variable)
            .or_else(|| self.setting("ignore_configured_endpoint_urls"));
        if let Some(ignore) = ignore
            && setting_form::is_true(&ignore.place, &ignore.value)?
        {
            return Ok(None);
        }
        for name in [
            &format!("AWS_ENDPOINT_URL_{}", service.to_uppercase()),
            "AWS_ENDPOINT_URL",
        ] {
            if let Some(url) = checked(name, variable(name))? {
                return Ok(Some(url));
            }
        }
        match self.service_setting(service, "endpoint_url")? {
            Some(url) => Ok(Some(url)),
            None => self.checked("endpoint_url"),
        }
    }

    /// A setting of one service. Fails if the profile names a `services` section that does not exist.
    fn service_setting(&self, service: &str, key: &str) -> anyhow::Result<Option<String>> {
        if let Some(name) = self
            .checked("services")?
            .filter(|_| self.services.is_empty())
        {
            bail!("section [services {name}] not found in ~/.aws/config");
        }
        checked_setting(self.services.get(&format!("{service}.{key}")))
    }

    /// The profile's access key, if it has a source for one.
    pub fn key(&self) -> anyhow::Result<Option<AccessKey>> {
        let setting = |name: &str| self.text(name);
        // Keys next to a role belong to another identity: the one that assumes it.
        reject(&["role_arn"], setting)?;
        if let Some(secret) = setting("aws_secret_access_key")
            && let Some(id) = self.checked("aws_access_key_id")?
        {
            let token = session_token(self.setting("aws_session_token"))?;
            return Ok(Some(AccessKey::new(id, secret, token)));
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
        self.setting(key).map(|setting| setting.value)
    }

    /// The same, but fails if it is malformed.
    pub fn checked(&self, key: &str) -> anyhow::Result<Option<String>> {
        checked_setting(self.settings.get(key))
    }

    fn setting(&self, key: &str) -> Option<Setting> {
        let setting = self.settings.get(key);
        setting.filter(|setting| !setting.value.is_empty()).cloned()
    }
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
            let profile = Profile::of_config(&config);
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
}
