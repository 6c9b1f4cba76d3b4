# The same script that runs at a desk; nothing is decided here.
name: ci
on:
  push:
    branches: [main]
  pull_request:
permissions:
  contents: read
concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: true
jobs:
  ci:
    name: ${{ matrix.lanes }}
    strategy:
      fail-fast: false
      matrix:
        lanes: [lints scripts, runs, tests]
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
      - name: Find the version of Rust
        id: rust
        run: echo "version=$(rustc --version | cut -d ' ' -f 2)" >> "$GITHUB_OUTPUT"
      - name: Cache dependencies and build output
        uses: actions/cache@v5
        with:
          path: |
            ~/.cargo/registry
            target
          # A cache is never written again, so what a new compiler builds needs a new key.
          key: ci-${{ matrix.lanes }}-${{ runner.os }}-rust-${{ steps.rust.outputs.version }}-${{ hashFiles('Cargo.lock') }}
      # Ubuntu denies them to ordinary programs, and the tests of networks and disks need them.
      - name: Allow user namespaces
        run: sudo -n sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
      # .ci/run installs actionlint, ESLint, TypeScript, Go and mdBook with it.
      - uses: mamba-org/setup-micromamba@v3
      # The runner is an ordinary user with sudo, so the checks that need root are listed as skipped. The night runs them.
      - name: Run the steps of the lanes
        timeout-minutes: 50
        run: .ci/run --lanes ${{ matrix.lanes }}
      - if: failure()
        uses: ./.github/upload-kept
        with: { name: "${{ matrix.lanes }}" }
  macos:
    runs-on: macos-15
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
      - name: Install the commands that only read
        run: cargo install --locked --path harness --root "$RUNNER_TEMP"
      - name: Check and report stored runs
        run: .ci/reader "$RUNNER_TEMP/bin/harness"
