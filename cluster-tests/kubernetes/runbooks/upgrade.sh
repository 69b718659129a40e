# shellcheck shell=bash
# The trial of an upgrade. It starts from the release in PREVIOUS_BINARY and PREVIOUS_CHART (absolute paths), or else from this
# one under another tag, which leaves nothing to finalize.
: "${root:?}" "${work:?}" "${binary:?}" "${image_tag:?}"

use_chart() { # use_chart DIRECTORY IMAGE_TAG
    rm -r helm/hikyaku
    cp -r "$1" helm/hikyaku
    sed -i "s/^appVersion: .*/appVersion: $2/" helm/hikyaku/Chart.yaml
}

check_image() { # check_image TAG
    rolled_out
    [[ $(node_pods 'spec.containers[0].image') == "hikyaku:$1 hikyaku:$1 hikyaku:$1" ]] || fail "not all nodes run $1"
    check_backlog
}

# Nodes of a release without rotation cannot follow a change of the CA.
check_canary() {
    local upgrade=(helm upgrade queues helm/hikyaku --reset-then-reuse-values)
    quietly "${upgrade[@]}" --set nodes.updatePartition=2 --wait --timeout 15m
    prints peers-active kubectl get pod queues-0 -o yaml ||
        prints "would reject a new CA" "${upgrade[@]}" --set tls.peersSecret=other --dry-run=server ||
        fail "a new CA is accepted during the canary"
    quietly "${upgrade[@]}" --set nodes.updatePartition=0 --wait --timeout 15m
}

use_previous_release() {
    [[ -n ${PREVIOUS_BINARY:-} ]] || say "one version under two tags, because PREVIOUS_BINARY is not set"
    "$root/helm/image/make" "${PREVIOUS_BINARY:-$binary}" "hikyaku:$image_tag-previous" previous.tar
    $LOAD_IMAGE "$work/previous.tar"
    use_chart "${PREVIOUS_CHART:-$root/helm/hikyaku}" "$image_tag-previous"
}

trial_upgrade() {
    use_previous_release
    install_release 'image: {tag: ""}'
    store_backlog
    begin_load
    use_chart "$root/helm/hikyaku" "$image_tag"
    runbook upgrading.md#kubernetes 'helm upgrade'
    check_image "$image_tag"
    runbook upgrading.md#kubernetes 'helm rollback'
    check_image "$image_tag-previous"
    check_canary
    check_image "$image_tag"
    prints finalize in_node 0 cluster status || say "both versions have the same format level, so nothing is left to finalize"
    runbook upgrading.md#kubernetes 'cluster finalize'
    ! prints finalize in_node 0 cluster status || fail "finalization is still pending"
    end_load "upgraded, rolled back, upgraded and finalized"
    check_backlog
}
