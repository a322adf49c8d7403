#!/bin/sh
# Installs the client component into a prefix of its own, builds a separate project against it with
# find_package(varve) and with pkg-config, and runs that: beside its own full copy of the same protos.
#   install_test.sh BUILD_DIR SOURCE_DIR
. "$(dirname "$0")/../support/installed_client.sh"

# Headers show the standard library and ourselves only, and each compiles alone.
if grep -rhE '^ *# *include' "$prefix/include/varve" | grep -E 'grpc|protobuf|absl|common/|client/'; then
  fail "an installed header includes what is not installed"
fi
for header in "$prefix"/include/varve/*.h; do
  compiles_alone "varve/$(basename "$header")"
done

exports_only libvarve.so '^_ZN(KR?)?5varve2v0|^_ZT[ISV]N5varve2v0'

cp -r "$source/tests/client/install_project" "$work/project"
mkdir "$work/project/protos"
cp -r "$source/proto/varve" "$work/project/protos/varve"
# Somewhere else than where it was installed: the package must be relocatable.
mv "$prefix" "$work/moved"
cmake -S "$work/project" -B "$work/project/build" -G Ninja -DCMAKE_PREFIX_PATH="$work/moved" >"$work/configure.log" 2>&1 ||
  { cat "$work/configure.log"; fail "find_package(varve)"; }
ninja -C "$work/project/build" >"$work/project.log" 2>&1 || { tail -30 "$work/project.log"; fail "building against it"; }
"$work/project/build/use_varve" || fail "the program that uses it"

pc=$(dirname "$(find "$work/moved" -name varve-client.pc)")
flags=$(PKG_CONFIG_PATH=$pc pkg-config --cflags --libs varve-client) || fail "pkg-config"
libs=$(PKG_CONFIG_PATH=$pc pkg-config --variable=libdir varve-client)
# shellcheck disable=SC2086
c++ -std=c++20 "$source/client/examples/admin.cc" -o "$work/admin" $flags -Wl,-rpath,"$libs" ||
  fail "linking with pkg-config"
"$work/admin" 127.0.0.1:1 t 2>"$work/admin.err" && fail "the example succeeded without a broker"
grep -q '^UNAVAILABLE: ' "$work/admin.err" || { cat "$work/admin.err"; fail "expected UNAVAILABLE"; }

# The manual links to each example, or shows it as it is.
python3 - "$source" <<'END' || fail "the manual lacks an example, or shows one that has changed since"
import pathlib, sys
source = pathlib.Path(sys.argv[1])
guide = "".join(page.read_text() for page in (source / "docs").rglob("*.md"))
examples = [path for path in (source / "client/examples").iterdir() if path.is_file()]
def current(path):
    text = path.read_text().strip()
    return text in guide or (f"client/examples/{path.name})" in guide and text.splitlines()[0] not in guide)
stale = [path.name for path in examples if not current(path)]
sys.exit(", ".join(stale) if stale or not examples else 0)
END
echo "4 passed, 0 failed, 0 skipped"
