name: Prepare the tests
description: Installs all that `.ci/run` needs in the container, and restores the last build

inputs:
  etcd:
    description: The version of etcd. By default the one that `raft-node` reports
    default: ""

runs:
  using: composite
  steps:
    # git refuses a clone that belongs to another user.
    - run: chown --recursive root .
      shell: bash
    # Installs the compiler that rust-toolchain.toml names.
    - run: rustup toolchain install
      shell: bash
    # All jobs build the same dependencies, and only the tests of `main` save them.
    - uses: Swatinem/rust-cache@v2
      with:
        shared-key: tests
        save-if: ${{ github.job == 'test' && github.ref == 'refs/heads/main' }}
    # Debian has an older etcd.
    - run: .ci/install-etcd /usr/local/bin "$VERSION"
      shell: bash
      env:
        VERSION: ${{ inputs.etcd }}
    # `.ci/run` installs programs from conda-forge with it.
    - uses: mamba-org/setup-micromamba@v3
