#!/bin/sh
# Runs three brokers on this machine, for development. Their data survives `stop`.
#
#   deploy/local_cluster.sh start|prometheus|stop|status|wipe [DIRECTORY]
#
# `prometheus` starts a Prometheus that scrapes the brokers and evaluates the shipped alerts. `stop` ends it too.
# Data, logs and process ids are in DIRECTORY (default: ./varve-cluster). `wipe` also removes the data.
# VARVED names the broker program. By default the script looks in its own source tree or install prefix, then in PATH.
# PORT is the first of the 26 ports that the brokers and Prometheus may use (default: 9640). Kafka clients connect to 9092 and AMQP
# clients to 5672, or to the addresses that `start` prints if such a port is taken or PORT is set.
set -eu

command=${1:-}
directory=${2:-varve-cluster}
here=$(dirname "$(realpath "$0")")
varved=${VARVED:-}
if [ -z "$varved" ]; then
  for varved in "$here/../build/release/server/varved" "$here/../build/quick/server/varved" \
    "$here/../../bin/varved" "$(command -v varved || true)"; do
    [ ! -x "$varved" ] || break
  done
fi
first=${PORT:-9640}
clients=127.0.0.1:$first,127.0.0.1:$((first + 10)),127.0.0.1:$((first + 20))
nodes="1@127.0.0.1:$((first + 1)), 2@127.0.0.1:$((first + 11)), 3@127.0.0.1:$((first + 21))"

fail() {
  echo "local_cluster: $*" >&2
  exit 1
}

# Checks the command line, because the process id may have been reused. A zombie has no command line.
# The broker may have been started with another spelling of the directory, or from another working directory.
runs() {
  [ -f "$directory/$1.pid" ] || return 1
  process=/proc/$(cat "$directory/$1.pid")
  data=$(sed -zn 's/^--\(data_dir\|storage.tsdb.path\)=//p' "$process/cmdline" 2>/dev/null | tr -d '\0')
  case $data in
    '') return 1 ;;
    /*) ;;
    *) data=$process/cwd/$data ;;
  esac
  wanted=$directory/data$1
  [ "$1" != prometheus ] || wanted=$directory/prometheus
  [ "$(realpath -m "$data")" = "$(realpath -m "$wanted")" ]
}

start_node() {
  port=$((first + 10 * ($1 - 1)))
  rm -f "$directory/$1.ready"
  # The first broker keeps the default Kafka and AMQP addresses, so that it starts even if those ports are taken.
  kafka=--kafka.address=127.0.0.1:$((port + 2))
  amqp=--amqp.address=127.0.0.1:$((port + 3))
  if [ "$1" = 1 ] && [ -z "${PORT:-}" ]; then kafka='' amqp=''; fi
  "$varved" ${kafka:+"$kafka"} ${amqp:+"$amqp"} \
    --data_dir="$directory/data$1" --node_id="$1" --grpc.address="127.0.0.1:$port" \
    --peer.address="127.0.0.1:$((port + 1))" --http.address="127.0.0.1:$((port + 4))" \
    --bootstrap.nodes="$nodes" --ready-file="$directory/$1.ready" >>"$directory/$1.log" 2>&1 &
  echo $! >"$directory/$1.pid"
}

start() {
  [ -n "$varved" ] && [ -x "$varved" ] || fail "varved is not built: run scripts/quickstart, or set VARVED"
  mkdir -p "$directory"
  for node in 1 2 3; do
    runs $node || start_node $node
  done
  for node in 1 2 3; do
    tries=0
    while [ ! -f "$directory/$node.ready" ]; do
      # A process that was just forked does not have the broker's command line yet, so `runs` would miss it.
      for each in 1 2 3; do
        kill -0 "$(cat "$directory/$each.pid")" 2>/dev/null || fail "broker $each exited; see $directory/$each.log"
      done
      tries=$((tries + 1))
      [ $tries -lt 300 ] || fail "broker $node is not ready after 30 s; see $directory/$node.log"
      sleep 0.1
    done
  done
  echo "three brokers are ready: varve --server $clients"
  echo "Kafka clients connect to $(sed 's/.*kafka=//; s/ .*//' "$directory"/[123].ready | paste -sd ,)"
  echo "AMQP clients connect to $(sed 's/.*amqp=//; s/ .*//' "$directory"/[123].ready | paste -sd ,)"
  for node in 1 2 3; do
    echo "broker $node has its console at http://$(http_address $node)/"
  done
}

http_address() {
  sed 's/.*http=//; s/ .*//' "$directory/$1.ready"
}

start_prometheus() {
  command -v prometheus >/dev/null || fail "prometheus is not installed: apt-get install prometheus"
  for node in 1 2 3; do
    [ -f "$directory/$node.ready" ] || fail "broker $node has not been started: run 'start' first"
  done
  home=$directory/prometheus
  if ! runs prometheus; then
    mkdir -p "$home"
    cp "$here/prometheus/prometheus.yml" "$here/prometheus/alerts.yml" "$home"
    echo "- targets: [\"$(http_address 1)\", \"$(http_address 2)\", \"$(http_address 3)\"]" >"$home/targets.yml"
    # The port after the last broker's.
    last=$(http_address 3)
    echo "127.0.0.1:$((${last##*:} + 1))" >"$home/address"
    rm -f "$directory/prometheus.log"
    prometheus --config.file="$home/prometheus.yml" --storage.tsdb.path="$home" \
      --web.listen-address="$(cat "$home/address")" >"$directory/prometheus.log" 2>&1 &
    echo $! >"$directory/prometheus.pid"
  fi
  tries=0
  until grep -qs 'Server is ready' "$directory/prometheus.log"; do
    kill -0 "$(cat "$directory/prometheus.pid")" 2>/dev/null || fail "Prometheus exited; see $directory/prometheus.log"
    tries=$((tries + 1))
    [ $tries -lt 300 ] || fail "Prometheus is not ready after 30 s; see $directory/prometheus.log"
    sleep 0.1
  done
  echo "Prometheus scrapes the brokers, and shows their alerts at http://$(cat "$home/address")/alerts"
}

stop() {
  for node in 1 2 3 prometheus; do
    if runs $node; then kill "$(cat "$directory/$node.pid")"; fi
  done
  for node in 1 2 3 prometheus; do
    tries=0
    while runs $node; do
      tries=$((tries + 1))
      [ $tries -lt 600 ] || fail "process $(cat "$directory/$node.pid") did not stop within 60 s; see $directory/$node.log"
      sleep 0.1
    done
    rm -f "$directory/$node.pid" "$directory/$node.ready"
  done
}

status() {
  for node in 1 2 3; do
    if runs $node; then
      echo "broker $node runs, process $(cat "$directory/$node.pid"), $(cat "$directory/$node.ready" 2>/dev/null || echo "not ready")"
    else
      echo "broker $node does not run"
    fi
  done
  if runs prometheus; then echo "Prometheus is at http://$(cat "$directory/prometheus/address")/"; fi
}

case "$command" in
  start) start ;;
  prometheus) start_prometheus ;;
  stop) stop ;;
  status) status ;;
  wipe)
    for node in 1 2 3; do
      [ ! -e "$directory/data$node" ] || [ -e "$directory/$node.log" ] ||
        fail "$directory has data$node but no $node.log, so it may not be a local cluster; nothing was removed"
    done
    stop
    for node in 1 2 3; do rm -rf "$directory/data$node" "$directory/$node.log"; done
    [ ! -f "$directory/prometheus/address" ] || rm -rf "$directory/prometheus" "$directory/prometheus.log"
    rmdir "$directory" 2>/dev/null || true
    ;;
  *) fail "usage: local_cluster.sh start|prometheus|stop|status|wipe [DIRECTORY]" ;;
esac
