//! The admin operations over HTTP and gRPC, the console's API, and metrics.

use std::collections::BTreeSet;

use anyhow::{Context, bail, ensure};
use hikyaku_admin_api::API_OPERATIONS;
use hikyaku_proto::admin as wire;
use serde_json::{Value, json};

use super::fixture::{CALLERS, Fixture, MARKER, Outcome, Tenant, authorised, is_allowed, until};
use super::issuers::{declare, issuer, role};

const ALL_ROLES: &str = "provisioning billing read_only tenant";

/// Each operation with the roles besides `admin` that may run it, and its input, in an order in which all succeed.
/// `name` is unused so far; `tenant` is an id or a name.
#[rustfmt::skip]
fn table(name: &str, tenant: &str, key: &str) -> Vec<(&'static str, &'static str, Value)> {
    vec![
        ("GetIdentity", ALL_ROLES, json!({})),
        ("GetCluster", "read_only", json!({})),
        ("CreateToken", "", json!({ "name": name, "role": "tenant", "tenant": tenant })),
        ("ListTokens", "read_only", json!({})),
        ("DeleteToken", "", json!({ "name": name })),
        ("PutPlan", "provisioning", json!({ "name": name, "plan": { "limits": {} } })),
        ("UpdatePlan", "provisioning", json!({ "name": name, "changes": { "limits": { "queues": 1 } } })),
        ("GetPlan", "provisioning billing read_only", json!({ "name": "standard" })),
        ("ListPlans", "provisioning billing read_only", json!({})),
        ("DeletePlan", "provisioning", json!({ "name": name })),
        ("CreateTenant", "provisioning", json!({ "name": name })),
        ("GetTenant", ALL_ROLES, json!({ "tenant": tenant })),
        ("ListTenants", ALL_ROLES, json!({})),
        ("UpdateTenant", "provisioning", json!({ "tenant": tenant, "changes": { "labels": { "a": "b" } } })),
        ("GetLimits", ALL_ROLES, json!({ "tenant": tenant })),
        ("UpdateLimits", "provisioning", json!({ "tenant": tenant, "limits": { "weight": 2 } })),
        ("CreateKey", "provisioning tenant", json!({ "tenant": tenant, "key": {} })),
        ("GetKey", "provisioning read_only tenant", json!({ "key": key })),
        ("ListKeys", "provisioning read_only tenant", json!({ "tenant": tenant })),
        ("ListKeys", "provisioning read_only tenant", json!({})),
        ("UpdateKey", "provisioning tenant", json!({ "key": key, "changes": { "state": "disabled" } })),
        ("DeleteKey", "provisioning tenant", json!({ "key": key })),
        ("PutIssuer", "", json!({ "name": name, "issuer": issuer() })),
        ("UpdateIssuer", "", json!({ "name": name, "changes": { "audiences": ["a"] } })),
        ("GetIssuer", "provisioning read_only tenant", json!({ "name": "shared" })),
        ("ListIssuers", "provisioning read_only tenant", json!({})),
        ("DeleteIssuer", "", json!({ "name": name })),
        ("PutIamRole", "provisioning tenant", json!({ "tenant": tenant, "name": name, "role": role("shared") })),
        ("UpdateIamRole", "provisioning tenant", json!({ "tenant": tenant, "name": "app", "changes": { "send": "a" } })),
        ("GetIamRole", "provisioning read_only tenant", json!({ "tenant": tenant, "name": "app" })),
        ("ListIamRoles", "provisioning read_only tenant", json!({ "tenant": tenant })),
        ("ListIamRoles", "provisioning read_only tenant", json!({})),
        ("CheckIamRole", "provisioning read_only tenant", json!({ "tenant": tenant, "name": "app", "check": { "token": "a" } })),
        ("RevokeIamRole", "provisioning tenant", json!({ "tenant": tenant, "name": "app" })),
        ("DeleteIamRole", "provisioning tenant", json!({ "tenant": tenant, "name": "app" })),
        ("ListQueues", "provisioning read_only tenant", json!({ "tenant": tenant })),
        ("ListQueues", "provisioning read_only tenant", json!({})),
        ("ListQueues", "provisioning read_only tenant", json!({ "cursor": "000000000000-a" })),
        ("ListAllAdvice", "provisioning read_only tenant", json!({ "tenant": tenant })),
        ("ListAllAdvice", "provisioning read_only tenant", json!({})),
        ("ListAllTopics", "provisioning read_only tenant", json!({ "tenant": tenant })),
        ("ListAllTopics", "provisioning read_only tenant", json!({})),
        ("ListAllBuses", "provisioning read_only tenant", json!({ "tenant": tenant })),
        ("ListAllBuses", "provisioning read_only tenant", json!({})),
        ("ListAllSchedules", "provisioning read_only tenant", json!({ "tenant": tenant })),
        ("ListAllSchedules", "provisioning read_only tenant", json!({})),
        ("ListUsage", ALL_ROLES, json!({ "tenant": tenant })),
        ("ListUsage", ALL_ROLES, json!({})),
        ("ListAudit", "read_only tenant", json!({ "tenant": tenant })),
        ("ListAudit", "read_only tenant", json!({})),
        ("GetEncryption", "read_only", json!({})),
        ("EnableEncryption", "", json!({})),
        ("Reseal", "", json!({})),
        ("RotateDataKey", "", json!({ "tenant": tenant, "rotation": {} })),
        ("DeleteTenant", "provisioning", json!({ "tenant": tenant })),
        ("EraseLabels", "provisioning", json!({ "tenant": tenant })),
    ]
}

/// The HTTP request for an operation, according to the OpenAPI document.
fn http_request(
    document: &Value,
    operation: &str,
    input: &Value,
) -> anyhow::Result<(String, Value)> {
    let paths = document["paths"].as_object().context("paths")?;
    let mut routes = paths.iter().flat_map(|(path, item)| {
        let methods = item.as_object().into_iter().flatten();
        methods.map(move |(method, it)| (method.to_uppercase(), path, it))
    });
    let route = routes.find(|(_, _, it)| it["operationId"] == operation);
    let (method, path, described) = route.with_context(|| format!("{operation} has no route"))?;
    let (mut line, mut rest) = (
        format!("{method} {path}"),
        input.as_object().context("input")?.clone(),
    );
    rest.retain(|name, value| {
        let parameter = format!("{{{name}}}");
        line = line.replace(&parameter, value.as_str().unwrap_or_default());
        !path.contains(&parameter)
    });
    if described["requestBody"].is_null() {
        let query = rest
            .iter()
            .map(|(name, it)| format!("{name}={}", it.as_str().unwrap_or_default()));
        return Ok((
            format!("{line}?{}", query.collect::<Vec<_>>().join("&")),
            Value::Null,
        ));
    }
    let only_field = rest.values().next().filter(|_| path.contains('{')).cloned();
    Ok((line, only_field.unwrap_or(Value::Object(rest))))
}

/// The operations of `/v1`, over HTTP and through the `Call` RPC.
pub async fn check_api(fixture: &Fixture) -> anyhow::Result<()> {
    let declared: BTreeSet<_> = API_OPERATIONS.iter().map(|it| it.name).collect();
    assert_eq!(declared, table("", "", "").iter().map(|it| it.0).collect());
    let document = fixture
        .http("", "GET /v1/openapi.json", &Value::Null)
        .await?
        .json()?;
    fixture
        .admin("PUT /v1/plans/standard", &json!({ "limits": {} }))
        .await?
        .json()?;
    fixture
        .admin("PUT /v1/issuers/shared", &issuer())
        .await?
        .json()?;
    declare(fixture, &fixture.foreign.id, "app").await?;
    for (caller, over_http) in CALLERS.into_iter().flat_map(|it| [(it, true), (it, false)]) {
        let (own, name) = (fixture.tenant().await?, fixture.unique_name());
        let token = fixture.token(caller, &own).await?;
        let put_role = format!("PUT /v1/tenants/{}/iam-roles/app", own.id);
        fixture.admin(&put_role, &role("shared")).await?.json()?;
        let run = async |row: usize, tenant: &str, key: &str| {
            let (operation, _, input) = table(&name, tenant, key).swap_remove(row);
            if over_http {
                let (line, body) = http_request(&document, operation, &input)?;
                return fixture.http(&token, &line, &body).await;
            }
            let request = wire::CallRequest {
                operation: operation.to_owned(),
                input: input.to_string().into(),
            };
            let result = fixture.grpc.clone().call(authorised(&token, request)).await;
            Ok(Outcome::of_grpc(result, |it| {
                String::from_utf8_lossy(&it.output).into_owned()
            }))
        };
        for (row, (operation, roles, input)) in
            table("", "TARGET", "TARGET").into_iter().enumerate()
        {
            // A deleted tenant has no name.
            let tenant = if operation == "EraseLabels" {
                &own.id
            } else {
                &own.name
            };
            let outcome = run(row, tenant, &own.key).await?;
            if outcome.check_access(operation, caller, roles)? {
                ensure!(outcome.code == "Ok", "{operation} as {caller}: {outcome:?}");
            }
            let is_confined = caller == "tenant" || !is_allowed(caller, roles);
            if is_confined && input.to_string().contains("TARGET") {
                fixture
                    .check_hidden(operation, async |it| run(row, &it.id, &it.key).await)
                    .await?;
                fixture
                    .check_hidden(operation, async |it| run(row, &it.name, &it.key).await)
                    .await?;
            }
            // The audit log repeats the ids that the caller has tried.
            let names_foreign = match operation {
                "ListAudit" => {
                    let page = outcome.clone().json().unwrap_or_default();
                    let mut records = page["items"].as_array().into_iter().flatten();
                    records.any(|it| it["tenant"] != *own.id)
                }
                _ => outcome.text.contains(&fixture.foreign.id),
            };
            ensure!(
                !(is_confined && names_foreign),
                "{operation} as {caller}: {outcome:?}"
            );
        }
    }
    Ok(())
}

/// The roles besides `admin` that may call an RPC, and the outcome of a call. Calls on nodes change nothing.
#[rustfmt::skip]
async fn rpc(fixture: &Fixture, name: &str, token: &str, target: &Tenant) -> anyhow::Result<(&'static str, Outcome)> {
    macro_rules! call {
        ($method:ident, $request:expr) => {
            Outcome::of_grpc(fixture.grpc.clone().$method(authorised(token, $request)).await, |it| format!("{it:?}"))
        };
    }
    let (tenant, key) = (target.id.clone(), target.key.clone());
    let (active, enable) = (wire::TenantState::Active.into(), wire::AccessKeyChange::Enable.into());
    Ok(match name {
        "Survey" => ("read_only", call!(survey, wire::SurveyRequest {})),
        "SetNodeState" => ("", call!(set_node_state, wire::SetNodeStateRequest::default())),
        "SetReplication" => ("", call!(set_replication, wire::SetReplicationRequest { replication: 1_000 })),
        "Finalize" => ("", call!(finalize, wire::FinalizeRequest { dry_run: true })),
        "AcceptTime" => ("", call!(accept_time, wire::AcceptTimeRequest {})),
        "SetBlocked" => ("", call!(set_blocked, wire::SetBlockedRequest::default())),
        "Found" => ("", call!(found, wire::FoundRequest {})),
        "Recover" => ("", call!(recover, wire::RecoverRequest { plan_only: true, ..Default::default() })),
        "Stop" => ("", call!(stop, wire::StopRequest { timeout_ms: u64::MAX })),
        "ReadSnapshot" => ("", call!(read_snapshot, wire::ReadSnapshotRequest { partition: Some(u32::MAX), ..Default::default() })),
        "ReadBodies" => ("", call!(read_bodies, wire::ReadBodiesRequest::default())),
        "RecordBackup" => ("", call!(record_backup, wire::RecordBackupRequest::default())),
        "RestoreRecords" => ("", call!(restore_records, wire::RestoreRecordsRequest::default())),
        "RestoreMessages" => ("", call!(restore_messages, wire::RestoreMessagesRequest::default())),
        "FinishRestore" => ("", call!(finish_restore, wire::FinishRestoreRequest::default())),
        "CreateTenant" => ("provisioning", call!(create_tenant, wire::CreateTenantRequest { name: target.name.clone(), tenant })),
        "ListTenants" => (ALL_ROLES, call!(list_tenants, wire::ListTenantsRequest {})),
        "SetTenantState" => ("provisioning", call!(set_tenant_state, wire::SetTenantStateRequest { tenant, state: active })),
        "CreateAccessKey" => ("provisioning tenant", call!(create_access_key, wire::CreateAccessKeyRequest { tenant, description: String::new() })),
        "ListAccessKeys" => ("provisioning read_only tenant", call!(list_access_keys, wire::ListAccessKeysRequest { tenant })),
        "ChangeAccessKey" => ("provisioning tenant", call!(change_access_key, wire::ChangeAccessKeyRequest { key, change: enable })),
        _ => bail!("the RPC {name} has no row"),
    })
}

/// The RPCs of `admin.proto`, except the two that carry other operations.
pub async fn check_rpcs(fixture: &Fixture) -> anyhow::Result<()> {
    let proto = include_str!("../../../proto/hikyaku/admin/v1/admin.proto");
    let names = proto
        .lines()
        .filter_map(|it| it.trim().strip_prefix("rpc ")?.split('(').next());
    let names: Vec<_> = names.filter(|it| !["Call", "Sqs"].contains(it)).collect();
    ensure!(names.contains(&"Survey"), "{names:?}");
    let own = fixture.tenant().await?;
    for caller in CALLERS {
        let token = fixture.token(caller, &own).await?;
        for name in &names {
            let (roles, outcome) = rpc(fixture, name, &token, &own).await?;
            outcome.check_access(name, caller, roles)?;
            if caller == "tenant" {
                ensure!(
                    !outcome.text.contains(&fixture.foreign.id),
                    "{name}: {outcome:?}"
                );
                fixture
                    .check_hidden(name, async |it| Ok(rpc(fixture, name, &token, it).await?.1))
                    .await?;
            }
        }
        let all = authorised(&token, wire::ListAccessKeysRequest::default());
        let all = Outcome::of_grpc(fixture.grpc.clone().list_access_keys(all).await, |it| {
            format!("{it:?}")
        });
        all.check_access("all keys", caller, "provisioning read_only tenant")?;
    }
    Ok(())
}

/// The console's API, metrics, and the routes that [`check_api`] does not reach.
pub async fn check_pages(fixture: &Fixture) -> anyhow::Result<()> {
    let own = fixture.tenant().await?;
    for caller in CALLERS {
        let token = fixture.token(caller, &own).await?;
        for (line, roles) in [
            ("GET /metrics", "metrics read_only"),
            ("GET /metrics/queues", "metrics read_only"),
            ("GET /metrics/tenants", "metrics read_only"),
            ("GET /console/api/cluster", "read_only"),
            ("GET /console/api/processes", "read_only"),
            ("GET /console/api/series/day/cluster", "read_only"),
            ("GET /console/api/series/hour/tenants/TARGET", ALL_ROLES),
            (
                "GET /console/api/series/hour/queues/TARGET/orders",
                "provisioning read_only tenant",
            ),
            ("GET /console/api/traffic", ALL_ROLES),
            ("GET /console/api/tenants", ALL_ROLES),
            (
                "POST /console/api/sqs/TARGET/ListQueues",
                "provisioning read_only tenant",
            ),
            (
                "GET /v1/tenants/TARGET/keys",
                "provisioning read_only tenant",
            ),
            ("GET /v1/usage?format=csv", ALL_ROLES),
            ("GET /v1/audit?format=jsonl", "read_only tenant"),
        ] {
            let body = if line.starts_with("POST") {
                json!({})
            } else {
                Value::Null
            };
            let run = async |it: &Tenant| {
                fixture
                    .http(&token, &line.replace("TARGET", &it.id), &body)
                    .await
            };
            let outcome = run(&own).await?;
            if outcome.check_access(line, caller, roles)? {
                ensure!(outcome.code == "Ok", "{line} as {caller}: {outcome:?}");
            }
            if caller == "tenant" {
                ensure!(
                    !outcome.text.contains(&fixture.foreign.id),
                    "{line}: {outcome:?}"
                );
            }
            if caller == "tenant" && line.contains("TARGET") {
                fixture.check_hidden(line, run).await?;
            }
        }
    }
    Ok(())
}

/// An export has the records of all pages, and one header line.
pub async fn check_exports(fixture: &Fixture) -> anyhow::Result<()> {
    let get = async |query: &str| {
        fixture
            .admin(&format!("GET /v1/{query}"), &Value::Null)
            .await
    };
    // Records appear shortly after their requests.
    let export = async |query: &str, lines_min: usize| {
        let complete = async || {
            let mut outcome = get(query).await?;
            if outcome.text.lines().count() < lines_min {
                outcome.code = "TooFew".to_owned();
            }
            Ok(outcome)
        };
        anyhow::Ok(until("Ok", complete).await?.text)
    };
    let audit = format!(
        "audit?tenant={}&action=CreateQueue",
        fixture.tenant().await?.id
    );
    let lines = export(&format!("{audit}&format=jsonl&limit=1"), 2).await?;
    let records: Result<Value, _> = lines.lines().map(serde_json::from_str::<Value>).collect();
    assert_eq!(records?, get(&audit).await?.json()?["items"]);

    let csv = export("usage?format=csv&granularity=total&limit=1", 4).await?;
    let first_cells: Vec<_> = csv.lines().map(|it| it.split(',').next()).collect();
    let distinct: BTreeSet<_> = first_cells.iter().collect();
    assert_eq!(distinct.len(), first_cells.len(), "{csv}");
    Ok(())
}

/// Pages of queues span tenants, and have the counts of leaders on other nodes.
pub async fn check_queue_pages(fixture: &Fixture) -> anyhow::Result<()> {
    let list = async |query: &str| {
        let (mut queues, mut cursor) = (Vec::new(), String::new());
        loop {
            let page = fixture
                .admin(&format!("GET /v1/queues?{query}{cursor}"), &Value::Null)
                .await?
                .json()?;
            queues.extend(page["items"].as_array().context("a page")?.clone());
            match page["next_cursor"].as_str() {
                Some(next) => cursor = format!("&cursor={next}"),
                None => return anyhow::Ok(queues),
            }
        }
    };
    let names = |queues: &[Value]| -> Vec<String> {
        let names = queues
            .iter()
            .map(|it| format!("{} {}", it["tenant"], it["name"]));
        names.collect()
    };
    let all = list("limit=3").await?;
    ensure!(names(&all).is_sorted_by(|a, b| a < b), "{all:?}");
    let foreign: Vec<_> = all
        .iter()
        .filter(|it| it["tenant"] == *fixture.foreign.id)
        .cloned()
        .collect();
    let counts = foreign
        .iter()
        .map(|it| json!([it["name"], it["visible"], it["in_flight"], it["complete"]]));
    assert_eq!(
        counts.collect::<Value>(),
        json!([
            ["failed", 0, 0, true],
            ["orders", 1, 1, true],
            [MARKER, 0, 0, true]
        ])
    );
    let of_tenant = list(&format!("limit=1&tenant={}", fixture.foreign.name)).await?;
    assert_eq!(names(&of_tenant), names(&foreign));
    assert_eq!(
        names(&list("limit=1&prefix=planted").await?),
        names(&foreign[2..])
    );
    Ok(())
}
