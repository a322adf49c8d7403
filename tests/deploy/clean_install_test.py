"""Installs the tarball and the Debian packages into a root made by debootstrap, and uses them there.

The cases build on each other: the root gains packages from one to the next.
"""

import hashlib
import re
import shutil

import pytest
from support.cases import VERSION, commit_source, make_packages
from support.clean_root import CleanRoot
from varve_harness import SOURCE

PROGRAMS = "/packages/{0}/varve-server_*.deb /packages/{0}/varve-cli_*.deb /packages/{0}/libvarve0*.deb"
MOVED_TARBALL = "/srv/moved here"
PROJECT = """cmake_minimum_required(VERSION 3.25)
project(uses_varve LANGUAGES CXX)
find_package(varve REQUIRED CONFIG)
find_package(varve REQUIRED CONFIG COMPONENTS testing)
add_executable(produce produce.cc)
target_link_libraries(produce PRIVATE varve::client)
add_executable(test_cluster test_cluster.cc)
target_link_libraries(test_cluster PRIVATE varve::testing)
file(SIZE ${varve_PROTO_DIR}/varve/v1/log.proto size)
"""


@pytest.fixture(scope="module", name="root")
def root_with_packages(work):
    root = CleanRoot(work / "root")
    make_packages(root / "/packages/first")
    make_packages(root / "/packages/second", "--only", "deb", "--revision", "2")
    shutil.copy(SOURCE / "tests/deploy/main_job.sh", root / "/usr/local/bin")
    root.apt("update")
    return root


def with_broker(root, script):
    """Runs a script while the unit's command runs as the unit's user."""
    unit = dict(re.findall(r"^(\w+)=(.*)$", (root / "/lib/systemd/system/varved.service").read_text(), re.MULTILINE))
    return root.shell(f"""
        ready=$(mktemp -d)/ready
        {unit["ExecStart"]} --ready-file=$ready &
        until [ -f $ready ]; do kill -0 $!; sleep 0.1; done
        {script}
        kill $! && wait $!""", user=unit["User"], timeout=120)


def data_of(root):
    """Returns the owner, mode, time and content of everything in the data directory."""
    top = root / "/var/lib/varve"
    return {path: (path.stat().st_uid, path.stat().st_mode, path.stat().st_mtime_ns,
                   path.is_file() and hashlib.sha256(path.read_bytes()).digest()) for path in (top, *top.rglob("*"))}


def test_the_tarball_runs_anywhere_without_packages(root):
    root.shell(f"tar -C /opt -xf /packages/first/varve-*.tar.gz && mv /opt/varve-* '{MOVED_TARBALL}'")
    root.shell(f"main_job.sh '{MOVED_TARBALL}'", user="nobody")


def test_the_packages_run_the_main_job(root):
    root.apt("install " + PROGRAMS.format("first"))
    assert root.shell("systemctl is-enabled varved || true") == "disabled\n"
    assert root.shell("stat -c '%U %a' /var/lib/varve; ls -A /var/lib/varve") == "varve 700\n"
    root.shell("main_job.sh /usr", user="nobody")


def test_upgrade_and_removal_keep_the_data(root):
    with_broker(root, "varve topic create kept --partitions 1; varve produce kept record")
    root.shell("systemctl enable varved; sed -i 's/level: info/level: warn/' /etc/varve/varved.yaml")
    before = data_of(root)
    root.apt("install " + PROGRAMS.format("second"))
    assert root.shell("dpkg-query --show --showformat='${Version}' varve-server").endswith("-2")
    assert root.shell("systemctl is-enabled varved") == "enabled\n"
    assert "level: warn" in (root / "/etc/varve/varved.yaml").read_text()
    assert data_of(root) == before
    for command, keeps_settings in ((f"remove varve-server varve-cli libvarve{VERSION}", True),
                                    ("purge varve-server", False)):
        root.apt(command)
        assert not (root / "/usr/bin/varved").exists()
        assert (root / "/etc/varve/varved.yaml").exists() == keeps_settings
        assert data_of(root) == before, command
    root.apt("install " + PROGRAMS.format("second"))
    assert with_broker(root, "varve consume kept -e") == "record\n"


def check_producer(root, program, topic):
    output = with_broker(root, f"""varve topic create {topic} >&2
        echo record | {program} 127.0.0.1:9640 {topic}
        varve consume {topic} -e""")
    assert output == "1 records are durable\nrecord\n", output


def test_find_package_finds_the_packages_and_the_tarball(root):
    root.apt("install g++ cmake ninja-build /packages/second/libvarve-*.deb")
    (root / "/project").mkdir()
    (root / "/project/CMakeLists.txt").write_text(PROJECT)
    for name in ("produce.cc", "test_cluster.cc"):
        shutil.copy(SOURCE / "client/examples" / name, root / "/project")
    for name, prefix in (("packages", "/usr"), ("tarball", MOVED_TARBALL)):
        root.shell(f"cmake -S /project -B /{name}-build -G Ninja '-DCMAKE_PREFIX_PATH={prefix}'")
        root.shell(f"ninja -C /{name}-build")
        assert f"varve_DIR:PATH={prefix}/lib" in (root / f"/{name}-build/CMakeCache.txt").read_text()
        root.shell(f"/{name}-build/test_cluster", user="nobody")
        check_producer(root, f"/{name}-build/produce", name)


def test_fetch_content_needs_only_what_the_manual_names(root):
    root.shell("dpkg --purge libvarve-testing-dev libvarve-dev")
    page = (SOURCE / "docs/operations/install.md").read_text().partition("### FetchContent")[2]
    root.apt(f"install {PROGRAMS.format('second')} " + re.search(r"apt install ((?:.*\\\n)*.*)", page)[1])
    assert not (root / "/usr/include/rocksdb").exists() and not (root / "/usr/bin/python3").exists()
    commit_source(root / "/varve.git")
    shutil.copytree(SOURCE / "tests/deploy/fetch_project", root / "/fetching")
    root.shell("cmake -S /fetching -B /fetching/build -G Ninja -DURL=file:///varve.git")
    root.shell("ninja -C /fetching/build -j$(nproc)")
    assert "/fetching/build/_deps/varve-build/client/libvarve.so" in root.shell("ldd /fetching/build/produce")
    check_producer(root, "/fetching/build/produce", "fetched")
