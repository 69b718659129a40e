# shellcheck shell=bash
# Puts PostgreSQL's programs in PATH. As root on Debian, it installs them if they are missing.

install() {
    if [[ $EUID -ne 0 ]] || ! command -v apt-get >/dev/null; then
        echo "install $1 first" >&2
        exit 1
    fi
    local log
    log=$({ apt-get update && DEBIAN_FRONTEND=noninteractive apt-get install --yes --no-install-recommends "$1"; } 2>&1) ||
        { tail -n 5 <<<"$log" >&2 && exit 1; }
}

# Debian keeps the server's programs out of PATH.
find_postgresql() {
    local directory
    for directory in /usr/lib/postgresql/*/bin; do
        [[ ! -x $directory/initdb ]] || PATH=$directory:$PATH
    done
    command -v initdb >/dev/null
}

if ! find_postgresql; then
    # Without this setting, the package creates a cluster and starts it as a system service.
    install postgresql-common
    setting=/etc/postgresql-common/createcluster.d/hikyaku-test.conf
    mkdir -p "${setting%/*}"
    echo 'create_main_cluster = false' >"$setting"
    (install postgresql) || true
    rm "$setting"
    find_postgresql
fi
