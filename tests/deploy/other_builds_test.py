"""The client in programs that use current versions of Protobuf and gRPC, or libc++."""

import os
from pathlib import Path

import pytest
from support.cases import attempt, conda_environment, require, run
from varve_harness import SOURCE, program

PROJECT = SOURCE / "tests/deploy/protobuf_project"
HEADERS = ("-std=c++20", f"-I{SOURCE}/client/include", f"-I{SOURCE}/server/testing/include")


def linking(variable):
    return program(variable), f"-Wl,-rpath,{Path(program(variable)).parent}"


@pytest.fixture(scope="module", name="prefix")
def current_libraries():
    lines = (SOURCE / "cmake/conda-forge.txt").read_text().splitlines()
    return conda_environment("libraries", *(line for line in lines if line and not line.startswith("#")))


@pytest.fixture(scope="module", name="clang")
def clang_with_libcxx():
    require("clang++-19")
    if attempt("clang++-19", "-stdlib=libc++", "-E", "-xc++", "-", input="#include <version>").returncode != 0:
        pytest.skip("needs libc++-19-dev")
    return "clang++-19"


def configure(prefix, build, order):
    run("cmake", "-S", PROJECT, "-B", build, "-G", "Ninja", f"-DCMAKE_PREFIX_PATH={prefix}", f"-DVARVE={SOURCE}",
        f"-DCMAKE_CXX_COMPILER={prefix}/bin/g++", f"-D{order}")


@pytest.mark.parametrize("order", ["BEFORE=CONFIG", "AFTER=MODULE", "AFTER=CONFIG"])
def test_a_parent_with_protobuf_configures(prefix, work, order):
    build = work / order.replace("=", "-")
    configure(prefix, build, order)
    assert f"\nProtobuf_DIR:PATH={prefix}/" in (build / "CMakeCache.txt").read_text()


def test_a_parent_with_protobuf_builds_in_the_default_build_type(prefix, work, cluster):
    configure(prefix, work / "parent", "BEFORE=MODULE")
    run("cmake", "--build", work / "parent", "--parallel", len(os.sched_getaffinity(0)), timeout=3000)
    cluster.create_topic("t")
    assert run(work / "parent/send_time", cluster.servers) == "sent\n"


@pytest.mark.parametrize("source", [PROJECT / "send_time.cc", SOURCE / "client/examples/test_cluster.cc"])
def test_a_program_with_another_grpc_is_told_the_conflict(work, cluster, source):
    prefix = conda_environment("grpc", "libgrpc")
    run("c++", *HEADERS, "-DNDEBUG", f"-I{prefix}/include", source, "-Wl,--as-needed", *linking("TESTING"),
        *linking("CLIENT"), f"-L{prefix}/lib", f"-Wl,-rpath,{prefix}/lib", "-Wl,--no-as-needed", "-lgrpc++",
        "-lprotobuf", "-o", work / "mixed")
    done = attempt(work / "mixed", cluster.servers)
    assert done.returncode >= 0 and "two versions of Protobuf conflict" in done.stdout + done.stderr, done


def test_the_headers_compile_with_libcxx_and_a_mixed_link_names_the_cause(clang, work):
    run(clang, "-stdlib=libc++", *HEADERS, "-Wall", "-Wextra", "-Werror", "-c",
        SOURCE / "client/examples/test_cluster.cc", "-o", work / "libcxx.o")
    linked = attempt(clang, "-stdlib=libc++", work / "libcxx.o", *linking("TESTING"), *linking("CLIENT"),
                     "-o", work / "libcxx")
    assert linked.returncode != 0 and "needs_a_libvarve_that_is_built_with_libcxx" in linked.stderr


def test_cmake_refuses_libcxx_with_the_distributions_libraries(clang, work):
    done = attempt("cmake", "-S", PROJECT, "-B", work / "refused", f"-DVARVE={SOURCE}", "-DAFTER=MODULE",
                   f"-DCMAKE_CXX_COMPILER={clang}", "-DCMAKE_CXX_FLAGS=-stdlib=libc++")
    assert done.returncode != 0 and "This build uses libc++" in done.stderr
