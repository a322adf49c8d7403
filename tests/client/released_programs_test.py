"""Programs of earlier releases keep compiling, linking and running.

released_symbols.txt lists the functions that the releases exported on x86-64. Headers and examples come from git.
"""
import pathlib
import platform
import re
import shutil
import subprocess

import pytest
from varve_harness import SOURCE, program, run

# The first release with a stable ABI, the last one without checks of views, and the last release.
RELEASES = {"0.2.0": "0e427675", "0.5.0": "46e3ff71", "0.6.0": "079299ee"}
STRICT = ["-Wall", "-Wextra", "-Werror"]
IGNORES_A_STATUS = "#include <varve/producer.h>\nvoid F(varve::Producer& p) { p.Flush({}); p.SendSync({}); }\n"


def attempt(*command, text=None):
    return subprocess.run([str(part) for part in command], input=text, capture_output=True, text=True, timeout=120,
                          check=False)


def compiler(tree):
    return ["c++", "-std=c++20", "-I", tree / "client/include"]


@pytest.fixture(scope="module", params=list(RELEASES))
def old(request, work):
    """The headers and the examples of a release."""
    commit, tree = RELEASES[request.param], work / request.param
    tree.mkdir()
    if attempt("git", "-C", SOURCE, "archive", "-o", tree / "old.tar", commit, "client/include",
               "client/examples").returncode:
        pytest.skip(f"needs commit {commit}; run git fetch --unshallow")
    run(["tar", "-xf", tree / "old.tar", "-C", tree])
    return tree


def test_symbols():
    exported = set(run(["nm", "-D", "--defined-only", program("CLIENT")]).split())
    released = set((SOURCE / "tests/client/released_symbols.txt").read_text().split())
    assert platform.machine() != "x86_64" or released <= exported, sorted(released - exported)


def test_ignored_status():
    command = [*compiler(SOURCE), *STRICT, "-xc++", "-", "-c", "-o", "/dev/null"]
    default = attempt(*command, text=IGNORES_A_STATUS)
    assert default.returncode == 0 and default.stderr.count("warning: ignoring") == 2, default.stderr
    assert attempt(*command, "-DVARVE_STATUS_CHECKS=2", text=IGNORES_A_STATUS).returncode != 0
    silent = attempt(*command, "-DVARVE_STATUS_CHECKS=0", text=IGNORES_A_STATUS)
    assert (silent.returncode, silent.stderr) == (0, ""), silent.stderr


def test_layouts(old):
    """A type that crosses the library's boundary can gain no member."""
    headers = "".join(path.read_text() for path in (old / "client/include/varve").glob("*.h"))
    names = re.findall(r"^(?:struct|class) (?:VARVE_API )?(\w+) \{", headers, re.M)
    assert "ConsumerOptions" in names
    text = "#include <varve/varve.h>\n" + "".join(
        f"extern const unsigned long size_of_{name} = sizeof(varve::{name});\n" for name in names if name != "Result")
    sizes = [re.findall(r"^(size_of_\w+):\s+\.\w+\s+(\d+)",
                        run([*compiler(tree), "-xc++", "-", "-S", "-o", "-"], text), re.M) for tree in (old, SOURCE)]
    assert sizes[0] and sizes[0] == sizes[1], set(sizes[0]) ^ set(sizes[1])


def test_old_binaries(old, cluster):
    library = pathlib.Path(program("CLIENT"))
    for name in ("admin", "transaction", "consume_group"):
        run([*compiler(old), old / f"client/examples/{name}.cc", library, f"-Wl,-rpath,{library.parent}",
             "-o", old / name])
    run([old / "admin", cluster.servers, "first"])
    assert "account 1: +20" in run([old / "transaction", cluster.servers, "bookings"])
    assert run([old / "consume_group", cluster.servers, "g", "bookings", 3]).endswith("\n2 records\n")


def test_old_sources(old):
    for example in sorted((old / "client/examples").glob("*.cc")):
        run([*compiler(SOURCE), "-I", SOURCE / "server/testing/include", *STRICT, "-fsyntax-only", example])


@pytest.fixture(params=["g++", "clang++"])
def each_compiler(request):
    if not shutil.which(request.param):
        pytest.skip(f"needs {request.param}")
    return [request.param, *compiler(SOURCE)[1:], "-xc++"]


@pytest.mark.parametrize("checks", [0, 1])
def test_correct_uses_of_record_fields(each_compiler, checks, tmp_path):
    """With and without the checks, the fields have the types of release 0.5.0."""
    built = attempt(*each_compiler, *STRICT, "-Wpedantic", "-Wshadow", "-Wconversion", f"-DVARVE_VIEW_CHECKS={checks}",
                    SOURCE / "tests/client/record_fields/correct.cc.in", "-o", tmp_path / "correct")
    assert (built.returncode, built.stderr) == (0, ""), built.stderr
    run([tmp_path / "correct"])


def test_dangling_record_fields(each_compiler):
    """CMake makes the headers of an installed package system headers, which must not hide the warnings."""
    path = SOURCE / "tests/client/record_fields/dangling.cc.in"
    marks = ("// all", "// " + each_compiler[0].rstrip("+"))
    expected = {number for number, line in enumerate(path.read_text().splitlines(), 1) if line.endswith(marks)}
    built = attempt(*each_compiler, "-isystem", SOURCE / "client/include",
                    "-DVARVE_VIEW_CHECKS=1", "-fsyntax-only", path)
    warned = {int(number) for number in re.findall(r"\.cc\.in:(\d+):\d+: warning", built.stderr)}
    assert (built.returncode, warned) == (0, expected), built.stderr


def test_assignments_before_the_include_compile_and_link(each_compiler, tmp_path):
    """Another library's header may have used the assignment of which varve warns."""
    prefix = ("#include <optional>\n#include <string>\n"
              "inline void Set(std::optional<std::string_view>& view, std::string&& s) { view = std::move(s); }\n"
              "#include <varve/record.h>\n")
    (tmp_path / "other.cc").write_text(prefix)
    (tmp_path / "main.cc").write_text(prefix + """int main() {
        std::string text = "x";
        varve::ProducerRecord record;
        Set(record.value, std::move(text));
        return record.value != "x";
    }""")
    built = attempt(*each_compiler, *STRICT, "-DVARVE_VIEW_CHECKS=1", tmp_path / "main.cc", tmp_path / "other.cc",
                    "-o", tmp_path / "main")
    assert (built.returncode, built.stderr) == (0, ""), built.stderr
    run([tmp_path / "main"])


def link_options():
    library = pathlib.Path(program("CLIENT"))
    return ["-xnone", library, f"-Wl,-rpath,{library.parent}"]


@pytest.mark.parametrize("printer", ["PLAIN_PRINTER", "GENERIC_PRINTER"])
def test_idioms_of_released_programs(each_compiler, printer, tmp_path):
    built = attempt(*each_compiler, *STRICT, f"-D{printer}", SOURCE / "tests/client/headers/released_idioms.cc.in",
                    *link_options(), "-o", tmp_path / "program")
    assert (built.returncode, built.stderr) == (0, ""), built.stderr
    run([tmp_path / "program"])


def test_idioms_of_new_programs(each_compiler, tmp_path):
    """The loops over temporaries read no freed memory, which glibc overwrites here."""
    built = attempt(*each_compiler, *STRICT, SOURCE / "tests/client/headers/idioms.cc.in", *link_options(),
                    "-o", tmp_path / "program")
    assert (built.returncode, built.stderr) == (0, ""), built.stderr
    run(["env", "GLIBC_TUNABLES=glibc.malloc.perturb=85:glibc.malloc.tcache_count=0", tmp_path / "program"])


@pytest.mark.parametrize("macro", ["_GLIBCXX_DEBUG", "_GLIBCXX_USE_CXX11_ABI=0"])
def test_other_layouts_of_the_standard_library_do_not_link(macro, tmp_path):
    text = "#include <varve/client.h>\nint main() { return !varve::Client::Create().ok(); }\n"
    built = attempt(*compiler(SOURCE), f"-D{macro}", "-xc++", "-", *link_options(), "-o", tmp_path / "program",
                    text=text)
    assert built.returncode != 0 and "needs_a_libvarve_that_is_built_with" + macro.replace("=", "_") in built.stderr
