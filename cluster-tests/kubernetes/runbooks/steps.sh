# shellcheck shell=bash
# The steps that trials share. A trial runs in a directory that has the chart as helm/hikyaku, with its empty namespace
# as the default of kubectl and Helm.
: "${here:?}" "${work:?}" "${namespace:?}" "${release:?}" "${node_port:?}" "${binary:?}" "${image_tag:?}"

# Prints the code block or inline command of a section that contains TEXT: snippet PAGE#SECTION 'TEXT' [PLACEHOLDER=VALUE...]
snippet() { "${PYTHON:-python3}" "$here/runbooks/manual.py" "$@" "RELEASE=$release" "NAMESPACE=$namespace"; }

# Executes a snippet, and leaves its output in $work/output. manual.py finds the calls, so the first two arguments must be literals.
runbook() { try_runbook "$@" || { cat "$work/output" >&2; fail "$1: $2"; }; }

# The same, for commands that may fail.
try_runbook() {
    local commands
    commands=$(snippet "$@") || fail "the manual lacks a command"
    say "$1: $2"
    timeout --foreground 15m bash -euo pipefail -c "$commands" >"$work/output" 2>&1 </dev/null
}

# Writes values.yaml for a small release, merged with the given documents: write_values [YAML...]
write_values() {
    "${PYTHON:-python3}" "$here/runbooks/merge.py" "
image: {repository: hikyaku, tag: $image_tag}
service: {type: NodePort, nodePort: $node_port}
config: {cluster.partitions: 6}
nodes: {antiAffinity: preferred, minReadySeconds: 2, resources: {requests: {cpu: 10m, memory: 64Mi}}}
routers: {resources: {requests: {cpu: 10m, memory: 64Mi}}}" "$@" >values.yaml
}

# Installs the release, and gives its access key to clients: install_release [YAML...]
install_release() {
    write_values "$@"
    quietly helm install "$release" helm/hikyaku --values values.yaml --wait --timeout 5m
    healthy
    credentials
    expect "clients cannot connect" client queue list
    say "installed"
}

client() { "$binary" "$@" --endpoint-url "${endpoint:?}"; }

# Waits for a command to succeed: expect FAILURE_MESSAGE COMMAND...
expect() { poll_seconds=2 wait_for 300 "${@:2}" || { in_node 0 cluster status >&2 || true; fail "$1"; }; }

prints() { [[ $("${@:2}" 2>&1) == *"$1"* ]]; } # prints TEXT COMMAND...
has_event() { prints "$2" kubectl get events --field-selector "reason=$1"; } # has_event REASON TEXT
healthy() { expect "the cluster is not healthy" in_node 0 cluster status; }
secret_value() { kubectl get secret "$1" -o "jsonpath={.data.${2//./\\.}}" | base64 -d; } # secret_value SECRET KEY

rolled_out() {
    quietly kubectl rollout status "statefulset/$release" --timeout=10m
    quietly kubectl rollout status "deployment/$release-router" --timeout=5m
    healthy
}

# Stores messages that stay in their queues, whereas those of the load are deleted at once.
store_backlog() {
    local number
    for number in $(seq 12); do
        quietly client queue create "backlog-$number" VisibilityTimeout=0
        quietly client send "backlog-$number" "message-$number"
    done
}

has_backlog() {
    local number
    for number in $(seq 12); do
        [[ $(client receive "backlog-$number" --wait 2 --raw) == "message-$number" ]] || return 1
    done
}

check_backlog() { wait_for 30 has_backlog || fail "stored messages are lost"; }

# Whether the cluster is healthy with so many nodes, and tolerates so many failures: has_nodes NODES FAILURES
has_nodes() {
    local status
    status=$(in_node 0 cluster status --output json) &&
        [[ $status == *"\"nodes\": $1,"* && $status == *"\"may_fail\": $2,"* && $status == *'"moving": 0,'* ]]
}

node_address() { echo "$release-$1.$release-nodes.$namespace.svc:9325"; } # node_address ORDINAL
node_pods() { kubectl get pods --selector app.kubernetes.io/component=node -o "jsonpath={.items[*].$1}"; } # node_pods FIELD
json_field() { "${PYTHON:-python3}" -c 'import json, sys; print(json.load(sys.stdin)[sys.argv[1]])' "$1"; }

# Installs a program unless an earlier run did, and prints its directory: neighbour NAME
neighbour() {
    local folder=${CARGO_TARGET_DIR:-${root:?}/target}/tools/neighbours
    quietly "$here/runbooks/neighbours" "$folder" "$1"
    echo "$folder/$1"
}
