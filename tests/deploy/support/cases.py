"""Running commands and counting cases. Every test's arguments are BUILD_DIR [CASE ...]."""

import contextlib
import os
import shutil
import subprocess
import sys
import tempfile
import time
import traceback
from pathlib import Path

SOURCE = Path(__file__).resolve().parents[3]
BUILD = Path(sys.argv[1]).resolve()
CACHE = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "varve"
# No test may ask the machine's instance metadata service for a role.
NO_INSTANCE_ROLE = {"AWS_EC2_METADATA_DISABLED": "true"}
os.environ.update(NO_INSTANCE_ROLE)


class Skip(Exception):
    """This machine lacks something that the test needs."""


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


def wait_until(what, condition, seconds=120):
    """Returns the first true result of `condition`."""
    deadline = time.monotonic() + seconds
    while not (result := condition()):
        assert time.monotonic() < deadline, f"waited {seconds} s for {what}"
        time.sleep(0.5)
    return result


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


def commit_source(repository):
    """Makes a bare git repository of the source tree as it is now, committed or not."""
    run("git", "init", "--quiet", "--bare", "--initial-branch=main", repository)
    git = ("git", "--git-dir", repository, "--work-tree", SOURCE, "-c", "user.name=test", "-c", "user.email=",
           "-c", "core.compression=0", "-c", "gc.auto=0", "-c", "commit.gpgsign=false")
    run(*git, "add", "--all")
    run(*git, "commit", "--quiet", "--message", "The tree under test")


def run_cases(fixture, *cases):
    """Calls each case, in order, with what the generator `fixture(work_directory)` yields. It ends the process."""
    chosen = [case for case in cases if len(sys.argv) < 3 or case.__name__ in sys.argv[2:]]
    counts = {"passed": 0, "failed": 0, "skipped": 0}
    try:
        with tempfile.TemporaryDirectory() as work, contextlib.contextmanager(fixture)(Path(work)) as subject:
            for case in chosen:
                counts[run_case(case, subject)] += 1
    except Skip as reason:
        print(f"SKIP: {Path(sys.argv[0]).stem}: {reason}")
        sys.exit(77)
    print(", ".join(f"{count} {outcome}" for outcome, count in counts.items()))
    sys.exit(1 if counts["failed"] or not chosen else 0)


def run_case(case, subject):
    begin = time.monotonic()
    try:
        case(subject)
    except Skip as reason:
        print(f"SKIP: {case.__name__}: {reason}", flush=True)
        return "skipped"
    except Exception as error:
        traceback.print_exc()
        print(f"FAIL: {case.__name__}: {repr(error)[:200]}", flush=True)
        return "failed"
    print(f"ok: {case.__name__} ({time.monotonic() - begin:.0f} s)", flush=True)
    return "passed"
