# Publishes the page without a server. It waits for no test, and no release waits for it.
name: Page

on:
  push:
    branches: [main]
  workflow_dispatch:

permissions:
  contents: read

# An older commit must not replace a newer one.
concurrency:
  group: page
  cancel-in-progress: true

jobs:
  build:
    timeout-minutes: 60
    runs-on: ubuntu-latest
    permissions:
      contents: read
      pages: read
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      # Fails at once if Pages is not turned on.
      - id: pages
        uses: actions/configure-pages@v6
      - run: rustup toolchain install
      - uses: Swatinem/rust-cache@v2
      - run: cargo site
        env:
          RAFTLAB_SITE_URL: ${{ steps.pages.outputs.base_url }}
      - uses: actions/upload-pages-artifact@v5
        with:
          path: target/site

  # Only this job may write. It runs no code of the repository.
  publish:
    needs: build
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
