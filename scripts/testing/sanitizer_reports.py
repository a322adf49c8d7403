"""Reads the reports that sanitized processes wrote, and leaves out the races that do not count.

ThreadSanitizer stops a broker for seconds while it looks up the names in a report, which causes elections and
timeouts. The processes therefore write only addresses, and this module adds the names after the tests.
"""

import json
import re
import subprocess
from fnmatch import fnmatchcase
from pathlib import Path

SUPPRESSIONS = Path(__file__).resolve().with_name("tsan_suppressions.txt")
TSAN_RAW_REPORTS = """exitcode=0:symbolize=0:stack_trace_format='    #%n "%m" %o'"""
RAW_FRAME = re.compile(r'(?m)^( +#\d+) (".*" 0x[0-9a-f]+)$')
# ThreadSanitizer's own functions and the templates that libraries share with us, then the libraries.
HELPER_FRAME = re.compile(r"^ +#0 .* <null> |/include/(c\+\+|absl)/")
LIBRARY_FRAME = re.compile(r" \(lib(?!varve)[^ ]+\.so")
TSAN_TOTAL = re.compile(r"ThreadSanitizer: reported \d+ warnings\n")


def _describe(answer: str) -> list[str]:
    """Turns one answer of llvm-symbolizer into frames. An inlined function has a frame of its own."""
    found = json.loads(answer)
    module = f"({Path(found['ModuleName']).name}+{found['Address']})"
    frames = []
    for symbol in found.get("Symbol") or [{}]:
        source = f"{symbol['FileName']}:{symbol['Line']}" if "/" in symbol.get("FileName", "") else "<null>"
        frames.append(f"{symbol.get('FunctionName') or '<null>'} {source} {module}")
    return frames


def _symbolize(texts: list[str]) -> list[str]:
    addresses = sorted({frame[2] for text in texts for frame in RAW_FRAME.finditer(text)})
    if not addresses:
        return texts
    answers = subprocess.run(["llvm-symbolizer", "--output-style=JSON"], input="\n".join(addresses) + "\n",
                             stdout=subprocess.PIPE, text=True, check=True).stdout.splitlines()
    frames = dict(zip(addresses, map(_describe, answers), strict=True))
    return [RAW_FRAME.sub(lambda raw: "\n".join(f"{raw[1]} {frame}" for frame in frames[raw[2]]), text)
            for text in texts]


def _is_ignored_race(report: str, suppressed: list[str]) -> bool:
    """Whether one of the two accesses is suppressed, or was made by a library that is not instrumented."""
    if "ThreadSanitizer: data race" not in report:
        return False
    for access in report.split("\n\n")[:2]:
        frames = re.findall(r"(?m)^ +#\d+ .*", access)
        caller = next((frame for frame in frames if not HELPER_FRAME.search(frame)), "")
        if LIBRARY_FRAME.search(caller):
            return True
        # Most reports come from the libraries, and a test may kill a process before it has written the first caller.
        if not caller and "\n\n" not in report:
            return True
        if any(fnmatchcase(frame, f"*{pattern}*") for frame in frames for pattern in suppressed):
            return True
    return False


def read_reports(directory: Path) -> list[tuple[Path, str]]:
    """Returns each report that counts, with its file. The files get the names of their frames too."""
    paths = sorted(directory.iterdir())
    suppressed = re.findall(r"(?m)^race:(.+)$", SUPPRESSIONS.read_text())
    reports = []
    for path, text in zip(paths, _symbolize([path.read_text(errors="replace") for path in paths]), strict=True):
        path.write_text(text)
        reports += [(path, report) for report in re.split(r"(?m)^={18}\n", text)
                    if report.strip() and not _is_ignored_race(report, suppressed) and not TSAN_TOTAL.fullmatch(report)]
    return reports
