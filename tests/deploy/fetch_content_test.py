"""What FetchContent adds to a parent project. clean_install_test.py also compiles and runs that project."""

import json
import re

import pytest
from support.cases import commit_source, require, run
from varve_harness import SOURCE


@pytest.fixture(scope="module", name="build")
def configured_project(work):
    require("git", "cmake", "ninja")
    commit_source(work / "varve.git")
    run("cmake", "-S", SOURCE / "tests/deploy/fetch_project", "-B", work / "build", "-G", "Ninja",
        f"-DURL=file://{work}/varve.git", "-DCMAKE_EXPORT_COMPILE_COMMANDS=ON")
    return work / "build"


def test_the_parent_keeps_its_build_type_and_flags(build):
    assert "\nCMAKE_BUILD_TYPE:STRING=\n" in (build / "CMakeCache.txt").read_text()
    commands = json.loads((build / "compile_commands.json").read_text())
    command = next(entry["command"] for entry in commands if entry["file"].endswith("examples/produce.cc"))
    flags = [word for word in command.split() if word.startswith("-") and not word.startswith("-I")]
    assert sorted(flags) == ["-Wall", "-Wconversion", "-Werror", "-Wpedantic", "-c", "-o", "-std=gnu++20"], command


def test_only_the_client_is_built(build):
    commands = run("ninja", "-C", build, "-t", "commands", "all")
    assert "libvarve.so" in commands
    assert not re.findall(r"varve-build/(?:server|storage|raft|tests|client/cli)\S*|varve_example\w+", commands)


def test_no_dependency_of_the_broker_is_looked_for(build):
    names = re.findall(r"^([\w-]+):\w+=", (build / "CMakeCache.txt").read_text(), re.MULTILINE)
    assert "gRPC_DIR" in names
    # The library reads profiles with yaml-cpp if that is installed, but must not require its package.
    unwanted = "rocksdb|gtest|benchmark|prometheus|beast|jemalloc|yaml-cpp|cli11|python|msgpack|simdjson|esbuild"
    assert [name for name in names if re.search(unwanted, name, re.IGNORECASE)] == []


def test_pkg_config_is_not_asked_about_re2(build):
    """On Debian 13 those questions take minutes."""
    asked = re.findall(r"__pkg_config_checked_(\w+)", (build / "CMakeCache.txt").read_text())
    assert "ZSTD" in asked and "RE2" not in asked
