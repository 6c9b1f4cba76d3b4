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
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - id: source
        run: |
          git clone --depth 1 "$HARNESS" .
          echo "commit=$(git rev-parse HEAD)" >> "$GITHUB_OUTPUT"
      - id: cache
        uses: actions/cache@v5
        with: { path: installed, key: "harness-ubuntu-24.04-${{ steps.source.outputs.commit }}" }
      - if: steps.cache.outputs.cache-hit != 'true'
        run: |
          cargo install --locked --path harness --root installed
          cp examples/ci/copy-masked.sh installed/bin
      - uses: actions/upload-artifact@v6
        with: { name: programs, path: installed/bin, overwrite: true, retention-days: 1 }
  shard:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 75
    strategy:
      fail-fast: false
      matrix:
        shard: [1, 2, 3, 4]
    steps:
      - uses: actions/checkout@v5
      - uses: actions/download-artifact@v7
        with: { name: programs, path: "${{ runner.temp }}/programs" }
      - run: sudo install "$RUNNER_TEMP"/programs/* /usr/local/bin
      - name: Allow user namespaces, for system files and disk faults
        run: sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
      - name: Fetch what earlier nights have learned
        uses: actions/cache/restore@v5
        with:
          path: nights/moments.json
          key: moments-${{ github.run_id }}-${{ github.run_attempt }}
          restore-keys: moments-
      - run: if [ -f nights/moments.json ]; then install -D -m 644 nights/moments.json shard/moments.json; fi
      # The run number gives every night its own seeds. The job `merge` fails on a bad verdict (1 or 2).
      - run: harness nightly nightly.toml --shard ${{ matrix.shard }}/4 --seed "${GITHUB_RUN_NUMBER}000" --results shard || [ $? -le 2 ]
        # Shorter than the job's limit, so that a shard that hangs still uploads its runs.
        timeout-minutes: 65
      - run: copy-masked.sh shard masked
        if: always()
      # Each attempt has an artifact of its own, so that "Re-run failed jobs" loses no failure of an earlier attempt.
      - uses: actions/upload-artifact@v6
        if: always()
        with: { name: "shard-${{ matrix.shard }}-attempt-${{ github.run_attempt }}", path: masked, retention-days: 1 }
  merge:
    needs: shard
    if: ${{ !cancelled() }}
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/download-artifact@v7
        with: { name: programs, path: "${{ runner.temp }}/programs" }
      - run: sudo install "$RUNNER_TEMP"/programs/* /usr/local/bin
      - uses: actions/download-artifact@v7
        with: { pattern: "shard-*", path: shards }
      - name: Fetch the journals of earlier nights
        uses: actions/cache/restore@v5
        with:
          path: nights/2*/journal.jsonl
          key: nights-${{ github.run_id }}-${{ github.run_attempt }}
          restore-keys: nights-
      - run: harness merge shards --results nights
      - run: cat nights/latest/summary.md >> "$GITHUB_STEP_SUMMARY"
        if: always()
      - uses: actions/cache/save@v5
        if: always()
        with:
          path: nights/2*/journal.jsonl
          key: nights-${{ github.run_id }}-${{ github.run_attempt }}
      - uses: actions/cache/save@v5
        if: always()
        with:
          path: nights/moments.json
          key: moments-${{ github.run_id }}-${{ github.run_attempt }}
      - uses: actions/upload-artifact@v6
        if: always()
        with: { name: night, path: nights/latest/, overwrite: true }
