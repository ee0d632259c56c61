# shellcheck shell=bash
# Helpers for the tests of the packages in target/packages, or in $BATON_PACKAGES. The tests run as root.
# shellcheck source=scripts/packages/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../../scripts/packages/lib.sh"
# shellcheck source=tests/packages/precompiles.sh
. "$root/tests/packages/precompiles.sh"

[ "$(id -u)" = 0 ] || die "run this as root"
need jq:jq curl:curl ip:iproute2

# Continues the script in new network, mount and PID namespaces, in the temporary directory $work. No port, mount or
# process outlives it. The script runs again from its first line, so the steps before this call must be repeatable.
isolate() {
    if [ -z "${BATON_ISOLATED:-}" ]; then
        (cd "$packages" && sha256sum --check --quiet SHA256SUMS) || die "the packages are missing or damaged: run \`make packages\`"
        local file
        for file in "$packages"/{baton[-_]*,compose.yaml,THIRD-PARTY-LICENSES.txt}; do
            [ -d "$file" ] || grep -qF "  ${file##*/}" "$packages/SHA256SUMS" || die "SHA256SUMS lacks ${file##*/}"
        done
        work=$(mktemp -d)
        trap 'rm -rf "$work"' EXIT
        chmod 755 "$work"
        BATON_ISOLATED=$work unshare --net --mount --pid --fork --kill-child --mount-proc "$0"
        exit
    fi
    work=$BATON_ISOLATED
    cd "$work" || exit
    ip link set lo up
    # The script may end inside a function whose output goes to a log.
    exec 3>&2
    trap 'clean_up 2>&3' EXIT
}

# Called after a failure, for tests with logs outside $work.
collect_logs() { :; }

clean_up() {
    if (($? != 0)); then
        collect_logs || true
        tail -n 10 "$work"/*.log >&2 || true
    fi
    remove_containers || true
}

# A container's control groups would outlive the namespaces.
remove_containers() {
    local container
    for container in "$work"/runc/*; do
        [ ! -e "$container" ] || runc delete --force "${container##*/}" 2>/dev/null || true
    done
}

ok() { say "ok: $*"; }

equal() { [ "$2" = "$3" ] || die "$1: expected '$3', found '$2'"; } # description, found, expected

until_true() { # command...
    local deadline=$((SECONDS + 300))
    until "$@" >"$work/waiting.log" 2>&1; do
        ((SECONDS < deadline)) || die "waited five minutes for: $*"
        sleep 0.2
    done
}

# Runs a devnet until its transfer has succeeded and is on DA, and checks its precompiles. Sets $mined to the value of
# $SECONDS after the transfer.
devnet_mines_a_transfer() { # nodes, command that runs `baton`...
    local nodes=$1 line
    mined=''
    shift
    while read -r line; do
        echo "$line" >>"$work/devnet.log"
        [[ $line == *'"event":"sample'* ]] || continue
        equal "the transfer's receipt" "$(jq -r '.receipt | "\(.status) \(.gasUsed)"' <<<"$line")" "0x1 0x5208"
        mined=$SECONDS
        check_precompiles http://127.0.0.1:27001
        # The devnet may be in a container. Its URL's port identifies it in this script's network.
        kill "$(ss --no-header --listening --tcp --processes 'sport = 27001' | grep -oP 'pid=\K\d+')"
    done < <("$@" devnet --engine evm --nodes "$nodes" --sample --json --for 5m 2>>"$work/devnet.log")
    [ -n "$mined" ] || die "the devnet ended without a transfer"
}

as_json() { printf '%s\0' "$@" | jq --raw-input --slurp 'split("\u0000")[:$count]' --argjson count $#; } # words...

runc() { command runc --root "$work/runc" "$@"; }

# Writes a bundle for runc. Its container shares this script's network, has no capabilities and a read-only root.
bundle() { # name, root file system, jq filter, jq arguments...
    mkdir -p "$work/bundles/$1"
    jq --null-input --arg root "$2" --arg cgroup "baton-${work##*.}-$1" "${@:4}" '
        def bind($from; $to): {source: $from, destination: $to, type: "bind", options: ["bind"]};
        def grant($names): .process.capabilities = ($names | map("CAP_" + .) | {bounding: ., effective: ., permitted: .});
        def user($ids): .process.user = ($ids | split(":") | {uid: (.[0] | tonumber), gid: (.[1] | tonumber)});
        {
            ociVersion: "1.0.2",
            root: {path: $root, readonly: true},
            process: {cwd: "/", user: {uid: 0, gid: 0}, capabilities: {}, noNewPrivileges: true},
            mounts: [
                {destination: "/proc", type: "proc", source: "proc"},
                {destination: "/dev", type: "tmpfs", source: "tmpfs", options: ["mode=755"]},
                {destination: "/dev/pts", type: "devpts", source: "devpts", options: ["newinstance"]},
                {destination: "/sys", type: "sysfs", source: "sysfs", options: ["ro"]}
            ],
            linux: {
                cgroupsPath: $cgroup,
                namespaces: [{type: "pid"}, {type: "mount"}, {type: "ipc"}, {type: "uts"}],
                readonlyPaths: ["/proc/sys", "/proc/sysrq-trigger"]
            }
        } | '"$3" >"$work/bundles/$1/config.json"
}

# Runs a bundle's container until it ends.
run_container() { runc run --bundle "$work/bundles/$1" "$1" </dev/null; } # name

# Makes a volume as a container engine does: with the owner and mode of the image's directory, if that exists.
make_volume() { # name, directory in the image
    [ ! -e "$work/volumes/$1" ] || return 0
    mkdir -p "$work/volumes"
    if [ -d "$2" ]; then cp -a "$2" "$work/volumes/$1"; else mkdir "$work/volumes/$1"; fi
}

# Runs a command in a running container, with the user and the environment of its first process.
inside() { # name, command...
    local process
    process=$(mktemp -p "$work")
    jq --argjson args "$(as_json "${@:2}")" '.process | .args = $args' "$work/bundles/$1/config.json" >"$process"
    runc exec --process "$process" "$1"
}

height_at() { curl -fsS "http://$1/status" | jq -e .tip.height; } # address
passes() { local now && now=$(height_at "$1") && ((now > $2)); } # address, height
