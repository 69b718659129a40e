# shellcheck shell=bash
# Argo CD with server-side apply and pruning. Its controller and repository server run on this machine, outside the cluster.
: "${root:?}" "${work:?}" "${namespace:?}" "${release:?}" "${node_port:?}" "${image_tag:?}"

argo_processes=()

start_argo_cd() { # start_argo_cd DIRECTORY
    local programs=$1/programs/bin port=$((node_port + 1000))
    quietly kubectl apply --server-side --filename "$1/manifests"
    quietly kubectl wait --for=condition=Established --filename "$1/manifests"
    quietly kubectl create configmap argocd-cm
    quietly kubectl create secret generic argocd-secret --from-literal="server.secretkey=$(openssl rand -hex 16)"
    quietly kubectl label configmap/argocd-cm secret/argocd-secret app.kubernetes.io/part-of=argocd
    mkdir argo
    # Argo CD renders with Helm 3.
    ln -s "$(command -v helm3 || command -v helm)" argo/helm
    local variables=(PATH="$work/argo:$PATH" TMPDIR="$work/argo" ARGOCD_FAKE_IN_CLUSTER=true ARGOCD_GPG_ENABLED=false)
    "$programs/redis-server" --bind 127.0.0.1 --port "$port" --save '' >argo/redis.log &
    argo_processes+=($!)
    env "${variables[@]}" ARGOCD_BINARY_NAME=argocd-repo-server "$programs/argocd" --redis "127.0.0.1:$port" \
        --address 127.0.0.1 --port $((port + 1)) --metrics-address 127.0.0.1 --metrics-port $((port + 2)) >argo/repository.log 2>&1 &
    argo_processes+=($!)
    env "${variables[@]}" ARGOCD_BINARY_NAME=argocd-application-controller "$programs/argocd" --redis "127.0.0.1:$port" \
        --repo-server "127.0.0.1:$((port + 1))" --metrics-port $((port + 3)) --namespace "$namespace" >argo/controller.log 2>&1 &
    argo_processes+=($!)
}

stop_argo_cd() { # stop_argo_cd DIRECTORY
    kill -KILL "${argo_processes[@]}"
    kubectl delete --filename "$1/manifests" --wait=false
}

create_application() {
    git init --quiet --initial-branch=main repository
    quietly kubectl create -f - <<END
apiVersion: argoproj.io/v1alpha1
kind: AppProject
metadata: {name: default}
spec:
  sourceRepos: ["*"]
  destinations: [{server: "*", namespace: $namespace}]
---
apiVersion: argoproj.io/v1alpha1
kind: Application
metadata: {name: $release}
spec:
  project: default
  source: {repoURL: "file://$work/repository", path: hikyaku, targetRevision: main, helm: {valueFiles: [own.yaml]}}
  destination: {server: "https://kubernetes.default.svc", namespace: $namespace}
  syncPolicy:
    automated: {prune: true}
    syncOptions: [ServerSideApply=true]
END
}

application() { kubectl get application "$release" -o "jsonpath=$1"; } # application JSONPATH
out_of_sync() { application '{.status.resources[?(@.status=="OutOfSync")].kind}'; }

has_applied() { # has_applied COMMIT
    [[ $(application '{.status.operationState.syncResult.revision} {.status.operationState.phase}') == "$1 Succeeded" ]]
}

is_refreshed() { [[ $(application '{.metadata.annotations}') != *argocd.argoproj.io/refresh* ]]; }

refresh_application() {
    quietly kubectl annotate application "$release" --overwrite argocd.argoproj.io/refresh=normal
    expect "Argo CD does not compare the release" is_refreshed
}

# Commits the chart with these values, and waits until Argo CD has applied them: push_release [YAML...]
push_release() {
    write_values 'image: {tag: ""}' 'monitoring: {podMonitor: true, rules: true, dashboards: true}' \
        "$(<"$root/helm/hikyaku/ci/gateway.yaml")" "$@"
    rm -rf repository/hikyaku
    cp -r helm/hikyaku repository/
    cp values.yaml repository/hikyaku/own.yaml
    git -C repository add .
    git -C repository -c user.name=trial -c user.email=trial@example.com commit --quiet --allow-empty --message release
    refresh_application
    poll_seconds=2 wait_for 300 has_applied "$(git -C repository rev-parse HEAD)" ||
        fail "Argo CD does not apply the commit: $(application '{.status.conditions} {.status.operationState.message}')"
}

check_synced() {
    refresh_application
    [[ $(application '{.status.sync.status}') == Synced ]] || fail "out of sync: $(out_of_sync)"
}

# Starts from PREVIOUS_BINARY and PREVIOUS_CHART, like the upgrade.
exclusive+=(argo_cd)
trial_argo_cd() (
    local directory claims
    directory=$(neighbour argo-cd)
    # The end of the trial would remove them.
    [[ -z $(kubectl get --filename "$directory/manifests" --ignore-not-found) ]] || fail "the cluster already has some of the trial's CRDs"
    trap 'stop_argo_cd "$directory" >/dev/null 2>&1' EXIT
    start_argo_cd "$directory"
    create_application
    use_previous_release
    push_release
    rolled_out
    credentials
    expect "clients cannot connect" client queue list
    store_backlog
    refresh_application
    say "installed, and $(application '{.status.sync.status}') $(out_of_sync)"
    claims=$(kubectl get statefulset,pvc -o 'jsonpath={.items[*].metadata.uid}')

    use_chart "$root/helm/hikyaku" "$image_tag"
    push_release
    check_image "$image_tag"
    check_synced
    [[ $(kubectl get statefulset,pvc -o 'jsonpath={.items[*].metadata.uid}') == "$claims" ]] || fail "the StatefulSet or a claim was replaced"
    say "upgraded, and Synced"

    quietly kubectl delete events --all
    push_release 'config: {log.level: warning}'
    check_kept_configuration
    push_release
    check_repair sync
    check_synced

    push_release 'routers: {autoscaling: {enabled: true}}' 'tls: {clients: {enabled: true}}' 'ingress: {enabled: true, host: queues.example.com}' \
        "backup: {enabled: true, volumeClaim: backups, sealingKeyChecksum: $(secret_value "$release-sealing-key" sealing.key | sha256sum | cut -c-64)}"
    check_synced
    say "Synced with autoscaling, TLS, an Ingress and backups"
)
