# shellcheck shell=sh
# Functions for install.sh, which sets $record to a file with the checksums of what it installed last.
: "${record:?}"

fail() {
  echo "error: $*" >&2
  exit 1
}

[ "$(id -u)" = 0 ] || fail "this script must run as root."
for proposal in ./*.new ./*/*.new; do
  [ ! -e "$proposal" ] || fail "$proposal has changes that ${proposal%.new} lacks. Merge them in the cluster's directory, and copy the folder afresh."
done

# was_installed FILE TARGET: whether FILE holds what was last installed as TARGET.
was_installed() {
  grep -qsxF "$(sha256sum <"$1" | cut -c1-64)  $2" "$record"
}

# conflicts SOURCE TARGET: whether installing SOURCE would overwrite somebody's edit. A Debian package's default is none.
conflicts() {
  [ -e "$2" ] && ! cmp -s "$1" "$2" && ! was_installed "$1" "$2" && ! was_installed "$2" "$2" &&
    ! dpkg-query -W -f '${Conffiles}\n' 2>/dev/null | grep -qF " $2 $(md5sum <"$2" | cut -c1-32)"
}

# check_file SOURCE TARGET
check_file() {
  ! conflicts "$1" "$2" ||
    fail "$2 was edited on this host, so nothing was installed. Make the same change in the cluster's directory, and move this file away."
}

# check_authority SOURCE TARGET: the files must have a CA in common. A certificate's first line has its serial number.
check_authority() {
  [ ! -e "$2" ] || sed -n '/BEGIN CERT/{n;p;}' "$1" | tr -d '\r' | grep -qFf - "$2" ||
    fail "$2 is the CA of another cluster, so nothing was installed. If that cluster is gone, move ${2%/*} away."
}

# install_file SOURCE TARGET OWNER MODE: adds TARGET to $changed if it changes. An edit stays while SOURCE is the same.
changed=
install_file() {
  if [ -e "$2" ] && ! cmp -s "$1" "$2" && was_installed "$1" "$2"; then
    echo "note: $2 was edited on this host, and stays as it is."
    return
  fi
  cmp -s "$1" "$2" || changed="$changed $2"
  install -o "$3" -g "$3" -m "$4" "$1" "$2.tmp"
  mv -f "$2.tmp" "$2"
  (umask 077; { grep -sv "  $2\$" "$record" || true; echo "$(sha256sum <"$1" | cut -c1-64)  $2"; } >"$record.tmp")
  mv -f "$record.tmp" "$record"
}
