# shellcheck shell=bash
# Trials that change the number of nodes.
: "${work:?}" "${release:?}"

has_node_pods() { [[ $(node_pods metadata.name | wc -w) -eq $1 ]]; }
no_node_is_terminating() { [[ -z $(node_pods metadata.deletionTimestamp) ]]; }

trial_scaling() {
    write_values
    runbook kubernetes.md#install 'helm install' registry.example.com/hikyaku=hikyaku 'helm/hikyaku=helm/hikyaku --values values.yaml'
    expect "there are not three nodes" has_nodes 3 1
    runbook kubernetes.md#send-a-first-message 'queue create'
    [[ $(tail -n 1 "$work/output") == Hello ]] || fail "the first message did not arrive"
    begin_load
    store_backlog
    runbook kubernetes-runbooks.md#scaling 'nodes.replicas=5'
    expect "the last node gets no replicas" prints voter in_node 0 node show "$(node_address 4)"
    expect "there are not five nodes" has_nodes 5 1
    runbook kubernetes-runbooks.md#scaling 'nodes.replicas=3'
    expect "the removed pods remain" has_node_pods 3
    expect "there are not three nodes" has_nodes 3 1
    end_load "3 nodes, 5, and 3 again"
    check_backlog
}

trial_single_node() {
    install_release
    store_backlog
    begin_load
    runbook kubernetes-runbooks.md#scaling 'replication 1'
    expect "the removed pods remain" has_node_pods 1
    expect "there is not one node" has_nodes 1 0
    check_backlog
    runbook kubernetes-runbooks.md#scaling 'nodes.replicas=3'
    runbook kubernetes-runbooks.md#scaling 'replication 3'
    expect "the messages are not replicated" has_nodes 3 1
    end_load "3 nodes, 1, and 3 again" --failures-allowed
    check_backlog
}

# Without Helm's hooks, a scale-in that cannot finish leaves pods terminating.
trial_rendered() {
    local key pods
    write_values
    runbook kubernetes.md#argo-cd-flux-and-other-renderers 'helm template'
    rolled_out
    begin_load
    store_backlog
    key=$(secret_value "$release-sealing-key" sealing.key)
    quietly kubectl scale "statefulset/$release" --replicas=1
    expect "no event gives the reason" has_event ScaleInBlocked "replication factor is 3"
    write_values 'queues: {declared: {}}'
    runbook kubernetes.md#argo-cd-flux-and-other-renderers 'helm template'
    expect "the declared queue is missing" in_node 0 queue show declared
    expect "the removed pods do not restart" no_node_is_terminating
    rolled_out
    expect "there are not three nodes" has_nodes 3 1
    [[ $(secret_value "$release-sealing-key" sealing.key) == "$key" ]] || fail "a second render changed the key"
    pods=$(node_pods metadata.uid)
    runbook kubernetes-runbooks.md#skip-the-wait '--grace-period=1' "POD=$release-2"
    rolled_out
    [[ $(node_pods metadata.uid) != "$pods" ]] || fail "the pod was not replaced"
    end_load "a blocked scale-in was reverted, and a pod killed"
    check_backlog
}
