#!/bin/bash
# Replaces the outdated pods of a StatefulSet of brokers; see docs/operations/kubernetes.md#updates.
# It replaces a pod only while all the others are available. It keeps no state, so it may be restarted at any time.
# templates/rollout.yaml sets the variables.
set -u -o pipefail
: "${CHECKSUM:?}" "${DONE_FILE:?}"
# shellcheck source=deploy/helm/varve/files/cluster.sh
. "${0%/*}/cluster.sh"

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

# Fills the arrays `outdated`, `unready`, `unavailable` and `hosts`, whose indexes are node ids.
read_pods() {
  local id since
  outdated=() unready=() unavailable=() hosts=()
  for ((id = 1; id <= replicas; ++id)); do
    api "$pods/$STATEFUL_SET-$id" || return
    if [ -n "$(field metadata.deletionTimestamp)" ]; then
      echo "waiting: $STATEFUL_SET-$id is terminating"
      return 1
    fi
    [ "$(field metadata.labels.controller-revision-hash)" = "$revision" ] || outdated[id]=$(field metadata.uid)
    if ! since=$(ready_since); then
      unready[id]=yes unavailable[id]="is not ready"
    elif ((EPOCHSECONDS < since + min_ready)); then
      unavailable[id]="has not been ready for minReadySeconds"
    fi
    hosts[id]=$(pod_host)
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

# The command line may be unable to ask, for example because the update changes TLS or admin has a new password.
# The brokers' probes then decide, which need no login.
can_stop() {
  local answer
  if answer=$(varve broker list --output jsonl 2>&1) && [[ $answer != *'"answered":false'* ]]; then
    answer=$(varve broker can-stop "$1" --limit 1 2>&1)
    case $?:$answer in
      0:*) return ;;
      9:*$'\n'hidden_replicas\ *) ;; # The ACLs of ANONYMOUS hide some topics from this pod.
      9:*) echo "waiting: $STATEFUL_SET-$1 cannot be stopped: $(sed -n '2s/  */ /gp' <<<"$answer")" && return 1 ;;
    esac
  fi
  echo "'varve broker can-stop' cannot ask every broker, so all replicas must be in sync;"
  replicas_are_in_sync
}

replace() {
  local name=$STATEFUL_SET-$1 options="{\"preconditions\": {\"uid\": \"${outdated[$1]}\"}}"
  if [ -n "${unready[$1]:-}" ]; then
    # The disruption budget of a single broker would never allow this eviction.
    api "$pods/$name" --request DELETE --data "$options"
  else
    # An eviction shares the disruption budget with node drains.
    can_stop "$1" && api "$pods/$name/eviction" --data "{\"apiVersion\": \"policy/v1\", \"kind\": \"Eviction\",
      \"metadata\": {\"name\": \"$name\"}, \"deleteOptions\": $options}"
  fi && echo "replacing $name"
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

# Replaces at most one pod, and prints what it did. It succeeds if the rollout is complete.
step() {
  local id next=
  read_stateful_set || return
  if [ "$(field status.updatedReplicas)" = "$replicas" ] && [ "$(field status.readyReplicas)" = "$replicas" ]; then
    [ -e "$DONE_FILE" ] || no_member_was_dropped || return
    echo "all brokers are ready at revision $revision"
    return
  fi
  read_pods || return
  # A pod that is down goes first, because the update may be what repairs it.
  for id in "${!outdated[@]}"; do
    next=$id
    [ -z "${unready[id]:-}" ] || break
  done
  for id in "${!unavailable[@]}"; do
    [ "$id" != "$next" ] || continue
    echo "waiting: $STATEFUL_SET-$id ${unavailable[id]}"
    return 1
  done
  [ -z "$next" ] || replace "$next"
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
