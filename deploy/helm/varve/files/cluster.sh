#!/bin/bash
# The functions with which rollout.sh and check.sh read the cluster. The image has neither kubectl nor jq.
# shellcheck disable=SC2034
: "${API_SERVER:?}" "${ACCOUNT:?}" "${NAMESPACE:?}" "${STATEFUL_SET:?}" "${REPLICAS:?}" "${INTERVAL:?}"
stateful_set=apis/apps/v1/namespaces/$NAMESPACE/statefulsets/$STATEFUL_SET
pods=api/v1/namespaces/$NAMESPACE/pods
hosts=()

# Sends a request to the API server and sets `status` and `object` to its answer. Usage: api PATH [CURL_OPTION...]
api() {
  object=$(printf 'Authorization: Bearer %s\n' "$(<"$ACCOUNT/token")" |
    curl --silent --show-error --write-out '%{http_code}' --noproxy '*' --max-time 10 --cacert "$ACCOUNT/ca.crt" --header @- \
      --header 'Accept: application/yaml' --header 'Content-Type: application/json' "${@:2}" "$API_SERVER/$1") || object=000
  status=${object: -3} object=${object%???}
  [[ $status != 2* ]] || return 0
  echo "waiting: the request for $1 failed: $(sed -n 's/^message: //p' <<<"$object")"
  return 1
}

# Prints a scalar of `object`, such as status.podIP. The API server indents each level of its YAML by two spaces.
field() {
  awk -v wanted=".$1" '
    NF && match($0, /^[ -]*/) {
      level = RLENGTH / 2
      split(substr($0, RLENGTH + 1), words, /:( |$)/)
      path[level] = path[level - 1] "." words[1]
      if (path[level] == wanted) { gsub(/"/, "", words[2]); print words[2]; exit }
    }' <<<"$object"
}

# Prints the Unix time since which the condition Ready of the pod in `object` has had this status, and fails if it has another.
status_since() {
  local since
  since=$(awk -v wanted="$1" '
    /^ ? ?[a-z]/ { inside = $0 == "  conditions:" }
    inside && NF { gsub(/"/, ""); value[$(NF - 1)] = $NF }
    inside && $0 == "    type: Ready" && value["status:"] == wanted { print value["lastTransitionTime:"] }' <<<"$object")
  [ -n "$since" ] && date --date="$since" +%s
}

# Prints the address of the pod in `object`, as a URL needs it. The callers keep these in `hosts`, by node id.
pod_host() { field status.podIP | sed '/:/s/.*/[&]/'; }

# Like the kubelet's probes, this request carries no secret, and the certificate does not name the pod's address.
# A sidecar routes plain HTTP by the pod's name. Usage: ask_broker ID SCHEME [QUERY]
ask_broker() {
  curl --silent --show-error --fail-with-body --insecure --globoff --noproxy '*' --max-time 5 \
    --write-out '(status %{http_code})' \
    --header "Host: $STATEFUL_SET-$1.${service:-$STATEFUL_SET-brokers}.$NAMESPACE.svc:9644" \
    "$2://${hosts[$1]}:9644/readyz${3:+?$3}" 2>&1
}

# A broker that is catching up serves clients although its pod is not ready. Usage: serves_clients ID
serves_clients() {
  [ -n "${hosts[$1]}" ] && { ask_broker "$1" http || ask_broker "$1" https; } >/dev/null
}

# Reads the lines of 'varve broker list --output jsonl'.
node_ids() { sed -n 's/.*[{,]"node":\([0-9]*\).*/\1/p'; }
