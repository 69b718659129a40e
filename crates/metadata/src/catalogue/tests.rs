//! A kind that only these tests have takes the path of every new kind.

use hikyaku_queue::FormatLevel;

use super::note::Note;
use super::table::Removal;
use super::{RecordChange, RecordKind, Records};
use crate::{Changes, ClusterState, CreateTenant, REMOVAL_MEMORY_MS, TenantId};

const OLDER: FormatLevel = FormatLevel(FormatLevel::LATEST.0 - 1);

fn put(state: &mut ClusterState, id: u64) {
    let revision = state.next_revision();
    state.records.notes.put(Note { id, revision });
}

fn remove(state: &mut ClusterState, key: u64) {
    let (revision, at_ms) = (state.next_revision(), state.now);
    state.records.notes.remove(&key);
    let removal = Removal {
        key,
        remains: (),
        at_ms,
    };
    state.records.notes.removals.insert(revision, removal);
    state.record_grant_changes();
}

/// A tenant between two notes.
fn state() -> ClusterState {
    let mut state = ClusterState::new();
    state.formats = FormatLevel::LATEST;
    put(&mut state, 1);
    let (tenant, name) = (TenantId::from_random(1), "acme".to_owned());
    CreateTenant { tenant, name }.apply(&mut state).unwrap();
    put(&mut state, 2);
    state.record_grant_changes();
    state
}

/// Sends a copy the encoded changes after a revision, one in each page.
fn catch_up(state: &ClusterState, copy: &mut Records, mut after: u64, level: FormatLevel) {
    while after < state.revision() {
        let end = state.page_end(after, 1);
        let Changes::Since(page) = state.changes_between(after, end, 0) else {
            panic!("no removal is forgotten");
        };
        assert!(page.records.len() <= 1);
        for change in page
            .records
            .into_iter()
            .filter_map(|it| it.downgrade(level))
        {
            let sent = change.encode();
            let kind = RecordKind::try_from(sent.kind as u32).unwrap();
            copy.apply(RecordChange::decode(kind, &sent.key, sent.value.as_deref()).unwrap());
        }
        after = end;
    }
}

#[test]
fn a_new_kind_is_replicated_with_its_removals() {
    let (mut state, mut copy) = (state(), Records::default());
    catch_up(&state, &mut copy, 0, FormatLevel::LATEST);
    assert_eq!(copy, state.records);

    let revision = state.revision();
    remove(&mut state, 1);
    remove(&mut state, 2);
    put(&mut state, 2);
    assert_ne!(
        copy.digest(FormatLevel::LATEST),
        state.digest(FormatLevel::LATEST)
    );
    let mut at_once = copy.clone();
    catch_up(&state, &mut copy, revision, FormatLevel::LATEST);
    assert_eq!(copy.all(), state.records.all());
    assert_eq!(
        copy.digest(FormatLevel::LATEST),
        state.digest(FormatLevel::LATEST)
    );

    let Changes::Since(difference) = state.changes_since(revision) else {
        panic!("no removal is forgotten");
    };
    difference
        .records
        .into_iter()
        .for_each(|it| at_once.apply(it));
    assert_eq!(at_once, copy);
}

#[test]
fn an_older_process_gets_neither_the_records_nor_the_digest_of_a_new_kind() {
    let (mut state, mut copy) = (state(), Records::default());
    remove(&mut state, 2);
    catch_up(&state, &mut copy, 0, OLDER);
    assert!(copy.notes.by_key().is_empty());
    assert_eq!(copy.tenants, state.records.tenants);
    assert_eq!(copy.digest(OLDER), state.digest(OLDER));
    // So a copy that was cached before an upgrade is reloaded after it.
    assert_ne!(
        copy.digest(FormatLevel::LATEST),
        state.digest(FormatLevel::LATEST)
    );
}

#[test]
fn a_new_kind_is_checkpointed_and_its_removals_expire() {
    let mut state = state();
    let before = state.revision();
    remove(&mut state, 1);
    let bytes = state.write().finish();
    let (read, rest) = ClusterState::read(&bytes).unwrap();
    assert_eq!(
        (&read, rest.finish(), read.check()),
        (&state, Ok(()), Ok(()))
    );

    assert!(!state.housekeeping_due(REMOVAL_MEMORY_MS - 1));
    state.now = REMOVAL_MEMORY_MS;
    assert!(state.housekeeping_due(state.now));
    state.drop_expired(1);
    assert!(!state.housekeeping_due(state.now));
    assert_eq!(state.changes_since(before), Changes::FullResync);
}

#[test]
fn unknown_kinds_and_invalid_keys_are_errors() {
    let unknown = RecordKind::try_from(u32::from(b'?')).unwrap_err();
    assert_eq!(unknown.to_string(), "unknown record kind 63");
    assert!(RecordKind::try_from(256 + u32::from(b'q')).is_err());
    for kind in [
        RecordKind::Cluster,
        RecordKind::Replicas,
        RecordKind::Tenant,
        RecordKind::Queue,
    ] {
        assert!(
            RecordChange::decode(kind, b"key", None).is_err(),
            "{kind:?}"
        );
    }
}
