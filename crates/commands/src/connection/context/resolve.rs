//! Combines flags and environment variables with a saved context.
//!
//! Flags and variables take precedence, but never silently. A context's token and profile go only to its own addresses.

use super::file::{Context, Contexts};
use crate::connection::address::AdminAddress;
use crate::connection::defaults::{
    ADMIN_ADDRESS, ADMIN_CA_FILE, ADMIN_TOKEN_FILE, DEFAULT_ADDRESS, DEFAULT_TENANT,
};
use crate::output::note;
use std::env;

/// The connection for the `given` flags and variables, and the context `named` or else the current one. Prints warnings.
pub fn resolve(given: Context, named: Option<&str>) -> anyhow::Result<Context> {
    let mut warnings = Vec::new();
    let saved = if named.is_none() && !given.admin.is_empty() {
        warnings.extend(bypassed_current(&given));
        Context::default()
    } else {
        let contexts = Contexts::read()?;
        warnings.extend(contexts.mistakes());
        let mut saved = named.map_or_else(|| contexts.current(), |name| contexts.get(name))?;
        if let Some(name) = named.or(contexts.current_name()) {
            let overrides = restrict(&mut saved, &given, named.is_some());
            warnings.extend(overrides.iter().map(|it| format!("context {name:?}: {it}")));
        }
        saved
    };
    let url = given.endpoint_url.clone();
    let mut chosen = given.or(saved);
    if !chosen.admin.is_empty() {
        chosen.endpoint_url = url;
    }
    for warning in warnings {
        note(&format!("warning: {warning}; using {}", target(&chosen)));
    }
    Ok(chosen)
}

/// Removes credentials that would go to another address, and describes what overrides the context.
fn restrict(saved: &mut Context, given: &Context, is_named: bool) -> Vec<String> {
    let mut overrides = Vec::new();
    if !has_addresses(saved, given) {
        let source = if is_from_variable(given) {
            ADMIN_ADDRESS
        } else {
            "--admin"
        };
        let withheld = saved
            .token_file
            .take()
            .map_or("", |_| ", so its token is not sent");
        overrides.push(format!("{source} overrides its address{withheld}"));
    }
    let normalized = |url: &str| AdminAddress::parse(url, false).ok();
    if let Some(url) = &given.endpoint_url
        && saved.endpoint_url.as_deref().map(normalized) != Some(normalized(url))
    {
        let withheld = saved
            .profile
            .take()
            .map_or("", |_| ", so its profile is not used");
        if is_named || !withheld.is_empty() {
            overrides.push(format!("--endpoint-url overrides its address{withheld}"));
        }
    }
    for (variable, key, given, saved) in [
        (
            ADMIN_TOKEN_FILE,
            "token_file",
            &given.token_file,
            &saved.token_file,
        ),
        (ADMIN_CA_FILE, "ca_file", &given.ca_file, &saved.ca_file),
    ] {
        if given.is_some()
            && saved.is_some()
            && given != saved
            && *given == env::var_os(variable).map(Into::into)
        {
            overrides.push(format!("{variable} overrides its {key}"));
        }
    }
    if saved.profile.is_some() && env::var_os("AWS_ACCESS_KEY_ID").is_some_and(|it| !it.is_empty())
    {
        overrides.push(
            "AWS_ACCESS_KEY_ID overrides its profile, and may belong to another tenant".to_owned(),
        );
    }
    overrides
}

/// A warning if the variable disables the current context. The command does not need the file, so errors are ignored.
fn bypassed_current(given: &Context) -> Option<String> {
    if !is_from_variable(given) {
        return None;
    }
    let contexts = Contexts::read().ok()?;
    let name = contexts.current_name()?;
    Some(format!(
        "the current context {name:?} is ignored because {ADMIN_ADDRESS} is set"
    ))
}

/// Whether every given admin address is one of the context's, with the same use of TLS.
fn has_addresses(saved: &Context, given: &Context) -> bool {
    let has_ca_file = given.ca_file.is_some() || saved.ca_file.is_some();
    let parse = |text: &String| AdminAddress::parse(text, has_ca_file).ok();
    let own: Vec<_> = saved.admin.iter().filter_map(parse).collect();
    given
        .admin
        .iter()
        .all(|text| parse(text).is_some_and(|it| own.contains(&it)))
}

fn is_from_variable(given: &Context) -> bool {
    env::var(ADMIN_ADDRESS)
        .is_ok_and(|list| list.split(',').filter(|it| !it.is_empty()).eq(&given.admin))
}

fn target(chosen: &Context) -> String {
    let tenant = chosen.tenant.as_deref().unwrap_or(DEFAULT_TENANT);
    let target = match (&chosen.endpoint_url, &*chosen.admin) {
        (Some(url), _) => url.clone(),
        (None, []) => format!("{DEFAULT_ADDRESS}, tenant {tenant}"),
        (None, addresses) => format!("{}, tenant {tenant}", addresses.join(",")),
    };
    target.escape_debug().to_string()
}
