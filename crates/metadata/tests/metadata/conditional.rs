//! Format level 11: preconditions and idempotency keys.

use hikyaku_metadata::{
    Affected, Change, ChangeError, Conditional, FormatLevel, IDEMPOTENCY_KEYS_PER_TENANT_MAX,
    IDEMPOTENCY_WINDOW_MS, IdempotencyKey, Limit, PlanRecord, Precondition, Reply, Resource,
    TenantId, UpdatePlan,
};

use crate::fixtures::{envelope, tenant};
use crate::harness::SECOND;
use crate::tenant_settings::{at_level, run};

const ELEVEN: FormatLevel = FormatLevel(11);

/// Sets the limit on queues of a plan.
fn set_queues(scope: Option<TenantId>, key: u128, queues: u64) -> Conditional {
    let (name, request) = ("free".to_owned(), queues.into());
    let limits = [(Limit::Queues, Some(queues))].into();
    Conditional {
        resource: Some(Resource::Plan(name.clone())),
        preconditions: Vec::new(),
        idempotency_key: Some(IdempotencyKey {
            scope,
            key,
            request,
        }),
        changes: vec![Change::UpdatePlan(UpdatePlan { name, limits })],
    }
}

fn if_queues(queues: u64, mut request: Conditional) -> Conditional {
    let plan = PlanRecord {
        name: "free".to_owned(),
        limits: [(Limit::Queues, queues)].into_iter().collect(),
        revision: 0,
    };
    request.preconditions.push(Precondition {
        versions: Some(vec![plan.version()]),
        must_match: true,
    });
    request
}

#[test]
fn conditions_require_their_level() {
    let result = run(&mut at_level(FormatLevel(10)), set_queues(None, 1, 1));
    assert_eq!(result, Err(ChangeError::NotFinalized));
}

#[test]
fn only_a_request_that_takes_effect_uses_up_its_key() {
    let cluster = &mut at_level(ELEVEN);
    let raise = if_queues(1, set_queues(None, 7, 2));
    let look_up = Conditional::look_up(raise.idempotency_key.unwrap());
    let repeated = Err(ChangeError::Repeated(Affected::default()));
    for (request, expected) in [
        (raise.clone(), Err(ChangeError::PreconditionFailed)),
        (look_up.clone(), Err(ChangeError::PreconditionFailed)),
        (set_queues(None, 1, 1), Ok(false)),
        (raise.clone(), Ok(true)),
        (raise, repeated),
        (look_up, repeated),
        (
            set_queues(None, 7, 3),
            Err(ChangeError::IdempotencyKeyReused),
        ),
        (if_queues(2, set_queues(Some(tenant(1)), 7, 3)), Ok(true)),
    ] {
        assert_eq!(run(cluster, request.clone()), expected, "{request:?}");
    }
}

#[test]
fn a_tenant_keeps_its_latest_keys_until_they_expire() {
    let (cluster, scope, other) = (&mut at_level(ELEVEN), Some(tenant(1)), Some(tenant(2)));
    let oldest = u128::MAX;
    cluster.ask(SECOND, set_queues(other, oldest, 1).into());
    cluster.ask(2 * SECOND, set_queues(scope, oldest, 1).into());
    let keys = (1..).take(IDEMPOTENCY_KEYS_PER_TENANT_MAX);
    cluster.ask_all(
        3 * SECOND,
        keys.map(|key| set_queues(scope, key, 1).into()).collect(),
    );
    let repeated = Err(ChangeError::Repeated(Affected::default()));
    for (later_ms, scope, key, expected) in [
        (0, other, oldest, repeated),
        (0, scope, 1, repeated),
        (0, scope, oldest, Ok(true)),
        (IDEMPOTENCY_WINDOW_MS, scope, 2, repeated),
        (IDEMPOTENCY_WINDOW_MS + 1, scope, 2, Ok(true)),
    ] {
        let reply = cluster.ask(3 * SECOND + later_ms, set_queues(scope, key, 1).into());
        assert_eq!(reply, Reply::Changed(expected), "{key} after {later_ms} ms");
    }
}

#[test]
fn the_command_and_its_version_keep_their_bytes() {
    let command = if_queues(1, set_queues(Some(tenant(1)), 7, 2));
    let bytes = envelope(1, 2, command.into()).encode();
    let hex: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
    assert_eq!(hex, include_str!("conditional.hex").trim());
}
