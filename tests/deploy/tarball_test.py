"""The tarball with conda-forge's libraries: the one in TESTED_TARBALL, or else a new one, which compiles a release."""

import os
import platform
import re
import shlex

import pytest
from support.cases import conda_environment, require, run
from support.free_ports import first_free_port
from varve_harness import SOURCE

MAIN_JOB = SOURCE / "tests/deploy/main_job.sh"


@pytest.fixture(scope="module", name="prefix")
def unpacked_tarball(work):
    if not (tarball := os.environ.get("TESTED_TARBALL")):
        require("micromamba")
        tarball = run(SOURCE / "scripts/package", "--only", "tar", "--out", work, timeout=3 * 3600).splitlines()[-1]
    (work / "varve").mkdir()
    run("tar", "--extract", "--file", tarball, "--directory", work / "varve", "--strip-components=1")
    return work / "varve"


def test_every_library_has_a_version_and_a_licence_text(prefix):
    licences = prefix / "share/doc/varve/licences"
    listed = re.findall(r"(?m)^\| (\S+) \| \d", (licences / "README.md").read_text())
    assert {"libgrpc", "openssl", "rocksdb", "simdjson", "libstdcxx", "cli11", "libboost-headers",
            "node-react"} <= set(listed)
    for name in listed:
        assert re.search(b"copyright|licen[sc]e", (licences / name / "copyright").read_bytes().lower()), name


def test_no_library_looks_into_the_build_directory(prefix):
    contents = {library.name: library.read_bytes() for library in (prefix / "lib/varve").iterdir()}
    assert [name for name, content in contents.items() if b"build/tarball" in content] == []
    assert any(b'OPENSSLDIR: "/etc/varve/ssl"' in content for content in contents.values())


def test_the_main_job_runs_on_glibc_2_28(prefix, tmp_path):
    """The programs get the loader and the C library of conda-forge's sysroot, and none of this machine's libraries."""
    sysroot = "sysroot_linux-" + platform.machine().removeprefix("x86_")
    environment = conda_environment("old-glibc", f"{sysroot}=2.28", "libgcc")
    (loader,) = environment.glob("*/sysroot/lib64/ld-2.28.so")
    (tmp_path / "libgcc_s.so.1").symlink_to(environment / "lib/libgcc_s.so.1")
    (tmp_path / "share").symlink_to(prefix / "share")
    (tmp_path / "bin").mkdir()
    load = (str(loader), "--inhibit-cache", "--library-path", f"{loader.parent}:{tmp_path}")
    for program in (prefix / "bin").iterdir():
        places = re.findall(r"=> (\S+)", run(*load, "--list", program))
        assert places and all(place.startswith((str(prefix), str(environment), str(tmp_path))) for place in places)
        (tmp_path / "bin" / program.name).write_text(f'#!/bin/sh\nexec {shlex.join([*load, str(program)])} "$@"\n')
        (tmp_path / "bin" / program.name).chmod(0o755)
    run(MAIN_JOB, tmp_path, env=os.environ | {"PORT": str(first_free_port())})


def test_a_program_keeps_its_own_libraries_in_either_link_order(prefix, tmp_path):
    run("g++", "-std=c++20", f"-I{prefix}/include", "-c", SOURCE / "tests/deploy/tarball_guest.cc", cwd=tmp_path)
    own = run("pkg-config", "--libs", "grpc", "protobuf", "libcrypto", "libcurl").split()
    varve = [f"-L{prefix}/lib", f"-Wl,-rpath,{prefix}/lib", "-lvarve-testing", "-lvarve"]
    versions = [run("pkg-config", "--modversion", name).strip() for name in ("grpc", "libcrypto", "libcurl")]
    for libraries in (own + varve, varve + own):
        run("g++", "tarball_guest.o", *libraries, "-o", "guest", cwd=tmp_path)
        assert run(tmp_path / "guest").split() == versions
