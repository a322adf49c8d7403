# What tests of installed libraries share: installs the component client into a prefix of its own,
# which goes at the end. Sourced by scripts whose arguments are BUILD_DIR SOURCE_DIR.
set -eu
export AWS_EC2_METADATA_DISABLED=true
build=$1
source=$2
work=$(mktemp -d "${TMPDIR:-/tmp}/varve-install-XXXXXX")
trap 'rm -rf "$work"' EXIT
prefix=$work/prefix
version=$(sed -n 's/^project(varve VERSION \([0-9.]*\).*/\1/p' "$source/CMakeLists.txt")

fail() {
  echo "FAILED: $*" >&2
  exit 1
}

# HEADER, as programs include it: varve/NAME.h
compiles_alone() {
  echo "#include <$1>" >"$work/alone.cc"
  c++ -std=c++20 -Wall -Wextra -Werror -fsyntax-only -I "$prefix/include" "$work/alone.cc" ||
    fail "$1 does not compile alone"
}

# LIBRARY PATTERN: it exports symbols that match, and nothing else.
exports_only() {
  library=$(find "$prefix" -name "$1")
  [ -n "$library" ] || fail "$1 is not installed"
  readelf -d "$library" | grep -qF "soname: [$1.$version]" || fail "the soname of $1 does not end in $version"
  foreign=$(nm -D --defined-only "$library" | awk '{print $3}' | grep -vE "$2" || true)
  [ -z "$foreign" ] || fail "symbols beyond the API: $foreign"
}

cmake --install "$build" --component client --prefix "$prefix" >"$work/install.log"
