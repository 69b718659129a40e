//! The connection strings, service files and password files of `hikyaku outbox`.

use hikyaku_outbox::parsers::{self, Keywords};

use crate::memory::Bound;
use crate::target::{Seen, Target};

/// Marks a password. No seed or word contains it.
const SECRET: &str = "Zq7SecretXv";

/// The host, port, database and user that are looked up in a password file.
const LOGIN: [&str; 4] = ["db", "5432", "shop", "app"];

const SEEDS: [&str; 8] = [
    "shop",
    "postgres://app:p%40ss@db:5432/shop?sslmode=verify-full&sslrootcert=system",
    "postgresql://[::1]:1,b,%2Ftmp:2/shop?user=a@b&ssl=true&connect_timeout=3",
    "postgres://?hostaddr=127.0.0.1&sslcert=a.crt&sslkey=a.key&target_session_attrs=primary",
    r"host = a,b port=1,2 password='it\'s' options=-c\ x=1 keepalives_count=3",
    "host=db requiressl=1 gssencmode=disable sslsni=1 channel_binding=require passfile=f",
    "[other]\nport=1\n\n[shop]\n# comment\nhost=db\nhost=second\n",
    "other:*:*:*:first\ndb:5432:*:app:a\\:b\n",
];

#[rustfmt::skip] // a table
const WORDS: &[&str] = &[
    "postgres://", "host=", "hostaddr=", "port=", "user=", "password=", "dbname=", "service=", "options=", "sslmode=",
    "sslrootcert=", "sslpassword=", "sslnegotiation=direct", "keepalives_idle=", "tcp_user_timeout=", "replication=",
    "disable", "allow", "prefer", "require", "verify-ca", "[shop]\n", "*:", "::1", "%00", "%ff", "%", "@", ":", "/", "?",
    "&", "=", ",", ";", "'", "\\", " ", "\n", "[", "]", "é", "\u{a0}",
];

/// The text as a connection string, as each of the files, and as a password.
pub const CONNECTIONS: Target = Target {
    name: "postgres_connections",
    seeds: || SEEDS.map(|seed| seed.as_bytes().to_vec()).to_vec(),
    words: WORDS,
    // A comma adds a host, with its default name and its debug output.
    memory: Bound {
        fixed: 64 << 10,
        per_byte: 1_024,
    },
    judge: || Box::new(judge),
};

fn judge(input: &[u8]) -> Seen {
    let Ok(text) = std::str::from_utf8(input) else {
        return Seen::refused("not UTF-8");
    };
    check_password(text);
    let keywords = parsers::parse(text).ok();
    if let Some(keywords) = &keywords {
        check_round_trips(keywords);
    }
    let is_service_file = parsers::service(text, "shop").is_some();
    let is_password_file = parsers::password(text, LOGIN).is_some();
    match parsers::settings(text) {
        Ok((password, _)) => {
            let keywords = keywords.expect("settings come from keywords");
            let given = keywords.get("password").map(|value| value.as_bytes());
            let given = given.filter(|value| !value.is_empty());
            assert_eq!(password.as_deref(), given, "the driver's password");
            Seen::accepted(keywords.keys().collect::<Vec<_>>())
        }
        Err(_) if is_service_file || is_password_file => Seen::accepted(is_service_file),
        Err(error) => Seen::refused(&error.to_string()),
    }
}

/// Keywords are the same after they were written as a URL or as pairs.
fn check_round_trips(keywords: &Keywords) {
    let (mut url, mut pairs) = ("postgres://?".to_owned(), String::new());
    for (keyword, value) in keywords {
        url += &format!("{}={}&", percent_encoded(keyword), percent_encoded(value));
        pairs += &format!("{keyword}='{}' ", escaped(value));
    }
    assert_eq!(parsers::parse(&url).as_ref(), Ok(keywords), "{url}");
    if !keywords.is_empty() {
        assert_eq!(parsers::parse(&pairs).as_ref(), Ok(keywords), "{pairs}");
    }
}

/// A password is not shown, whatever precedes or is in it, and a password file preserves it.
fn check_password(text: &str) {
    assert_not_shown(&format!("{text}password={SECRET}"));
    // With all three, the text before the `@` may be a host, a path and an option.
    if !"/?=".chars().all(|delimiter| text.contains(delimiter)) {
        assert_not_shown(&format!("postgres://app:{SECRET}{text}{SECRET}@db/shop"));
    }
    if !text.contains('\n') {
        let found = parsers::password(&format!("*:*:*:*:{}", escaped(text)), LOGIN);
        assert_eq!(found.as_ref().map(|password| password.as_str()), Some(text));
    }
}

fn assert_not_shown(text: &str) {
    let shown = match parsers::settings(text) {
        Ok((_, shown)) => shown,
        Err(error) => format!("{error} {error:?}"),
    };
    assert!(!shown.contains(SECRET), "{text:?} shows as {shown}");
}

fn percent_encoded(text: &str) -> String {
    let digit = |nibble: u8| char::from(b"0123456789ABCDEF"[usize::from(nibble)]);
    let encode = |byte: u8| ['%', digit(byte >> 4), digit(byte & 0xf)];
    text.bytes().flat_map(encode).collect()
}

fn escaped(text: &str) -> String {
    text.chars()
        .flat_map(|character| ['\\', character])
        .collect()
}
