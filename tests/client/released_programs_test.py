"""The C++ programs of the last release's examples, README and guides compile with today's headers."""
import re
import subprocess

import pytest
from varve_harness import SOURCE, run

RELEASE = "263a8cee"  # 0.7.0
COMPILER = ["c++", "-std=c++20", "-Wall", "-Wextra", "-Werror", "-I", SOURCE / "client/include",
            "-I", SOURCE / "server/testing/include"]


@pytest.fixture(scope="module")
def old(work):
    """The examples and the manual of the release."""
    tree = work / "release"
    tree.mkdir()
    if subprocess.run(["git", "-C", SOURCE, "archive", "-o", tree / "old.tar", RELEASE, "README.md", "docs/guides",
                       "client/examples"], capture_output=True, check=False).returncode:
        pytest.skip(f"needs commit {RELEASE}; run git fetch --unshallow")
    run(["tar", "-xf", tree / "old.tar", "-C", tree])
    return tree


def whole_programs(tree):
    for page in [tree / "README.md", *sorted((tree / "docs/guides").glob("*.md"))]:
        for block in re.findall(r"^```cpp[^\n]*\n(.*?)^```", page.read_text(), re.M | re.S):
            if "int main(" in block:
                yield block


def test_old_sources(old):
    for example in sorted((old / "client/examples").glob("*.cc")):
        run([*COMPILER, "-fsyntax-only", example])
    programs = list(whole_programs(old))
    assert len(programs) == 2
    for text in programs:
        run([*COMPILER, "-fsyntax-only", "-xc++", "-"], text)
