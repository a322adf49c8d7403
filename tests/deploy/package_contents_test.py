"""What scripts/package puts into the Debian packages. clean_install_test.py installs them."""

import re

import pytest
from support.cases import VERSION, attempt, make_packages, run
from varve_harness import BUILD, SOURCE

EXPECTED = {
    "varve-server": ["usr/bin/varved", "lib/systemd/system/varved.service", "etc/varve/varved.yaml",
                     "usr/share/doc/varve/operations/install.md", "usr/share/doc/varve/licences/libasio-dev/copyright"],
    "varve-cli": ["usr/bin/varve", "usr/share/man/man1/varve.1.gz", "usr/share/bash-completion/completions/varve",
                  "usr/share/zsh/vendor-completions/_varve", "usr/share/fish/vendor_completions.d/varve.fish"],
    f"libvarve{VERSION}": [f"usr/lib/libvarve.so.{VERSION}"],
    "libvarve-dev": ["usr/lib/libvarve.so", "usr/include/varve/varve.h", "usr/include/varve/v1/log.proto",
                     "usr/lib/cmake/varve/varveConfig.cmake", "usr/lib/pkgconfig/varve-client.pc"],
    f"libvarve-testing{VERSION}": [f"usr/lib/libvarve-testing.so.{VERSION}"],
    "libvarve-testing-dev": ["usr/include/varve/testing.h", "usr/lib/cmake/varve/varveTestingTargets.cmake"],
}


@pytest.fixture(scope="module", name="packages")
def unpacked_packages(work):
    unpacked = {}
    for package in make_packages(work / "packages", "--only", "deb").glob("*.deb"):
        name = package.name.split("_")[0]
        unpacked[name] = work / name
        run("dpkg-deb", "--raw-extract", package, unpacked[name])
    return unpacked


def field(package, name):
    return re.search(rf"^{name}: (.*)$", (package / "DEBIAN/control").read_text(), re.MULTILINE)[1]


def test_each_file_is_in_one_package(packages):
    assert packages.keys() == EXPECTED.keys()
    owners = {}
    for name, root in packages.items():
        for path in root.rglob("*"):
            if not path.is_dir() and path.parent.name != "DEBIAN":
                assert owners.setdefault(str(path.relative_to(root)), name) == name, path
    for name, paths in EXPECTED.items():
        assert [path for path in paths if owners.get(path) != name] == [], name


def test_packages_and_programs_have_the_same_version(packages):
    for program in ("server/varved", "client/cli/varve"):
        version = re.search(r"\d+\.\d+\.\d+", run(BUILD / program, "--version"))[0]
        assert {field(root, "Version") for root in packages.values()} == {version + "-1"}
    chart = (SOURCE / "deploy/helm/varve/Chart.yaml").read_text()
    assert f"\nappVersion: {version}\n" in chart
    assert set(re.findall(r"image: varve:(\S+)", (SOURCE / "deploy/docker/compose.yaml").read_text())) == {version}


def test_clients_do_not_depend_on_the_libraries_of_the_broker(packages):
    assert "librocksdb" in field(packages["varve-server"], "Depends")
    assert "libprotobuf-lite" in field(packages[f"libvarve{VERSION}"], "Depends")
    for name in (f"libvarve{VERSION}", "libvarve-dev", "varve-cli"):
        assert not re.search("rocksdb|varve-server|testing", field(packages[name], "Depends")), name


def test_only_a_removal_acts_on_a_running_broker(packages):
    server = packages["varve-server"]
    assert (server / "DEBIAN/conffiles").read_text().split() == ["/etc/varve/varved.yaml"]
    assert "\nExecStart=/usr/bin/varved " in (server / "lib/systemd/system/varved.service").read_text()
    scripts = {path.name: path.read_text() for path in (server / "DEBIAN").glob("p*")}
    assert [name for name, text in scripts.items() if "deb-systemd-invoke" in text] == ["prerm"]
    assert re.search(r'"\$1" = remove \].*\n\s*deb-systemd-invoke stop', scripts["prerm"]), scripts["prerm"]
    assert not (server / "var").exists()


def test_a_wrong_build_directory_is_refused(packages):
    directory = packages["varve-server"].parent / "build"
    directory.mkdir()
    command = (SOURCE / "scripts/package", "--build", directory, "--out", directory)
    assert "is not a build directory of varve" in attempt(*command).stderr
    (directory / "CMakeCache.txt").write_text(
        "CMAKE_PROJECT_NAME:STATIC=varve\nCMAKE_PROJECT_VERSION:STATIC=0.1.0\nVARVE_PLANTED_DEFECTS:BOOL=ON\n")
    assert "is a development build" in attempt(*command).stderr
    assert "Build these targets first" in attempt(*command, "--allow-development-build").stderr
