"""What the set-up scripts do on systems other than this one, whose tools are stand-ins on the PATH."""

import os
import shutil

import pytest
from support.cases import attempt
from varve_harness import SOURCE

# The distribution lacks the packages in LACKS. All others are installed, except those in the file "absent".
APT = {
    "dpkg-query": 'case " $LACKS $(cat absent) " in *" $3 "*) exit 1 ;; esac; echo installed',
    "apt-cache": 'shift; for p; do case " $LACKS " in *" $p "*) ;; *) printf "$p:\\n  Candidate: 1\\n" ;; esac; done',
    "apt-get": 'case "$*" in indextargets*) echo list ;; *" install "*) echo "$*" >installed; : >absent ;; esac',
    "sudo": 'case $1 in -*) shift ;; esac; exec "$@"',
    # These would change the machine's policy for starting services.
    "tee": "cat >/dev/null", "chmod": "", "rm": "",
}


@pytest.fixture
def system(tmp_path):
    def with_tools(scripts):
        for name in "dirname", "grep", "awk", "cat", "env", "true":
            (tmp_path / name).symlink_to(shutil.which(name))
        for name, text in scripts.items():
            (tmp_path / name).write_text(f"#!/bin/sh\n{text}\n")
            (tmp_path / name).chmod(0o755)
        return tmp_path
    return with_tools


def install_packages(folder, lacks, absent=""):
    (folder / "absent").write_text(absent)
    return attempt(SOURCE / "scripts/install-packages", cwd=folder, env={"PATH": str(folder), "LACKS": lacks})


@pytest.mark.parametrize("script", ["quickstart", "test"])
def test_without_apt_the_scripts_name_the_alternatives(system, script):
    done = attempt(SOURCE / "scripts" / script, env={"PATH": str(system({}))})
    assert done.returncode == 1 and done.stdout == ""
    assert "no apt" in done.stderr and "container" in done.stderr and "not found" not in done.stderr


def test_optional_packages_that_the_distribution_lacks_are_left_out(system):
    folder, lacks = system(APT), "clang-tidy-22 chromium"
    assert install_packages(folder, lacks, absent="mold").returncode == 0
    assert (folder / "installed").read_text().endswith("--no-install-recommends mold\n")
    again = install_packages(folder, lacks)
    assert again.returncode == 0 and "has no chromium clang-tidy-22" in again.stdout


def test_a_required_package_that_the_distribution_lacks_is_named(system):
    folder = system(APT)
    done = install_packages(folder, "prometheus-cpp-dev", absent="mold")
    assert done.returncode == 1 and "does not offer: prometheus-cpp-dev\n" in done.stderr
    assert not (folder / "installed").exists()


@pytest.mark.parametrize("version, counts", [("0.9.0", "1 failed, 0 skipped"), ("0.11.0", "0 failed, 1 skipped")])
def test_only_the_reference_version_of_a_linter_fails_a_check(system, version, counts):
    folder = system({"shellcheck": f'[ "$1" = --version ] && exec echo {version}; echo "a.sh:1:1: a finding"; exit 1'})
    done = attempt(SOURCE / "scripts/check", "shellcheck", env=os.environ | {"PATH": f"{folder}:{os.environ['PATH']}"})
    if "a finding" not in done.stdout and "SKIP" in done.stdout:
        pytest.skip("needs the git history")
    assert done.stdout.endswith(f"0 passed, {counts}\n")
