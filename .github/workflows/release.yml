# book/src/releasing.md has the steps of a release, and the settings that this workflow needs.
name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  test:
    uses: ./.github/workflows/ci.yml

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
        run: |
          id=$(cargo pkgid --package raft-lab)
          echo "tag: $GITHUB_REF_NAME, package: $id"
          test "$GITHUB_REF_NAME" = "v${id##*@}"
      - run: cargo dist
      - run: cargo site
      - uses: actions/upload-artifact@v7
        with:
          name: dist
          path: target/dist
          if-no-files-found: error
      - uses: actions/upload-pages-artifact@v5
        with:
          path: target/site

  # Only the following jobs may write. They run no code of the repository.
  files:
    needs: [test, build]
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
        run: >
          gh release create "$GITHUB_REF_NAME" dist/* --verify-tag
          --notes "CHANGELOG.md says what is new and how to upgrade."

  page:
    needs: [test, build]
    timeout-minutes: 15
    runs-on: ubuntu-latest
    permissions:
      pages: write
      id-token: write
    environment:
      name: github-pages
      url: ${{ steps.deploy.outputs.page_url }}
    steps:
      - id: deploy
        uses: actions/deploy-pages@v5
