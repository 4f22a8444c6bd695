#!/usr/bin/env bash
# Installs each package of `cargo dist` into bare systems, and runs try.sh there as an ordinary user
# without a network. Then upgrades, removes and purges the Debian package.
#
# Usage, as root: roots.sh DIST WORK [BIN]
# WORK keeps the bare systems for the next run. BIN is a folder with programs of `cargo install`.
set -euo pipefail
here=$(dirname "$(realpath "$0")") dist=$(realpath "$1") work=$(realpath -m "$2") bin=${3:-}
arch=$(dpkg --print-architecture)
case $arch in
  amd64) other=arm64 qemu=qemu-aarch64-static ;;
  *) other=amd64 qemu=qemu-x86_64-static ;;
esac
mkdir -p "$work/bare/busybox"
# A release's own name leaves the mirrors some day, but these two names stay.
for suite in stable oldstable; do
  if [ ! -e "$work/bare/$suite.done" ]; then
    rm -rf "$work/bare/$suite"
    unshare --mount debootstrap --variant=minbase "$suite" "$work/bare/$suite" >"$work/$suite.log"
    touch "$work/bare/$suite.done"
  fi
done

# Runs a command in $root, with its own mounts, processes and network.
inside() {
  unshare --mount --net --pid --fork --kill-child sh -ec '
    root=$1 user=$2; shift 2
    ip link set lo up
    mount -t proc proc "$root/proc"
    for device in null urandom; do
      [ -e "$root/dev/$device" ] || touch "$root/dev/$device"
      mount --bind "/dev/$device" "$root/dev/$device"
    done
    env -i PATH=/usr/local/bin:/usr/bin:/bin:/usr/sbin:/sbin:/test HOME=/test/home \
      "$(command -v chroot)" --userspec="$user:$user" "$root" "$@"' sh "$root" "$@"
}

install_tarball() {
  mkdir -p "$root/usr/local"
  tar -xzf "$dist/raftlab-linux-$arch.tar.gz" -C "$root/usr/local" --strip-components=1
}

install_image() {
  layout=$root.layout
  rm -rf "$layout"
  skopeo copy --quiet "oci-archive:$dist/raftlab-oci.tar" "dir:$layout"
  layer=$(skopeo inspect --format '{{index .Layers 0}}' "dir:$layout")
  tar -xzf "$layout/${layer#sha256:}" -C "$root"
}

install_debs() {
  cp "$dist"/*_"$arch".deb "$root/test"
  inside 0 sh -c 'dpkg --install /test/*.deb'
  [ -z "$(find "$root/etc/systemd" -name 'raft-node*')" ] || { echo "the service is on"; false; }
}

# pip runs outside, because the bare systems have no Python.
install_wheel() {
  python3 -m venv --clear "$root.layout"
  "$root.layout/bin/pip" install --quiet --no-index --find-links "$dist" raft-lab
  mkdir -p "$root/usr/local/bin"
  cp -p "$root.layout"/bin/raft-* "$root/usr/local/bin"
}

install_cargo() { install -D -t "$root/usr/local/bin" "$bin"/raft-{node,node-training,ctl,lab}; }

# The tarball for the other processor. Each program is replaced by a script that runs it in qemu.
install_emulated() {
  mkdir -p "$root/usr/local"
  tar -xzf "$dist/raftlab-linux-$other.tar.gz" -C "$root/usr/local" --strip-components=1
  cp "$(command -v "$qemu")" "$root/test/qemu"
  for program in /usr/local/bin/raft-{node,node-training,ctl,lab}; do
    mv "$root$program" "$root$program.$other"
    printf '#!/test/busybox sh\nexec /test/qemu %s "$@"\n' "$program.$other" >"$root$program"
    chmod +x "$root$program"
  done
}

# The next version of the package is the same one with a higher number.
upgrade_and_remove() {
  dpkg-deb --raw-extract "$dist/raft-node_$arch.deb" "$root/test/next"
  sed -i '/^Version:/s/$/+1/' "$root/test/next/DEBIAN/control"
  dpkg-deb -Znone --build "$root/test/next" "$root/test/next.deb"
  inside 0 sh -exc '
    echo ETCD_NAME=edited >>/etc/raft-node.env
    cp -a /test/home/restored /var/lib/raft-node
    has_data() { diff -r /test/home/restored /var/lib/raft-node; }
    dpkg --install /test/next.deb
    dpkg-query --show raft-node | grep +1$
    has_data; grep edited /etc/raft-node.env
    dpkg --remove raft-lab raft-node
    test ! -e /usr/bin/raft-node
    has_data; grep edited /etc/raft-node.env
    dpkg --purge raft-node
    has_data; test ! -e /etc/raft-node.env'
}

try() {
  root=$work/$1-$2
  rm -rf "$root"
  cp -a "$work/bare/$1" "$root"
  mkdir -p "$root"/{proc,dev,test/home}
  cp /bin/busybox "$here/try.sh" "$root/test"
  chown 1000:1000 "$root/test/home"
  "install_$2"
  # An installer writes this file. The image must bring its own.
  [ "$2" = image ] || { mkdir -p "$root/etc"; echo "127.0.0.1 localhost" >"$root/etc/hosts"; }
  mkdir -p -m 1777 "$root/tmp"
  inside 1000 /test/busybox sh /test/try.sh
  [ "$2" != debs ] || upgrade_and_remove
  rm -rf "$root" "$root.layout"
}

(cd "$dist" && sha256sum --quiet --check SHA256SUMS)
failed=0
# Tries some cases at the same time.
try_all() {
  local cases=("$@") pids=()
  for case in "${cases[@]}"; do
    (try $case) >"$work/${case/ /-}.log" 2>&1 &
    pids+=($!)
  done
  for n in "${!cases[@]}"; do
    if wait "${pids[n]}"; then
      echo "ok: ${cases[n]}"
    else
      echo "FAILED: ${cases[n]}"
      tail -n 40 "$work/${cases[n]/ /-}.log"
      failed=1
    fi
  done
}
try_all {stable,oldstable}" "{debs,tarball} "busybox "{tarball,image,wheel}
[ ! -e "$dist/raftlab-linux-$other.tar.gz" ] || try_all "busybox emulated"
if [ -n "$bin" ]; then
  # A program for glibc needs the glibc of this machine, or a newer one.
  systems=({stable,oldstable,busybox})
  ! grep -q GLIBC_2 "$bin/raft-node" || systems=(stable)
  try_all "${systems[@]/%/ cargo}"
fi
exit $failed
