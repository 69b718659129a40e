//! The binary reports the version of the workspace.

use std::process::Command;

use hikyaku_cluster_tests::process::binary;

const VERSION: &str = env!("CARGO_PKG_VERSION");

#[test]
fn the_binary_has_the_workspace_version() -> anyhow::Result<()> {
    let output = Command::new(binary()?).arg("--version").output()?;
    let printed = String::from_utf8(output.stdout)?;
    assert_eq!(printed.split_whitespace().nth(1), Some(VERSION));
    Ok(())
}
