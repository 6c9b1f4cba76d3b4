# A night in four shards, for .github/workflows/. Set HARNESS to the Git address of your copy of harness, and add your nightly.toml.
name: nightly
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
permissions:
  contents: read
env:
  HARNESS: https://github.com/OWNER/harness
jobs:
  shard:
    runs-on: ubuntu-24.04
    timeout-minutes: 75
    strategy:
      fail-fast: false
      matrix:
        shard: [1, 2, 3, 4]
    steps:
      - uses: actions/checkout@v4
      - run: cargo install --locked --git "$HARNESS" harness
      - name: Allow user namespaces, for disk faults
        run: sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
      # The run number gives every night its own seeds. The job `merge` fails on a bad verdict (1 or 2).
      - run: harness nightly nightly.toml --shard ${{ matrix.shard }}/4 --seed "${GITHUB_RUN_NUMBER}000" --results shard || [ $? -le 2 ]
      - uses: actions/upload-artifact@v4
        if: always()
        with:
          name: shard-${{ matrix.shard }}
          path: |
            shard
            !shard/latest
          overwrite: true
          retention-days: 1
  merge:
    needs: shard
    if: ${{ !cancelled() }}
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - run: cargo install --locked --git "$HARNESS" harness
      - uses: actions/download-artifact@v4
        with: { pattern: "shard-*", path: shards }
      - name: Fetch the journals of earlier nights
        uses: actions/cache/restore@v4
        with:
          path: nights/2*/journal.jsonl
          key: nights-${{ github.run_id }}-${{ github.run_attempt }}
          restore-keys: nights-
      - run: harness merge shards --results nights
      - run: cat nights/latest/summary.md >> "$GITHUB_STEP_SUMMARY"
        if: always()
      - uses: actions/cache/save@v4
        if: always()
        with:
          path: nights/2*/journal.jsonl
          key: nights-${{ github.run_id }}-${{ github.run_attempt }}
      - uses: actions/upload-artifact@v4
        if: always()
        with: { name: night, path: nights/latest/, overwrite: true }
