#!/bin/sh
# Installs or updates the Baton node of this host, from the directory that `baton cluster plan` wrote for it.
# It starts and stops no node, and never replaces a guard or a store. It removes only the keys that `rotate.sh` has retired.
set -eu
umask 077

usage() {
    cat >&2 <<'END'
usage: sh install.sh [--new-chain | --certificates | --if-empty | --move] [--home DIR] [--restore BACKUP --others-are-gone]
  --new-chain       the chain has never run: form its cluster with the other voters of the plan
  --certificates    only replace the certificates in an existing home
  --if-empty        only make the home again, if its disk was lost; otherwise keep its keys for that case
  --move            also run `baton da move` with the new settings; the node must be stopped
  --home DIR        only make the home DIR, as the current user, without systemd
  --restore BACKUP  every member is lost: make the home from a backup, or from the URL of the archive
  --drill           with --home and --restore URL: try that restore beside the live chain, and remove the home
  --check           stop before the first change, and list the changes
  --overwrite       install this copy of the plan although the host has changes from another one
  --allow-failures  continue although `baton doctor` fails on DA, the archive, the vote record or disk space
  --like REPORT     continue if it fails on those as in this text, a report of another host
  --program FILE    use this program, and move it to /usr/local/bin/baton once it has accepted the home
END
    exit 64
}
die() {
    echo "install.sh: $1" >&2
    exit 78
}
is_retired() { grep -qs '"retired":true' "$1/config/signer.pub"; }
has_systemd() { [ -d /run/systemd/system ]; }

from=$(cd "$(dirname "$0")" && pwd)
home=/var/lib/baton
# A copy of this directory that outlives the home's disk.
kept=/etc/baton.host
PATH=$PATH:/usr/sbin:/sbin
settings=$from/home/config/evnode.yaml
system=yes backup='' confirmed='' new_chain='' certificates='' if_empty='' drill='' check='' overwrite='' staged=''
allow_failures='' known_report='' move=''
while [ $# -gt 0 ]; do
    case $1 in
        --new-chain) new_chain=yes ;;
        --certificates) certificates=yes ;;
        --if-empty) if_empty=yes ;;
        --move) move=yes ;;
        --drill) drill=yes ;;
        --check) check=yes ;;
        --overwrite) overwrite=yes ;;
        --allow-failures) allow_failures=yes ;;
        --like) [ -n "${2:-}" ] || usage; known_report=$2; shift ;;
        --program) [ -n "${2:-}" ] || usage; staged=$2; shift ;;
        --others-are-gone) confirmed=$1 ;;
        --home) [ -n "${2:-}" ] || usage; home=$2 system=''; shift ;;
        --restore) [ -n "${2:-}" ] || usage; backup=$2; shift ;;
        *) usage ;;
    esac
    shift
done
[ -z "$new_chain" ] || [ -z "$backup" ] || usage
[ -z "$certificates$if_empty" ] || [ -z "$new_chain$backup" ] || usage
[ -z "$move" ] || [ -z "$new_chain$backup$certificates$if_empty" ] || usage
[ -z "$check" ] || [ -z "$certificates$if_empty" ] || usage
[ -z "$drill" ] || { [ -n "$backup" ] && [ -z "$system" ]; } || usage
# From now on, the plan's chain may have blocks.
if [ -z "$check" ] && [ -w "$from/../../chain/draft" ]; then rm -f "$from/../../chain/draft" || true; fi
# Only voters have this file.
if [ -n "$new_chain" ] && [ -e "$from/new-chain.yaml" ]; then settings=$from/new-chain.yaml; fi

if [ -n "$system" ]; then
    baton=/usr/local/bin/baton passphrase=/etc/baton.passphrase
    [ "$(id -u)" = 0 ] || die "run this as root, or add --home DIR"
    # The .deb has the program in /usr/bin.
    [ -x "$baton" ] || baton=/usr/bin/baton
    [ -x "$baton" ] || [ -n "$staged$check" ] || die "baton is in neither /usr/local/bin nor /usr/bin: install the program first"
    as_node() (cd / && exec setpriv --reuid baton --regid baton --init-groups -- "$@")
else
    baton=${staged:-$(command -v baton)} || die "baton is not in PATH"
    passphrase=$from/passphrase
    as_node() { "$@"; }
fi

put() { # source, path in the home
    # shellcheck disable=SC2016  # the inner shell expands $1
    as_node sh -c 'umask 077 && mkdir -p "${1%/*}" && cat >"$1.new" && sync "$1.new" && mv "$1.new" "$1"' - "$home/$2" <"$1"
}

# A node loads a new key only at a start, so this directory has each key before the chain can need it.
keep() { # path in the home, which is read with the node's rights
    copy=$from/home/$1
    mkdir -p "${copy%/*}" && as_node cat "$home/$1" >"$from/key.new" && sync "$from/key.new" && mv "$from/key.new" "$copy"
}
keep_keys() {
    for file in "$home"/config/keys/*/signer.yaml "$home"/config/keys/*/signer.pub "$home"/config/keys/*/signer.json; do
        name=${file#"$home/"}
        [ ! -f "$file" ] || [ -e "$from/home/$name" ] || keep "$name" || return
    done
    if is_retired "$home" && ! is_retired "$from/home"; then keep config/signer.pub || return; fi
    if is_retired "$home" && [ ! -e "$home/config/signer.json" ]; then rm -f "$from/home/config/signer.json"; fi
    # An old or damaged disk lacks keys too, so only a recorded retirement removes one.
    for key in "$from"/home/config/keys/*; do
        if [ ! -d "$key" ] || [ -e "$home/config/keys/${key##*/}" ]; then continue; fi
        grep -qs "key_retired.*${key##*/}" "$home"/audit.jsonl* && rm -r "$key" || return
    done
}
if [ -n "$if_empty" ] && [ -e "$home/data/baton" ]; then
    if ! { cmp -s "$home/config/node_key.json" "$from/home/config/node_key.json" && keep_keys; }; then
        echo "install.sh: warning: $from and $home have different keys: deploy this host again" >&2
    fi
    exit 0
fi

# The home and the passphrase may belong to another node or chain.
same() { [ ! -e "$1" ] || cmp -s "$1" "$2" || die "$1 belongs to another node or chain: nothing was changed"; }
for name in genesis.json node_key.json; do same "$home/config/$name" "$from/home/config/$name"; done
digest() { sha256sum | cut -d ' ' -f 1; }
# An old copy of the plan would make the certificates of a replaced authority valid again.
former=$home/config/tls/withdrawn
if [ -e "$former" ] && [ -e "$from/home/config/tls/ca.pem" ]; then
    authorities=$(awk '{ sub(/\r/, "") } /^-----END/ { print text } { text = /^-----/ ? "" : text $1 }' "$from/home/config/tls/ca.pem")
    for authority in $authorities; do
        ! grep -qx "$(echo "$authority" | base64 -d | digest)" "$former" ||
            die "this copy of the plan has a former authority, listed in $former: use the newest copy; nothing was changed"
    done
fi
# It would also undo every other change since, such as the removal of an operator.
revision=$home/plan.revision
if [ -z "$overwrite$if_empty" ] && [ -s "$revision" ] && ! grep -qsFf "$revision" "$from/revisions"; then
    grep -qsx untracked "$from/revisions" ||
        die "this host has changes that this copy of the plan lacks: use the newest copy. If it is lost, \`--dry-run --overwrite\` \
lists the changes that \`--overwrite\` undoes; nothing was changed"
    echo "warning: this copy of the plan has no history, so it may undo changes from another copy: keep its directory between runs" >&2
fi
record_revision() { tail -n 1 "$from/revisions" | cut -d ' ' -f 1 | put /dev/stdin plan.revision; }
if [ -n "$certificates" ]; then
    [ -d "$home/config/tls" ] || die "$home has no certificates yet: install this host first"
    for name in tls/ca.pem tls/node.key tls/node.pem operators.pem tls/withdrawn; do
        [ "$name" != tls/withdrawn ] || [ -e "$from/home/config/$name" ] || continue
        put "$from/home/config/$name" "config/$name"
        if [ -n "$system" ] && [ -d "$kept" ]; then cp "$from/home/config/$name" "$kept/home/config/$name"; fi
    done
    [ ! -e "$from/revisions" ] || record_revision
    exit 0
fi
address_of() { sed -n 's/.*"pub_key": *"\([^"]*\)".*/\1/p' "$1" | base64 -d | digest; }
is_withdrawn() { grep -qsx "$1" "$from/withdrawn"; }
is_same_key() { [ -e "$1" ] && [ -e "$2" ] && [ "$(address_of "$1")" = "$(address_of "$2")" ]; }
# After a change of the passphrase, the plan has another file for the same key.
is_reencrypted() { is_withdrawn 'passphrase .*' && is_same_key "$home/$1" "$from/home/$1"; }
stays() { [ -e "$1" ] && ! is_withdrawn "key $(address_of "$1")"; }

# With an external signer or after a rotation, the node compares the keys itself.
[ -e "$from/home/config/signer.pub" ] || is_reencrypted config/signer.json || same "$home/config/signer.json" "$from/home/config/signer.json"
if [ -n "$backup" ]; then same "$backup/config/genesis.json" "$from/home/config/genesis.json"; fi
if [ -e "$passphrase" ] && is_withdrawn "passphrase $(digest <"$passphrase")"; then
    for file in "$home"/config/signer.json "$home"/config/keys/*/signer.json; do
        ! stays "$file" || is_reencrypted "${file#"$home/"}" ||
            die "the new passphrase would not open $file, which the plan lacks: retire that key first; nothing was changed"
    done
elif [ -e "$from/passphrase" ] && [ -e "$passphrase" ] && ! cmp -s "$passphrase" "$from/passphrase"; then
    die "$passphrase belongs to another node or chain, or to a newer copy of the plan. If that chain is given up, move the file away: nothing was changed"
fi
# Without a passphrase, the new unit cannot start a node that still uses a key file.
in_use() { ! stays "$1" || [ -e "$from/passphrase" ] || die "the plan has no passphrase for $1: retire that key first; nothing was changed"; }
if is_retired "$from/home" && [ ! -e "$home/config/signer.pub" ]; then in_use "$home/config/signer.json"; fi
for key in "$home"/config/keys/*; do
    # A signer may have the same key, as an added or as the configured one.
    [ -e "$key/signer.yaml" ] || grep -qiF "${key##*/}" "$settings" || in_use "$key/signer.json"
done

# The host's Celestia account may hold funds, and this may be its only copy. That of a restore is also in the backup.
account=keys/celestia.json
account_of() { sed -n 's/.*"address": *"\(celestia1[a-z0-9]*\)".*/\1/p' "$1/$account"; }
if [ -z "$backup" ] && [ -e "$home/$account" ] && [ -e "$from/home/$account" ]; then
    [ "$(account_of "$home")" = "$(account_of "$from/home")" ] ||
        die "$home/$account is another Celestia account than the plan's: move it away, and keep it while it has funds; nothing was changed"
fi

unit=/etc/systemd/system/baton.service
# The files of the port for forced transactions. An operator's own unit of that name is not the plan's to remove.
port_unit=/etc/systemd/system/baton-force.service
port_files="$port_unit /etc/baton-force.env /etc/baton-force.passphrase"
manages_port() { [ -e "$from/baton-force.service" ] || grep -qs '^# Written by .baton cluster plan' $port_unit; }
install_port() {
    if [ ! -e "$from/baton-force.service" ] && has_systemd; then systemctl disable --now baton-force; fi
    for file in $port_files; do
        if [ -e "$from/${file##*/}" ]; then install -m 600 "$from/${file##*/}" "$file"; else rm -f "$file"; fi
    done
    [ ! -e $port_unit ] || chmod 644 $port_unit
}
# Prints up to 50 lines that only the first file has.
lines_only_in() { # file, other file, prefix
    grep -svxFf "$2" "$1" | grep -Ev '^(#|\[|$|ExecStart)' | cut -c 1-200 | sed -n "1,50s|^ *|change $3 |p"
}
changed_lines() { # installed file, planned file
    lines_only_in "$1" "$2" "- ${2##*/}:"
    lines_only_in "$2" "$1" "+ ${2##*/}:"
}
# `baton cluster run` compares the settings itself, because it knows their defaults and hides secrets.
list_changes() {
    [ -e "$home/config/evnode.yaml" ] || { echo 'change + a new home'; return; }
    as_node grep . "$home/config/evnode.yaml" | sed 's/^/setting /'
    for file in "$from/home/$account" "$from"/home/config/keys/*/* "$from"/home/config/* "$from"/home/config/tls/*; do
        name=${file#"$from/home/"}
        if [ ! -f "$file" ] || cmp -s "$file" "$home/$name"; then continue; fi
        if [ "$name" = config/amendments.json ]; then echo "live ~ $name" && continue; fi
        if [ ! -e "$home/$name" ] || [ -L "$home/$name" ]; then echo "change + $name" && continue; fi
        case $name in
            config/evnode.yaml | config/guard | config/lives.json | */signer.pub) ;;
            # A running node reads these files again.
            config/control-access) changed_lines "$home/$name" "$file" | sed 's/^change/live/' ;;
            config/operators.pem) echo "live ~ $name" ;;
            *genesis.json)
                echo "change ~ $name (cannot be undone once a fork has begun)"
                as_node cat "$home/$name" | diff -U 2 - "$file" | cut -c 1-200 | sed -n '3,102s/^/detail /p; 103s/.*/detail …/p'
                ;;
            *) echo "change ~ $name" ;;
        esac
    done
    for file in "$home"/config/signer.json "$home"/config/keys/*/signer.json; do
        [ ! -e "$file" ] || stays "$file" || echo "change - key $(address_of "$file") (cannot be undone)"
    done
    [ ! -e "$from/passphrase" ] || cmp -s "$from/passphrase" "$passphrase" || echo 'change ~ passphrase (cannot be undone)'
    [ -z "$system" ] || changed_lines $unit "$from/baton.service"
    if [ -z "$system" ] || ! manages_port; then return 0; fi
    for file in $port_files; do
        if [ -e "$file" ] || [ -e "$from/${file##*/}" ]; then cmp -s "$file" "$from/${file##*/}" || echo "change ~ ${file##*/}"; fi
    done
}

# The program gets the variables that the unit gives it.
environment_files=''
if [ -n "$system" ]; then environment_files='/etc/baton.env /etc/baton.restore.env'; fi
if [ -n "$drill" ]; then environment_files="/etc/baton.env $from/restore.env"; fi
# shellcheck source=contrib/environment.sh
. "$from/environment.sh"
if [ -n "$check" ]; then
    list_changes
    exit 0
fi

node() {
    [ -n "$system" ] || { "$baton" "$@"; return; }
    (cd / && with_environment setpriv --reuid baton --regid baton --init-groups -- "$baton" "$@")
}
adopt_program() {
    [ -n "$system" ] && [ -n "$staged" ] || return 0
    baton=/usr/local/bin/baton
    mv "$staged" $baton
    staged=''
    sed -i "s|^ExecStart=/usr/bin/baton |ExecStart=$baton |" $unit
    if has_systemd; then systemctl daemon-reload; fi
}

if [ -n "$system" ] && [ -z "$if_empty" ]; then
    id baton >/dev/null 2>&1 || useradd --system --user-group --home-dir "$home" --shell /usr/sbin/nologin baton
    if [ -e "$from/passphrase" ]; then
        install -m 600 "$from/passphrase" "$passphrase.new"
        sync "$passphrase.new"
        mv "$passphrase.new" "$passphrase"
    fi
    install -D -m 644 "$from/baton.service" /etc/systemd/system/baton.service
    sed -i "s|^ExecStart=/usr/local/bin/baton |ExecStart=$baton |" /etc/systemd/system/baton.service
    if manages_port; then install_port; fi
    rm -f /etc/baton.restore.env
    if [ -e "$from/restore.env" ]; then
        cp "$from/restore.env" /etc/baton.restore.env
        sed -i '/^ExecStart=/i EnvironmentFile=/etc/baton.restore.env' /etc/systemd/system/baton.service
    fi
    if [ -z "$backup" ] && grep -q '^ *roster:.*repair-after [0-9]' "$settings"; then
        rm -rf "$kept.new" && cp -R "$from" "$kept.new" && rm -rf "$kept" && mv "$kept.new" "$kept"
        sed -i "/^ExecStart=/i ExecStartPre=+/bin/sh $kept/install.sh --if-empty" /etc/systemd/system/baton.service
    else
        rm -rf "$kept"
    fi
    if has_systemd; then systemctl daemon-reload; fi
    if [ ! -x "$baton" ] || [ -n "$backup" ]; then adopt_program; fi
    baton=${staged:-$baton}
    # The commands below need the node's file limit.
    # shellcheck disable=SC3045  # dash, bash and BusyBox have -n
    ulimit -n 65536 2>/dev/null || true
fi

# Prints the generated evnode.yaml on stdin with the plan's settings for where blocks come from, except for those that
# a variable names.
with_planned_sources() {
    # shellcheck disable=SC2016  # awk's fields
    with_environment awk '/^[a-z]/ { section = $1; sub(/:.*/, "", section); is_source = section ~ /^(da|p2p|archive)$/; if (is_source) next }
        !is_source { if (!planned) print; next }
        /^  [a-z]/ {
            key = $1; sub(/:.*/, "", key)
            is_kept = (toupper("baton_" section "_" key) in ENVIRON) || key == "restore_without_peers"
        }
        /^  / && is_kept != planned { text[section] = text[section] $0 "\n" }
        END { for (section in text) printf "%s:\n%s", section, text[section] }' planned=0 - planned=1 "$settings"
}

# `baton backup restore` runs as root, which must own the empty home until then.
if [ -n "$system" ] && [ -n "$backup" ] && [ -d "$home" ] && [ ! -e "$home/config" ]; then chown root: "$home"; fi
mkdir -p "$home"
# An interrupted command leaves the store's directory empty, or with a marker.
has_store() { [ -n "$(ls -A "$home/data/baton" 2>/dev/null)" ] && [ ! -e "$home/data/baton/UNFINISHED" ]; }
# The certificate is copied last, so a restored store without one is from an interrupted run.
is_half_restored() { [ -e "$home/data/restored" ] && has_store && [ ! -e "$home/config/tls/node.pem" ]; }
# `restore.sh` repeats this script until the node produces, perhaps with other sources.
is_repeated() { [ -e "$from/restore.env" ] && has_store && grep -q '^  catchup_timeout:' "$home/config/evnode.yaml"; }
if [ -n "$backup" ] && [ -n "$confirmed" ] && { is_half_restored || is_repeated; }; then
    echo "$home has a restored store already: keeping it, and adding the plan's files"
elif [ -n "$backup" ]; then
    if [ -e "$from/passphrase" ]; then set -- --signer.passphrase_file "$passphrase"; fi
    trusted=$(sed -n 's/^  trusted_block: "\(.*\)"$/\1/p' "$settings")
    if [ -n "$trusted" ]; then export BATON_NODE_TRUSTED_BLOCK="${BATON_NODE_TRUSTED_BLOCK-$trusted}"; fi
    if [ -n "$drill" ]; then
        with_environment "$baton" backup drill "$home" --restore "$backup" --planned "$from/home" "$@"
        exit
    fi
    # An archive gets the plan's keys and settings. A backup without --with-key gets its key files.
    if [ ! -d "$backup/config" ] || { [ -e "$from/passphrase" ] && ! find "$backup/config" -name signer.json | grep -q .; }; then
        set -- "$@" --signer-from "$from/home/config"
    fi
    # A remote backup omits an address that may hold credentials.
    da=${BATON_DA_ADDRESS:-$(sed -n '/^da:/,/^[a-z]/s/^  address: "\(.*\)"$/\1/p' "$settings")}
    if [ -d "$backup/config" ] && [ -n "$da" ]; then export BATON_DA_ADDRESS="$da"; fi
    with_environment "$baton" backup restore "$backup" --home "$home" "$@" ${confirmed:+"$confirmed"}
fi
if [ -n "$system" ] && [ "$(stat -c %U "$home")" != baton ]; then
    chmod 700 "$home"
    chown -R baton:baton "$home"
fi
# The newest blocks may be on a peer, a DA node or an archive that the plan got after the backup.
if [ -n "$backup" ] && { [ -d "$backup/config" ] || is_repeated; }; then
    restored=$(as_node cat "$home/config/evnode.yaml")
    restored=$(printf '%s\n' "$restored" | with_planned_sources)
    printf '%s\n' "$restored" | put /dev/stdin config/evnode.yaml
    echo "took the settings under da, p2p and archive from the plan"
fi

# A voter cannot start with a rule whose height has passed. A full node keeps such a file, for `baton rollback`.
rules=config/eth-genesis.json former_rules=config/eth-genesis.former
as_node rm -f "$home/$former_rules"
if [ -z "$backup" ] && [ -e "$from/new-chain.yaml" ] && has_store && [ -e "$home/$rules" ]; then
    cmp -s "$from/home/$rules" "$home/$rules" || as_node ln "$home/$rules" "$home/$former_rules"
fi

record_revision
for file in "$from/home/$account" "$from"/home/config/keys/*/* "$from"/home/config/* "$from"/home/config/tls/*; do
    [ -f "$file" ] || continue
    name=${file#"$from/home/"}
    if [ "${name##*/}" = signer.json ] && is_reencrypted "$name"; then put "$file" "$name"; fi
    case $name in
        config/evnode.yaml | config/guard | config/lives.json) ;;
        config/keys/*) [ -e "$home/$name" ] || put "$file" "$name" ;;
        # Only `baton keys retire` takes a key file from a node, because it checks that the chain no longer needs it.
        config/signer.pub) [ -e "$home/$name" ] || { is_retired "$from/home" && [ -e "$home/config/signer.json" ]; } || put "$file" "$name" ;;
        # Beside a signer.pub, the key file is left from an earlier copy of this directory.
        config/signer.json) [ -e "$home/$name" ] || is_retired "$home" || [ -e "${file%.json}.pub" ] || put "$file" "$name" ;;
        *) cmp -s "$file" "$home/$name" || put "$file" "$name" ;;
    esac
done
if [ -n "$backup" ]; then
    echo "restored $home; once the node produces blocks, run this script again without flags, and restart the node"
    exit 0
fi
# `rotate.sh` has checked that the chain no longer needs these keys. `keys retire` audits the removal, but refuses on a
# node that has missed the rotation.
for key in $(if [ -e "$from/withdrawn" ]; then sed -n 's/^key //p' "$from/withdrawn"; fi); do
    if node keys list --home "$home" 2>/dev/null | grep -q "^$key"; then
        node keys retire "$key" --home "$home" >/dev/null 2>&1 || true
    fi
    as_node rm -rf "$home/config/keys/$key"
    if is_retired "$from/home" && ! stays "$home/config/signer.json"; then
        put "$from/home/config/signer.pub" config/signer.pub
        as_node rm -f "$home/config/signer.json"
    fi
done
# Until the checks have accepted the new settings, this file has the former ones. It is empty in a new home.
undo=config/evnode.former former_settings=''
if [ -e "$home/$undo" ]; then
    former_settings=$(as_node cat "$home/$undo")
elif has_store && [ -e "$home/config/evnode.yaml" ]; then
    former_settings=$(as_node cat "$home/config/evnode.yaml")
fi
[ -n "$if_empty" ] || printf '%s' "$former_settings" | put /dev/stdin $undo
put "$settings" config/evnode.yaml

# The guard and the store are made here, so that no copy of them exists.
if ! has_store; then
    if [ -e "$from/new-chain.yaml" ]; then set -- --member; fi
    output=$(node init --home "$home" "$@" 2>&1) || die "$output"
fi

[ -z "$if_empty" ] || exit 0

# Runs `baton doctor` as a copy of the unit and its drop-ins, so that it has the node's sandbox, variables and credential.
# It may also read the state of the clock.
doctor_in_unit() { # flags
    copy=/run/systemd/system/baton-doctor.service findings=/run/baton-doctor.out
    {
        systemctl cat baton | awk '/^\[/ { is_kept = /^\[Service\]/ } is_kept'
        printf '%s\n' ExecStartPre= ExecStart= ExecStartPost= ExecStop= ExecStopPost= Type=oneshot Restart=no WatchdogSec=0 \
            RuntimeDirectoryPreserve=yes ProtectClock=no 'SystemCallFilter=@system-service adjtimex clock_adjtime' \
            StandardOutput=append:$findings StandardError=inherit \
            "ExecStart=$baton doctor --home $home${key:+ --signer.passphrase_file %d/passphrase} $*"
    } >$copy
    : >$findings
    systemctl daemon-reload
    systemctl start --quiet baton-doctor && verdict=0 || verdict=78
    [ "$verdict" = 0 ] || echo "checked in the unit's sandbox, to which \`systemctl edit baton\` can add ReadWritePaths:"
    cat $findings
    systemctl reset-failed baton-doctor 2>/dev/null || true
    rm $copy $findings
    return "$verdict"
}
examine() { # flags
    if [ -n "$system" ] && [ -S /run/systemd/private ]; then doctor_in_unit "$@"; return; fi
    if [ -n "$system" ]; then set -- doctor "$@"; else set -- config check; fi
    if [ -n "$key" ]; then node "$@" --home "$home" --signer.passphrase_file - <"$passphrase"; else node "$@" --home "$home"; fi
}
key=''
if [ -e "$from/passphrase" ]; then key=" --signer.passphrase_file $passphrase"; fi
put_former_settings() { printf '%s\n' "$former_settings" | put /dev/stdin config/evnode.yaml; }
# The node may restart at any time, so it must not be left with refused settings.
refuse() { # exit code
    [ ! -e "$home/$former_rules" ] || as_node mv "$home/$former_rules" "$home/$rules"
    if [ -n "$former_settings" ]; then
        put_former_settings
        as_node rm "$home/$undo"
    fi
    exit "$1"
}

if [ -n "$move" ]; then
    node da move --yes --home "$home" || refuse $?
    # The store may now refuse the former settings.
    former_settings=''
    put /dev/null $undo
fi

# Prints `CHECK: REMEDY` for each failure in a report. Two failures are the same if they need the same repair.
repairs() { printf '%s\n' "$1" | awk -F '  +' '/^FAIL/ { check = $2; getline; sub(/^ *-> /, ""); print check ": " $0 }'; }
# Any other failure may keep the node from starting or from joining, even if the running one has it too.
can_start_with() { [ -n "$1" ] && ! printf '%s\n' "$1" | grep -Eqv '^(da|posting|archive|record|disk space): '; }
is_known() { ! printf '%s\n' "$1" | grep -qvxF -e "$(repairs "$known_report")"; }
archive_url() { sed -n '/^archive:/,/^[a-z]/s/^  url: //p'; }
# The former settings show the node's present state only with the variables of its last start, which has written CURRENT.
# The new unit also mounts no former archive.
can_repeat_last_start() {
    [ -n "$former_settings" ] && [ "$(printf '%s\n' "$former_settings" | archive_url)" = "$(archive_url <"$settings")" ] &&
        [ -z "$(find -L /etc/baton.env -newer "$home/data/baton/CURRENT" 2>/dev/null)" ]
}
# Stops only for a failure that this installation adds.
judge_failures() { # exit code, report
    needed=$(repairs "$2")
    # The nodes that have yet to move differ in their namespaces. The plan keeps all their other fixed values.
    if [ -n "$move" ] && [ -n "$needed" ]; then
        needed=$(printf '%s\n' "$needed" | grep -v "^peer: set the chain's values") || return 0
    fi
    if ! can_start_with "$needed"; then
        printf '%s\n' "$2" >&2
        refuse "$1"
    fi
    if [ -z "$allow_failures" ] && ! is_known "$needed" && can_repeat_last_start; then
        put_former_settings
        # With the timeout of a restore, the passphrase cannot come from stdin.
        known_report=$(examine --node.catchup_timeout=0s 2>&1) || true
        put "$settings" config/evnode.yaml
    fi
    if [ -z "$allow_failures" ] && ! is_known "$needed"; then
        printf '%s\n' "$2" "install.sh: the failures above may be new to this host: correct them, or add --allow-failures" >&2
        refuse "$1"
    fi
    printf '%s\n' "$2" | sed -n 's/^FAIL/warn/; /^warn/p'
    printf '%s\n' "$needed" | sed 's/^/warning: continuing despite the failure of /'
}
if [ -z "$system" ]; then
    examine || refuse $?
elif report=$(examine 2>&1); then
    printf '%s\n' "$report"
else
    judge_failures $? "$report"
fi
as_node rm "$home/$undo"
as_node rm -f "$home/$former_rules"
adopt_program
if [ -n "$system" ] && has_systemd; then
    echo "installed; start the node with \`systemctl enable --now baton\`, or restart it"
elif [ -n "$system" ]; then
    start="setpriv --reuid baton --regid baton --init-groups $baton start --home $home"
    echo "installed; systemd is not running, so start the node with \`$start${key:+ --signer.passphrase_file - <$passphrase}\`"
else
    echo "installed; start the node with \`baton start --home $home$key\`"
fi
