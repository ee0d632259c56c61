#!/usr/bin/env bash
# Installs one peer of the external signers' tests once, and prints its path. The tests read it from a variable:
#     vault      Vault, from conda-forge                                  BATON_VAULT
#     softhsm    SoftHSM's PKCS#11 module, from Debian                    BATON_SOFTHSM
#     clients    a Python with boto3 and google-cloud-kms, from PyPI      BATON_KMS_CLIENTS
set -euo pipefail
# shellcheck source=scripts/lib.sh
. "$(dirname "$0")/lib.sh"

once() { # directory, command...
    lock_cached "$1"
    [ ! -e "$1/complete" ] || return 0
    say "signers: installing once, kept in $1"
    # An interrupted installation leaves a directory without the marker.
    rm -rf "$1"
    "${@:2}" "$1" >&2
    touch "$1/complete"
}

install_vault() {
    command -v micromamba >/dev/null || die "micromamba is missing: install it, or name the program in BATON_VAULT"
    micromamba create --yes --quiet --prefix "$1" --override-channels --channel conda-forge vault=2
}

install_clients() {
    python3 -m venv "$1"
    "$1/bin/pip" install --quiet --no-compile --disable-pip-version-check --only-binary :all: 'boto3>=1.45,<2' 'google-cloud-kms>=3.19,<4'
}

case ${1:-} in
    vault)
        once "$cache/vault-2" install_vault
        printf '%s\n' "$cache/vault-2/bin/vault"
        ;;
    softhsm)
        module=/usr/lib/softhsm/libsofthsm2.so
        if [ ! -e "$module" ] || ! command -v softhsm2-util >/dev/null || ! command -v pkcs11-tool >/dev/null; then
            if [ "$(id -u)" != 0 ] || ! command -v apt-get >/dev/null; then
                die "install the packages softhsm2 and opensc, and name libsofthsm2.so in BATON_SOFTHSM"
            fi
            apt-get update -qq >&2
            DEBIAN_FRONTEND=noninteractive apt-get -o DPkg::Lock::Timeout=300 install -y -qq --no-install-recommends softhsm2 opensc >/dev/null
        fi
        printf '%s\n' "$module"
        ;;
    clients)
        # A virtual environment works only with the version of Python that made it.
        place=$cache/kms-clients-$(python3 -c 'import sys; print(sys.implementation.cache_tag)')
        once "$place" install_clients
        printf '%s\n' "$place/bin/python"
        ;;
    *) die "usage: signers.sh vault|softhsm|clients" ;;
esac
