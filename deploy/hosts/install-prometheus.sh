#!/bin/sh
# Makes this host's Prometheus, as Debian's package installs it, monitor the cluster.
set -eu
umask 022
cd "$(dirname "$0")"
record=/etc/prometheus/varve/.installed
# shellcheck source=deploy/hosts/install-common.sh
. ./install-common.sh

id prometheus >/dev/null 2>&1 || fail "there is no user prometheus. Install the package prometheus."

# each_file FUNCTION
each_file() {
  for file in alerts.yml targets.yml ca.crt; do "$1" varve/$file /etc/prometheus/varve/$file root 644; done
  "$1" varve/prometheus.password /etc/prometheus/varve/prometheus.password prometheus 600
}

check_authority varve/ca.crt /etc/prometheus/varve/ca.crt
each_file check_file
promtool check config prometheus.yml >/dev/null
mkdir -p /etc/prometheus/varve
each_file install_file
if conflicts prometheus.yml /etc/prometheus/prometheus.yml; then
  install -m 644 prometheus.yml /etc/prometheus/varve/example.yml
  echo "note: /etc/prometheus/prometheus.yml is your own, and stays as it is."
  echo "It needs the job, the rule file and the Alertmanager of /etc/prometheus/varve/example.yml."
else
  install_file prometheus.yml /etc/prometheus/prometheus.yml root 644
fi
[ -z "$changed" ] || systemctl reload-or-restart prometheus
