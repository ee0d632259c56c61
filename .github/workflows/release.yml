# Builds and tests the packages for a tag such as v0.7.0, and attaches them to a draft release.
name: release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  packages:
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    env:
      BATON_CACHE: /tmp/baton-cache
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - name: Compare the tag with the version
        run: |
          . scripts/packages/lib.sh
          [ "$GITHUB_REF_NAME" = "v$version" ] || die "Cargo.toml has version $version"
      - uses: mamba-org/setup-micromamba@v2
      - uses: actions/setup-python@v7
        with:
          python-version-file: .python-version
      - name: Install Rust
        run: |
          rustup toolchain install stable --profile minimal
          rustup default stable
      - name: Check RustSec advisories
        run: |
          micromamba create --yes --prefix "$RUNNER_TEMP/deny" --channel conda-forge cargo-deny
          "$RUNNER_TEMP/deny/bin/cargo-deny" --locked check advisories
      - run: make packages ARCHS="x86_64 aarch64"
      - name: Install and run each package
        run: |
          for kind in tarball deb image compose; do
            sudo env "PATH=$PATH:/usr/sbin" "BATON_CACHE=$BATON_CACHE" ARCHS="x86_64 aarch64" "tests/packages/$kind.sh"
          done
      - uses: actions/upload-artifact@v4
        with:
          name: packages
          path: target/packages/
          if-no-files-found: error

  # Only this job may write, and it runs no code of the repository or its dependencies.
  draft:
    needs: packages
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v4
        with:
          name: packages
      - name: Create the draft
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          sha256sum --check SHA256SUMS
          gh release create "$GITHUB_REF_NAME" ./* --draft --verify-tag --title "Baton ${GITHUB_REF_NAME#v}" \
            --notes "See CHANGELOG.md for changes, docs/operate/upgrade.md for the upgrade steps, and docs/operate/install.md for the installation."
