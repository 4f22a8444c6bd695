# Uses the programs in PATH as a new user would. It needs only busybox, and no network.
set -eu
cd "$HOME"
fail() { echo "FAILED: $*"; tail -n 20 ./*.log; exit 1; }
# Repeats a command for up to a minute, until it succeeds.
await() {
  deadline=$(($(busybox date +%s) + 60))
  until "$@" >await.log 2>&1; do
    [ "$(busybox date +%s)" -lt $deadline ] || fail "$*"
    busybox sleep 0.2
  done
}
get() { busybox wget -q -O - --header "Authorization: Bearer $token" "http://127.0.0.1:7070$1"; }
grep() { busybox grep "$@"; }
tail() { busybox tail "$@"; }

[ "$(busybox id -u)" != 0 ] || fail "this is root"
for program in raft-node raft-node-training raft-ctl raft-lab; do
  $program --version | grep '^Git SHA: [0-9a-f]\{8\}' >/dev/null || fail "$program names no commit"
done
raft-lab list drills | grep two-disks >/dev/null || fail "the list of drills"

raft-lab lesson --no-open --port 7070 </dev/null >lesson.log 2>&1 &
lab=$!
await grep 'predict on the page' lesson.log
token=$(busybox sed -n 's/.*token=\([0-9A-Za-z_-]*\).*/\1/p' lesson.log | busybox head -n 1)
get / | grep boot.js >/dev/null || fail "the page"
for code in lab-ui_bg.wasm puzzle-worker/puzzle-worker_bg.wasm; do
  get /$code >code.wasm && [ "$(busybox wc -c <code.wasm)" -gt 100000 ] || fail "$code is missing"
  busybox head -c 4 code.wasm | grep asm >/dev/null || fail "$code is no WebAssembly"
done
get /book/drills.html | grep -i drill >/dev/null || fail "the book"
for file in track/logs-match.toml puzzles/P-01-no-majority.toml; do
  get /$file | grep -E '^\[(\[scene\]|puzzle)\]' >/dev/null || fail "$file is missing"
done
get /api/run | grep leader-dies >/dev/null || fail "the lesson"
kill $lab
wait $lab || fail "the end of the lab"
raft-lab run leader-dies >run.log 2>&1 || fail "the run of the lesson"
raft-lab check last >check.log 2>&1 || fail "the last run"
raft-lab run leader-failure >failure.log 2>&1 || fail "a scenario"
raft-lab run power-cut >power.log 2>&1 || fail "a scenario with the training program"
raft-lab drill two-disks >drill.log 2>&1 || fail "the drill"

members=
for n in 1 2 3; do
  raft-node --name m$n --listen-client-urls http://127.0.0.1:2379$n \
    --advertise-client-urls http://127.0.0.1:2379$n --listen-peer-urls http://127.0.0.1:2380$n \
    --initial-advertise-peer-urls http://127.0.0.1:2380$n --initial-cluster \
    m1=http://127.0.0.1:23801,m2=http://127.0.0.1:23802,m3=http://127.0.0.1:23803 2>m$n.log &
  members="$members $!"
done
await raft-ctl --endpoints 127.0.0.1:23791 put hello world
raft-ctl --endpoints 127.0.0.1:23792 get hello | grep world >/dev/null || fail "the cluster"
raft-ctl --endpoints 127.0.0.1:23792 snapshot save backup.db >save.log 2>&1 || fail "the backup"
kill $members
wait
raft-ctl recover plan m1.etcd m2.etcd m3.etcd >plan.log 2>&1 || fail "the plan"
raft-ctl snapshot restore backup.db --data-dir restored >restore.log 2>&1 || fail "the restore"
raft-node --data-dir restored --listen-client-urls http://127.0.0.1:23794 \
  --advertise-client-urls http://127.0.0.1:23794 2>restored.log &
await raft-ctl --endpoints 127.0.0.1:23794 get hello
grep world await.log >/dev/null || fail "the restored key"
kill $!
wait
