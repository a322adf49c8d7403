#!/bin/sh
# Installs this folder's broker on this host, and starts it. It never restarts a broker that is in a cluster.
#   install.sh [--no-start] [TARBALL]
# Without TARBALL, it uses the programs that are in /opt/varve already, or else those of the Debian packages.
set -eu
umask 022
start=yes tarball=
for argument; do
  case $argument in
    --no-start) start= ;;
    -*) echo "usage: install.sh [--no-start] [TARBALL]" >&2; exit 2 ;;
    *) [ -z "$tarball" ] || { echo "error: give only one tarball." >&2; exit 2; }
       tarball=$(realpath -e "$argument") ;;
  esac
done
cd "$(dirname "$0")"
record=/etc/varve/.installed
# shellcheck source=deploy/hosts/install-common.sh
. ./install-common.sh

if [ -n "$tarball" ]; then
  mkdir -p /opt
  programs=$(mktemp -d /opt/.varve.XXXXXX)
  trap 'rm -rf "$programs"' EXIT
  tar -C "$programs" --strip-components=1 --no-same-owner -xf "$tarball"
  chmod -R u=rwX,go=rX "$programs"
elif [ -e /opt/varve/bin/varved ]; then
  programs=/opt/varve
else
  programs=/usr
fi
[ -x "$programs/bin/varved" ] || fail "there is no varved. Give this script varve's tarball."

# each_file FUNCTION. The Debian package brings its own unit.
each_file() {
  for file in varved.yaml ca.crt broker.crt; do "$1" $file /etc/varve/$file root 644; done
  for file in broker.key admin.password; do "$1" $file /etc/varve/$file varve 600; done
  [ ! -e varved.env ] || "$1" varved.env /etc/varve/varved.env root 600
  [ "$programs" = /usr ] || "$1" varved.service /etc/systemd/system/varved.service root 644
}

node_in() { sed -n 's/^node_id:[^0-9]*\([0-9]*\).*/\1/p' "$1"; }

# Runs a command with the settings in varved.env, which override varved.yaml. The shell would expand what systemd does not.
with_settings() (
  variables=$(grep -s '^VARVE_[A-Z0-9_]*=[^\\]*$' varved.env | sed -E "s/[[:space:]]+\$//; s/^([^=]*=)([\"'])(.*)\\2\$/\\1\\3/")
  set -f
  IFS='
'
  # shellcheck disable=SC2086
  exec env $variables "$@"
)

check_authority ca.crt /etc/varve/ca.crt
if [ -e $record ] && [ -e /etc/varve/varved.yaml ] && [ "$(node_in /etc/varve/varved.yaml)" != "$(node_in varved.yaml)" ]; then
  fail "this folder is for node $(node_in varved.yaml), but this host is node $(node_in /etc/varve/varved.yaml)." \
    "If that was a mistake and /var/lib/varve is empty, stop varved and move /etc/varve away."
fi
each_file check_file
with_settings "$programs/bin/varved" --config=varved.yaml --check-config --tls.cert=broker.crt --tls.key=broker.key --tls.ca=ca.crt \
  --security.admin_password_file=admin.password || fail "the broker refuses these settings, so nothing was installed."

# What a broker reads only when it starts. It learns of new hosts from the cluster.
read_at_start() {
  grep -shv '^bootstrap\.nodes:' /etc/varve/varved.yaml /etc/varve/varved.env /etc/systemd/system/varved.service || true
  cksum /opt/varve/bin/varved 2>/dev/null || true
}
before=$(read_at_start)

if [ -n "$tarball" ]; then
  mkdir -p /opt/varve /usr/local/bin
  cp -a --remove-destination "$programs/." /opt/varve
  ln -sf /opt/varve/bin/varve /opt/varve/bin/varved /usr/local/bin/
fi
systemd-sysusers - <varve.sysusers
systemd-tmpfiles --create - <varve.tmpfiles
mkdir -p /etc/systemd/system
setting() { with_settings "$programs/bin/varved" --config=varved.yaml --print-config | sed -n "s/^$1: \"\{0,1\}\([^\"]*[^\" ]\)\"\{0,1\} *# .*/\1/p"; }
data=$(setting data_dir)
# The only broker of a cluster has nobody to ask whether that cluster exists. Its first installation says that it does not.
case $(setting bootstrap.nodes) in
  *@*@*) ;;
  *) [ -e $record ] || "$programs/bin/varved" new-cluster --data_dir="$data" ;;
esac
each_file install_file
if [ ! -e varved.env ] && [ -e /etc/varve/varved.env ] && was_installed /etc/varve/varved.env /etc/varve/varved.env; then
  rm /etc/varve/varved.env
fi
systemctl daemon-reload

# A broker that still waits for its cluster serves nobody, and may be waiting because of what was just corrected.
if [ -n "$start" ] && [ -n "$changed$tarball" ] && [ -n "$data" ] && [ ! -e "$data/identity" ] && systemctl is-active --quiet varved; then
  systemctl stop varved
fi
if systemctl is-active --quiet varved; then
  case $changed in *.crt* | *.key*) systemctl reload varved ;; esac
  [ "$(read_at_start)" = "$before" ] ||
    echo "The broker needs a restart to use the changes. Ask 'varve broker can-stop $(node_in varved.yaml)' first."
elif [ -n "$start" ]; then
  # After too many failed starts, systemd refuses another one for ten minutes.
  systemctl reset-failed varved 2>/dev/null || true
  systemctl enable --now varved
  echo "Node $(node_in varved.yaml) is starting. Its log is in 'journalctl -u varved'."
fi
