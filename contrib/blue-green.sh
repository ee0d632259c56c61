#!/usr/bin/env bash
# Replaces the members of a cluster (blue) by new nodes (green), through the control API alone.
#
#     BATON_REMOTE_TLS=DIR blue-green.sh BLUE_NAME=URL... -- GREEN_NAME=URL...
#
# The green nodes must run with raft.join. The certificate needs the role admin. If a step fails, the chain
# continues: remove the cause, and run the script again. BATON names the program, and TRIES the attempts per step.
set -euo pipefail

usage() {
    echo "usage: $0 BLUE_NAME=URL... -- GREEN_NAME=URL..." >&2
    exit 64
}

blue=()
while (($# > 0)) && [ "$1" != -- ]; do
    blue+=("$1")
    shift
done
green=("${@:2}")
((${#blue[@]} > 0 && ${#green[@]} > 0)) || usage
for member in "${blue[@]}" "${green[@]}"; do [[ $member == ?*=?* ]] || usage; done

baton=${BATON:-baton}
# Any green node forwards to the leader, whichever colour that has.
BATON_REMOTE=$(IFS=, && echo "${green[*]#*=}")
export BATON_REMOTE

# Repeats a command until it succeeds. Every command below succeeds if its effect is already there.
step() {
    echo "+ baton $*" >&2
    for ((try = 1; ; try++)); do
        "$baton" "$@" && return
        ((try < ${TRIES:-10})) || exit 1
        sleep 2
    done
}

for member in "${green[@]}"; do step cluster wait --caught-up --timeout 10m --remote "${member#*=}"; done
step cluster promote "${green[@]%%=*}"
step handoff --to "${green[0]%%=*}"
for member in "${blue[@]}"; do step cluster remove "${member%%=*}"; done
step cluster status
for member in "${blue[@]}"; do
    "$baton" stop --remote "${member#*=}" || echo "${member%%=*} is removed, but did not confirm the stop" >&2
done
