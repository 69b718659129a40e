//! Reads the files that flags name, where `-` is standard input. `what` names the content in errors.

use anyhow::Context;
use hikyaku_aws::distinct_keys::DistinctKeys;
use hikyaku_text::{read_text, read_text_from};
use serde_json::{Map, Value};
use std::io::stdin;
use std::path::Path;
use zeroize::Zeroizing;

pub fn read(what: &str, path: &Path) -> anyhow::Result<Zeroizing<String>> {
    let text = match path.to_str() {
        Some("-") => read_text_from(stdin()),
        _ => read_text(path),
    };
    text.with_context(|| format!("cannot read the {what} from {}", source(path)))
}

/// Reads a JSON object without repeated keys.
pub fn read_object(what: &str, path: &Path) -> anyhow::Result<Map<String, Value>> {
    let (text, source) = (read(what, path)?, source(path));
    let object = serde_json::from_str(&text)
        .with_context(|| format!("the {what} in {source} is not a JSON object"))?;
    serde_json::from_str::<DistinctKeys>(&text)
        .with_context(|| format!("the {what} in {source} is ambiguous"))?;
    Ok(object)
}

fn source(path: &Path) -> String {
    match path.to_str() {
        Some("-") => "standard input".to_owned(),
        _ => path.display().to_string(),
    }
}
