# book/src/releasing.md has the steps of a release, and the settings that this workflow needs.
# Started by hand, it does everything except publishing.
name: Release

on:
  push:
    tags: ["v*"]
  workflow_dispatch:

permissions:
  contents: read

jobs:
  test:
    uses: ./.github/workflows/ci.yml

  long:
    uses: ./.github/workflows/nightly.yml
    with:
      full: true

  # Without a cache, so that the published files come only from the sources.
  build:
    timeout-minutes: 180
    runs-on: ubuntu-latest
    # `cargo dist` installs Debian's cross compiler, which needs root.
    container: rust:1-bookworm
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      # git refuses a clone that belongs to another user.
      - run: chown --recursive root .
      # Installs the compiler that rust-toolchain.toml names.
      - run: rustup toolchain install
      - name: Compare the tag with the version in Cargo.toml
        if: github.event_name == 'push'
        run: |
          id=$(cargo pkgid --package raft-lab)
          echo "tag: $GITHUB_REF_NAME, package: $id"
          test "$GITHUB_REF_NAME" = "v${id##*@}"
      - run: cargo dist
      - uses: actions/upload-artifact@v7
        with:
          name: dist
          path: target/dist
          if-no-files-found: error

  # Installs each package into bare systems and uses it; the other processor's tarball runs in qemu.
  try:
    needs: build
    timeout-minutes: 60
    runs-on: ubuntu-latest
    container:
      image: rust:1-bookworm
      options: --init --privileged
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v8
        with:
          name: dist
          path: dist
      - run: |
          apt-get update
          apt-get install --yes --no-install-recommends \
            busybox-static debootstrap iproute2 python3-venv qemu-user-static skopeo
      - run: lab-orchestrator/tools/xtask/packages/roots.sh dist /var/tmp/roots

  # No other job needs this one. Its wheel stays with the run, and is not published.
  macos:
    continue-on-error: true
    timeout-minutes: 180
    runs-on: macos-latest
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: rustup toolchain install
      - run: cargo dist --wheel
      - name: Run a scenario from the wheel
        run: |
          python3 -m venv "$RUNNER_TEMP/wheel"
          "$RUNNER_TEMP/wheel/bin/pip" install --no-index --find-links target/dist raft-lab
          "$RUNNER_TEMP/wheel/bin/raft-lab" run leader-failure
      - uses: actions/upload-artifact@v7
        with:
          name: macos-wheel
          path: target/dist/*.whl
          if-no-files-found: error

  # Only the following jobs may write. They run no code of the repository, and can be run again.
  files:
    if: github.event_name == 'push'
    needs: [test, long, try]
    timeout-minutes: 15
    runs-on: ubuntu-latest
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v8
        with:
          name: dist
          path: dist
      - name: Create the release with its files
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          gh release view "$GITHUB_REF_NAME" >/dev/null 2>&1 ||
            gh release create "$GITHUB_REF_NAME" --verify-tag --draft \
              --notes "CHANGELOG.md says what is new and how to upgrade."
          gh release upload "$GITHUB_REF_NAME" dist/* --clobber
          gh release edit "$GITHUB_REF_NAME" --draft=false

  wheels:
    if: github.event_name == 'push' && vars.PUBLISH_TO_PYPI == 'true'
    needs: [test, long, try]
    timeout-minutes: 15
    runs-on: ubuntu-latest
    environment: pypi
    permissions:
      id-token: write
    steps:
      - uses: actions/download-artifact@v8
        with:
          name: dist
          path: dist
      - run: mkdir wheels && mv dist/*.whl wheels
      - uses: pypa/gh-action-pypi-publish@release/v1
        with:
          packages-dir: wheels
          skip-existing: true
