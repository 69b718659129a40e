//! Tenants, plans, keys and tokens, and the views across tenants.

use crate::messages::Fixture;
use crate::run;
use crate::server::Server;
use serde_json::json;
use std::fs;

const POLICY: &str =
    r#"{"Statement":[{"Action":"sqs:ListQueues","Effect":"Allow","Resource":"*"}]}"#;

fn multi_tenant() -> Fixture {
    let server = Fixture(Server::start(&["--multi-tenant"]));
    server.ok("tenant create acme --id 100000000001");
    server
}

#[test]
fn limits_come_from_the_tenant_its_plan_or_the_default() {
    let server = multi_tenant();
    server.ok("plan set pro --requests-per-second 100 --queues 5 --connections 7");
    let plan = server.json("plan set pro --stored-bytes 10GiB --connections inherit");
    let kept = json!({ "requests_per_second": 100, "queues": 5, "stored_bytes": 10_u64 << 30 });
    assert_eq!(plan["limits"], kept);

    server.ok("tenant update acme --plan pro");
    let limits = "tenant limits acme -o csv --no-headers --columns limit,value,source";
    assert_eq!(
        server.ok(&format!("{limits} --queues unlimited --byte-burst 1KiB --schedule-groups unlimited --schedules 9")),
        "requests_per_second,100,plan pro\nrequest_burst,100,default\nbytes_per_second,unlimited,default\n\
         byte_burst,1024,tenant\nstored_bytes,10737418240,plan pro\nqueues,unlimited,tenant\n\
         connections,unlimited,default\nweight,1,default\nevent_buses,100,default\nrules,unlimited,default\n\
         schedule_groups,unlimited,tenant\nschedules,9,tenant"
    );
    assert!(
        server
            .ok(&format!("{limits} --queues inherit"))
            .contains("queues,5,plan pro")
    );
    server.fails(
        "tenant limits acme --weight 0",
        "limits.weight: must be between",
    );

    server.fails("plan delete pro", "pass --yes");
    server.fails("plan delete pro --yes", "tenant");
    server.ok("tenant update acme --no-plan");
    server.ok("plan delete pro --yes");
    assert_eq!(server.json("plan list"), json!([]));
}

#[test]
fn tenants_are_found_by_their_labels() {
    let server = multi_tenant();
    server.ok("tenant create beta --label tier=gold --label region=eu");
    server.ok("tenant update acme --label tier=gold --label note=a=\u{202e}");
    let names =
        |filter: &str| server.ok(&format!("tenant list {filter} --columns name --no-headers"));
    assert_eq!(names("--label tier=gold").lines().count(), 2);
    assert_eq!(names("--label tier=gold --label region=eu"), "beta");
    assert!(server.ok("tenant show acme").contains("a=\\u{202e}"));

    let changed = server.json("tenant update acme --remove-label note");
    assert_eq!(changed["labels"], json!({ "tier": "gold" }));
    server.fails(
        "tenant update acme --label a=1 --remove-label a",
        "more than once",
    );
    server.fails("tenant create beta --label region=us", "labels");
    assert_eq!(server.run("tenant update acme").code, 2);

    server.ok("tenant delete beta --yes");
    assert_eq!(names("--all --label region=eu"), "beta");
    server.fails("tenant show nobody", "not found");
}

#[test]
fn an_export_and_a_pruning_name_the_services_that_their_key_is_denied() {
    let server = multi_tenant();
    let policy = tempfile::NamedTempFile::new().unwrap();
    fs::write(&policy, POLICY.replace("ListQueues", "*")).unwrap();
    let key = server.json(&format!(
        "key create acme --policy {}",
        policy.path().display()
    ));
    let [id, secret] = ["access_key_id", "secret"].map(|name| key[name].as_str().unwrap());
    let variables = [("AWS_ACCESS_KEY_ID", id), ("AWS_SECRET_ACCESS_KEY", secret)];
    let endpoint = format!("--endpoint-url=http://{}", server.0.clients);
    let output = run(&["export", &endpoint], &variables);
    for kind in ["topics", "buses and rules", "schedules"] {
        assert!(
            output.code == 0 && output.notes.contains(&format!("omits any {kind}")),
            "{output:?}"
        );
    }
    server.json("queue create other --tenant acme");
    let file = policy.path().to_str().unwrap();
    fs::write(file, "[declared]").unwrap();
    let pruned = run(
        &["apply", "--delete-others", "--file", file, &endpoint],
        &variables,
    );
    assert!(
        pruned.code != 0 && pruned.notes.contains("allow the denied lists"),
        "{pruned:?}"
    );
}

#[test]
fn a_key_is_restricted_by_shortcuts_or_a_policy_file() {
    let (server, folder) = (multi_tenant(), tempfile::tempdir().unwrap());
    let create =
        "key create acme --send out-* --consume in --publish news --idempotency-key once --expires";
    let created = server.json(&format!("{create} 2999-01-01"));
    assert_eq!(server.json(&format!("{create} 2999-01-01")), created);
    server.fails(&format!("{create} 30d"), "must be a time or a date");
    let scope = || server.ok("key list -o csv --no-headers --columns scope,expires");
    assert_eq!(
        scope(),
        "send:out-* consume:in publish:news,2999-01-01T00:00:00Z"
    );

    let (key, file) = (
        created["access_key_id"].as_str().unwrap(),
        folder.path().join("policy"),
    );
    let update = format!("key update {key} --policy {}", file.display());
    fs::write(&file, b"{\0}\0").unwrap();
    server.fails(&update, "UTF-16");
    fs::write(&file, "null").unwrap();
    server.fails(&update, "not a JSON object");
    fs::write(&file, POLICY.replacen('{', r#"{"Statement":[],"#, 1)).unwrap();
    server.fails(&update, "duplicate key Statement");
    let misspelt = r#"{"Statement":{"Effect":"Deny","Action":"sqs:Prge*","Resource":"*"}}"#;
    fs::write(&file, misspelt).unwrap();
    server.fails(&update, "sqs:Prge*");
    fs::write(&file, format!("\u{feff}{POLICY}\r\n")).unwrap();
    server.ok(&update);
    assert_eq!(
        server.json(&format!("key show {key}"))["policy"].to_string(),
        POLICY
    );
    assert_eq!(scope(), "policy,2999-01-01T00:00:00Z");
    server.ok(&format!("key update {key} --no-policy --no-expiry"));
    assert_eq!(scope(), "full,never");
}

#[test]
fn an_older_node_serves_released_commands_and_drops_no_restriction() {
    let mut server = multi_tenant();
    // Waits for the bootstrap, which gives the default tenant a time of creation.
    let enabled = server.run("encryption enable --yes");
    assert!(
        enabled.code == 0 && enabled.notes.contains("stay plaintext"),
        "{enabled:?}"
    );
    server.ok("key create acme --description web");
    let reads = [
        "tenant list --all",
        "tenant show acme",
        "key list",
        "queue list",
    ];
    let current = reads.map(|line| server.json(line));
    server.remove_call_rpc();
    for restricted in [
        "key create acme --send orders",
        "key create acme --consume orders",
        "key create acme --expires 1d",
        "key create acme --idempotency-key once",
        "tenant create beta --queues 1",
        "tenant create beta --plan free",
        "tenant create beta --label a=b",
        "tenant list --plan free",
        "queue list --all-tenants",
    ] {
        server.fails(restricted, "upgrade the node");
    }
    assert_eq!(reads.map(|line| server.json(line)), current);

    assert_eq!(server.json("tenant create beta")["name"], "beta");
    assert!(server.json("key create beta")["secret"].is_string());
    assert_eq!(server.json("tenant suspend beta")["state"], "suspended");
    assert_eq!(server.json("tenant resume beta")["state"], "active");
    assert_eq!(server.json("tenant delete beta --yes")["keys"], 0);
}

#[test]
fn queues_of_all_tenants_are_listed_and_suggested() {
    let server = multi_tenant();
    let suggests = |line: &str| server.run(line).notes.contains("--all-tenants");
    assert!(!suggests("queue list"));
    server.ok("queue create orders --tenant acme");
    assert!(suggests("queue list"));
    assert!(!suggests("queue list --tenant default"));

    server.ok("queue create orders");
    server.ok("send orders one --tenant acme");
    assert_eq!(
        server.ok("queue list --all-tenants --sort messages -o csv --columns tenant,tenant_name,queue,visible"),
        "tenant,tenant_name,queue,visible\n100000000001,acme,orders,1\n000000000000,default,orders,0"
    );
    server.fails(
        "queue --tenant acme list --all-tenants",
        "cannot be used with --tenant",
    );
}

#[test]
fn a_list_of_all_tenants_has_the_fields_of_one_tenants_list() {
    let server = multi_tenant();
    server.ok("queue create orders --tenant acme");
    server.ok("topic create news --tenant acme");
    server.ok("schedule create once at(2190-01-01T00:00:00) orders --tenant acme");
    server.ok("bus put-rule default paid EventPattern={\"source\":[\"till\"]} --tenant acme");
    for kind in ["topic", "bus", "schedule"] {
        let mut expected = server.json(&format!("{kind} list --tenant acme"));
        expected[0]["Tenant"] = "100000000001".into();
        expected[0]["TenantName"] = "acme".into();
        assert_eq!(server.json(&format!("{kind} list --all-tenants")), expected);
    }
}

#[test]
fn a_token_runs_the_commands_of_its_role() {
    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str| folder.path().join(name).display().to_string();
    fs::write(path("admin"), "cGxhbnRlZC10b2tlbi1vZi10aGUtdGVzdHM").unwrap();
    let server = Fixture(Server::start(&["--admin-token-file", &path("admin")]));
    let with = |token: &str, line: &str| format!("{line} --token-file {}", path(token));
    server.ok(&with("admin", "tenant create acme"));
    for (name, role) in [("invoices", "billing"), ("own", "tenant --tenant acme")] {
        let line =
            format!("token create {name} --role {role} --expires 1h --columns secret --no-headers");
        server.fails(
            &with("admin", &format!("{line} --columns typo")),
            "unknown column",
        );
        fs::write(path(name), server.ok(&with("admin", &line))).unwrap();
    }
    assert_eq!(
        server.ok(&with("admin", "token list -o name")),
        "invoices\nown"
    );

    assert_eq!(
        server.json(&with("invoices", "tenant show acme"))["name"],
        "acme"
    );
    server.fails(
        &with("invoices", "queue list"),
        "the billing role does not permit",
    );

    server.ok(&with("own", "queue create orders"));
    assert_eq!(
        server.ok(&with("admin", "queue list --tenant acme -o name")),
        "orders"
    );
    server.fails(
        &with("own", "queue list --tenant 000000000000"),
        "does not exist",
    );

    server.fails(&with("admin", "token delete own"), "pass --yes");
    server.ok(&with("admin", "token delete own --yes"));
    server.fails(&with("own", "queue list"), "rejected the admin token");
}

#[test]
fn invalid_flags_are_rejected_before_connecting() {
    for (line, reason) in [
        ("usage --month 2026-13", "expected a month"),
        ("usage --month 2026-12 --from 1d", "cannot be used with"),
        ("audit --from yesterday", "expected a time"),
        ("plan set pro --stored-bytes 10GiBs", "binary unit"),
        ("plan set pro --queues many", "`unlimited` or `inherit`"),
        ("key create acme --send a --policy b", "cannot be used with"),
        ("token create own --role tenant", "--tenant"),
    ] {
        let output = run(&line.split(' ').collect::<Vec<_>>(), &[]);
        assert!(
            output.code == 2 && output.notes.contains(reason),
            "{line}: {output:?}"
        );
    }
}

#[test]
fn storage_lists_the_largest_holders_first() {
    let server = multi_tenant();
    server.ok("queue create small --tenant acme");
    server.ok("queue create large Hikyaku.HistorySeconds=600 --tenant acme");
    server.ok("send small abc --tenant acme");
    server.ok("send large abcde --tenant acme");
    assert_eq!(
        server.ok("tenant storage acme -o csv --no-headers"),
        "large,queue,5,5,0,0\nsmall,queue,3,0,0,0"
    );
    assert_eq!(
        server.json("tenant limits acme")["usage"]["stored_bytes"],
        13
    );
}
