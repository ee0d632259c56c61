# shellcheck shell=bash
# Assembles images for containerd, without a registry or a container engine.

: "${root:?}" "${work:?}"

# Writes $work/NAME.tar from the layers in $work/layers.
write_image() { # name, configuration, layer...
    local layers=$work/layers
    (cd "$layers" && sha256sum "${@:3}") | jq -Rn --argjson config "$2" '{os: "linux", architecture: "amd64", $config,
        rootfs: {type: "layers", diff_ids: [inputs | "sha256:" + .[:64]]}}' >"$layers/config.json"
    jq -n '[{Config: "config.json", Layers: $ARGS.positional}]' --args "${@:3}" >"$layers/manifest.json"
    tar -C "$layers" -cf "$work/$1.tar" manifest.json config.json "${@:3}"
}

# The only job of a pod's sandbox is to keep running.
make_sandbox_image() {
    install -D "$(command -v busybox)" "$work/layers/sleep"
    tar -C "$work/layers" -cf "$work/layers/sleep.tar" sleep
    write_image sandbox '{"Entrypoint": ["/sleep", "86400"]}' sleep.tar
}

# Puts a program on the base of contrib/Containerfile.
make_baton_image() { # name, program
    local layers=$work/layers library files=(usr/local/bin/baton)
    [ -e "$layers/base.tar" ] || SOURCE_DATE_EPOCH=0 "$root/scripts/packages/base.sh" x86_64 "$layers" libgcc-s1 libstdc++6
    install -D --strip "$2" "$layers/usr/local/bin/baton"
    # A test build may link conda-forge's RocksDB by its path in the cache.
    for library in $(ldd "$2" | grep -o '/[^ ]*/rocksdb/conda-forge-[^ ]*' || true); do
        install -D "$library" "$layers$library"
        files+=("${library#/}")
    done
    tar -C "$layers" -cf "$layers/baton.tar" "${files[@]}"
    write_image "$1" '{"Env": ["PATH=/usr/local/bin:/bin"], "WorkingDir": "/var/lib/baton"}' base.tar baton.tar
}
