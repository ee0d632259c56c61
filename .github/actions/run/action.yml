name: run
description: Installs the tests' tools, and runs a command as root, which the tests need for network namespaces.

inputs:
  command:
    description: The shell command.
    required: true

runs:
  using: composite
  steps:
    - uses: mamba-org/setup-micromamba@v2
    - uses: actions/setup-go@v5
      with:
        go-version-file: tests/engines/go/go.mod
        cache: false
    - uses: actions/setup-python@v7
      with:
        python-version-file: .python-version
    - uses: actions/setup-node@v7
      with:
        node-version: 26
    - name: Install Rust and other tools
      shell: bash
      run: |
        rustup toolchain install stable --profile minimal --component clippy,rustfmt
        rustup default stable
        micromamba create --yes --prefix "$RUNNER_TEMP/tools" --channel conda-forge actionlint cargo-deny grpcurl
        for tool in actionlint cargo-deny grpcurl; do sudo ln -sf "$RUNNER_TEMP/tools/bin/$tool" /usr/local/bin; done
        sudo apt-get update
        sudo apt-get install --yes --no-install-recommends haproxy prometheus prometheus-alertmanager
        sudo systemctl stop haproxy prometheus prometheus-alertmanager
        # cargo-deny runs offline, before the build.
        cargo fetch --locked
    - name: Run the command
      shell: bash
      env:
        COMMAND: ${{ inputs.command }}
        BATON_CACHE: /tmp/baton-cache
        CARGO_INCREMENTAL: "0"
      run: sudo --preserve-env env "HOME=$HOME" "PATH=$PATH:/usr/sbin" bash -c "$COMMAND"
