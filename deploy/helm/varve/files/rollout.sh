#!/bin/bash
# Replaces the outdated pods of a StatefulSet of brokers; see docs/operations/kubernetes.md#updates.
# It stops a working broker only if the cluster can do without it. It keeps no state, so it may be restarted at any time.
# templates/rollout.yaml sets the variables.
set -u -o pipefail
: "${CHECKSUM:?}" "${DONE_FILE:?}"
# shellcheck source=deploy/helm/varve/files/cluster.sh
. "${0%/*}/cluster.sh"
# A broker that was ready gets this many seconds to return with its own revision, because the new one may be broken.
patience=300

read_stateful_set() {
  api "$stateful_set" || return
  if [ "$(field metadata.annotations.checksum/release)" != "$CHECKSUM" ] ||
    [ "$(field metadata.generation)" != "$(field status.observedGeneration)" ]; then
    echo "waiting: the StatefulSet does not show this release yet"
    return 1
  fi
  replicas=$(field spec.replicas) revision=$(field status.updateRevision) min_ready=$(field spec.minReadySeconds)
  if [ "$replicas" != "$REPLICAS" ]; then
    echo "failed: the StatefulSet was scaled to $replicas, but the release has $REPLICAS brokers."
    echo "Run 'kubectl -n $NAMESPACE scale statefulset $STATEFUL_SET --replicas=$REPLICAS', and change the value replicas instead."
    return 1
  fi
  # A service mesh rewrites the probes of the pods, but not those of the template.
  scheme=$(field spec.template.spec.containers.readinessProbe.httpGet.scheme) service=$(field spec.serviceName)
}

# Whether the unready pod in `object` has never been ready, or has used up its time to return.
is_stuck() {
  local since started
  since=$(status_since False) || return 0
  started=$(field status.startTime)
  ((EPOCHSECONDS > since + patience)) || { [ -n "$started" ] && ((since <= $(date --date="$started" +%s) + 1)); }
}

# Fills the arrays `outdated`, `unavailable` and `hosts`, whose indexes are node ids. `unready` and `stuck` get outdated pods only.
read_pods() {
  local id since
  outdated=() unready=() stuck=() unavailable=() hosts=()
  for ((id = 1; id <= replicas; ++id)); do
    api "$pods/$STATEFUL_SET-$id" || return
    hosts[id]=$(pod_host)
    if [ -n "$(field metadata.deletionTimestamp)" ]; then
      unavailable[id]="is terminating"
      continue
    fi
    [ "$(field metadata.labels.controller-revision-hash)" = "$revision" ] || outdated[id]=$(field metadata.uid)
    if since=$(status_since True); then
      ((EPOCHSECONDS >= since + min_ready)) || unavailable[id]="has not been ready for minReadySeconds"
    elif [ -z "${outdated[id]:-}" ]; then
      unavailable[id]="is not ready"
    else
      unready[id]=yes
      ! is_stuck || stuck[id]=yes
    fi
  done
}

replicas_are_in_sync() {
  local id answer again first=http second=https
  [ "$scheme" != HTTPS ] || first=https second=http
  for id in "${!hosts[@]}"; do
    answer=$(ask_broker "$id" "$first" replicas=in-sync) && continue
    # While TLS is being turned on or off, an outdated pod has the other scheme.
    if [ -n "${outdated[id]:-}" ] && [[ $answer != *"(status 503)"* ]]; then
      again=$(ask_broker "$id" "$second" replicas=in-sync) && continue
      [[ $again != *"(status 503)"* ]] || answer=$again
    fi
    echo "waiting: $STATEFUL_SET-$id does not report its replicas in sync: $answer"
    return 1
  done
}

others_serve_clients() {
  local id
  for id in "${!hosts[@]}"; do
    ((id == $1)) || serves_clients "$id" || { echo "waiting: $STATEFUL_SET-$id serves no clients" && return 1; }
  done
}

# The command line may be unable to ask, for example because the update changes TLS or admin has a new password.
# The brokers' probes then decide, which need no login. The status is 9 if the answer applies to this broker only.
can_stop() {
  local answer
  if answer=$(varve broker list --output jsonl 2>&1) && [[ $answer != *'"answered":false'* ]]; then
    answer=$(varve broker can-stop "$1" --limit 1 2>&1)
    case $?:$answer in
      0:*) return ;;
      9:*$'\n'hidden_replicas\ *) ;; # The ACLs of ANONYMOUS hide some topics from this pod.
      9:*) echo "waiting: $STATEFUL_SET-$1 cannot be stopped: $(sed -n '2s/  */ /gp' <<<"$answer")" && return 9 ;;
    esac
  fi
  if [ "${!unready[*]}" = "$1" ]; then
    # Its own replicas are not in sync, and may need the update for that.
    echo "'varve broker can-stop' cannot ask every broker, so all others must serve clients;"
    others_serve_clients "$1"
  else
    echo "'varve broker can-stop' cannot ask every broker, so all replicas must be in sync;"
    replicas_are_in_sync
  fi
}

replace() {
  local name=$STATEFUL_SET-$1 options="{\"preconditions\": {\"uid\": \"${outdated[$1]}\"}}"
  if [ -n "${unready[$1]:-}" ]; then
    # The disruption budget would refuse this eviction while too few pods are ready.
    api "$pods/$name" --request DELETE --data "$options"
  else
    # An eviction shares the disruption budget with node drains.
    api "$pods/$name/eviction" --data "{\"apiVersion\": \"policy/v1\", \"kind\": \"Eviction\",
      \"metadata\": {\"name\": \"$name\"}, \"deleteOptions\": $options}"
  fi && echo "replacing $name"
}

# A stuck broker that serves nobody loses nothing by its replacement, whatever the others do. It succeeds if there was one.
replace_stuck_pods() {
  local id found=
  for id in "${!stuck[@]}"; do
    serves_clients "$id" || { replace "$id"; found=yes; }
  done
  [ -n "$found" ]
}

# Replaces the highest of these pods whose broker can stop. One that cannot may depend on the repair of another.
replace_one_of() {
  local position
  for ((position = $#; position > 0; --position)); do
    can_stop "${!position}"
    case $? in
      0) replace "${!position}"; return ;;
      9) ;;
      *) return ;;
    esac
  done
}

# A change that skipped check.sh may have dropped members. A member that answers without a pod runs somewhere else.
no_member_was_dropped() {
  local answer id dropped=()
  if [ "$(field status.replicas)" != "$replicas" ]; then
    echo "waiting: the pods above $STATEFUL_SET-$replicas are terminating"
    return 1
  fi
  if ! answer=$(varve broker list --output jsonl 2>/dev/null); then
    echo "'varve broker list' fails, so all replicas must be in sync;"
    read_pods && replicas_are_in_sync
    return
  fi
  for id in $(grep '"answered":false' <<<"$answer" | node_ids); do
    ((id <= replicas)) || dropped+=("$id")
  done
  ((${#dropped[@]} > 0)) || return 0
  echo "failed: these members of the cluster have no pod: ${dropped[*]}."
  echo "Raise replicas again, and run 'varve broker decommission N --wait' for each of them before you lower it."
  return 1
}

# Stops at most one working broker, and prints what it did. It succeeds if the rollout is complete.
step() {
  local id
  read_stateful_set || return
  if [ "$(field status.updatedReplicas)" = "$replicas" ] && [ "$(field status.readyReplicas)" = "$replicas" ]; then
    [ -e "$DONE_FILE" ] || no_member_was_dropped || return
    echo "all brokers are ready at revision $revision"
    return
  fi
  read_pods || return
  ! replace_stuck_pods || return 1
  for id in "${!unavailable[@]}"; do
    echo "waiting: $STATEFUL_SET-$id ${unavailable[id]}"
    return 1
  done
  # A pod that is not ready goes first, because the update may be what repairs it.
  # While it serves clients, the partitions that it has caught up on may depend on it.
  case ${#unready[@]} in
    0) replace_one_of "${!outdated[@]}" ;;
    1) if serves_clients "${!unready[@]}"; then replace_one_of "${!unready[@]}"; else replace "${!unready[@]}"; fi ;;
    *) replace_one_of "${!unready[@]}" ;;
  esac
  return 1
}

trap 'exit 0' TERM
previous=
while true; do
  if report=$(step 2>&1); then touch "$DONE_FILE"; else rm -f "$DONE_FILE"; fi
  [ "$report" = "$previous" ] || [ -z "$report" ] || echo "${report//$'\n'/ }"
  previous=$report
  sleep "$INTERVAL"
done
