#!/bin/sh
# Copies a broker's configuration file, and adds the setting rack if the pod's node has a zone.
# The pods of earlier charts call this file too, so its name and arguments must stay.
# Usage: add-rack.sh FROM TO NODE LABEL
set -eu
account=/var/run/secrets/kubernetes.io/serviceaccount

node=$(printf 'Authorization: Bearer %s\n' "$(cat $account/token)" |
  curl --silent --show-error --fail --noproxy '*' --max-time 10 --retry 5 --cacert $account/ca.crt \
    --header @- --header 'Accept: application/yaml' "https://kubernetes.default.svc/api/v1/nodes/$3") || {
  echo "cannot read the zone of node $3: let this pod reach DNS and the API server, or set zones.rackFrom to podLabel or none" >&2
  exit 1
}
# The value keeps the quotes that YAML needs.
zone=$(printf '%s\n' "$node" | awk -v key="    $4: " '
  /^ ? ?[^ ]/ { in_labels = $0 == "  labels:" }
  in_labels && index($0, key) == 1 { print substr($0, length(key) + 1) }')

cat "$1" >"$2"
if [ -n "$zone" ]; then
  printf '\nrack: %s\n' "$zone" >>"$2"
  echo "node $3 is in zone $zone"
else
  echo "node $3 has no label $4, so this broker has no rack"
fi
