"""What a user's program can write with the installed headers, and what the compiler refuses."""
import pathlib
import shutil
import subprocess

import pytest
from varve_harness import SOURCE, program, run

OPTIONS = ["-std=c++20", "-I", SOURCE / "client/include", "-Wall", "-Wextra", "-Werror", "-xc++"]


def attempt(*command, text=None):
    return subprocess.run([str(part) for part in command], input=text, capture_output=True, text=True, timeout=300,
                          check=False)


def link_options():
    library = pathlib.Path(program("CLIENT"))
    return ["-xnone", library, f"-Wl,-rpath,{library.parent}"]


@pytest.mark.parametrize("compiler", ["g++", "clang++"])
@pytest.mark.parametrize("name", ["idioms", "record_fields", "temporaries"])
def test_program(name, compiler, tmp_path):
    """The programs read no freed memory, which glibc overwrites here."""
    if not shutil.which(compiler):
        pytest.skip(f"needs {compiler}")
    built = attempt(compiler, *OPTIONS, "-Wpedantic", "-Wshadow", "-Wconversion",
                    SOURCE / f"tests/client/headers/{name}.cc.in", *link_options(), "-o", tmp_path / name)
    assert (built.returncode, built.stderr) == (0, ""), built.stderr
    run(["env", "GLIBC_TUNABLES=glibc.malloc.perturb=85:glibc.malloc.tcache_count=0", tmp_path / name])


def test_werror_applies_to_every_ignored_result():
    text = """#include <varve/varve.h>
        [[nodiscard]] bool OfAnotherLibrary();
        void F(varve::Producer& p) { p.Flush({}); p.SendSync({}); OfAnotherLibrary(); }"""
    built = attempt("c++", *OPTIONS, "-", "-fsyntax-only", text=text)
    assert built.stderr.count("error: ignoring") == 3, built.stderr


def test_a_program_cannot_keep_the_parameter_of_send():
    text = """#include <varve/producer.h>
        varve::SendArgument::Record Make() { return {.topic = "orders", .value = std::to_string(7)}; }"""
    built = attempt("c++", *OPTIONS, "-", "-fsyntax-only", text=text)
    assert built.returncode != 0 and "use varve::ProducerRecord" in built.stderr, built.stderr


@pytest.mark.parametrize("macro", ["_GLIBCXX_DEBUG", "_GLIBCXX_USE_CXX11_ABI=0"])
def test_other_layouts_of_the_standard_library_do_not_link(macro, tmp_path):
    text = "#include <varve/client.h>\nint main() { return !varve::Client::Create().ok(); }\n"
    built = attempt("c++", *OPTIONS, f"-D{macro}", "-", *link_options(), "-o", tmp_path / "program", text=text)
    assert built.returncode != 0 and "needs_a_libvarve_that_is_built_with" + macro.replace("=", "_") in built.stderr
