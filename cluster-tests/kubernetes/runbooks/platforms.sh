# shellcheck shell=bash
# The chart in a parent chart, under numbers as names, and on a platform like OpenShift.
: "${work:?}" "${namespace:?}" "${release:?}" "${image_tag:?}"

# The values of a cluster with one node and one router, which this machine need not reach: small_values [YAML...]
small_values() {
    write_values 'service: {type: ClusterIP, nodePort: null}' 'nodes: {replicas: 1}' 'routers: {replicas: 1}' "$@"
    cat values.yaml
}

# Writes the values of the parent chart: write_parent_values ORDERS_YAML BILLING_YAML
write_parent_values() {
    { echo orders: && small_values "$1" | sed 's/^/  /' && echo billing: && small_values "$2" | sed 's/^/  /'; } >parent.yaml
}

# A cluster that was installed under an alias gets a second one beside it.
trial_subchart() {
    local uid name
    mkdir -p shop/charts shop/templates
    cp -R helm/hikyaku shop/charts/
    printf '%s\n' 'apiVersion: v2' 'name: shop' 'version: 1.0.0' >shop/Chart.yaml
    snippet kubernetes.md#as-a-subchart 'dependencies:' | sed 's/^   //' >>shop/Chart.yaml
    cat >shop/templates/volume.yaml <<END
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: uploads
  labels: {app.kubernetes.io/name: shop, app.kubernetes.io/instance: $release}
  annotations: {helm.sh/resource-policy: keep}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
END
    # Nothing mounts that claim, so Helm's --wait would not end.
    write_parent_values 'enabled: true' 'enabled: false'
    quietly helm install "$release" shop --values parent.yaml
    rolled_out
    quietly in_node 0 queue create only-orders
    uid=$(node_pods metadata.uid)

    write_parent_values 'instanceOverride: orders' 'instanceOverride: billing'
    prints "would be replaced by an empty cluster" helm upgrade "$release" shop --values parent.yaml ||
        fail "an installed cluster was renamed"
    write_parent_values 'enabled: true' 'instanceOverride: billing'
    quietly helm upgrade "$release" shop --values parent.yaml
    release=billing rolled_out
    [[ $(node_pods metadata.uid) == *"$uid"* ]] || fail "the second alias restarted the first"
    release=billing prints only-orders in_node 0 queue list && fail "the aliases share their queues"
    for name in "$release" billing; do
        [[ $(kubectl get endpointslices --selector "kubernetes.io/service-name=$name" \
            -o 'jsonpath={.items[*].endpoints[*].targetRef.name}') =~ ^$name-router-[a-z0-9-]+$ ]] ||
            fail "the Service $name does not select exactly its own router"
    done
    quietly helm upgrade "$release" shop --values parent.yaml
    quietly helm test "$release"

    runbook kubernetes-runbooks.md#uninstall 'helm uninstall'
    runbook kubernetes-runbooks.md#uninstall 'kubectl delete'
    [[ $(kubectl get pvc -o 'jsonpath={.items[*].metadata.name}') == "data-billing-0 uploads" ]] ||
        fail "the command did not delete exactly the volumes of its own cluster"
}

# A release and a namespace that are numbers, with common metadata and a role that lists its queues.
trial_numeric_names() {
    local number=2024$$ release=hikyaku-2024
    # The owner reference deletes this namespace with that of the trial.
    quietly kubectl create -f - <<END
apiVersion: v1
kind: Namespace
metadata:
  name: "$number"
  ownerReferences: [{apiVersion: v1, kind: Namespace, name: $namespace, uid: $(kubectl get namespace "$namespace" -o 'jsonpath={.metadata.uid}')}]
END
    small_values 'tls: {clients: {enabled: true}}' 'commonLabels: {team: "2024"}' 'commonAnnotations: {team: "true"}' \
        'webIdentity: {trustCluster: true, roles: {default: {shop: {serviceAccounts: [shop/web], send: [orders, invoices]}}}}' >/dev/null
    namespace=$number quietly helm install 2024 helm/hikyaku --namespace "$number" --values values.yaml --wait
    namespace=$number quietly helm test 2024 --namespace "$number"
    namespace=$number expect "the role lacks a queue" prints :000000000000:invoices in_node 0 iam-role show default shop --output json
    namespace=$number quietly helm upgrade 2024 helm/hikyaku --namespace "$number" --values values.yaml --set commonLabels.team=other --wait
}

# Makes the pods of CoreDNS listen on another port, behind port 53 of their Service: move_dns FROM TO
move_dns() {
    local dns=(kubectl --namespace kube-system)
    "${dns[@]}" get configmap coredns -o json | sed "s/\.:$1 {/.:$2 {/" | "${dns[@]}" replace -f - &&
        "${dns[@]}" patch service kube-dns --type=json --patch "[
            {\"op\": \"replace\", \"path\": \"/spec/ports/0/targetPort\", \"value\": $2},
            {\"op\": \"replace\", \"path\": \"/spec/ports/1/targetPort\", \"value\": $2}]" &&
        "${dns[@]}" delete pods --selector k8s-app=kube-dns &&
        "${dns[@]}" rollout status deployment/coredns --timeout=3m
}

# OpenShift's admission would add these ids to the pods of `assignedUser: true`: a user without a name, and the root group.
exclusive+=(openshift)
trial_openshift() (
    trap 'move_dns 5353 53 >/dev/null' EXIT
    quietly move_dns 53 5353
    install_release 'podSecurityContext: {runAsUser: 1000680000, runAsGroup: 0, fsGroup: 1000680000}' 'queues: {declared: {}}'
    [[ $(node_pods spec.securityContext.runAsUser) == 1000680000* ]] || fail "the nodes have another user id"
    quietly in_node 0 queue show declared
    quietly helm test "$release"
    store_backlog
    quietly kubectl delete pod "$release-0"
    rolled_out
    check_backlog
)
