#!/bin/sh
# Reaches one host of the plan that wrote this directory, as `ssh root@HOST`. `baton cluster run` decides what to do there.
# shellcheck disable=SC2016  # the host's shell expands the scripts in single quotes
set -eu
umask 077

usage() {
    cat >&2 <<'END'
usage: sh host.sh HOST VERB
  baton COMMAND…                     run `baton` with the node's user, home, passphrase and /etc/baton.env
  state                              print running, starting, stopped, or empty if there is no store either
  install [FLAG…]                    copy the program and the host's directory, and run its install.sh
  restore URL [NAME=VALUE…]          the same from an archive, with variables that last until the next install
  restore-backup DIR [NAME=VALUE…]   the same from a backup on this machine
  restart                            enable the unit, and start or restart it
END
    exit 64
}
[ $# -ge 2 ] || usage
host=$1 verb=$2 from=$(dirname "$0")/hosts/$1
shift 2
[ -d "$from" ] || { echo "host.sh: the plan has no host $host" >&2; exit 64; }

remote() { # script, arguments
    script="PATH=/usr/local/bin:\$PATH; $1" line='sh -ec'
    shift
    for word in "$script" sh "$@"; do line="$line '$(printf '%s' "$word" | sed "s/'/'\\\\''/g")'"; done
    # shellcheck disable=SC2029  # the words are quoted above
    ssh -o ConnectTimeout=10 -o ServerAliveInterval=10 "root@$host" "$line"
}

# The checksum also detects a transfer that was cut off.
copy_program() {
    program=${HOST_PROGRAM:-$(command -v baton)}
    sum=$(sha256sum <"$program")
    there=$(remote 'if path=$(command -v baton); then sha256sum <"$path"; fi' </dev/null)
    [ "$sum" = "$there" ] || remote '
        new=/usr/local/bin/baton.$$; trap "rm -f $new" EXIT
        cat >$new; [ "$(sha256sum <$new)" = "$1" ]; chmod 755 $new; $new version >/dev/null
        sync $new; mv $new /usr/local/bin/baton' "$sum" <"$program"
}

# Prints the warnings, or the causes of a failure. An interrupted run may still hold the lock.
install_with() { # variables of a restore, flags of install.sh
    copy_program
    tar -C "$from" -cf - . | remote '
        umask 077; exec 9>/run/baton-install.lock; flock 9
        d=/run/baton-install; rm -rf $d; mkdir $d; trap "rm -r $d" EXIT; tar -C $d -xof -
        if [ "${2:-}" = --restore ]; then printf "%s\n" "$1" >$d/restore.env; fi
        shift
        if said=$(sh $d/install.sh "$@" 2>&1); then
            printf "%s\n" "$said" | grep -i "^warn" | grep -v "is not reachable" || true
        else
            code=$?; printf "%s\n" "$said" | sed "/^ok /d" >&2; exit $code
        fi' "$@"
}

case $verb in
    baton)
        remote '
            cd /; export BATON_HOME=/var/lib/baton; quote=$(printf "\47")
            if [ -e /etc/baton.env ]; then
                while IFS="=" read -r name value || [ -n "$name" ]; do
                    case $value in \"*\" | "$quote"*"$quote") value=${value#?}; value=${value%?} ;; esac
                    case $name in "" | *[!A-Za-z0-9_]*) ;; *) export "$name=$value" ;; esac
                done </etc/baton.env
            fi
            if [ -e /etc/baton.passphrase ]; then
                exec </etc/baton.passphrase; export BATON_SIGNER_PASSPHRASE_FILE=-
                if [ "${1:-}" = doctor ]; then set -- "$@" --signer.passphrase_file -; fi
            fi
            exec setpriv --reuid baton --regid baton --init-groups baton "$@"' "$@" </dev/null
        ;;
    state)
        remote 'case $(systemctl is-active baton) in
            active) echo running ;;
            *activating) echo starting ;;
            *) if [ -e /var/lib/baton/data/baton ]; then echo stopped; else echo empty; fi ;;
        esac'
        ;;
    install) install_with '' "$@" ;;
    restore | restore-backup)
        [ $# -ge 1 ] || usage
        source=$1 copy=/var/backups/baton-restore
        shift
        if [ "$verb" = restore-backup ]; then
            tar -C "$source" -cf - . | remote 'umask 077; rm -rf "$1"; mkdir -p "$1"; tar -C "$1" -xof -' $copy
            source=$copy
        fi
        install_with "$(printf '%s\n' "$@")" --restore "$source" --others-are-gone
        remote 'rm -rf "$1"' $copy
        ;;
    restart) remote 'systemctl enable baton; systemctl restart baton' ;;
    *) usage ;;
esac
