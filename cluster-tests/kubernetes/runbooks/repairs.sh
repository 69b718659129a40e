# shellcheck shell=bash
# An invalid configuration, and a shutdown of all hosts.
: "${work:?}" "${release:?}"

restarts() { kubectl get pod "$release-$1" -o 'jsonpath={.status.containerStatuses[0].restartCount}'; } # restarts ORDINAL
restarted_since() { (($(restarts "$1") > $2)); } # restarted_since ORDINAL COUNT
rejects_configuration() { prints warning kubectl logs "$release-$1"; } # rejects_configuration ORDINAL

invalid_configuration=(--set 'config.log\.level=warning')

# Waits until an invalid configuration has stopped the last node, and then restarts the process of the first.
check_kept_configuration() {
    local before
    expect "the last node accepts the configuration" rejects_configuration 2
    # A change of the pod makes the kubelet refresh its volumes now, instead of within a minute.
    quietly kubectl annotate pod "$release-0" --overwrite "refreshed=$SECONDS"
    sleep 5
    before=$(restarts 0)
    in_node 0 node stop --force >/dev/null 2>&1 || true
    expect "the first node does not restart" restarted_since 0 "$before"
    expect "the first node has lost its configuration" serves_or_rejects 0
    ! rejects_configuration 0 || fail "the first node read the new configuration"
    check_backlog
    say "a restarted node kept its configuration"
}

serves_or_rejects() { in_node "$1" queue list || rejects_configuration "$1"; } # serves_or_rejects ORDINAL

check_repair() { # check_repair HOW
    expect "the $1 does not repair the last node" in_node 2 queue list
    say "the $1 repaired the last node"
    rolled_out
    check_backlog
    ! prints check-upgrade kubectl get events || fail "the $1 waited for a hook"
}

trial_invalid_config_helm() {
    local upgrade=(helm upgrade "$release" helm/hikyaku --values values.yaml)
    install_release
    store_backlog
    quietly "${upgrade[@]}" "${invalid_configuration[@]}"
    check_kept_configuration
    runbook kubernetes.md#an-invalid-configuration 'helm rollback'
    check_repair rollback
    quietly "${upgrade[@]}" "${invalid_configuration[@]}"
    check_kept_configuration
    quietly "${upgrade[@]}" --set 'config.log\.level=warn'
    check_repair upgrade
}

trial_invalid_config_apply() {
    write_values
    apply_release
    rolled_out
    credentials
    expect "clients cannot connect" client queue list
    store_backlog
    apply_release "${invalid_configuration[@]}"
    check_kept_configuration
    apply_release
    check_repair apply
}

# Deletes the release's pods on all hosts without an eviction, and leaves the hosts cordoned: drain_hosts [FLAG...]
drain_hosts() {
    local host
    quietly kubectl cordon --selector kubernetes.io/hostname
    for host in $(kubectl get nodes -o name); do
        kubectl drain "$host" --disable-eviction --pod-selector "app.kubernetes.io/instance=$release" --timeout=1s "$@" \
            >/dev/null 2>&1 || true
    done
}

has_no_running_pod() { [[ -z $(kubectl get pods --field-selector status.phase=Running -o name) ]]; }
start_hosts() { quietly kubectl uncordon --selector kubernetes.io/hostname; }
terminating_nodes() { kubectl get pods --selector app.kubernetes.io/component=node --no-headers | awk '$3 == "Terminating" { print $1 }'; }
nodes_wait() { [[ $(terminating_nodes | wc -l) -eq $1 && $(node_pods status.phase) == *Pending* ]]; } # nodes_wait COUNT

check_started() { # check_started NODE_IDS
    rolled_out
    check_backlog
    [[ $(node_id 0; node_id 1; node_id 2) == "$1" ]] || fail "a node was replaced"
}

exclusive+=(shutdown)
trial_shutdown() (
    local ids pod
    trap start_hosts EXIT
    install_release 'nodes: {antiAffinity: required}'
    store_backlog
    ids=$(node_id 0; node_id 1; node_id 2)

    runbook kubernetes-runbooks.md#stop-and-start-the-cluster '--replicas=0'
    drain_hosts
    expect "the routers or the controller do not stop" has_no_running_pod
    start_hosts
    runbook kubernetes-runbooks.md#stop-and-start-the-cluster '--replicas=3'
    check_started "$ids"
    say "stopped before a drain, and started"

    drain_hosts
    expect "two nodes do not wait" nodes_wait 2
    runbook kubernetes-runbooks.md#stop-and-start-the-cluster '--replicas=0'
    start_hosts
    runbook kubernetes-runbooks.md#stop-and-start-the-cluster '--replicas=3'
    check_started "$ids"
    say "stopped during a drain, and started"

    drain_hosts
    expect "two nodes do not wait" nodes_wait 2
    pod=$(terminating_nodes | sed -n 1p)
    runbook kubernetes-runbooks.md#skip-the-wait 'node stop' "POD=$pod"
    expect "the other node does not follow" nodes_wait 0
    start_hosts
    check_started "$ids"
    say "skipped the wait of a terminating pod"

    drain_hosts "$(snippet kubernetes-runbooks.md#skip-the-wait '--grace-period=60')"
    expect "the nodes outlast the grace period" nodes_wait 0
    start_hosts
    check_started "$ids"
    say "drained with a grace period"
)
