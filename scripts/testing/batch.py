"""Collects the builds, tests and checks that run side by side, and adds their results to the run."""

import dataclasses
from collections.abc import Callable
from dataclasses import dataclass

import test_report
from durations import Durations
from job_pool import JobPool, Outcome
from runner import BUILD, ROOT, Command, Run
from schedule import Job
from test_report import Report


@dataclass(frozen=True)
class _Entry:
    stage: str
    command: Command
    read: Callable[[Outcome], Report]


class Batch:
    def __init__(self, run: Run) -> None:
        self._run = run
        self._durations = Durations(ROOT / "tests/durations.txt", BUILD / "durations.txt")
        self._entries: dict[Job, _Entry] = {}
        self._ended = 0

    def add_build(self, stage: str, name: str, command: Command, after: str | None = None) -> None:
        """A build always runs, and it counts as a test only if it fails."""
        def read(outcome: Outcome) -> Report:
            failure = (name, "the build failed; the compiler's message is above")
            return Report(failures=[failure] if outcome.exit_code else [])

        self._entries[Job(name, after=after, background=True)] = _Entry(stage, command, read)

    def add_test(self, stage: str, job: Job, command: Command, read: Callable[[Outcome], Report] | None = None) -> bool:
        """Returns false if --only or --failed leaves the test out. Without `read`, its output holds its counts."""
        def read_output(outcome: Outcome) -> Report:
            return test_report.read_program(outcome.output, outcome.exit_code == 0, outcome.exit_code == 77, job.name)

        if not self._run.wants(job.name) or self._run.leaves_out(stage, job.name):
            return False
        seconds, load = self._durations.of(job.name)
        weighted = dataclasses.replace(job, seconds=seconds, load=load)
        self._entries[weighted] = _Entry(stage, command, read or read_output)
        return True

    def execute(self) -> None:
        pool = JobPool(self._run.options.jobs, ROOT, self._run.test_environment())
        left = pool.run({job: entry.command for job, entry in self._entries.items()}, self._judge)
        if tests := [job for job in left if not job.background]:
            self._run.report.notes.append(("not run", f"{len(tests)} test files, because the build failed"))

    def _judge(self, job: Job, outcome: Outcome) -> bool:
        run, entry = self._run, self._entries[job]
        report = entry.read(outcome)
        test_report.fail_forbidden_skips(report)
        run.report.add(report)
        run.cpu_minutes[entry.stage] = run.cpu_minutes.get(entry.stage, 0) + outcome.cpu_seconds / 60
        self._ended += 1
        if report.failures:
            print(outcome.output)
        elif not job.background:
            if not report.skips:
                run.progress.record_pass(entry.stage, job.name)
            if report.passed and not run.options.slow:
                self._durations.record(job.name, outcome.seconds, outcome.cpu_seconds)
        verdict = "FAILED" if report.failures else "skipped" if report.skips and not report.passed else "ok"
        print(f"[{self._ended}/{len(self._entries)}] {verdict} {job.name} "
              f"({outcome.seconds:.1f} s, {outcome.cpu_seconds:.1f} s of CPU)", flush=True)
        return not report.failures
