#!/bin/sh
# What an installed varve must do, with nothing but its prefix: three brokers take records, lose a broker, and
# serve them to a group, and a transaction and a queue work.
#   main_job.sh PREFIX
set -eu
export AWS_EC2_METADATA_DISABLED=true
PATH=$1/bin:$PATH
cluster=$1/share/varve/local_cluster.sh
cd "$(mktemp -d)"
port=${PORT:-9640}
export VARVE_SERVER="127.0.0.1:$port,127.0.0.1:$((port + 10)),127.0.0.1:$((port + 20))"
trap '[ $? = 0 ] || tail -n 20 varve-cluster/*.log >&2 || true; "$cluster" wipe' EXIT

"$cluster" start
varve topic create lines --partitions 3 --replication 3
seq 1 20000 | varve produce lines
kill -9 "$(cat varve-cluster/1.pid)"
seq 20001 40000 | varve produce lines
varve consume lines -g readers -e | sort -n >consumed
seq 1 40000 | cmp - consumed

varve topic create payments --partitions 1 --replication 2
varve produce payments aborted --transactional-id till --abort
varve produce payments committed --transactional-id till
[ "$(varve consume payments -n 1)" = committed ]

"$cluster" start
varve queue create tasks
varve queue send tasks task
[ "$(varve queue receive tasks --wait 30s)" = task ]
