#!/usr/bin/env bash
# Downloads the tarball for this machine, verifies its checksum, and unpacks it as FOLDER/raftlab.
#
# Usage: install.sh URL FOLDER
# URL is the address of a folder with the files of `cargo dist`.
set -euo pipefail
url=${1:?give the address of the files} folder=${2:?give the folder to install into}

fail() {
  echo "failed to install Raftlab: $*" >&2
  exit 1
}

case $(uname -sm) in
  "Linux x86_64") tarball=raftlab-linux-amd64.tar.gz ;;
  "Linux aarch64") tarball=raftlab-linux-arm64.tar.gz ;;
  *) fail "there is no package for $(uname -sm). Use Linux on x86-64 or arm64" ;;
esac

download=$(mktemp --directory)
trap 'rm -rf "$download"' EXIT
for file in SHA256SUMS "$tarball"; do
  curl --fail --silent --show-error --location --retry 3 --output "$download/$file" \
    --url "${url%/}/$file" ||
    fail "cannot download ${url%/}/$file. The input \`version\` must be the tag of a release"
done
(cd "$download" && sha256sum --quiet --check --ignore-missing SHA256SUMS) ||
  fail "$tarball does not match SHA256SUMS, so it was not unpacked"

mkdir -p "$folder"
tar --extract --file "$download/$tarball" --directory "$folder" --no-same-owner
"$folder/raftlab/bin/raft-lab" --version
