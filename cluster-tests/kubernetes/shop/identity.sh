# shellcheck shell=bash
# The values, the Deployment and the diagnosis of docs/web-identity.md. Sourced after cluster.sh.
: "${root:?}" "${namespace:?}"

# Prints the page's code block that begins with a text. The test's namespace stands in for `shop` too.
identity_block() {
    sed -n "/^$1/,/^\`\`\`/p" "$root/docs/web-identity.md" |
        sed -E "\$d; s,registry.example.com/,,; s,NAMESPACE,$namespace,; s,(\[|--namespace )shop,\1$namespace,"
}

# The Deployment has the name of its service account: orders_manifest ACCOUNT
orders_manifest() { identity_block 'apiVersion: v1' | sed "s/: orders/: $1/"; }

deploy_orders() { quietly kubectl apply --namespace "$1" --filename <(orders_manifest "$2"); } # NAMESPACE ACCOUNT
last_result_is() { kubectl logs --namespace "$1" "deployment/$2" --tail 1 | grep -E "$3"; }

expect_result() { # expect_result NAMESPACE ACCOUNT PATTERN
    wait_for 120 last_result_is "$@" || fail "$1/$2 does not report $3, but: $(last_result_is "$1" "$2" .)"
}

# Needs a release with the page's values and the queue `orders`.
test_web_identity() {
    deploy_orders "$namespace" orders
    deploy_orders "$namespace" orders-other
    expect_result "$namespace" orders '^ok ASIA'
    expect_result "$namespace" orders-other 'AccessDenied.*AssumeRoleWithWebIdentity'
    quietly kubectl delete --namespace "$namespace" deployment/orders-other --wait=false
    quietly bash -euo pipefail <(identity_block 'kubectl create token')
    say "the manual's pod sends and receives with its service account, and another account is denied"
}

nothing_is_declared() {
    local records
    records=$(in_node 0 issuer list --output json && in_node 0 iam-role list --output json) && [[ $records != *'"helm"'* ]]
}

test_web_identity_removal() { # test_web_identity_removal HELM_FLAG...
    quietly in_node 0 iam-role create default manual --issuer kubernetes --subject system:serviceaccount:a:b --send orders
    chart upgrade "$@"
    expect_result "$namespace" orders '^failed ClientError'
    wait_for 60 nothing_is_declared || fail "an issuer or role outlived its values"
    quietly in_node 0 iam-role show default manual
    quietly kubectl delete --namespace "$namespace" deployment/orders --wait=false
    say "removing the values ends the session, and keeps a role that was created manually"
}
