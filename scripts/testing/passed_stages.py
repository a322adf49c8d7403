"""tests/passed.txt: the commit at which each deep stage has last passed, and whether that pass still counts."""

import subprocess
from dataclasses import dataclass
from pathlib import Path

FILE = "tests/passed.txt"
HEADING = """\
# The commit at which each stage last passed. scripts/test writes this file, and you commit it.
# A second commit and a reason, from `scripts/release excuse`, say why the changes up to that commit cannot matter.
"""

_BROKER = ("common", "storage", "raft", "server", "proto", "cmake", "CMakeLists.txt", "CMakePresets.json")
_PROGRAMS = (*_BROKER, "client", "tests/support")
_SANITIZED = (*_PROGRAMS, "tests/loops", "scripts/testing/sanitized_tests.txt", "scripts/testing/sanitizer_reports.py")
_EVERY_STAGE = "scripts/testing/deep_stages.py"
# The further paths on which the result of each deep stage depends.
INPUTS = {
    "asan": _SANITIZED,
    "mutate": (*_BROKER, "client/cli", "tests/fuzz"),
    "tsan": (*_SANITIZED, "scripts/testing/tsan_suppressions.txt"),
    "tsan-unit": ("common", "storage", "raft", "tests/common", "tests/storage", "tests/raft"),
    "seeds": (*_PROGRAMS, "tests/sim", "tests/loops", "tests/integration", "tests/history"),
    "clients": (*_PROGRAMS, "tests/kafka", "tests/amqp", "tests/stubs", "tests/contract", "tests/python_client"),
    "differential": (*_BROKER, "client/cli", "tests/differential"),
    "containers": (*_PROGRAMS, "deploy", "scripts/packager", "tests/deploy"),
    "kubernetes": (*_PROGRAMS, "deploy/helm", "deploy/docker", "tests/deploy"),
    "large": (*_BROKER, "tests/process/large_cluster_test.py"),
    "benchmarks": (*_PROGRAMS, "tests/bench", "scripts/benchmark"),
    "upgrade": (*_PROGRAMS, "tests/upgrade"),
}


@dataclass(frozen=True)
class Pass:
    commit: str
    excused_until: str = ""
    reason: str = ""


class PassedStages:
    """Each call reads the file anew."""

    def __init__(self, root: Path) -> None:
        self._root = root

    def last_pass(self, stage: str) -> Pass | None:
        return self._read().get(stage)

    def clean_commit(self) -> str | None:
        """Returns the commit that the tree holds, or None if the tree has changes or no history."""
        changes = self._git("status", "--porcelain", "--", ".", f":!{FILE}")
        return self._git("rev-parse", "--short=10", "HEAD") if changes == "" else None

    def record(self, stage: str, commit: str) -> None:
        self._write(stage, Pass(commit))

    def excuse(self, stage: str, reason: str) -> None:
        """Raises ValueError unless there is a pass, a reason, and a commit to which the reason applies."""
        last, head = self.last_pass(stage), self.clean_commit()
        if last is None:
            raise ValueError(f"the stage {stage} has never passed; run scripts/test --stage {stage}")
        if head is None:
            raise ValueError("the tree has uncommitted changes; commit them first")
        if not reason.split():
            raise ValueError("the reason is empty")
        self._write(stage, Pass(last.commit, head, "; ".join(filter(None, (last.reason, " ".join(reason.split()))))))

    def outdated(self) -> dict[str, str]:
        """Returns the deep stages that must run again, each with the cause."""
        causes = {}
        for stage, inputs in INPUTS.items():
            last = self.last_pass(stage)
            if last is None:
                causes[stage] = "has never passed"
                continue
            since = last.excused_until or last.commit
            changed = self._git("diff", "--name-only", since, "--", _EVERY_STAGE, *inputs, ":!*.md")
            if changed is None:
                causes[stage] = f"passed at {since}, which this clone does not have"
            elif files := changed.splitlines():
                more = f" and {len(files) - 1} more files" * (len(files) > 1)
                causes[stage] = f"has not run on the changes since {since}: {files[0]}{more}"
        return causes

    def _git(self, *arguments: str) -> str | None:
        done = subprocess.run(["git", *arguments], cwd=self._root, capture_output=True, text=True, check=False)
        return done.stdout.strip() if done.returncode == 0 else None

    def _read(self) -> dict[str, Pass]:
        path = self._root / FILE
        lines = path.read_text().splitlines() if path.exists() else []
        rows = (line.split(maxsplit=3) for line in lines if line.strip() and not line.startswith("#"))
        return {stage: Pass(*fields) for stage, *fields in rows}

    def _write(self, stage: str, new: Pass) -> None:
        passes = self._read() | {stage: new}
        lines = (f"{name} {each.commit} {each.excused_until} {each.reason}".rstrip() + "\n"
                 for name, each in sorted(passes.items()))
        (self._root / FILE).write_text(HEADING + "".join(lines))
