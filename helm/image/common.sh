# shellcheck shell=bash
# Functions for the scripts beside this file. Architectures have the names of Debian and OCI: amd64 and arm64.

fail() {
    echo "error: $*" >&2
    exit 1
}

require() {
    local program
    for program in "$@"; do
        command -v "$program" >/dev/null || fail "$program is not in PATH"
    done
}

workspace_version() { # workspace_version ROOT
    sed -n '/^version = /{s/.*"\(.*\)"/\1/p;q}' "$1/Cargo.toml"
}

changelog_section() { # changelog_section ROOT VERSION
    awk -v version="$2" '/^## / { inside = $2 == version; next } inside' "$1/CHANGELOG.md"
}

host_architecture() { uname -m | sed 's/x86_64/amd64/; s/aarch64/arm64/'; }

architecture_of() { # architecture_of BINARY
    case $(LC_ALL=C readelf --file-header "$1") in
        *X86-64*) echo amd64 ;;
        *AArch64*) echo arm64 ;;
        *) fail "$1 is not a Linux binary for amd64 or arm64" ;;
    esac
}

rust_target() { # rust_target ARCHITECTURE
    case $1 in
        amd64) echo x86_64-unknown-linux-gnu ;;
        arm64) echo aarch64-unknown-linux-gnu ;;
        *) fail "the architecture must be amd64 or arm64, not $1" ;;
    esac
}

# The name of gcc or strip for an architecture: tool_for ARCHITECTURE PROGRAM
tool_for() {
    if [[ $1 == "$(host_architecture)" ]]; then
        echo "$2"
    else
        echo "$(rust_target "$1" | sed 's/-unknown//')-$2"
    fi
}

install_stripped() { # install_stripped BINARY DESTINATION
    install -D --mode=755 --strip --strip-program="$(tool_for "$(architecture_of "$1")" strip)" "$1" "$2"
}

checksums() { # checksums FOLDER
    (cd "$1" && find . -type f -printf '%P\n' | LC_ALL=C sort | xargs sha256sum)
}

verify_checksums() { # verify_checksums FOLDER
    [[ -f $1/SHA256SUMS ]] || fail "$1 has no SHA256SUMS"
    # The files are uploaded, by a job that holds credentials, so none may be outside the folder.
    ! grep -qvE '^[0-9a-f]{64}  [[:alnum:]][[:alnum:]._+~-]*$' "$1/SHA256SUMS" ||
        fail "$1/SHA256SUMS has a line that is not a checksum and a plain file name"
    (cd "$1" && sha256sum --check --strict --quiet SHA256SUMS) || fail "the files in $1 do not match their checksums"
}
