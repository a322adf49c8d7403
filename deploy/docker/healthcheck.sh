#!/bin/sh
# The image's health check: succeeds if the broker in this container answers /readyz with 200.
set -u

if ! pid=$(pidof -s varved); then
  echo "no broker runs in this container"
  exit 1
fi
# The broker's own arguments may set the address or name a configuration file.
settings=$(xargs --null --arg-file="/proc/$pid/cmdline" sh -c 'shift; exec varved "$@" --print-config' sh) || exit 1
setting() { printf '%s\n' "$settings" | awk -v key="$1" '$1 == key ":" { gsub(/"/, "", $2); print $2 }'; }

address=$(setting http.address)
case $address in
  0.0.0.0:* | "[::]:"*) address=127.0.0.1:${address##*:} ;;
esac
scheme=http
[ -z "$(setting tls.cert)" ] || scheme=https
# The certificate need not name the loopback address, and the request carries no secret.
curl --silent --show-error --fail-with-body --insecure --noproxy '*' --max-time 4 "$scheme://$address/readyz" || exit 1
