"""A second Protobuf in the process gives an error that names it. tests/deploy/other_builds_test.py uses a real one."""
import subprocess
from pathlib import Path

import pytest
from varve_harness import SOURCE, program, run

OTHER_PROTOBUF = """
namespace google::protobuf {
struct MessageLite { [[gnu::abi_tag("cxx11")]] void SerializePartialAsString() const; };
void MessageLite::SerializePartialAsString() const { __builtin_trap(); }
}"""


@pytest.fixture(scope="module", name="linked_with")
def program_with_libraries(work):
    run(["c++", "-std=c++20", "-I", SOURCE / "client/include", "-c", Path(__file__).with_name("create_client.cc"),
         "-o", work / "main.o"])
    run(["c++", "-fPIC", "-xc++", "-", "-c", "-o", work / "other.o"], OTHER_PROTOBUF)
    run(["c++", "-shared", work / "other.o", "-o", work / "libprotobuf.so.99"])

    def output(*libraries):
        client = Path(program("CLIENT"))
        run(["c++", work / "main.o", "-Wl,--no-as-needed", client, *libraries, f"-Wl,-rpath,{client.parent}",
             "-o", work / "program"])
        return subprocess.run([work / "program"], capture_output=True, text=True, timeout=60, check=False)

    return output


@pytest.mark.parametrize("library", ["-lprotobuf", "-lgrpc++"])
def test_the_same_version_is_accepted(linked_with, library):
    result = linked_with(library)
    assert (result.returncode, result.stdout, result.stderr) == (0, "created\n", "")


def test_a_static_copy_of_unknown_version_is_named_and_the_advice_works(linked_with):
    static = ["-Wl,--whole-archive", "-l:libprotobuf-lite.a", "-Wl,--no-whole-archive"]
    result = linked_with(*static)
    assert result.stdout == "created\n" and "-Wl,--exclude-libs,ALL" in result.stderr
    result = linked_with(*static, "-Wl,--exclude-libs,ALL")
    assert (result.returncode, result.stdout, result.stderr) == (0, "created\n", "")


@pytest.mark.parametrize("name", ["libprotobuf.so.98", "libgrpc.so.98"])
def test_a_version_whose_initialiser_ends_the_process_is_named_first(linked_with, work, name):
    run(["c++", "-shared", "-fPIC", "-xc++", "-", "-o", work / name], "int ends = (__builtin__exit(7), 0);")
    result = linked_with("-lgrpc", work / name)
    assert result.returncode == 7 and name in result.stderr and "FetchContent" in result.stderr


def test_another_shared_version_is_named(linked_with, work):
    said = linked_with(work / "libprotobuf.so.99").stdout
    assert said.startswith("INVALID_CONFIG") and "libprotobuf.so.99" in said and "FetchContent" in said


def test_another_static_version_is_named(linked_with, work):
    assert f"has loaded {work}/program" in linked_with(work / "other.o").stdout


def test_a_version_that_is_loaded_after_libvarves_is_named(linked_with, work):
    run(["c++", "-shared", "-Wl,--no-as-needed", work / "libprotobuf.so.99", "-o", work / "libmessages.so"])
    assert "libprotobuf.so.99" in linked_with(work / "libmessages.so").stdout
