//! The worst cases of STS.

use hikyaku_gateway::StsAction as Action;
use serde_json::json;

use crate::meter;
use crate::requests::{ACCOUNT, query};
use crate::world::World;

#[test]
fn every_action_keeps_its_budgets() {
    meter::run(async {
        let mut world = World::start().await;
        for action in Action::ALL {
            let members = match action {
                Action::GetCallerIdentity => json!({ "Unknown": "x".repeat(1_000_000) }),
                Action::AssumeRoleWithWebIdentity => json!({
                    "RoleArn": format!("arn:aws:iam::{ACCOUNT}:role/r"), "RoleSessionName": "s".repeat(64), "WebIdentityToken": "t".repeat(20_000),
                }),
                Action::AssumeRole => json!({
                    "RoleArn": format!("arn:aws:iam::{ACCOUNT}:role/r"), "RoleSessionName": "s".repeat(64), "Policy": "p".repeat(1_000_000),
                }),
            };
            world
                .measure(action.name(), |_| query("sts", action.name(), &members))
                .await;
        }
        world.finish();
    });
}
