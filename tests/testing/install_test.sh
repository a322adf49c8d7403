#!/bin/sh
# Installs the components client and testing, and builds and runs a test of somebody else against them.
#   install_test.sh BUILD_DIR SOURCE_DIR
. "$(dirname "$0")/../support/installed_client.sh"

mkdir "$work/project"
cp "$source/client/examples/test_cluster.cc" "$work/project"
cat >"$work/project/CMakeLists.txt" <<'END'
cmake_minimum_required(VERSION 3.25)
project(use_testing LANGUAGES CXX)
find_package(varve REQUIRED CONFIG COMPONENTS testing)
add_executable(program_test test_cluster.cc)
target_link_libraries(program_test PRIVATE varve::testing)
END

# Without the component its absence is named.
if cmake -S "$work/project" -B "$work/without" -G Ninja -DCMAKE_PREFIX_PATH="$prefix" >"$work/without.log" 2>&1; then
  fail "found a component that is not installed"
fi
grep -q 'varve::testing is not installed' "$work/without.log" || { cat "$work/without.log"; fail "the missing component is not named"; }

cmake --install "$build" --component testing --prefix "$prefix" >"$work/install.log"
compiles_alone varve/testing.h
exports_only libvarve-testing.so '^_ZNK?5varve2v011TestCluster'

# Somewhere else than where it was installed: the package must be relocatable.
mv "$prefix" "$work/moved"
cmake -S "$work/project" -B "$work/with" -G Ninja -DCMAKE_PREFIX_PATH="$work/moved" >"$work/configure.log" 2>&1 ||
  { cat "$work/configure.log"; fail "find_package(varve COMPONENTS testing)"; }
ninja -C "$work/with" >"$work/project.log" 2>&1 || { tail -30 "$work/project.log"; fail "building against it"; }
"$work/with/program_test" || fail "the test that uses it"
echo "2 passed, 0 failed, 0 skipped"
