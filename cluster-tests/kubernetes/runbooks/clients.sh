# shellcheck shell=bash
# Clients of both ports in another namespace, and `helm test`.
: "${work:?}" "${namespace:?}" "${release:?}" "${image_tag:?}"

trial_clients() {
    local shop=$namespace-shop url=http://$release.$namespace.svc:9324
    local admin=(cluster status "--admin=$release-admin.$namespace.svc:9326" --ca-file=/admin/ca.crt --token-file=/admin/token)
    install_release
    begin_load
    runbook kubernetes.md#clients 'tenant create'
    prints acme in_node 0 tenant list || fail "the tenant is missing"
    runbook kubernetes.md#clients 'helm test'
    grep -q 'passed: a message' "$work/output" || fail "the test sent no message"
    prints helm-test client queue list && fail "the test left its queue"

    # The owner reference deletes this namespace with that of the trial.
    quietly kubectl create -f - <<END
apiVersion: v1
kind: Namespace
metadata:
  name: $shop
  ownerReferences: [{apiVersion: v1, kind: Namespace, name: $namespace, uid: $(kubectl get namespace "$namespace" -o 'jsonpath={.metadata.uid}')}]
END
    runbook kubernetes.md#other-namespaces 'key create' "shop=$shop"
    runbook kubernetes.md#admin-api-and-console 'create configmap' "shop=$shop"
    start_shop_client
    quietly client queue create orders
    expect "the other namespace cannot send" shop_client send orders hello --endpoint-url "$url"
    prints hello client receive orders --wait 10 --raw || fail "its message did not arrive"
    shop_client "${admin[@]}" >/dev/null 2>&1 && fail "the admin port is open to other namespaces"
    # The load comes from outside the cluster, which the next policy does not admit.
    end_load "keys created, and the release tested"

    write_values "$(snippet kubernetes.md#other-namespaces 'namespaceSelector' "shop=$shop")" \
        "$(snippet kubernetes.md#admin-api-and-console 'namespaceSelector' "shop=$shop")" \
        "$(snippet kubernetes.md#admin-api-and-console 'ingress: {')"
    quietly helm upgrade "$release" helm/hikyaku --values values.yaml
    expect "the admin Service is unreachable, or not in the certificate" shop_client "${admin[@]}"
    quietly shop_client send orders again --endpoint-url "$url"
    prints :9326 kubectl describe ingress "$release-admin" || fail "the Ingress has no backend"
    runbook kubernetes.md#clients 'helm test'
}

# The image has no shell, so a development server keeps the pod running.
start_shop_client() {
    quietly kubectl create secret generic token --namespace "$shop" --from-literal="token=$(secret_value "$release-admin" token)"
    expect "the namespace has no account" kubectl get serviceaccount default --namespace "$shop"
    quietly kubectl create --namespace "$shop" -f - <<END
apiVersion: v1
kind: Pod
metadata: {name: client}
spec:
  containers:
    - name: client
      image: hikyaku:$image_tag
      args: [dev, --ephemeral]
      envFrom: [{secretRef: {name: queues-access-key}}]
      volumeMounts: [{name: admin, mountPath: /admin}, {name: scratch, mountPath: /tmp}]
  volumes:
    - {name: admin, projected: {sources: [{configMap: {name: queues-admin-ca}}, {secret: {name: token}}]}}
    - {name: scratch, emptyDir: {}}
END
    quietly kubectl wait --namespace "$shop" pod/client --for=condition=Ready --timeout=3m
}

shop_client() { kubectl exec --namespace "$shop" client -- hikyaku "$@"; }
