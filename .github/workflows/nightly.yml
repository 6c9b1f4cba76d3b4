# A job for each step of `NIGHT=1 .ci/run`. A failed step leaves its log and its run folders as an artefact.
name: nightly
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
permissions:
  contents: read
env:
  NIGHT: 1
  # No two nights repeat each other.
  NIGHT_SEED: ${{ github.run_number }}
jobs:
  # The steps run the static binary of a release, which does not depend on their glibc.
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    outputs:
      steps: ${{ steps.list.outputs.steps }}
    steps:
      - uses: actions/checkout@v5
      # Real servers run on Debian 12, whose packages are the versions that examples/servers/README.md describes.
      - id: list
        shell: bash
        run: |
          steps=$(.ci/run --list | while read -r step; do
            image=
            if [[ -f examples/servers/$step.toml || $step = @(findings|hashicorp-raft|published) ]]; then image=debian:12; fi
            jq --null-input --arg step "$step" --arg image "$image" '{$step, $image}'
          done | jq --slurp --compact-output .)
          echo "steps=$steps" >> "$GITHUB_OUTPUT"
      - run: .ci/package
      - uses: actions/upload-artifact@v6
        with: { name: harness, path: target/package/*.tar.gz* }
  step:
    name: ${{ matrix.step }}
    needs: build
    strategy:
      fail-fast: false
      matrix:
        include: ${{ fromJSON(needs.build.outputs.steps) }}
    runs-on: ubuntu-24.04
    # Without an image, there is no container. Namespaces and disks need the privileges.
    container: { image: "${{ matrix.image }}", options: --privileged --init }
    timeout-minutes: 200
    steps:
      - if: matrix.image
        run: apt-get update && apt-get install -y bzip2 ca-certificates git python3 python3-venv sudo
      - if: ${{ !matrix.image }}
        run: sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
      - uses: actions/checkout@v5
        with: { fetch-depth: 0 }
      - uses: mamba-org/setup-micromamba@v3
      - uses: actions/download-artifact@v7
        with: { name: harness, path: target }
      # `monitoring` builds its own program, because it preloads a library, which the static binary would ignore.
      - if: matrix.step != 'monitoring'
        run: |
          tar -xzf target/harness-x86_64-linux.tar.gz -C target
          echo "CI_HARNESS=target/harness-x86_64-linux/harness" >> "$GITHUB_ENV"
      - name: Run the step as root, so that no test of disks, hosts or containers is skipped
        timeout-minutes: 180
        run: >-
          sudo --preserve-env=NIGHT,NIGHT_SEED,CI_HARNESS,GITHUB_STEP_SUMMARY
          env "PATH=$PATH" "RUSTUP_HOME=$HOME/.rustup" .ci/run ${{ matrix.step }}
      - if: failure()
        uses: ./.github/upload-kept
        with: { name: "${{ matrix.step }}" }
