//! Tests of shares and of the order of waiters.

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use hikyaku_metadata::TenantId;

use super::{Budget, Claim, Class, Origin, Slot};

const MEBIBYTE: usize = 1 << 20;

fn claim(tenant: u8, port: u16, class: Class) -> Claim {
    Claim {
        tenant: TenantId::from_random(tenant.into()),
        weight: 1,
        origin: Origin {
            port,
            ..Origin::default()
        },
        class,
    }
}

/// Takes all that a tenant gets for requests to different servers.
fn fill(budget: &Budget, tenant: u8, weight: u32, bytes: usize) -> Vec<Slot> {
    let claims = (1..5_000).map(|port| Claim {
        weight,
        ..claim(tenant, port, Class::First)
    });
    claims
        .map_while(|claim| budget.try_acquire(claim, bytes))
        .collect()
}

fn fill_one_server(budget: &Budget, class: Class) -> Vec<Slot> {
    (0..5_000)
        .map_while(|_| budget.try_acquire(claim(1, 1, class), 1))
        .collect()
}

fn waiting(budget: &Budget, claim: Claim) -> BoxFuture<'_, Slot> {
    let mut acquiring = budget.acquire(claim, 1).boxed();
    assert!(acquiring.as_mut().now_or_never().is_none());
    acquiring
}

#[test]
fn many_busy_tenants_leave_room_for_another() {
    for (weight, bytes) in [(1, 1), (1_000, 1), (1, 250_000), (1_000, 250_000)] {
        let budget = Budget::new(1_000, 64 * MEBIBYTE);
        let _held: Vec<_> = (1..=30)
            .map(|tenant| fill(&budget, tenant, weight, bytes))
            .collect();
        assert!(!fill(&budget, 31, 1, bytes).is_empty(), "{weight} {bytes}");
    }
}

#[test]
fn the_totals_hold_for_any_number_of_tenants() {
    for (bytes, expected) in [(1, 40), (MEBIBYTE, 8)] {
        let budget = Budget::new(40, 8 * MEBIBYTE);
        let held: Vec<_> = (1..100)
            .flat_map(|tenant| fill(&budget, tenant, 1, bytes))
            .collect();
        assert_eq!(held.len(), expected);
        drop(held);
        assert!(budget.usage().is_empty());
    }
}

#[test]
fn shares_converge_on_the_weights() {
    let budget = Budget::new(800, MEBIBYTE);
    let (mut light, mut heavy) = (Vec::new(), Vec::new());
    for _ in 0..6 {
        light.clear();
        light = fill(&budget, 1, 1, 1);
        heavy.clear();
        heavy = fill(&budget, 2, 3, 1);
    }
    assert_eq!((light.len(), heavy.len()), (100, 300));
}

#[test]
fn slow_and_additional_requests_leave_room_on_the_same_server() {
    let budget = Budget::new(40, MEBIBYTE);
    let classes = [
        Class::Additional,
        Class::SlowFirst,
        Class::SlowAdditional,
        Class::First,
    ];
    let held = classes.map(|class| fill_one_server(&budget, class));
    assert_eq!(held.each_ref().map(Vec::len), [2, 2, 1, 2]);
    assert!(budget.try_acquire(claim(1, 2, Class::First), 1).is_some());
}

#[test]
fn the_servers_of_a_tenant_take_turns() {
    let budget = Budget::new(1, MEBIBYTE);
    let held = fill(&budget, 1, 1, 1);
    let [first, second, other] =
        [1, 1, 2].map(|port| waiting(&budget, claim(1, port, Class::First)));
    drop(held);
    for next in [first, other, second] {
        assert!(next.now_or_never().is_some());
    }
}

#[test]
fn a_cancelled_wait_holds_nothing_even_if_it_was_admitted() {
    let budget = Budget::new(1, MEBIBYTE);
    let held = fill(&budget, 1, 1, 1);
    let [withdrawn, admitted, last] =
        [2, 3, 4].map(|tenant| waiting(&budget, claim(tenant, 1, Class::First)));
    drop((withdrawn, held, admitted));
    assert!(last.now_or_never().is_some());
    assert!(budget.usage().is_empty());
}

#[test]
fn a_body_below_its_reservation_makes_room() {
    let budget = Budget::new(40, MEBIBYTE);
    let mut held = fill(&budget, 1, 1, 2 * MEBIBYTE);
    let next = waiting(&budget, claim(1, 1, Class::First));
    held[0].resize(100);
    assert!(next.now_or_never().is_some());
}
