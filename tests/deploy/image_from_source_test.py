"""Runs every stage of the Dockerfile in clean roots, including the one that compiles a release."""

import os
import re
from pathlib import Path

from support.cases import run
from support.image import Image, read_stages
from varve_harness import BUILD


def packages_of_included_headers():
    """Returns the Debian packages whose headers the build under test has read outside of its tests."""
    headers = set()
    for unit in run("ninja", "-C", BUILD, "-t", "deps").split("\n\n"):
        if re.match(r"(proto|common|storage|raft|server|client)/|CMakeFiles/varve_(cold_)?pch", unit):
            headers.update(map(os.path.normpath, unit.split()))
    return {listing.stem.partition(":")[0] for listing in Path("/var/lib/dpkg/info").glob("*.list")
            if any(path.startswith("/usr/include/") and path in headers for path in listing.read_text().splitlines())}


def test_the_build_stage_installs_what_a_release_needs(work):
    """It stops before the compiler runs, so it takes minutes instead of half an hour."""
    assert read_stages()["build"][-1][1].startswith("scripts/package ")
    (work / "configured").mkdir()
    image = Image(work / "configured", {}, "build", steps=slice(-1))
    image.root.shell("""cmake --preset release -DVARVE_TESTS=OFF -DVARVE_BENCH=OFF -B build/package
        ninja -C build/package $(ninja -C build/package -t targets all | sed -n 's/: CUSTOM_COMMAND$//p' |
                                 grep -E '^[^/].*[.](cc|h)$')
        command -v dh patchelf""", directory=image.settings["WORKDIR"])
    needed = packages_of_included_headers()
    missing = needed - set(image.root.shell("dpkg-query --show --showformat='${Package} '").split())
    assert "librocksdb-dev" in needed and not missing, (needed, missing)


def test_the_dockerfile_builds_from_the_source_alone(work):
    image = Image(work, {})
    version = image.root.shell("varved --version", user="varve")
    assert version.split()[:2] == run(BUILD / "server/varved", "--version").split()[:2]
    assert not image.place("/usr/bin/c++").exists()
