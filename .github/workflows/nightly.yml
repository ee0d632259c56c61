# Runs all tests and fresh seeds every night, and each step of `make nightly` once a week.
name: nightly

on:
  schedule:
    - cron: "17 1 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  plan:
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    outputs:
      commands: ${{ steps.list.outputs.commands }}
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - name: List this night's commands
        id: list
        run: |
          day=$(($(date +%s) / 86400))
          {
            echo "make test-all"
            # About 100 minutes on two cores.
            echo "make sim SEEDS=$((day * 10000))..$((day * 10000 + 5000))"
            scripts/nightly.sh --jobs "$day" 340
          } >commands
          echo "commands=$(jq --raw-input --null-input --compact-output '[inputs]' commands)" >>"$GITHUB_OUTPUT"

  run:
    name: ${{ matrix.command }}
    needs: plan
    runs-on: ubuntu-24.04
    # GitHub's maximum. The command's own limit leaves time to upload the logs.
    timeout-minutes: 360
    strategy:
      fail-fast: false
      matrix:
        command: ${{ fromJSON(needs.plan.outputs.commands) }}
    steps:
      - uses: actions/checkout@v4
        with:
          # The trials of upgrades and stores build earlier releases.
          fetch-depth: 0
          persist-credentials: false
      - uses: ./.github/actions/run
        timeout-minutes: 350
        with:
          command: ${{ matrix.command }}
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: logs-${{ strategy.job-index }}
          path: |
            target/nightly/
            target/sim/
            target/test-logs/
            target/year/
