"""Running the commands that build and install packages and images."""

import functools
import os
import re
import shutil
import subprocess
from pathlib import Path

import varve_harness
from varve_harness import BUILD, SOURCE, Skip
from varve_harness.programs import NO_INSTANCE_ROLE

VERSION = re.findall(r"project\(varve VERSION (\S+)", (SOURCE / "CMakeLists.txt").read_text())[0]
CACHE = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "varve"
# Containers start slowly, and most conditions start a program.
wait_for = functools.partial(varve_harness.wait_for, seconds=120, pause=0.5)


def attempt(*command, timeout=600, **options):
    if "env" in options:
        options["env"] = NO_INSTANCE_ROLE | options["env"]
    if "input" not in options:
        options["stdin"] = subprocess.DEVNULL
    return subprocess.run([str(word) for word in command], capture_output=True, text=True, errors="replace",
                          timeout=timeout, check=False, **options)


def run(*command, **options):
    """Returns the standard output of a command, which must succeed."""
    done = attempt(*command, **options)
    output = done.stdout[-4000:] + done.stderr[-4000:]
    assert done.returncode == 0, f"{done.args} ended with {done.returncode}:\n{output}"
    return done.stdout


def require(*programs):
    if missing := [program for program in programs if not shutil.which(program)]:
        raise Skip("needs " + ", ".join(missing))


def require_namespaces():
    require("unshare", "nsenter", "setpriv", "ip")
    if os.geteuid() != 0 or attempt("unshare", "--mount", "--net", "--pid", "--fork", "true").returncode != 0:
        raise Skip("needs root and the permission to create namespaces")


def conda_environment(name, *packages):
    """Returns the prefix of an environment from conda-forge, which later runs update and reuse."""
    require("micromamba")
    prefix = CACHE / "conda" / name
    verb = "install" if (prefix / "conda-meta").exists() else "create"
    done = attempt("micromamba", verb, "--yes", "--quiet", "--prefix", prefix, "--override-channels",
                   "--channel", "conda-forge", *packages, timeout=1800)
    if done.returncode != 0:
        raise Skip(f"conda-forge did not provide the environment {name}: {' '.join(done.stderr.split())[-300:]}")
    return prefix


def make_packages(out, *options):
    """Runs scripts/package on the build under test, without the time that compression takes."""
    require("dh", "patchelf")
    run(SOURCE / "scripts/package", "--build", BUILD, "--out", out, "--allow-development-build", *options,
        env=os.environ | {"DPKG_DEB_COMPRESSOR_TYPE": "none"})
    return out


def provide_tarball(out: Path) -> None:
    """Puts the tarball that TESTED_TARBALL names, or else one of the build under test, into a new directory."""
    out.mkdir()
    if tarball := os.environ.get("TESTED_TARBALL"):
        shutil.copy(tarball, out)
    else:
        make_packages(out, "--only", "tar")


def commit_source(repository):
    """Makes a bare git repository of the source tree as it is now, committed or not."""
    run("git", "init", "--quiet", "--bare", "--initial-branch=main", repository)
    git = ("git", "--git-dir", repository, "--work-tree", SOURCE, "-c", "user.name=test", "-c", "user.email=",
           "-c", "core.compression=0", "-c", "gc.auto=0", "-c", "commit.gpgsign=false")
    run(*git, "add", "--all")
    run(*git, "commit", "--quiet", "--message", "The tree under test")
