//! The meaning of libpq's connection parameters. Each one is applied, ignored if that is safe, or rejected by name.

use std::error::Error;
use std::net::IpAddr;
use std::num::NonZeroU16;
use std::path::{Path, PathBuf};

use tokio_postgres::Config;
use zeroize::Zeroizing;

use super::conninfo::{self, Keywords};
use super::error::DatabaseUrlError;
use super::tls::{Roots, SslMode, TlsOptions};

const DEFAULT_PORT: u16 = 5432;

/// Without a host: where Linux distributions put the server's socket, and where PostgreSQL itself does.
pub(super) const SOCKET_DIRECTORIES: [&str; 2] = ["/var/run/postgresql", "/tmp"];

/// The environment variables that give defaults.
const VARIABLES: [(&str, &str); 25] = [
    ("application_name", "PGAPPNAME"),
    ("channel_binding", "PGCHANNELBINDING"),
    ("connect_timeout", "PGCONNECT_TIMEOUT"),
    ("dbname", "PGDATABASE"),
    ("gssencmode", "PGGSSENCMODE"),
    ("host", "PGHOST"),
    ("hostaddr", "PGHOSTADDR"),
    ("options", "PGOPTIONS"),
    ("passfile", "PGPASSFILE"),
    ("password", "PGPASSWORD"),
    ("port", "PGPORT"),
    ("require_auth", "PGREQUIREAUTH"),
    ("requirepeer", "PGREQUIREPEER"),
    ("requiressl", "PGREQUIRESSL"),
    ("ssl_min_protocol_version", "PGSSLMINPROTOCOLVERSION"),
    ("sslcert", "PGSSLCERT"),
    ("sslcertmode", "PGSSLCERTMODE"),
    ("sslcrl", "PGSSLCRL"),
    ("sslcrldir", "PGSSLCRLDIR"),
    ("sslkey", "PGSSLKEY"),
    ("sslmode", "PGSSLMODE"),
    ("sslnegotiation", "PGSSLNEGOTIATION"),
    ("sslrootcert", "PGSSLROOTCERT"),
    ("target_session_attrs", "PGTARGETSESSIONATTRS"),
    ("user", "PGUSER"),
];

/// Parameters that neither select the database nor protect the connection.
const IGNORED: [&str; 12] = [
    "client_encoding",
    "fallback_application_name",
    "gssdelegation",
    "gsslib",
    "krbsrvname",
    "load_balance_hosts",
    "max_protocol_version",
    "min_protocol_version",
    "ssl_max_protocol_version",
    "sslcompression",
    "sslkeylogfile",
    "sslsni",
];

/// Parameters that are not implemented, with the values that the relay satisfies anyway.
const RESTRICTED: [(&str, &[&str]); 10] = [
    ("gssencmode", &["disable", "prefer"]),
    ("replication", &["0", "false", "no", "off"]),
    ("require_auth", &[]),
    ("requirepeer", &[]),
    ("ssl_min_protocol_version", &["TLSv1", "TLSv1.1", "TLSv1.2"]),
    ("sslcertmode", &["allow"]),
    ("sslcrl", &[]),
    ("sslcrldir", &[]),
    ("sslpassword", &[]),
    (
        "target_session_attrs",
        &["any", "prefer-standby", "primary", "read-write"],
    ),
];

#[derive(Debug)]
pub(super) struct Options {
    /// Without hosts and ports.
    pub(super) config: Config,
    pub(super) hosts: Vec<Host>,
    pub(super) tls: TlsOptions,
    pub(super) passfile: Option<PathBuf>,
}

#[derive(Debug)]
pub(super) struct Host {
    /// A host name, an IP address, or the directory of a Unix socket.
    pub(super) name: String,
    /// Replaces the lookup of the name.
    pub(super) address: Option<IpAddr>,
    pub(super) port: u16,
}

impl Options {
    /// The first host across a network that an impostor could replace, because no verified certificate is required.
    pub(super) fn unauthenticated_host(&self) -> Option<&Host> {
        let requires_tls = matches!(
            self.tls.mode,
            SslMode::Require | SslMode::VerifyCa | SslMode::VerifyFull
        );
        if requires_tls && self.tls.roots.is_some() {
            return None;
        }
        self.hosts.iter().find(|host| !host.is_local())
    }
}

impl Host {
    fn is_local(&self) -> bool {
        match self.address.or_else(|| self.name.parse::<IpAddr>().ok()) {
            Some(address) => address.is_loopback(),
            None => self.name == "localhost" || self.name.starts_with('/'),
        }
    }
}

/// The connection string overrides its service, which overrides the environment.
pub(super) fn parse(
    text: &str,
    variable: impl Fn(&str) -> Option<String>,
) -> Result<Options, DatabaseUrlError> {
    parse_with(text, variable, Path::exists)
}

/// As [`parse`], with `exists` to look for default files. Reads a file only if a variable leads to it.
pub(super) fn parse_with(
    text: &str,
    variable: impl Fn(&str) -> Option<String>,
    exists: fn(&Path) -> bool,
) -> Result<Options, DatabaseUrlError> {
    let in_home = |file: &str| variable("HOME").map(|home| Path::new(&home).join(file));
    let mut given = conninfo::parse(text)?;
    let default =
        |(keyword, name): (&str, &str)| Some((keyword.to_owned(), Zeroizing::new(variable(name)?)));
    let mut keywords: Keywords = VARIABLES.into_iter().filter_map(default).collect();
    let service = take(&mut given, "service").or_else(|| variable("PGSERVICE"));
    if let Some(name) = service.filter(|name| !name.is_empty()) {
        let personal = variable("PGSERVICEFILE").map(PathBuf::from);
        let system = variable("PGSYSCONFDIR").map(|path| Path::new(&path).join("pg_service.conf"));
        let files = [personal.or_else(|| in_home(".pg_service.conf")), system];
        let section =
            |file: PathBuf| conninfo::service(&hikyaku_text::read_text(&file).ok()?, &name);
        let section = files.into_iter().flatten().find_map(section);
        keywords.extend(section.ok_or(DatabaseUrlError::Service(name))?);
    }
    keywords.extend(given);
    keywords.retain(|keyword, value| !value.is_empty() && !IGNORED.contains(&keyword.as_str()));
    for (keyword, satisfied) in RESTRICTED {
        if take(&mut keywords, keyword).is_some_and(|value| !satisfied.contains(&value.as_str())) {
            return Err(DatabaseUrlError::Unsupported(keyword));
        }
    }
    let requires_tls = take(&mut keywords, "requiressl").is_some_and(|value| value == "1");
    let [mode, roots, certificate, key] =
        ["sslmode", "sslrootcert", "sslcert", "sslkey"].map(|keyword| take(&mut keywords, keyword));
    let existing = |file: &str| in_home(file).filter(|path| exists(path));
    let existing_name = |file: &str| existing(file).map(|path| path.display().to_string());
    let mode = mode.or_else(|| requires_tls.then(|| "require".to_owned()));
    let certificate = certificate.or_else(|| existing_name(".postgresql/postgresql.crt"));
    let key = key
        .or_else(|| existing_name(".postgresql/postgresql.key").filter(|_| certificate.is_some()));
    let passfile = take(&mut keywords, "passfile").map(PathBuf::from);
    let hosts = hosts(&mut keywords, exists)?;
    Ok(Options {
        config: driver_config(&keywords)?,
        hosts,
        tls: tls_options(
            [mode, roots, certificate, key],
            existing(".postgresql/root.crt"),
        )?,
        passfile: passfile.or_else(|| in_home(".pgpass")),
    })
}

fn take(keywords: &mut Keywords, keyword: &str) -> Option<String> {
    keywords
        .remove(keyword)
        .map(|value| value.as_str().to_owned())
}

fn hosts(
    keywords: &mut Keywords,
    exists: fn(&Path) -> bool,
) -> Result<Vec<Host>, DatabaseUrlError> {
    let lists = ["host", "hostaddr", "port"].map(|keyword| take(keywords, keyword));
    let [names, addresses, ports] = lists.each_ref().map(|list| {
        list.iter()
            .flat_map(|list| list.split(','))
            .collect::<Vec<_>>()
    });
    let invalid =
        |keyword: &str| DatabaseUrlError::Part(format!("invalid value for option `{keyword}`"));
    let count = names.len().max(addresses.len()).max(1);
    if !names.is_empty() && !addresses.is_empty() && names.len() != addresses.len() {
        return Err(invalid("hostaddr"));
    }
    if ports.len() > 1 && ports.len() != count {
        return Err(invalid("port"));
    }
    let [packaged, upstream] = SOCKET_DIRECTORIES;
    let directory = if exists(Path::new(packaged)) {
        packaged
    } else {
        upstream
    };
    let mut hosts = Vec::new();
    for index in 0..count {
        let parts = [
            names.get(index),
            addresses.get(index),
            ports.get(index).or(ports.first()),
        ];
        let [name, address, port] = parts.map(|part| part.copied().filter(|part| !part.is_empty()));
        hosts.push(Host {
            name: name.or(address).unwrap_or(directory).to_owned(),
            address: address
                .map(str::parse)
                .transpose()
                .map_err(|_| invalid("hostaddr"))?,
            port: port
                .map_or(Ok(DEFAULT_PORT), |port| {
                    port.parse::<NonZeroU16>().map(NonZeroU16::get)
                })
                .map_err(|_| invalid("port"))?,
        });
    }
    Ok(hosts)
}

/// Leaves the remaining keywords to the driver, which names an unknown one.
fn driver_config(keywords: &Keywords) -> Result<Config, DatabaseUrlError> {
    let mut pairs = Zeroizing::new("application_name='hikyaku outbox' ".to_owned());
    for (keyword, value) in keywords {
        pairs.push_str(match keyword.as_str() {
            "keepalives_count" => "keepalives_retries",
            keyword => keyword,
        });
        pairs.push_str("='");
        pairs.extend(value.chars().flat_map(|character| ['\\', character]));
        pairs.push_str("' ");
    }
    pairs.parse().map_err(|error: tokio_postgres::Error| {
        DatabaseUrlError::Part(error.source().unwrap_or(&error).to_string())
    })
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
    use proptest::prelude::proptest;

    use super::{DatabaseUrlError, Options, Roots, SslMode, parse};

    proptest! {
        #[test]
        fn no_option_changes_the_password_or_passes_a_host_to_the_driver(
            query in r"( ?(host|hostaddr|port|user|options|connect_timeout|%3D)=[1aé ,:'=\\]{0,4}&){0,3}",
        ) {
            match parse(&format!("postgres://u:secret@h/d?{query}"), |_| None) {
                Ok(Options { config, hosts, .. }) => {
                    assert_eq!(config.get_password(), Some(&b"secret"[..]));
                    assert!(config.get_hosts().is_empty() && !hosts.is_empty());
                }
                Err(error) => assert!(!error.to_string().contains("secret")),
            }
        }
    }

    #[test]
    fn the_url_overrides_the_environment() {
        let variable = |name: &str| match name {
            "PGPASSWORD" => Some("other".to_owned()),
            "PGSSLMODE" => Some("disable".to_owned()),
            _ => None,
        };
        let url = "postgres://u:a?b%40@h:1/d?sslmode=verify-full&options=x&sslrootcert=/a%20b+c";
        let Options { config, tls, .. } = parse(url, variable).unwrap();
        assert_eq!(config.get_password(), Some(&b"a?b@"[..]));
        assert_eq!(config.get_options(), Some("x"));
        assert_eq!(tls.mode, SslMode::VerifyFull);
        assert_eq!(tls.roots, Some(Roots::File("/a b+c".into())));
        let Options { config, tls, .. } = parse("postgresql://u@h/d", variable).unwrap();
        assert_eq!(config.get_password(), Some(&b"other"[..]));
        assert_eq!(tls.mode, SslMode::Disable);
    }

    #[test]
    fn the_default_mode_is_prefer_unless_the_roots_are_the_system_s() {
        let mode = |url| parse(url, |_| None).unwrap().tls.mode;
        assert_eq!(mode("postgres://h"), SslMode::Prefer);
        assert_eq!(mode("postgres://h?sslrootcert=system"), SslMode::VerifyFull);
    }

    #[test]
    fn a_remote_host_is_authenticated_only_by_required_tls_with_roots() {
        for (text, is_unauthenticated) in [
            ("host=db", true),
            ("host=localhost,192.0.2.1", true),
            ("host=db sslmode=require", true),
            ("host=db sslrootcert=ca.pem", true),
            ("host=db sslmode=verify-full sslrootcert=ca.pem", false),
            ("host=db hostaddr=127.0.0.1", false),
            ("host=localhost,::1,/tmp", false),
        ] {
            let options = parse(text, |_| None).unwrap();
            let host = options.unauthenticated_host();
            assert_eq!(host.is_some(), is_unauthenticated, "{text}");
        }
    }

    #[test]
    fn errors_name_the_mistake_without_the_password() {
        use DatabaseUrlError::{
            AtSign, Form, Identity, NoRoots, Part, SslMode, Unsupported, WeakMode,
        };
        for (rest, expected) in [
            ("[::1/d", Form),
            ("h?%20sslmode=require", Form),
            ("h?=a", Form),
            ("h?sslcrl=a", Unsupported("sslcrl")),
            ("h?gssencmode=require", Unsupported("gssencmode")),
            ("x@h/d", AtSign),
            ("h?ssl=1", Part("unknown option `ssl`".to_owned())),
            ("h:x", Part("invalid value for option `port`".to_owned())),
            ("h:0", Part("invalid value for option `port`".to_owned())),
            ("h?sslmode=on", SslMode("on".to_owned())),
            ("h?sslmode=verify-ca", NoRoots),
            ("h?sslmode=require&sslrootcert=system", WeakMode),
            ("h?sslcert=a", Identity),
        ] {
            let error = parse(&format!("postgres://u:secret@{rest}"), |_| None).unwrap_err();
            assert_eq!(error, expected);
        }
        assert_eq!(parse("mysql://u:secret@h?a=b", |_| None).err(), Some(Form));
    }
}
