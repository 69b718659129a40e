//! Budgets that follow from the memory limit and the size of the volume.

use hikyaku_server::config::{Loaded, Origin, Resources};

const MIB: usize = 1 << 20;

fn fitted(memory_mib: usize, volume_mib: u64, flags: &[(&str, &str)]) -> Loaded {
    let flags = flags.iter().map(|it| (it.0.to_owned(), it.1.to_owned()));
    let resources = Resources {
        memory_bytes: Some((memory_mib * MIB) as u64),
        volume_bytes: Some(volume_mib << 20),
    };
    let loaded = Loaded::load(None, None, [], flags).unwrap();
    loaded.fit_to(resources).unwrap()
}

#[test]
fn the_limits_of_the_chart_keep_all_defaults() {
    for memory_mib in [2_048, 1 << 20] {
        let node = fitted(memory_mib, 8_192, &[]);
        assert!(node.lines().all(|line| *line.2 == Origin::Default));
        assert!(node.warnings.is_empty());
    }
}

#[test]
fn budgets_leave_room_for_a_restart() {
    for memory_mib in [128, 256, 512, 1_024, 2_047] {
        let loaded = fitted(memory_mib, 8_192, &[]);
        let (limits, storage) = (&loaded.config.limits, &loaded.config.storage);
        let caches = storage.cache_bytes + storage.footer_cache_bytes + storage.read_ahead_bytes;
        let restart = limits.memory_bytes / 4 * 7;
        let serving = limits.memory_bytes + limits.bodies_bytes + limits.unproved_bytes;
        let peak = restart.max(serving) + caches + 64 * MIB;
        assert!(peak <= memory_mib * MIB, "{memory_mib} MiB: {limits:?}");
    }
}

#[test]
fn a_router_spends_its_memory_on_bodies() {
    let flags = [("roles", "router"), ("cluster.peers", "127.0.0.1:9325")];
    let bodies = |memory_mib| fitted(memory_mib, 1, &flags).config.limits.bodies_bytes;
    assert_eq!((bodies(1_024), bodies(256)), (256 * MIB, 44 * MIB));
}

#[test]
fn derived_budgets_hold_the_largest_request() {
    let loaded = fitted(1, 1, &[("limits.request_bytes", "10MiB")]);
    assert_eq!(loaded.config.limits.bodies_bytes, 30 * MIB);
    assert_eq!(loaded.config.limits.unproved_bytes, 30 * MIB);
}

#[test]
fn a_small_volume_gets_small_reserves() {
    let storage = fitted(2_048, 700, &[]).config.storage;
    assert_eq!(storage.min_free_bytes, 88 << 20);
    assert_eq!(storage.segment_cap_bytes, Some(8 << 20));
}

#[test]
fn configured_values_are_kept() {
    let flags = [
        ("limits.memory_bytes", "1GiB"),
        ("storage.min_free_bytes", "256MiB"),
        ("storage.segment_bytes", "64MiB"),
    ];
    let Loaded {
        config, warnings, ..
    } = fitted(256, 700, &flags);
    assert_eq!(config.limits.memory_bytes, 1_024 * MIB);
    assert_eq!(config.storage.min_free_bytes, 256 << 20);
    assert_eq!(config.storage.segment_cap_bytes, None);
    assert!(
        warnings[0].contains("half of the memory limit"),
        "{warnings:?}"
    );
}
