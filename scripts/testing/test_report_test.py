"""Tests of test_report: the counts at the end of scripts/test are only as good as this."""

import tempfile
from pathlib import Path

import test_report

GTEST = """<testsuites><testsuite name="A">
<testcase name="Passes" status="run" result="completed" classname="A"/>
<testcase name="Skips" status="run" result="skipped" classname="A">
<skipped message="a_test.cc:3&#x0A;needs root: mounts"/></testcase>
<testcase name="SkipsSilently" status="run" result="skipped" classname="A"><skipped message="a.cc:3&#x0A;"/></testcase>
<testcase name="Fails" status="run" result="completed" classname="A">
<failure message="a.cc:4&#x0A;1 is not 2"/></testcase>
<testcase name="DISABLED_D" status="notrun" result="suppressed" classname="A"/>
</testsuite></testsuites>"""
EMPTY = "<testsuites></testsuites>"


def read(case, **reports):
    with tempfile.TemporaryDirectory() as directory:
        junit = Path(directory, "ctest")
        junit.write_text(f"<testsuite>{case}</testsuite>")
        for name, text in reports.items():
            Path(directory, f"{name}.xml").write_text(text)
        total = test_report.Report()
        for report in test_report.read_ctest(junit, directory, "").values():
            total.add(report)
        return total


def test_counts_the_cases_of_googletest():
    report = read('<testcase name="a" status="fail"/>', a=GTEST)
    assert "1 passed, 1 failed, 3 skipped" == report.summary()
    assert ("a: A.Fails", "1 is not 2") == report.failures[0]
    assert ("a: A.Skips", "needs root: mounts") in report.skips
    assert ("a: A.SkipsSilently", test_report.NO_REASON) in report.skips


def test_a_failed_comparison_says_its_values():
    compared = GTEST.replace("1 is not 2", "Expected equality:&#x0A;  wrong&#x0A;    Which is: port in use")
    report = read('<testcase name="a" status="fail"/>', a=compared)
    assert "port in use" in report.failures[0][1]


def test_a_crash_is_a_failure_even_when_all_reported_cases_passed():
    passed = GTEST.replace("failure", "note")
    assert 1 == len(read('<testcase name="a" status="fail"/>', a=passed).failures)
    assert 1 == len(read('<testcase name="a" status="fail"/>').failures)


def test_a_binary_without_cases_is_a_failure():
    assert 1 == len(read('<testcase name="a" status="run"/>', a=EMPTY).failures)


def test_a_program_counts_one_or_what_it_says():
    assert "1 passed, 0 failed, 0 skipped" == read('<testcase name="a" status="run"/>').summary()
    says = "SKIP: b: needs root\n4 passed, 0 failed, 1 skipped\n"
    report = read(f'<testcase name="a" status="run"><system-out>{says}</system-out></testcase>')
    assert "4 passed, 0 failed, 1 skipped" == report.summary()
    assert [("a: b", "needs root")] == report.skips


def test_notes_are_kept_and_a_failure_says_how_the_output_ended():
    says = "NOTE: 9 states\nTraceback\nAssertionError: too few\n"
    report = read(f'<testcase name="a" status="fail"><system-out>{says}</system-out></testcase>')
    assert [("a", "9 states")] == report.notes
    assert "AssertionError: too few" in report.failures[0][1]


def test_the_exit_code_wins_over_what_a_program_says():
    says = "4 passed, 0 failed, 0 skipped\n"
    report = read(f'<testcase name="a" status="fail"><system-out>{says}</system-out></testcase>')
    assert 1 == len(report.failures)


def test_a_program_that_ran_nothing_is_a_failure():
    says = "0 passed, 0 failed, 0 skipped\n"
    report = read(f'<testcase name="a" status="run"><system-out>{says}</system-out></testcase>')
    assert "0 passed, 1 failed, 0 skipped" == report.summary()


def test_a_program_that_could_not_start_is_a_failure_and_a_reasoned_skip_is_not():
    gone = '<testcase name="a" status="notrun"><skipped message="Unable to find"/></testcase>'
    assert 1 == len(read(gone).failures)
    skip = '<testcase name="a" status="notrun"><system-out>SKIP: needs IPv6</system-out></testcase>'
    assert [("a", "needs IPv6")] == read(skip).skips


def test_what_the_machine_offers_may_not_be_missing():
    skips = [("a", "needs root: mounts"), ("b", "needs loop mounts"), ("c", "needs IPv6"),
             ("d", test_report.NO_REASON)]
    offered = {"needs root": True, "needs loop mounts": False}
    assert ["a", "d"] == [name for name, _ in test_report.forbidden_skips(skips, offered)]
