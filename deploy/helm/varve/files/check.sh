#!/bin/bash
# Refuses an upgrade or a rollback that cannot succeed; see docs/operations/kubernetes.md#refused-changes.
# It changes nothing, and it must not require a working cluster, because the change may be the repair.
# templates/check.yaml sets the variables, which describe the release after the change, and those of broker 1.
set -u -o pipefail
: "${RELEASE:?}" "${STORAGE_SIZE:?}" "${STORAGE_CLASS?}" "${TLS_MODE?}" "${SECRET_DIRECTORIES?}" "${HAS_ALL_INPUTS:?}" "${ZONE_COUNT:?}" "${POLICY_CHOSEN:?}"
# shellcheck source=deploy/helm/varve/files/cluster.sh
. "${0%/*}/cluster.sh"

refuse() {
  echo "REFUSED: $*"
  echo "If this was 'helm rollback', Helm may keep it pending and refuse upgrades until you run:"
  echo "  kubectl -n $NAMESPACE delete secret -l owner=helm,name=$RELEASE,status=pending-rollback"
  exit 1
}

# Sets `object`, and fails if there is no such object. Usage: get PATH
get() {
  local attempt
  # New rights and network policies take a moment to apply.
  for ((attempt = 0; attempt < 10; ++attempt)); do
    api "$1" >/dev/null && return
    [ "$status" != 404 ] || return
    sleep "$INTERVAL"
  done
  refuse "the API server did not provide $1 (status $status). Let this pod reach it, or set upgrade.skipChecks=true."
}

# Fills the arrays `ready`, `hosts` and `tls_modes`, whose indexes are node ids, and sets `highest`.
read_pods() {
  local name names id
  ready=() hosts=() tls_modes=() highest=0
  get "$pods?labelSelector=app.kubernetes.io/name=varve,app.kubernetes.io/instance=$RELEASE"
  names=$(sed -n 's|^      statefulset.kubernetes.io/pod-name: ||p' <<<"$object")
  for name in $names; do
    [ "${name%-*}" = "$STATEFUL_SET" ] ||
      refuse "the name $STATEFUL_SET would replace the cluster ${name%-*} with an empty one." \
        "Set fullnameOverride=${name%-*}, or install another release."
    get "$pods/$name" || continue
    id=${name##*-}
    ((id < highest)) || highest=$id
    ! status_since True >/dev/null || ready[id]=yes
    hosts[id]=$(pod_host)
    tls_modes[id]=$(field metadata.annotations.varve/tls-mode)
  done
}

# The API server rewrites a quantity such as 1024Mi or 1.5Gi, so sizes are compared in bytes.
bytes() {
  awk -v size="$1" 'BEGIN {
    match(size, /[A-Za-z]*$/)
    unit = RLENGTH > 0 ? substr(size, RSTART) : ""
    power = unit == "" ? 0 : unit == "m" ? -1 : index("KMGTPE", toupper(substr(unit, 1, 1)))
    printf "%.0f", substr(size, 1, length(size) - length(unit)) * (unit ~ /i/ ? 1024 : 1000) ^ power }'
}

# The StatefulSet must be in `object`.
check_volumes() {
  local size class recreate="run 'kubectl -n $NAMESPACE delete statefulset $STATEFUL_SET --cascade=orphan' and repeat this change"
  size=$(field spec.volumeClaimTemplates.spec.resources.requests.storage)
  class=$(field spec.volumeClaimTemplates.spec.storageClassName)
  [ "$(bytes "$size")" = "$(bytes "$STORAGE_SIZE")" ] ||
    refuse "Kubernetes cannot change the volumes of a StatefulSet from $size to $STORAGE_SIZE. Keep storage.size=$size." \
      "To give new claims the other size, $recreate. Existing claims grow only with 'kubectl patch'."
  [ "$class" = "$STORAGE_CLASS" ] ||
    refuse "Kubernetes cannot change the storage class of a StatefulSet. Keep storage.className='$class'." \
      "To give new claims the other class, $recreate."
}

# The StatefulSet must be in `object`. In fewer zones than it expects, the scheduler admits only one broker to each.
check_zones() {
  local members zones before
  before=$(field spec.template.spec.topologySpreadConstraints.minDomains)
  ((ZONE_COUNT > ${before:-1})) && members=$(VARVE_SERVER=$SERVERS varve broker list --output jsonl 2>/dev/null) || return 0
  zones=$(awk 'match($0, /"rack":"[^"]*"/) { ++brokers; zones += !seen[substr($0, RSTART, RLENGTH)]++ }
    END { if (zones < brokers) print zones }' <<<"$members")
  [ -z "$zones" ] || ((zones >= ZONE_COUNT)) ||
    refuse "zones.count is $ZONE_COUNT, but the brokers share $zones, so a restarted broker could stay pending." \
      "Set zones.count=$zones, or first move a broker to another zone."
}

check_dropped_brokers() {
  local id members why="are still members of the cluster" dropped=()
  ((highest > REPLICAS)) || return 0
  if members=$(VARVE_SERVER=$SERVERS varve broker list --output jsonl); then
    members=$(node_ids <<<"$members")
  else
    # A decommissioned broker serves no clients. One that is catching up does, although its pod is not ready.
    members=${!ready[*]} why="still serve clients"
    for id in "${!hosts[@]}"; do
      if ((id > REPLICAS)) && [ -z "${ready[id]:-}" ] && serves_clients "$id"; then members+=" $id"; fi
    done
  fi
  for id in $members; do
    ((id <= REPLICAS || id > highest)) || dropped+=("$id")
  done
  ((${#dropped[@]} == 0)) ||
    refuse "replicas=$REPLICAS would stop brokers that $why: ${dropped[*]}." \
      "Run 'varve broker decommission N --wait' for each of them first, or upgrade with replicas=$highest."
}

check_tls_step() {
  local mode
  local -A step=([none]=0 [allowed]=1 [preferred]=2 [required]=3)
  [ -n "$TLS_MODE" ] && ((REPLICAS > 1)) || return 0
  for mode in "${tls_modes[@]}"; do
    [ -z "$mode" ] || (((${step[$mode]} - ${step[$TLS_MODE]}) ** 2 <= 1)) ||
      refuse "a broker with the TLS mode '$TLS_MODE' cannot work with the running ones, which have '$mode'." \
        "Take one step per update, and let each finish: no TLS, then settings.tls.mode allowed, preferred and required."
  done
}

# The StatefulSet must be in `object`. Chart 0.8.0 has a network policy unless its values say otherwise.
check_policy_choice() {
  [[ $POLICY_CHOSEN = true || $(field metadata.labels.app.kubernetes.io/version) != 0.8.* ]] ||
    refuse "this change would delete the network policy with which chart 0.8.0 closes the peer port by default." \
      "To keep it, set networkPolicy.enabled=true and networkPolicy.clients=all, which opens the client ports" \
      "even where another policy has closed them. To go without it, set networkPolicy.enabled=false."
}

# A secret that is missing may be created by the same change, for example by a parent chart.
has_all_inputs() {
  local directory
  for directory in $SECRET_DIRECTORIES; do
    compgen -G "$directory/*" >/dev/null || return
  done
  [ "$HAS_ALL_INPUTS" = true ]
}

check_settings() {
  local answer
  answer=$(varved "$1" 2>&1 >/dev/null) || refuse "the brokers would not start. Correct the values: $answer"
}

check_settings --print-config
read_pods
if get "$stateful_set"; then
  check_volumes
  check_zones
  check_policy_choice
  (($(field spec.replicas) < highest)) || highest=$(field spec.replicas)
fi
check_dropped_brokers
# These two judge by the present secrets and pods, which may be just what a change to a broken cluster replaces.
if ((highest > 0 && ${#ready[@]} == highest)); then
  check_tls_step
  ! has_all_inputs || check_settings --check-config
fi
echo "the checks found no obstacle"
