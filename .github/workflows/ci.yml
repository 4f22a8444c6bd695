name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

permissions:
  contents: read

jobs:
  test:
    timeout-minutes: 90
    runs-on: ubuntu-latest
    # The tests install Debian's packages and make network namespaces, so they run as root in a
    # container. `--init` removes the processes whose parent a test has killed.
    container:
      image: rust:1-bookworm
      options: --init --privileged --shm-size 2g
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: ./.github/actions/prepare
      - run: .ci/run
