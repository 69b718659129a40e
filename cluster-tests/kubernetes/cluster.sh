# A cluster, the image in it and a release of the chart, for the suites that source this file.
#
# The tests delete and recreate a namespace, so they use the cluster of KUBECONFIG only with HIKYAKU_USE_KUBECONFIG=1.
# LOAD_IMAGE is then the command that loads an image archive onto its hosts (`kind load image-archive`), and ENDPOINT is
# the URL of NodePort 30324. Otherwise they start a temporary cluster with `up` of KUBERNETES_KIT. Runs that share a
# cluster each need their own NODE_PORT. See docs/testing.md.

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
root=$(cd "$here/../.." && pwd)
kit=${KUBERNETES_KIT:-$root/../shared/kubernetes}
node_port=${NODE_PORT:-30324}
namespace=hikyaku-test${NODE_PORT:+-$NODE_PORT}
export HELM_NAMESPACE=$namespace
release=queues

if [[ ${HIKYAKU_USE_KUBECONFIG:-} == 1 ]]; then
    : "${KUBECONFIG:?must be set with HIKYAKU_USE_KUBECONFIG=1}"
    : "${LOAD_IMAGE:?must be set with HIKYAKU_USE_KUBECONFIG=1, to a command such as: kind load image-archive}"
elif [[ -x $kit/up ]]; then
    [[ -z ${KUBECONFIG:-} ]] || echo "kubernetes: ignoring KUBECONFIG, because HIKYAKU_USE_KUBECONFIG is not 1" >&2
    # Helm's variables would override the temporary cluster's kubeconfig.
    unset KUBECONFIG "${!HELM_KUBE@}"
else
    echo "kubernetes: no cluster to test in. Set KUBECONFIG and HIKYAKU_USE_KUBECONFIG=1 to let the tests delete and" \
        "recreate the namespace $namespace in that cluster (docs/testing.md), or add kubernetes to HIKYAKU_SKIP." >&2
    exit 1
fi

work=$(mktemp -d)
began=$SECONDS
load=
load_flags=()
kinds=all,pvc,secret,configmap,pdb,networkpolicy,serviceaccount,role,rolebinding
forward=

say() { printf '%4ds  %s\n' "$((SECONDS - began))" "${trial:+$trial: }$*"; }

fail() {
    say "FAILED: $*" >&2
    {
        kubectl get pods,pvc -n "$namespace" -o wide
        kubectl get events -n "$namespace" --sort-by=.lastTimestamp | tail -n 25
        for pod in $(kubectl get pods -n "$namespace" -o name); do
            echo "--- $pod"
            kubectl logs -n "$namespace" "$pod" --tail=15
        done
    } >&2 || true
    exit 1
}

# Takes away what this run made, whatever happened.
clean_up() {
    local status=$?
    trap - EXIT INT TERM
    [[ -z $load ]] || kill -KILL "$load" 2>/dev/null || true
    if [[ -n ${started:-} ]]; then
        "$kit/down"
    elif [[ -n ${KUBECONFIG:-} ]]; then
        kubectl delete namespace "$namespace" --ignore-not-found --wait=false >/dev/null 2>&1 || true
    fi
    rm -rf "$work"
    exit "$status"
}

# A cluster with an empty namespace that admits only restricted pods.
begin_cluster() {
    trap clean_up EXIT
    trap 'exit 130' INT TERM
    if [[ -z ${KUBECONFIG:-} ]]; then
        local packages=(containerd runc containernetworking-plugins iproute2 iptables nftables ipset conntrack openssl zstd)
        if ! dpkg-query --show "${packages[@]}" >/dev/null 2>&1; then
            { apt-get update && apt-get install --yes --no-install-recommends "${packages[@]}"; } >"$work/apt" 2>&1 ||
                { tail -n 20 "$work/apt" >&2; exit 1; }
        fi
        started=1
        export HK8S_STATE=${HK8S_STATE:-/tmp/hikyaku-kubernetes}
        KUBECONFIG=$("$kit/up")
        export KUBECONFIG
        PATH=$HK8S_STATE/bin:$PATH
        "$kit/expose" "$node_port" "$node_port"
        LOAD_IMAGE=$kit/load
        say "a cluster is up"
    fi
    endpoint=${ENDPOINT:-http://127.0.0.1:$node_port}
    recreate_namespace
}

recreate_namespace() {
    kubectl delete namespace "$namespace" --ignore-not-found >/dev/null
    kubectl create namespace "$namespace" >/dev/null
    kubectl label namespace "$namespace" pod-security.kubernetes.io/enforce=restricted >/dev/null
}

# The image as the chart names it, and under another tag: an upgrade to that replaces every pod.
load_images() { # load_images BINARY [TAG OTHER_TAG]
    local tag version
    version=$(sed -n 's/^appVersion: //p' "$root/helm/hikyaku/Chart.yaml")
    for tag in "${2:-$version}" "${3:-next}"; do
        "$root/helm/image/make" "$1" "hikyaku:$tag" "$work/$tag.tar"
        $LOAD_IMAGE "$work/$tag.tar"
    done
    say "the image is on every host ($(($(stat -c %s "$work/$tag.tar") >> 20)) MiB)"
}

# Installs or upgrades the release, which is then reached from here.
chart() { # chart install|upgrade FLAG...
    quietly helm "$1" "$release" "$root/helm/hikyaku" --wait --timeout 5m \
        --set service.type=NodePort,service.nodePort="$node_port" "${@:2}"
}

# Runs a command that has to succeed, and shows what it says only if it does not.
quietly() { "$@" >"$work/output" 2>&1 || { cat "$work/output" >&2; fail "$*"; }; }

in_node() { kubectl exec -n "$namespace" "$release-$1" -- hikyaku "${@:2}"; }

replace() { # replace SECRET KEY VALUE
    kubectl patch secret -n "$namespace" "$release-$1" --patch "{\"data\": {\"$2\": \"$(printf %s "$3" | base64 -w0)\"}}" >/dev/null
}

# Removes the release with its volumes and keys, however it was installed.
remove() {
    helm uninstall "$release" --wait >/dev/null 2>&1 || true
    quietly kubectl delete "$kinds" -n "$namespace" -l app.kubernetes.io/instance="$release" --ignore-not-found --timeout=3m
    # The controller may have written its backup again before it stopped.
    quietly kubectl delete pod,pvc,secret -n "$namespace" -l app.kubernetes.io/instance="$release" --ignore-not-found --timeout=3m
}

# Waits for something that gets true by itself: wait_for SECONDS COMMAND...
wait_for() {
    local end=$((SECONDS + $1))
    shift
    until "$@" >/dev/null 2>&1; do
        ((SECONDS < end)) || return 1
        sleep "${poll_seconds:-0.5}"
    done
}

# Gives the release's access key to SDKs that this shell starts.
credentials() {
    AWS_SECRET_ACCESS_KEY=$(kubectl get secret -n "$namespace" "$release-access-key" -o 'jsonpath={.data.AWS_SECRET_ACCESS_KEY}' | base64 -d)
    export AWS_SECRET_ACCESS_KEY AWS_ACCESS_KEY_ID=AKIDHIKYAKU AWS_DEFAULT_REGION=us-east-1 AWS_EC2_METADATA_DISABLED=true
}

# Clients that send, receive and delete until `end_load`, which fails if a message is lost or, unless it is told
# otherwise, if a call failed after the SDK's retries.
begin_load() {
    credentials
    start_load
}

# The same with the access key that is in the environment.
start_load() {
    "${PYTHON:-python3}" "$here/load.py" --endpoint "$endpoint" "${load_flags[@]}" >"$work/load" 2>&1 &
    load=$!
    wait_for 120 grep -qx started "$work/load" || { cat "$work/load" >&2; fail "clients cannot send"; }
}

end_load() { # end_load WHAT_HAPPENED [--failures-allowed]
    local status=0
    kill -TERM "$load" 2>/dev/null || true
    wait "$load" || status=$?
    load=
    say "$1: $(grep '^{' "$work/load")"
    [[ $status -eq 0 || ($status -eq 1 && ${2:-} == --failures-allowed) ]] || { cat "$work/load" >&2; fail "clients noticed: $1"; }
}
