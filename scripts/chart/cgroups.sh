# shellcheck shell=bash
# Confines the cluster to a new cgroup below the caller's, in every hierarchy. The caller's limits still apply.

cgroup_mounts() { findmnt --raw --noheadings --types cgroup,cgroup2 --output TARGET,FSTYPE,FS-OPTIONS; }

# Creates the cgroups, and lists their directories in $cgroups.
create_cgroups() { # name
    local mount type options controllers path file
    while read -r mount type options; do
        [ "$type" = cgroup ] || options=
        while IFS=: read -r _ controllers path; do
            [[ ,$options, == *",$controllers,"* ]] || continue
            mkdir "$mount$path/$1" || return
            cgroups+=("$mount$path/$1")
            # By default, the whole cluster would have the weight of one process, and starve on a busy machine.
            if [ -e "$mount$path/$1/cpu.shares" ]; then echo 8192 >"$mount$path/$1/cpu.shares"; fi
            [[ $controllers == *cpuset* ]] || continue
            for file in cpuset.{cpus,mems}; do cat "$mount$path/$file" >"$mount$path/$1/$file"; done
        done </proc/self/cgroup
    done < <(cgroup_mounts)
}

exec_in_cgroups() { # command...
    local cgroup
    for cgroup in "${cgroups[@]}"; do echo 0 >"$cgroup/cgroup.procs" || exit; done
    exec "$@"
}

# Hides all other cgroups. Call it in new cgroup and mount namespaces.
remount_cgroups() {
    local mount type options
    while read -r mount type options; do
        umount "$mount"
        mount -t "$type" -o "$options" "$type" "$mount"
    done <<<"$(cgroup_mounts | sed 's/,release_agent=[^,]*//')"
}

# Also removes the containers' cgroups, which outlast their processes.
remove_cgroups() {
    local cgroup
    for cgroup in "${cgroups[@]}"; do
        if [ -e "$cgroup/cpuacct.usage" ]; then say "CPU time: $(($(<"$cgroup/cpuacct.usage") / 1000000000)) s"; fi
        find "$cgroup" -type d -delete
    done
}
