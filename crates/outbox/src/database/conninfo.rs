//! The syntax of libpq's connection strings, service files and password files.

use std::collections::BTreeMap;
use std::str::Chars;

use percent_encoding::percent_decode_str;
use zeroize::Zeroizing;

use super::error::DatabaseUrlError;

/// Connection parameters by libpq's keywords.
pub type Keywords = BTreeMap<String, Zeroizing<String>>;

/// The keywords whose values may contain `password=`. No error or log shows them.
const UNSHOWN: [&str; 3] = ["options", "password", "sslpassword"];

/// Reads a URL, `KEYWORD=VALUE` pairs, or the name of a database.
pub fn parse(text: &str) -> Result<Keywords, DatabaseUrlError> {
    let keywords = match text.split_once("://") {
        Some(("postgres" | "postgresql", rest)) => parse_url(rest)?,
        _ if is_name(text) => Keywords::from([("dbname".to_owned(), text.to_owned().into())]),
        _ => parse_pairs(text).ok_or(DatabaseUrlError::Form)?,
    };
    // After an empty value or a wrong separator, the password would become part of a host or user, and be logged.
    for (keyword, value) in &keywords {
        if !UNSHOWN.contains(&keyword.as_str()) && has_password_pair(value) {
            return Err(DatabaseUrlError::Part(format!(
                "the value of `{keyword}` contains `password=`: check for an empty value, a wrong separator or an \
                 unescaped @ before it"
            )));
        }
    }
    Ok(keywords)
}

fn has_password_pair(value: &str) -> bool {
    const PAIR: &[u8] = b"password=";
    let mut windows = value.as_bytes().windows(PAIR.len());
    windows.any(|window| window.eq_ignore_ascii_case(PAIR))
}

fn is_name(text: &str) -> bool {
    let is_allowed = |letter: char| letter.is_alphanumeric() || matches!(letter, '_' | '-');
    !text.is_empty() && text.chars().all(is_allowed)
}

fn parse_url(text: &str) -> Result<Keywords, DatabaseUrlError> {
    let ends_in_query = |before: &str| {
        let parts = before.split_once('?');
        parts.is_some_and(|(path, query)| path.contains('/') && query.contains('='))
    };
    let login = text
        .split_once('@')
        .filter(|(before, _)| !ends_in_query(before));
    let (login, rest) = login.unwrap_or(("", text));
    // The rest of such a password would be taken for a host or an option, and shown in errors.
    if rest
        .split_once('@')
        .is_some_and(|(before, _)| !ends_in_query(before))
    {
        return Err(DatabaseUrlError::AtSign);
    }
    let (user, password) = login.split_once(':').unwrap_or((login, ""));
    let (path, query) = rest.split_once('?').unwrap_or((rest, ""));
    let (addresses, database) = path.split_once('/').unwrap_or((path, ""));
    let addresses: Option<(Vec<_>, Vec<_>)> = addresses.split(',').map(host_and_port).collect();
    let (hosts, ports) = addresses.ok_or(DatabaseUrlError::Form)?;
    let (hosts, ports) = (hosts.join(","), ports.join(","));
    let mut pairs = vec![
        ("user", user),
        ("password", password),
        ("host", hosts.as_str()),
        ("port", ports.as_str()),
        ("dbname", database),
    ];
    pairs.retain(|(_, value)| !value.is_empty());
    for option in query.split('&').filter(|option| !option.is_empty()) {
        pairs.push(
            match option.split_once('=').ok_or(DatabaseUrlError::Form)? {
                ("ssl", "true") => ("sslmode", "require"),
                pair => pair,
            },
        );
    }
    let decode = |part: &str| match percent_decode_str(part).decode_utf8() {
        Ok(decoded) => Ok(decoded.into_owned()),
        Err(_) => Err(DatabaseUrlError::Form),
    };
    let mut keywords = Keywords::new();
    for (keyword, value) in pairs {
        let keyword = decode(keyword)?;
        if !is_name(&keyword) {
            return Err(DatabaseUrlError::Form);
        }
        keywords.insert(keyword, decode(value)?.into());
    }
    Ok(keywords)
}

fn host_and_port(address: &str) -> Option<(&str, &str)> {
    let Some(bracketed) = address.strip_prefix('[') else {
        return Some(address.split_once(':').unwrap_or((address, "")));
    };
    let without_port = || Some((bracketed.strip_suffix(']')?, ""));
    bracketed.split_once("]:").or_else(without_port)
}

fn parse_pairs(mut text: &str) -> Option<Keywords> {
    let mut keywords = Keywords::new();
    while keywords.is_empty() || !text.trim().is_empty() {
        let (keyword, rest) = text.split_once('=')?;
        let (keyword, rest) = (keyword.trim(), rest.trim_start());
        let quoted = rest.strip_prefix('\'');
        let mut characters = quoted.unwrap_or(rest).chars();
        let (value, is_terminated) = take_until(&mut characters, |character| match quoted {
            Some(_) => character == '\'',
            None => character.is_ascii_whitespace(),
        });
        if !is_name(keyword) || (quoted.is_some() && !is_terminated) {
            return None;
        }
        keywords.insert(keyword.to_owned(), value);
        text = characters.as_str();
    }
    Some(keywords)
}

/// The text before the first terminator that no backslash escapes, and whether there was one.
fn take_until(
    characters: &mut Chars<'_>,
    is_terminator: impl Fn(char) -> bool,
) -> (Zeroizing<String>, bool) {
    // A string that grows would leave copies that are not wiped.
    let mut is_escaped = false;
    let end = characters.as_str().find(|character: char| {
        let is_end = !is_escaped && is_terminator(character);
        is_escaped = !is_escaped && character == '\\';
        is_end
    });
    let capacity = end.unwrap_or(characters.as_str().len());
    let mut value = Zeroizing::new(String::with_capacity(capacity));
    while let Some(character) = characters.next() {
        match character {
            '\\' => value.push(characters.next().unwrap_or('\\')),
            _ if is_terminator(character) => return (value, true),
            _ => value.push(character),
        }
    }
    (value, false)
}

/// A section of a service file, unless it is absent or malformed. The first of a repeated keyword counts.
pub fn service(file: &str, name: &str) -> Option<Keywords> {
    let lines = file.lines().map(str::trim);
    let mut lines = lines.filter(|line| !line.is_empty() && !line.starts_with('#'));
    let heading = format!("[{name}]");
    lines.find(|line| line.starts_with(&heading))?;
    let mut keywords = Keywords::new();
    for line in lines.take_while(|line| !line.starts_with('[')) {
        let (keyword, value) = line
            .split_once('=')
            .filter(|(keyword, _)| is_name(keyword))?;
        keywords
            .entry(keyword.to_owned())
            .or_insert_with(|| value.to_owned().into());
    }
    Some(keywords)
}

/// The first password in a password file for a host, port, database and user.
pub fn password(file: &str, login: [&str; 4]) -> Option<Zeroizing<String>> {
    file.lines().find_map(|line| {
        let mut characters = line.chars();
        let matches = login.iter().all(|expected| {
            let is_wildcard = characters.as_str().starts_with("*:");
            let (field, is_terminated) = take_until(&mut characters, |character| character == ':');
            is_wildcard || (is_terminated && field.as_str() == *expected)
        });
        matches.then(|| take_until(&mut characters, |character| character == ':').0)
    })
}

#[cfg(test)]
mod tests {
    use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
    use proptest::prelude::proptest;

    use super::{parse, password, service};

    #[test]
    fn a_url_means_the_same_as_its_pairs() {
        for (url, pairs) in [
            (
                "postgres://u:a?b/c@h/d",
                "user=u password=a?b/c host=h dbname=d",
            ),
            (
                "postgres://[::1]:1,[::2],b:2",
                "host = ::1,::2,b  port='1,,2'",
            ),
            (
                "postgresql://h/d?user=a@b&host=%2Fx",
                "host=/x dbname=d user=a@b",
            ),
            ("postgres://?ssl=true", "sslmode=require"),
            ("postgres:///shop", "shop"),
        ] {
            assert_eq!(parse(url).unwrap(), parse(pairs).unwrap());
        }
    }

    #[test]
    fn a_password_does_not_become_part_of_another_value() {
        for (text, keyword) in [
            ("host= password=secret", "`host`"),
            ("host=h;user=u;Password=secret", "`host`"),
            ("postgres://h?user=me@server&password=secret", "`host`"),
            (
                "postgres://h/d?sslmode=require?password=secret",
                "`sslmode`",
            ),
        ] {
            let error = parse(text).unwrap_err().to_string();
            assert!(error.contains(keyword), "{error}");
            assert!(!error.contains("secret"), "{error}");
        }
        assert!(parse("password='password=1' options='-c app.password=1'").is_ok());
    }

    #[test]
    fn a_value_takes_no_memory_for_the_text_after_it() {
        let keywords = parse(&format!(r"user=a\ b dbname={}", "d".repeat(1_000))).unwrap();
        assert_eq!(keywords["user"].as_str(), "a b");
        assert!(keywords["user"].capacity() < 100);
    }

    #[test]
    fn a_service_ends_at_the_next_heading() {
        let file = "[a]\nport=1\n[b]\n# comment\nhost=h\nhost=i\n\n[c]\nuser=u";
        assert_eq!(service(file, "b"), parse("host=h").ok());
        assert_eq!(service(file, "d"), None);
        assert_eq!(service("[a]\nsslmode =require", "a"), None);
    }

    proptest! {
        #[test]
        fn any_password_survives_each_syntax(secret in r"[a-cé :@/?&=%'*\\]{1,12}") {
            let encoded = utf8_percent_encode(&secret, NON_ALPHANUMERIC);
            let escaped: String = secret.chars().flat_map(|character| ['\\', character]).collect();
            for text in [format!("postgres://u:{encoded}@h"), format!("password='{escaped}' host=h")] {
                assert_eq!(*parse(&text).unwrap()["password"], secret);
            }
            let file = format!("h:2:*:*:other\nh:*:d:u:{escaped}\n*:*:*:*:later");
            assert_eq!(*password(&file, ["h", "1", "d", "u"]).unwrap(), secret);
        }

        #[test]
        fn no_text_causes_a_panic(text in r"(postgres://)?[aé1 \n:@/?&=%',*\[\]\\]{0,24}") {
            let _ = (parse(&text), service(&format!("[a]\n{text}"), "a"), password(&text, ["a"; 4]));
        }
    }
}
