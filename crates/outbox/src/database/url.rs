//! Reads a connection URL. The driver lacks most of libpq's TLS options, so they are taken out first.

use std::error::Error;
use std::path::{Path, PathBuf};

use percent_encoding::percent_decode_str;
use tokio_postgres::Config;
use zeroize::Zeroizing;

use super::error::DatabaseUrlError;
use super::tls::{Roots, SslMode, TlsOptions};

/// The TLS options, and the environment variables that give their defaults.
const TLS_OPTIONS: [(&str, &str); 4] = [
    ("sslmode", "PGSSLMODE"),
    ("sslrootcert", "PGSSLROOTCERT"),
    ("sslcert", "PGSSLCERT"),
    ("sslkey", "PGSSLKEY"),
];

/// libpq's default for `sslrootcert`, in the home directory.
const DEFAULT_ROOTS: &str = ".postgresql/root.crt";

pub(super) fn parse(
    url: &str,
    variable: impl Fn(&str) -> Option<String>,
) -> Result<(Config, TlsOptions), DatabaseUrlError> {
    if !url.starts_with("postgres://") && !url.starts_with("postgresql://") {
        return Err(DatabaseUrlError::Form);
    }
    // The driver would take the rest of such a password for a host or an option, and show it in errors.
    if url.matches('@').count() > 1 {
        return Err(DatabaseUrlError::AtSign);
    }
    let (user, rest) = url.split_at(url.find('@').unwrap_or(0));
    let (address, query) = rest.split_once('?').unwrap_or((rest, ""));
    let mut tls = TLS_OPTIONS.map(|(_, name)| variable(name));
    let mut others = Vec::new();
    for option in query.split('&').filter(|option| !option.is_empty()) {
        let (key, value) = option.split_once('=').unwrap_or((option, ""));
        match TLS_OPTIONS.iter().position(|(name, _)| *name == key) {
            Some(index) => tls[index] = Some(percent_decode_str(value).decode_utf8_lossy().into()),
            None => others.push(option),
        }
    }
    let url = Zeroizing::new(format!("{user}{address}?{}", others.join("&")));
    let mut config: Config = url.parse().map_err(|error: tokio_postgres::Error| {
        DatabaseUrlError::Part(error.source().unwrap_or(&error).to_string())
    })?;
    if config.get_hosts().is_empty() && config.get_hostaddrs().is_empty() {
        return Err(DatabaseUrlError::Form);
    }
    if config.get_application_name().is_none() {
        config.application_name("hikyaku outbox");
    }
    if config.get_password().is_none_or(<[u8]>::is_empty)
        && let Some(password) = variable("PGPASSWORD").map(Zeroizing::new)
    {
        config.password(password.as_bytes());
    }
    let default_roots = variable("HOME").map(|home| Path::new(&home).join(DEFAULT_ROOTS));
    let tls = tls.map(|value| value.filter(|it| !it.is_empty()));
    let tls = tls_options(tls, default_roots.filter(|file| file.exists()))?;
    Ok((config, tls))
}

fn tls_options(
    [mode, roots, certificate, key]: [Option<String>; 4],
    default_roots: Option<PathBuf>,
) -> Result<TlsOptions, DatabaseUrlError> {
    let roots = match roots.as_deref() {
        Some("system") => Some(Roots::System),
        Some(file) => Some(Roots::File(file.into())),
        None => default_roots.map(Roots::File),
    };
    let mode = match mode.as_deref() {
        Some("disable") => SslMode::Disable,
        Some("allow") => SslMode::Allow,
        Some("prefer") => SslMode::Prefer,
        Some("require") => SslMode::Require,
        Some("verify-ca") => SslMode::VerifyCa,
        Some("verify-full") => SslMode::VerifyFull,
        Some(other) => return Err(DatabaseUrlError::SslMode(other.to_owned())),
        None if roots == Some(Roots::System) => SslMode::VerifyFull,
        None => SslMode::Prefer,
    };
    if roots == Some(Roots::System) && mode != SslMode::VerifyFull {
        return Err(DatabaseUrlError::WeakMode);
    }
    if roots.is_none() && matches!(mode, SslMode::VerifyCa | SslMode::VerifyFull) {
        return Err(DatabaseUrlError::NoRoots);
    }
    if certificate.is_some() != key.is_some() {
        return Err(DatabaseUrlError::Identity);
    }
    let identity = certificate.map(PathBuf::from).zip(key.map(PathBuf::from));
    Ok(TlsOptions {
        mode,
        roots,
        identity,
    })
}

#[cfg(test)]
mod tests {
    use super::{DatabaseUrlError, Roots, SslMode, parse};

    #[test]
    fn the_url_overrides_the_environment() {
        let variable = |name: &str| match name {
            "PGPASSWORD" => Some("other".to_owned()),
            "PGSSLMODE" => Some("disable".to_owned()),
            _ => None,
        };
        let url = "postgres://u:a?b%40@h:1/d?sslmode=verify-full&options=x&sslrootcert=/a%20b+c";
        let (config, tls) = parse(url, variable).unwrap();
        assert_eq!(config.get_password(), Some(&b"a?b@"[..]));
        assert_eq!(config.get_options(), Some("x"));
        assert_eq!(tls.mode, SslMode::VerifyFull);
        assert_eq!(tls.roots, Some(Roots::File("/a b+c".into())));
        let (config, tls) = parse("postgresql://u@h/d", variable).unwrap();
        assert_eq!(config.get_password(), Some(&b"other"[..]));
        assert_eq!(tls.mode, SslMode::Disable);
    }

    #[test]
    fn the_default_mode_is_prefer_unless_the_roots_are_the_system_s() {
        let mode = |url| parse(url, |_| None).unwrap().1.mode;
        assert_eq!(mode("postgres://h"), SslMode::Prefer);
        assert_eq!(mode("postgres://h?sslrootcert=system"), SslMode::VerifyFull);
    }

    #[test]
    fn errors_name_the_mistake_without_the_password() {
        use DatabaseUrlError::{AtSign, Form, Identity, NoRoots, Part, SslMode, WeakMode};
        for (rest, expected) in [
            ("/d", Form),
            ("x@h/d", AtSign),
            ("h?ssl=1", Part("unknown option `ssl`".to_owned())),
            ("h:x", Part("invalid value for option `port`".to_owned())),
            ("h?sslmode=on", SslMode("on".to_owned())),
            ("h?sslmode=verify-ca", NoRoots),
            ("h?sslmode=require&sslrootcert=system", WeakMode),
            ("h?sslcert=a", Identity),
        ] {
            let error = parse(&format!("postgres://u:secret@{rest}"), |_| None).unwrap_err();
            assert_eq!(error, expected);
        }
        assert_eq!(parse("host=h password=secret", |_| None).err(), Some(Form));
    }
}
