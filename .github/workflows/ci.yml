# Runs .ci/run for each change.
name: ci

on:
  pull_request:
  push:
    branches: [main]

permissions:
  contents: read

# A new commit cancels the run of its pull request.
concurrency:
  group: ci-${{ github.event.pull_request.number || github.sha }}
  cancel-in-progress: true

jobs:
  ci:
    runs-on: ubuntu-24.04
    timeout-minutes: 100
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: ./.github/actions/run
        timeout-minutes: 90
        with:
          command: .ci/run
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: logs
          path: |
            target/sim/
            target/test-logs/
