# Publishes the archives of a version tag. Started by hand, it only builds and tests them.
name: release
on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+*"]
  workflow_dispatch:
permissions:
  contents: read
jobs:
  package:
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v5
      - name: Compare the tag with the version
        if: github.ref_type == 'tag'
        run: grep -Fx "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml
      - run: .ci/package
      - name: Run the archive on an old and a new Debian
        run: sudo CI=true .ci/distributions target/package/*.tar.gz
      - uses: actions/upload-artifact@v6
        with:
          name: ${{ matrix.runner }}
          path: target/package/*.tar.gz*
      - if: failure()
        uses: ./.github/upload-kept
        with: { name: "${{ matrix.runner }}" }
  publish:
    if: github.event_name == 'push'
    needs: package
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v7
        with: { pattern: "ubuntu-*", merge-multiple: true }
      - env:
          GH_TOKEN: ${{ github.token }}
        run: |
          sha256sum --check ./*.sha256
          # A version such as 0.2.0-rc.1 must not become the latest release.
          kind=()
          if [[ ${GITHUB_REF_NAME%%+*} == *-* ]]; then kind=(--prerelease --latest=false); fi
          gh release create "$GITHUB_REF_NAME" ./*.tar.gz* --repo "$GITHUB_REPOSITORY" --verify-tag "${kind[@]}" \
            --notes "Changes: $GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$GITHUB_REF_NAME/CHANGELOG.md"
