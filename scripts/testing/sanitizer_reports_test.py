"""Tests of which reports count. The stage tsan checks the symbolizer with its probe."""

import pytest
from sanitizer_reports import read_reports

OURS = "varve::Append() /source/log.cc:7 (varved+0x1)"
MEMCPY = "memcpy <null> (varved+0x2)"
TEMPLATE = "std::string::assign() /usr/include/c++/12/string:9 (varved+0x3)"
GRPC = "<null> <null> (libgrpc.so.29+0x4)"
SUPPRESSED = "absl::debian3::Status::Unref(unsigned long) /usr/include/absl/status/status.h:8 (varved+0x5)"


@pytest.mark.parametrize(("kind", "frames", "count"), [
    ("data race", [OURS, GRPC], 1), ("data race", [MEMCPY, TEMPLATE, OURS, GRPC], 1),
    ("data race", [MEMCPY, TEMPLATE, GRPC, OURS], 0), ("data race", [SUPPRESSED, OURS], 0),
    ("heap-use-after-free", [MEMCPY, GRPC], 1)])
def test_only_races_of_libraries_and_suppressed_races_are_ignored(tmp_path, kind, frames, count):
    stack = "".join(f"    #{number} {frame}\n" for number, frame in enumerate(frames))
    (tmp_path / "report").write_text(
        f"{'=' * 18}\nWARNING: ThreadSanitizer: {kind}\n  Write:\n    #0 {OURS}\n\n  Previous read:\n{stack}\n"
        f"{'=' * 18}\nThreadSanitizer: reported 1 warnings\n")
    assert len(read_reports(tmp_path)) == count


@pytest.mark.parametrize(("kind", "frames", "count"), [
    ("data race", [MEMCPY, TEMPLATE], 0), ("data race", [MEMCPY, TEMPLATE, OURS], 1),
    ("heap-use-after-free", [MEMCPY, TEMPLATE], 1)])
def test_a_race_whose_report_was_cut_off_counts_once_it_names_our_code(tmp_path, kind, frames, count):
    stack = "".join(f"    #{number} {frame}\n" for number, frame in enumerate(frames))
    (tmp_path / "report").write_text(f"{'=' * 18}\nWARNING: ThreadSanitizer: {kind}\n  Read:\n{stack}")
    assert len(read_reports(tmp_path)) == count
