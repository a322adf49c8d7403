"""A second Protobuf in the process gives an error that names it. tests/deploy/other_builds_test.py uses a real one."""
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
        return run([work / "program"])

    return output


@pytest.mark.parametrize("library", ["-lprotobuf", "-l:libprotobuf.a", "-lgrpc++"])
def test_the_same_version_is_accepted(linked_with, library):
    assert linked_with(library) == "created\n"


def test_another_shared_version_is_named(linked_with, work):
    said = linked_with(work / "libprotobuf.so.99")
    assert said.startswith("INVALID_CONFIG") and "libprotobuf.so.99" in said and "FetchContent" in said


def test_another_static_version_is_named(linked_with, work):
    assert f"has loaded {work}/program" in linked_with(work / "other.o")


def test_a_version_that_is_loaded_after_libvarves_is_named(linked_with, work):
    run(["c++", "-shared", "-Wl,--no-as-needed", work / "libprotobuf.so.99", "-o", work / "libmessages.so"])
    assert "libprotobuf.so.99" in linked_with(work / "libmessages.so")
