//! Seeds for the metadata machine: the commands that compare before they change.

use hikyaku_metadata::{
    Attributes, Change, ChangeAccessKey, ChangeOptions, Command, Conditional, CreateAccessKey,
    CreateRestrictedKey, CreateTenant, CreateToken, DeleteToken, IdempotencyKey, KeyRestrictions,
    Limit, Precondition, ProvisionTenant, ReplaceReplay, Resource, RestrictAccessKey, SetPlan,
    SetTenantState, SettingsPatch, TenantState, TokenDigest, TokenRole, UpdatePlan, UpdateTenant,
};
use hikyaku_queue::{QueueId, QueueOptions};

/// Uses an idempotency key and changes nothing else.
pub fn keyed(key: u128) -> Conditional {
    Conditional {
        idempotency_key: Some(IdempotencyKey {
            scope: None,
            key,
            request: 1,
        }),
        ..Conditional::default()
    }
}

/// The life of each kind of resource, a replay's order, and an option with its tag. Each command comes twice.
pub fn commands(tenant: CreateTenant, key: CreateAccessKey) -> Vec<Command> {
    let resources = [of_tenant(tenant), of_key(key), of_plan(), of_token()];
    let changes = (1..).zip(resources).map(|(number, (resource, changes))| {
        Command::Conditional(Conditional {
            resource: Some(resource),
            preconditions: vec![Precondition {
                versions: Some(vec![7]),
                must_match: false,
            }],
            changes,
            ..keyed(number)
        })
    });
    let replay = Command::ReplaceReplay(ReplaceReplay {
        queue: QueueId(1),
        current: None,
        order: Some(vec![1]),
    });
    let mut attributes = Attributes::default();
    attributes
        .tagged
        .set(QueueOptions::RATE, Some("1/1".into()));
    let options = Command::ChangeOptions(ChangeOptions {
        queue: QueueId(1),
        revision: 2,
        attributes,
        tags: [("Hikyaku.Rate".into(), "1/1".into())].into(),
    });
    changes
        .chain([replay, options])
        .flat_map(|command| [command.clone(), command])
        .collect()
}

fn of_tenant(create: CreateTenant) -> (Resource, Vec<Change>) {
    let (tenant, state, patch) = (
        create.tenant,
        TenantState::Suspended,
        SettingsPatch::default(),
    );
    let changes = vec![
        Change::ProvisionTenant(ProvisionTenant {
            create,
            patch: patch.clone(),
        }),
        Change::UpdateTenant(UpdateTenant { tenant, patch }),
        Change::SetTenantState(SetTenantState { tenant, state }),
    ];
    (Resource::Tenant(tenant), changes)
}

fn of_key(create: CreateAccessKey) -> (Resource, Vec<Change>) {
    let (key, restrictions) = (create.key.clone(), KeyRestrictions::default());
    let changes = vec![
        Change::CreateRestrictedKey(CreateRestrictedKey {
            create,
            restrictions,
        }),
        Change::RestrictAccessKey(RestrictAccessKey {
            key: key.clone(),
            policy: Some(Some("{}".into())),
            expires_at_ms: Some(None),
        }),
        Change::ChangeAccessKey(ChangeAccessKey {
            key: key.clone(),
            state: None,
        }),
    ];
    (Resource::AccessKey(key), changes)
}

fn of_plan() -> (Resource, Vec<Change>) {
    let name = || "free".to_owned();
    let changes = vec![
        Change::UpdatePlan(UpdatePlan {
            name: name(),
            limits: [(Limit::Queues, Some(5))].into(),
        }),
        Change::SetPlan(SetPlan {
            name: name(),
            limits: None,
        }),
    ];
    (Resource::Plan(name()), changes)
}

fn of_token() -> (Resource, Vec<Change>) {
    let name = || "billing".to_owned();
    let changes = vec![
        Change::CreateToken(CreateToken {
            name: name(),
            role: TokenRole::Billing,
            digest: TokenDigest([3; 32]),
            expires_at_ms: None,
        }),
        Change::DeleteToken(DeleteToken { name: name() }),
    ];
    (Resource::Token(name()), changes)
}
