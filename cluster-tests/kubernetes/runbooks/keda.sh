# shellcheck shell=bash
# KEDA's operator, in its own namespace, scales the manual's worker from zero and back under the production values.
# More than one pod would need KEDA's metrics server, which this trial does not install.
: "${here:?}" "${kit:?}" "${work:?}" "${namespace:?}" "${release:?}" "${image_tag:?}"

in_keda() { kubectl --namespace keda "$@"; }

start_keda() { # start_keda DIRECTORY
    "$kit/mkimage" keda:trial "$1/image" keda.tar '{"User": "65532:65532"}'
    $LOAD_IMAGE "$work/keda.tar"
    quietly kubectl create configmap authorities --namespace keda \
        --from-literal="clients.crt=$(secret_value "$release-clients-tls" ca.crt)" \
        --from-literal="admin.crt=$(secret_value "$release-peers-active" ca.crt)"
    # For the port of the metrics server.
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=keda -keyout tls.key -out tls.crt 2>/dev/null
    quietly in_keda create secret generic kedaorg-certs --from-file=tls.key --from-file=tls.crt --from-file=ca.crt=tls.crt
    sed 's,image: .*/keda:latest,image: keda:trial,; s/imagePullPolicy: Always/imagePullPolicy: Never/; /--leader-elect/d; /--enable-cert-rotation/d' \
        "$1"/manifests/manager.yaml | kubectl patch --local --filename - --output yaml --patch '
spec:
  template:
    spec:
      containers:
        - name: keda-operator
          env: [{name: AWS_EC2_METADATA_DISABLED, value: "true"}, {name: AWS_CA_BUNDLE, value: /custom/ca/clients.crt}]
          volumeMounts: [{name: authorities, mountPath: /custom/ca}]
      volumes: [{name: authorities, configMap: {name: authorities}}]' >operator.yaml
    quietly in_keda apply --server-side --filename "$1/manifests/crds" --filename "$1/manifests/access" --filename operator.yaml
    quietly in_keda rollout status deployment/keda-operator --timeout=5m
}

# ScaledObjects have finalizers, so they go while the operator still runs.
stop_keda() { # stop_keda DIRECTORY
    kubectl delete --filename "$1/manifests/crds" --timeout=1m
    in_keda delete --filename "$1/manifests/access"
    kubectl delete namespace keda --wait=false
}

# The manual's worker with TLS, and without pods.
create_worker() {
    quietly "$here/shop/image" "$work/../$image_tag.tar" shop.tar
    $LOAD_IMAGE "$work/shop.tar"
    snippet deployments.md#worker 'kind: Deployment' | sed 's,registry.example.com/,,; s,http://,https://,; s/replicas: 2/replicas: 0/' |
        kubectl patch --local --filename - --output yaml --patch "
spec:
  template:
    spec:
      containers:
        - name: worker
          env: [{name: AWS_CA_BUNDLE, value: /authority/ca.crt}]
          volumeMounts: [{name: authority, mountPath: /authority}]
      volumes: [{name: authority, secret: {secretName: $release-clients-tls, items: [{key: ca.crt, path: ca.crt}]}}]" >worker.yaml
    quietly kubectl create --filename worker.yaml
}

# Applies a manifest of the manual from the standard input, with short intervals.
apply_scaler() { sed 's/^  scaleTargetRef: .*/&\n  pollingInterval: 2\n  cooldownPeriod: 10/' | quietly kubectl apply --filename -; }

has_no_worker() { [[ -z $(kubectl get pods --selector app=shop-worker -o name) ]]; }
is_scaler_ready() { [[ $(kubectl get scaledobject -o 'jsonpath={.items[0].status.conditions[?(@.type=="Ready")].status}') == True ]]; }
is_processed() { [[ $(in_node 0 receive 'done' --wait 2 --raw --delete) == "$1" ]]; } # is_processed BODY

check_scaling() { # check_scaling TRIGGER
    expect "the ScaledObject is not ready" is_scaler_ready
    has_no_worker || fail "a worker runs without messages"
    quietly in_node 0 send jobs "$1"
    expect "no worker processes the message" is_processed "$1"
    expect "the idle worker is not stopped" has_no_worker
    say "the trigger $1 scaled the worker from zero and back"
}

exclusive+=(keda)
trial_keda() (
    local directory production
    directory=$(neighbour keda)
    # The end of the trial would remove it.
    ! kubectl get crd scaledobjects.keda.sh >/dev/null 2>&1 || fail "KEDA is installed already"
    quietly kubectl create namespace keda
    trap 'stop_keda "$directory" >/dev/null 2>&1' EXIT
    production=$(snippet kubernetes.md#production-values 'networkPolicy:' "shop=$namespace" | sed -n 's/^   //; /^tls:/,$p')
    write_values "$production" 'monitoring: {podMonitor: false, rules: false}' 'queues: {jobs: {}, done: {}}'
    quietly helm install "$release" helm/hikyaku --values values.yaml --wait --timeout 5m
    create_worker
    start_keda "$directory"

    in_node 0 key create 000000000000 -o csv --no-headers --columns access_key,secret |
        awk -F, '{print "AWS_ACCESS_KEY_ID=" $1; print "AWS_SECRET_ACCESS_KEY=" $2}' >keda.env
    quietly kubectl create secret generic queues-keda --from-env-file=keda.env
    snippet deployments.md#autoscaling 'aws-sqs-queue' | sed 's,http://,https://,' | apply_scaler
    expect "the trigger trusts the CA without SSL_CERT_DIR, contrary to the manual" prints "certificate signed by unknown authority" in_keda logs deployment/keda-operator
    quietly in_keda set env deployment/keda-operator "$(snippet deployments.md#autoscaling 'SSL_CERT_DIR')"
    quietly in_keda rollout status deployment/keda-operator --timeout=5m
    check_scaling aws-sqs-queue
    quietly kubectl delete scaledobject shop-worker

    write_values "$(<values.yaml)" "$(snippet kubernetes.md#admin-api-and-console 'namespaceSelector' shop=keda)"
    quietly helm upgrade "$release" helm/hikyaku --values values.yaml --wait
    quietly in_keda set env deployment/keda-operator SSL_CERT_DIR-
    quietly in_keda rollout status deployment/keda-operator --timeout=5m
    quietly kubectl create secret generic queues-read-only \
        --from-literal="token=$(in_node 0 token create keda --role read-only --columns secret --no-headers)"
    snippet flow-control.md#autoscaling 'metrics-api' exporter=shop-worker exports=jobs | apply_scaler
    check_scaling metrics-api
)
