#!/bin/sh
# Gives a pod its own copy of its configuration file, because the ConfigMap changes with every update.
# The script is part of the pod's specification for the same reason. Usage: copy-settings.sh FROM TO
set -eu
fail() { echo "$1" >&2 && exit 1; }
[ -n "$VARVE_NODE_ID" ] || fail "this pod has no index label; the chart requires Kubernetes 1.28 or later"
from=$1/broker-$VARVE_NODE_ID.yaml to=$2/broker-$VARVE_NODE_ID.yaml

# The value pauseAtStart keeps the pod here, where no probe ends it and no broker locks the data directory.
trap 'exit 1' TERM
[ ! -e "$1/pause-$VARVE_NODE_ID" ] || echo "broker $VARVE_NODE_ID waits until it is removed from the value pauseAtStart"
while [ -e "$1/pause-$VARVE_NODE_ID" ]; do sleep 1; done

# The release's only broker has nobody to ask whether its cluster exists. This is what 'varved new-cluster' does, which an
# older image lacks. The variable leaves the pod's specification when the release grows.
[ -z "${NEW_CLUSTER_IN:-}" ] || (umask 077 && mkdir -p "$NEW_CLUSTER_IN" && : >"$NEW_CLUSTER_IN/new-cluster") ||
  fail "cannot write to $NEW_CLUSTER_IN; the volume must be writable for the user or the fsGroup of podSecurityContext"

# Init containers run again after a reboot of the node.
! grep -qsx '# complete' "$to" || exit 0
[ -e "$from" ] || fail "the release has no broker $VARVE_NODE_ID; raise the value replicas instead of scaling the StatefulSet"
if [ -n "${POD_ZONE:-}" ]; then
  { cat "$from" && printf '\nrack: "%s"\n' "$POD_ZONE"; } >"$to"
elif [ -n "${ZONE_LABEL:-}" ]; then
  sh "$1/add-rack.sh" "$from" "$to" "$NODE_NAME" "$ZONE_LABEL"
else
  cat "$from" >"$to"
fi
grep -qx "# checksum $CHECKSUM" "$to" ||
  fail "the ConfigMap has the settings of another revision; if that lasts, apply the release again and delete this pod"
echo '# complete' >>"$to"
