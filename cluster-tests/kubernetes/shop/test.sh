# shellcheck shell=bash
# The Deployments of docs/deployments.md carry rows from PostgreSQL to a handler. Sourced after cluster.sh.
: "${here:?}" "${root:?}" "${work:?}" "${namespace:?}"

in_namespace() { kubectl --namespace "$namespace" "$@"; }
sql() { in_namespace exec --stdin shop-database -- psql -h /tmp postgres --set ON_ERROR_STOP=1; }

insert_rows() { # insert_rows FIRST LAST
    quietly sql <<<"INSERT INTO hikyaku_outbox (destination, body) SELECT 'jobs', generate_series($1, $2)::text"
}

expect_rows() { quietly "${PYTHON:-python3}" "$here/shop/expect.py" "${endpoint:?}" "$@"; }

wait_for_rollouts() {
    quietly in_namespace rollout status deployment/shop-worker --timeout 3m
    quietly in_namespace rollout status deployment/shop-outbox --timeout 3m
}

# Compares a metric's sum over the pods of a Deployment, as another pod scrapes it: metric_is APP METRIC OPERATOR NUMBER
metric_is() {
    local address sum scrape='import sys, urllib.request; print(urllib.request.urlopen(sys.argv[1]).read().decode())'
    sum=$(for address in $(in_namespace get pods --selector "app=$1" -o 'jsonpath={.items[*].status.podIP}'); do
        in_namespace exec shop-database -- python3 -c "$scrape" "http://$address:9100/metrics"
    done | awk -v metric="$2" '$1 == metric { sum += $2 } END { print sum }')
    test "$sum" "$3" "$4"
}

broken_worker_has_tried() { in_namespace logs --selector app=shop-worker --tail 100 | grep "No module named 'missing'"; }

load_shop_image() {
    quietly "$here/shop/image" "$work/next.tar" "$work/shop.tar"
    $LOAD_IMAGE "$work/shop.tar"
}

test_deployments() {
    quietly in_namespace apply --filename "$here/shop/database.yaml"
    quietly in_namespace wait pod/shop-database --for condition=Ready --timeout 3m
    quietly sql < <(in_node 0 outbox --print-schema)

    # shellcheck disable=SC2016 # The backticks are Markdown's.
    sed -n '/^apiVersion: apps/,/^```/{s/^```/---/; s,registry.example.com/,,; p}' "$root/docs/deployments.md" >"$work/shop.yaml"
    quietly in_namespace apply --filename "$work/shop.yaml"
    wait_for_rollouts
    credentials
    insert_rows 1 20
    expect_rows 1 20
    wait_for 60 metric_is shop-outbox hikyaku_outbox_active -eq 1 || fail "not exactly one relay is active"
    wait_for 60 metric_is shop-outbox hikyaku_outbox_sent_total -ge 20 || fail "the relays' metrics lack sent rows"
    wait_for 60 metric_is shop-worker hikyaku_worker_processed_total -ge 20 || fail "the workers' metrics lack processed messages"
    say "the manual's outbox relay and worker process rows, and serve metrics"

    quietly in_namespace rollout restart deployment/shop-worker deployment/shop-outbox
    insert_rows 21 200
    wait_for_rollouts
    insert_rows 201 220
    expect_rows 21 220
    say "both were replaced without losing a row"

    quietly in_namespace patch deployment/shop-worker --type json \
        --patch '[{"op": "replace", "path": "/spec/template/spec/containers/0/args/3", "value": "missing.handler"}]'
    wait_for 120 broken_worker_has_tried || fail "the broken handler's error is not in the log"
    insert_rows 221 240
    expect_rows 221 240
    ! in_namespace rollout status deployment/shop-worker --timeout 6s >/dev/null 2>&1 || fail "a broken handler was rolled out"
    [[ $(in_namespace get deployment/shop-worker -o 'jsonpath={.status.updatedReplicas} {.status.readyReplicas}') == "1 2" ]] ||
        fail "a worker with a broken handler became ready"
    say "the rollout of a broken handler stops, and the old workers continue"
    quietly in_namespace delete --filename "$work/shop.yaml" --filename "$here/shop/database.yaml"
}
