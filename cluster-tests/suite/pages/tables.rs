//! Tables on pages that are written from the product.
//!
//! With `HIKYAKU_WRITE_PAGES=1` these tests write the tables; without, they compare them.

use std::env;
use std::fs;

use hikyaku_cluster_tests::process::Server;
use hikyaku_server::config::{KEYS, Key};

use super::Page;
use hikyaku_sources::root;

const WRITE: &str = "HIKYAKU_WRITE_PAGES";

/// Compares what stands between the two marks of `name` with a table, or writes it there.
fn check(path: &str, name: &str, table: &str) {
    let page = Page::read(path);
    let end = format!("<!-- end of {name} -->");
    let begins = page.text.find(&format!("<!-- {name}: "));
    let begins = begins.and_then(|at| Some(at + page.text[at..].find('\n')? + 1));
    let begins = begins.unwrap_or_else(|| panic!("{path} has no table of {name}"));
    let ends = begins
        + page.text[begins..]
            .find(&end)
            .expect("the table has an end");
    if env::var_os(WRITE).is_some() {
        let text = [&page.text[..begins], table, &page.text[ends..]].concat();
        fs::write(root().join(path), text).expect("pages can be written");
        return;
    }
    let shown = &page.text[begins..ends];
    for (shown, is) in shown.lines().zip(table.lines()) {
        assert_eq!(
            shown, is,
            "{path} (left) is not the product (right): {WRITE}=1 writes it"
        );
    }
    assert_eq!(
        shown, table,
        "{path} is not the product: {WRITE}=1 writes it"
    );
}

/// The default in a cell of a table.
fn default(key: &Key) -> String {
    match key.default_text() {
        none if none.is_empty() => none,
        value => format!("`{value}`"),
    }
}

#[test]
fn keys_are_those_of_the_product() {
    let mut table = "| key | default | meaning |\n|---|---|---|\n".to_owned();
    for key in KEYS {
        let (name, default) = (key.name, default(key));
        let meaning = key.help.replace('|', "\\|");
        table.push_str(&format!("| `{name}` | {default} | {meaning} |\n"));
    }
    check("docs/configuration.md", "keys", &table);
}

#[tokio::test(crate = "seeded")]
async fn metrics_are_those_of_the_product() -> anyhow::Result<()> {
    let server = Server::start().await?;
    let (_, metrics) = server.connect().await?.get("/metrics").await?;
    let page = Page::read("docs/monitoring.md");
    let mut table = "| metric | kind | meaning |\n|---|---|---|\n".to_owned();
    let mut lines = metrics.lines();
    while let Some(line) = lines.next() {
        let Some((name, meaning)) = line
            .strip_prefix("# HELP ")
            .and_then(|it| it.split_once(' '))
        else {
            continue;
        };
        // Those of messages have a table of their own.
        if page.text.contains(&format!("| `{name}` |\n")) {
            continue;
        }
        let kind = lines.next().and_then(|line| line.rsplit_once(' '));
        let (_, kind) = kind.expect("each metric has a type");
        table.push_str(&format!("| `{name}` | {kind} | {meaning} |\n"));
    }
    check("docs/monitoring.md", "metrics", &table);
    Ok(())
}
