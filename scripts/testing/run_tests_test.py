"""Runs a copy of scripts/test on a tiny CMake project, whose steps fail while a file `fail-NAME` exists."""

import os
import select
import shutil
import subprocess

import given_programs
import pytest
from runner import ROOT

STEP = '''#!/bin/sh
cd "$(dirname "$0")/.."
step=${1#--}
echo "$step" >>ran
echo "$VARVE_SEED" >"seed-$step"
[ ! -e "skip-$step" ] || exit 77
[ ! -e "lack-$step" ] || { echo "SKIP: needs kcat"; exit 77; }
[ ! -e "tear-$step" ] || echo "<testsuites" >"build/ci/reports/$step.xml"
[ ! -e "hang-$step" ] || exec tail -f /dev/null >"hang-$step"
[ ! -e "fail-$step" ]
'''
PROJECT = '''cmake_minimum_required(VERSION 3.25)
project(tiny NONE)
enable_testing()
set(step ${CMAKE_SOURCE_DIR}/scripts/check)
file(WRITE ${CMAKE_BINARY_DIR}/tests.txt "")
foreach(label unit sim process check "process;slow" large)
  string(REPLACE ";" - name "${label}")
  add_custom_target(build-${name} ALL COMMAND ${step} build-${name})
  add_test(NAME ${name} COMMAND ${step} ${name})
  set_tests_properties(${name} PROPERTIES LABELS "${label}" SKIP_RETURN_CODE 77)
  file(APPEND ${CMAKE_BINARY_DIR}/tests.txt "${name} tests/${name}/a_test.cc build-${name}\\n")
endforeach()
foreach(name varved varve varve-history-check)
  add_custom_target(${name})
endforeach()
'''
FILES = {
    "scripts/check": STEP, "scripts/install-packages": '#!/bin/sh\necho "$@" >installed\n', "CMakeLists.txt": PROJECT,
    "CMakePresets.json": '{"version": 6, "configurePresets": [{"name": "ci", "generator": "Ninja", '
                         '"binaryDir": "build/ci"}]}',
    "tests/core.txt": "# A comment.\nunit\n", "tests/changed.txt": "sim/*  proc*\n",
    ".gitignore": "/build\n/ran\n/installed\n/*-*\n",
}
BUILDS = {f"build-{name}" for name in ("unit", "sim", "process", "check", "process-slow", "large")}
REST = BUILDS | {"fast", "sim", "process", "check"}


class Project:
    def __init__(self, root):
        self.root, self.output = root, ""
        shutil.copytree(ROOT / "scripts/testing", root / "scripts/testing")
        shutil.copytree(ROOT / ".ci", root / ".ci")
        for name in "test", "configure":
            shutil.copy(ROOT / "scripts" / name, root / "scripts")
        for name, text in FILES.items():
            self.write(name, text)
        self.git("init")
        self.commit()

    def write(self, name, text):
        (self.root / name).parent.mkdir(parents=True, exist_ok=True)
        (self.root / name).write_text(text)
        (self.root / name).chmod(0o755)

    def git(self, *arguments):
        return subprocess.check_output(["git", "-c", "user.name=test", "-c", "user.email=test@localhost", *arguments],
                                       cwd=self.root, text=True, stderr=subprocess.STDOUT).strip()

    def commit(self):
        self.git("add", ".")
        self.git("commit", "--message", "a change")
        return self.git("rev-parse", "--short=10", "HEAD")

    def passes(self):
        path = self.root / "tests/passed.txt"
        return [line for line in path.read_text().splitlines() if not line.startswith("#")] if path.exists() else []

    def run(self, *arguments, fault=None, program="scripts/test", **variables):
        """Returns the steps that ran. The run must fail exactly if it has a fault, and repeat no test."""
        (self.root / "ran").write_text("")
        marker = self.root / (fault or "no-fault")
        marker.touch()
        done = subprocess.run([self.root / program, *arguments], capture_output=True, text=True, timeout=600,
                              env={"PATH": os.environ["PATH"], **variables})
        marker.unlink()
        self.output = done.stdout
        assert done.returncode == bool(fault) and "Traceback" not in done.stderr, done.stdout + done.stderr
        steps = (self.root / "ran").read_text().split()
        assert [step for step in steps if step not in BUILDS and steps.count(step) > 1] == []
        return set(steps)


@pytest.fixture
def project(tmp_path):
    return Project(tmp_path)


def test_the_core_installs_builds_and_runs_only_its_own(project):
    assert project.run() == {"build-unit", "unit"}
    assert (project.root / "installed").read_text() == "core\n"
    assert project.passes() == []


def test_a_core_test_that_does_not_exist_fails_the_run(project):
    project.write("tests/core.txt", "unit\nrenamed\n")
    project.run(fault="no-step")
    assert "FAILED renamed: tests/core.txt lists this" in project.output


@pytest.mark.parametrize("fault", [None, "fail-unit", "fail-sim"])
def test_ci_runs_every_default_test_once_and_adds_up_both_runs(project, fault):
    assert project.run(program=".ci/run", fault=fault) == REST | {"unit"}
    assert project.output.endswith(f"\n{5 - bool(fault)} passed, {int(bool(fault))} failed, 0 skipped\n")


@pytest.mark.parametrize("fault", ["fail-sim", "skip-sim", "tear-sim"])
def test_only_the_failure_is_repeated(project, fault):
    assert project.run("--all", fault=fault, VARVE_SEED="7") == REST | {"unit"}
    assert project.output.endswith("\n4 passed, 1 failed, 0 skipped\n")
    assert "VARVE_SEED=7 scripts/test --failed" in project.output
    assert project.run("--only", "unit") == {"build-unit", "unit"}
    assert project.run("--failed", VARVE_SEED="7") == {"fast", "build-sim", "sim"}
    assert "not a whole run" in project.output
    assert (project.root / "seed-sim").read_text() == "7\n"
    assert project.passes() == []


@pytest.mark.parametrize(("fault", "ran"), [("fail-fast", {"fast"}), ("fail-build-large", BUILDS | {"fast"})])
def test_tests_that_a_failed_check_or_build_has_held_back_count_as_failed(project, fault, ran):
    assert project.run("--rest", "--keep-going", fault="fail-fast") == REST
    assert project.run("--rest", fault=fault) == ran
    assert project.run("--failed") - BUILDS == REST - BUILDS
    assert project.run("--failed") == {"fast"}


def test_a_change_runs_the_tests_of_its_folder_and_its_wiring(project):
    before = project.git("rev-parse", "HEAD")
    assert project.run("--changed") == {"fast"}
    project.write("sim/inner/new file.cc", "")
    touched = {"fast", "build-sim", "sim", "build-process", "process"}
    assert project.run("--changed") == touched
    project.commit()
    project.write("tests/unit/a_test.cc", "")
    project.write("other.txt", "")
    assert project.run("--changed") == {"fast", "build-unit", "unit"}
    assert "chose no test: other.txt\n" in project.output
    assert project.run("--changed", before) == touched | {"build-unit", "unit"}


@pytest.mark.parametrize("option", ["--changed", "--only"])
def test_an_empty_argument_is_refused(project, option):
    done = subprocess.run([project.root / "scripts/test", option, ""], capture_output=True, text=True, check=False)
    assert done.returncode == 2 and "an argument is empty" in done.stderr


def test_a_stage_records_its_pass_only_for_a_whole_run_on_a_commit(project):
    project.write("server/new.cc", "")
    project.run("--stage", "large")
    commit = project.commit()
    project.run("--stage", "large", "--only", "large")
    project.run("--stage", "large", fault="fail-large")
    project.run("--all", CHECK_SINCE=commit)
    (project.root / "lack-check").touch()
    project.run("--all")
    assert project.passes() == []
    (project.root / "lack-check").unlink()
    assert project.run("--stage", "large") == {"large"}
    project.run("--all")
    assert project.passes() == [f"check {commit}", f"large {commit}"]


def test_a_terminated_run_ends_its_tests_and_fails(project):
    os.mkfifo(project.root / "hang-unit")
    with subprocess.Popen([project.root / "scripts/test"], stdout=subprocess.PIPE, text=True) as run, \
            open(project.root / "hang-unit") as held_by_the_test:
        run.terminate()
        assert select.select([held_by_the_test], [], [], 60)[0], "the test still runs"
        assert "was interrupted" in run.communicate()[0] and run.returncode == 1


def test_given_programs_get_the_python_tests_and_the_others_are_counted(project):
    root = project.root
    for name in "varved", "varve":
        shutil.copy("/bin/true", root / name)
    project.write("CMakeLists.txt", PROJECT + """
        add_test(NAME python COMMAND env ${VARVE_GIVEN_PROGRAMS} sh -c "echo $VARVED >ran" WORKING_DIRECTORY ../..)
        set_tests_properties(python PROPERTIES LABELS process)
        file(APPEND ${CMAKE_BINARY_DIR}/tests.txt "python a_test.py varved\\n")""")
    assert project.run("--programs", root) == {str(root / "varved")}
    assert project.output.endswith("SKIPPED process: needs a build of the tests\n1 passed, 0 failed, 1 skipped\n")


def test_every_smoke_test_exists():
    assert given_programs.selection()
    for path, cases in given_programs.selection().items():
        text = (ROOT / "tests" / path).read_text()
        assert [case for case in cases if f"\ndef {case}(" not in text] == []


@pytest.mark.parametrize("paths", [("varved", "varve"), ("bin/varved", "bin/varve"),
                                   ("server/varved", "client/cli/varve")])
def test_the_smoke_tests_need_both_programs(tmp_path, paths):
    for path in paths:
        with pytest.raises(ValueError, match="does not hold both"):
            given_programs.find_programs(tmp_path)
        (tmp_path / path).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / path).touch(0o755)
    assert list(given_programs.find_programs(tmp_path).values()) == [str(tmp_path / path) for path in paths]
