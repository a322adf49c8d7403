"""Tests of the order of jobs, and of the measurements that decide it."""

from durations import UNLISTED, Durations
from schedule import Job, Schedule


def started(schedule):
    return [job.name for job in iter(schedule.start_next, None)]


def test_the_longest_jobs_fill_the_cores():
    jobs = [Job("short", 1), Job("long", 9), Job("medium", 5)]
    schedule = Schedule(jobs, 2, 99)
    assert started(schedule) == ["long", "medium"]
    schedule.finish(jobs[1], False)
    assert started(schedule) == ["short"]


def test_waiting_jobs_grow_with_the_cores_up_to_the_memory():
    jobs = [Job(str(number), load=0.01) for number in range(100)]
    assert [len(started(Schedule(jobs, cores, 50))) for cores in (1, 2, 8, 64)] == [4, 8, 32, 50]


def test_a_job_larger_than_the_machine_runs():
    assert started(Schedule([Job("large", load=8), Job("next")], 1, 99)) == ["large"]


def test_process_tests_run_beside_the_second_build_and_outlive_its_failure():
    programs, rest = Job("programs", background=True), Job("rest", after="programs", background=True)
    unit = Job("unit", after="rest")
    schedule = Schedule([unit, Job("process", after="programs"), rest, programs], 1, 99)
    assert started(schedule) == ["programs"]
    schedule.finish(programs, True)
    assert started(schedule) == ["rest", "process"]
    schedule.finish(rest, False)
    assert (started(schedule), schedule.waiting()) == ([], [unit])


def test_jobs_with_one_lock_take_turns():
    first, second = (Job(name, locks=frozenset({"port"})) for name in ("first", "second"))
    schedule = Schedule([first, second, Job("free")], 8, 99)
    assert started(schedule) == ["first", "free"]
    schedule.finish(first, True)
    assert started(schedule) == ["second"]


def test_a_serial_job_shares_the_machine_not_even_with_a_build():
    build = Job("build", background=True)
    schedule = Schedule([Job("quiet", 9, serial=True), Job("also quiet", serial=True), build], 8, 99)
    assert started(schedule) == ["build"]
    schedule.finish(build, True)
    assert started(schedule) == ["quiet"]


def test_the_next_run_uses_the_measurements_but_no_lower_load(tmp_path):
    files = tmp_path / "committed", tmp_path / "measured"
    files[0].write_text("# heading\r\ncrowded 10 0.80\r\nuntouched 7 0.10\r\n")
    durations = Durations(*files)
    durations.record("crowded", 20, 8)
    durations.record("new", 30, 3)
    later = Durations(*files)
    assert [later.of(name) for name in ("crowded", "new", "untouched", "other")] == [
        (20, 0.8), (30, 0.1), (7, 0.1), UNLISTED]
