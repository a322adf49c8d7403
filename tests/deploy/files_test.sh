#!/bin/sh
# What cmake --install places for an operator: complete, valid by systemd's own word, and a local cluster that runs.
#   files_test.sh BUILD_DIR DIRECTORY
set -eu
export AWS_EC2_METADATA_DISABLED=true
build=$1
work=$2
rm -rf "$work"
mkdir -p "$work"
prefix=$work/prefix

fail() {
  echo "FAILED: $*" >&2
  exit 1
}

# Prints the system calls of the given names and sets, one on each line.
system_calls() {
  for name; do
    case $name in
      @*)
        # shellcheck disable=SC2046
        (system_calls $(systemd-analyze syscall-filter "$name" | sed '1d; /#/d'))
        ;;
      *) echo "$name" ;;
    esac
  done
}

for component in server cli client; do
  cmake --install "$build" --component $component --prefix "$prefix" >"$work/install.log" || fail "installing $component"
done
for file in bin/varved bin/varve lib/systemd/system/varved.service lib/sysusers.d/varve.conf lib/tmpfiles.d/varve.conf \
  share/varve/varved.yaml share/varve/local_cluster.sh share/varve/prometheus/prometheus.yml \
  share/varve/prometheus/alerts.yml share/varve/prometheus/targets.yml share/varve/grafana/varve.json \
  share/doc/varve/operations/deploy.md share/doc/varve/reference/metrics.md; do
  [ -f "$prefix/$file" ] || fail "$file is not installed"
done
if find "$prefix" -path '*etc*' -type f | grep -q /etc/; then fail "an update would overwrite what is in etc"; fi
unit=$prefix/lib/systemd/system/varved.service
grep -qx "ExecStart=$prefix/bin/varved --config=/etc/varve/varved.yaml" "$unit" || fail "the unit names another program"
if grep -q '@' "$unit" && grep -n '@[a-z]*@' "$unit"; then fail "the unit has a name that was not replaced"; fi
"$prefix/bin/varved" --config="$prefix/share/varve/varved.yaml" --check-config || fail "the example configuration"
passed=2

skipped=0
if command -v systemd-analyze >/dev/null; then
  systemd-analyze verify "$unit" >"$work/verify" 2>&1 || { cat "$work/verify"; fail "systemd-analyze verify"; }
  [ ! -s "$work/verify" ] || { cat "$work/verify"; fail "systemd-analyze verify has something to say"; }
  # 2.0 of 10.
  systemd-analyze security --offline=true --threshold=20 "$unit" >"$work/security" ||
    { cat "$work/security"; fail "the unit is less hardened than 2.0"; }
  sed -n 's/.*Overall exposure level/exposure level/p' "$work/security"
  # The broker works without these system calls, but more slowly, so no other test would miss them.
  # shellcheck disable=SC2046
  allowed=$(system_calls $(sed -n 's/^SystemCallFilter=\([^~]\)/\1/p' "$unit"))
  # shellcheck disable=SC2046
  denied=$(system_calls $(sed -n 's/^SystemCallFilter=~//p' "$unit"))
  for call in mincore sync_file_range fadvise64 fallocate madvise sched_getattr sched_setattr setpriority; do
    echo "$allowed" | grep -qx $call || fail "the unit does not allow $call"
    if echo "$denied" | grep -qx $call; then fail "the unit denies $call"; fi
  done
  mkdir -p "$work/root/etc"
  systemd-sysusers --root="$work/root" "$prefix/lib/sysusers.d/varve.conf" || fail "systemd-sysusers"
  grep -q '^varve:x:10001:10001:' "$work/root/etc/passwd" || fail "there is no user varve with the id 10001"
  passed=$((passed + 1))
else
  echo "SKIP: deploy_files: systemd-analyze is not installed: the unit was not checked"
  skipped=1
fi

# From the prefix, as an operator's developer has it: no build tree in sight.
cluster="$prefix/share/varve/local_cluster.sh"
PORT=$(python3 -B "$(dirname "$0")/support/free_ports.py")
cd "$work"
export PORT
trap '"$cluster" stop "$work/cluster" || true' EXIT
"$cluster" start "$work/cluster" >"$work/start" || { cat "$work/start"; fail "local_cluster.sh start"; }
"$cluster" status "$work/cluster" >"$work/status"
[ "$(grep -c ' runs, process [0-9]*, grpc=' "$work/status")" = 3 ] || { cat "$work/status"; fail "three brokers do not run"; }
servers=$(sed -n 's/.*varve --server //p' "$work/start")
"$prefix/bin/varve" --server "$servers" topic create kept --replication 3 >/dev/null || fail "creating a topic"
echo one | "$prefix/bin/varve" --server "$servers" -q produce kept || fail "producing"
"$cluster" stop "$work/cluster"
# systemd starts again what ended, but for what another start would not mend: damage, a foreign directory and configuration.
restarts() {
  code=0
  "$prefix/bin/varved" --http.address=127.0.0.1:0 --grpc.address="$@" 2>>"$work/refused" || code=$?
  ! sed -n 's/^RestartPreventExitStatus=//p' "$unit" | tr ' ' '\n' | grep -qx $code
}
cp -r "$work/cluster/data1" "$work/damaged"
rm "$work"/damaged/journal/*
if restarts 127.0.0.1:0 --data_dir="$work/damaged"; then fail "a damaged directory ends with $code, and is started again and again"; fi
if restarts 127.0.0.1:0 --data_dir="$work/cluster/data1" --node_id=7; then fail "another node's directory ends with $code, and is started again and again"; fi
if restarts 127.0.0.1:0 --no_such_setting=1; then fail "a wrong configuration ends with $code, and is started again and again"; fi
restarts 192.0.2.1:1 --data_dir="$work/new" --security.allow_anonymous=true ||
  fail "an address that is not there yet ends with $code, and is not tried again"
# A process that has nothing to do with it has the number by now.
echo $$ >"$work/cluster/1.pid"
"$cluster" status "$work/cluster" | grep -qx 'broker 1 does not run' || fail "another process is taken for a broker"
"$cluster" stop "$work/cluster"
"$cluster" start "$work/cluster" >/dev/null || fail "local_cluster.sh start, again"
[ "$("$prefix/bin/varve" --server "$servers" -q consume kept -e -f '%v\n')" = one ] || fail "the record is gone"
"$cluster" wipe "$work/cluster"
[ ! -e "$work/cluster" ] || fail "local_cluster.sh wipe leaves something behind"
trap - EXIT
passed=$((passed + 1))
echo "$passed passed, 0 failed, $skipped skipped"
