"""Finds the programs that scripts/benchmark runs, in a build directory or an unpacked tarball."""

import os
import re
import shlex
import subprocess
from pathlib import Path

from benchmark_broker import BenchmarkError

SOURCES = Path(__file__).resolve().parent
INSTALLED = {"server/varved": "bin/varved", "client/cli/varve": "bin/varve"}
# The programs that need nothing of varve but the client library, with their linker options.
LOADS = {"tests/bench/kafka_load": ("-lrdkafka",), "tests/bench/fleet_load": ("-lrdkafka", "-lvarve"),
         "tests/bench/append_load": ("-lvarve",), "tests/bench/run_load": ("-lvarve",),
         "tests/bench/key_load": ("-lvarve",),
         "tests/bench/stack_varve_load": ("-lvarve",), "tests/bench/stack_kafka_load": ("-lrdkafka",),
         "tests/bench/stack_amqp_load": ("-lrabbitmq",), "tests/bench/libvarve_network_disk.so": ("-shared", "-fPIC")}


def source_tree(build: Path) -> Path:
    """The tree that `build` was made from. An earlier library may lack functions that the headers of this one call."""
    cache = build / "CMakeCache.txt"
    found = re.search(r"^CMAKE_HOME_DIRECTORY:\w+=(.+)", cache.read_text(), re.MULTILINE) if cache.exists() else None
    return Path(found[1]) if found else SOURCES.parents[1]


class BuildPrograms:
    def __init__(self, build: Path) -> None:
        self._build = build.resolve()

    def find(self, path: str) -> Path:
        """`path` is the program's place in a build directory."""
        program = self._build / path
        if not program.exists():
            target = program.stem.removeprefix("lib")
            raise BenchmarkError(f"{program} is missing; build the target {target} as "
                                 "docs/development/benchmarking.md describes")
        return program


class TarballPrograms:
    """Compiles a load program into `scratch` at its first use. Programs that link the broker come from `build`.
    `tarball` may also be a build directory."""

    def __init__(self, tarball: Path, build: Path | None, scratch: Path) -> None:
        self._build = BuildPrograms(build) if build else None
        self._tarball, self._scratch = tarball.resolve(), scratch.resolve()
        self._places, libraries, self._headers = INSTALLED, "lib", self._tarball / "include"
        if (tarball / "server/varved").is_file():
            self._places, libraries = {path: path for path in INSTALLED}, "client"
            self._headers = source_tree(tarball) / "client/include"
        self._libraries = self._tarball / libraries
        for name in (*self._places.values(), f"{libraries}/libvarve.so"):
            if not (tarball / name).is_file():
                raise BenchmarkError(f"{tarball} is neither an unpacked tarball nor a build of varve: it has no {name}")

    def find(self, path: str) -> Path:
        if path in INSTALLED:
            return self._tarball / self._places[path]
        if path not in LOADS:
            if not self._build:
                raise BenchmarkError(f"{self._tarball} has no {Path(path).name}; pass --baseline-build too")
            return self._build.find(path)
        program = self._scratch / Path(path).name
        if not program.exists():
            self._compile(program, LOADS[path])
        return program

    def _compile(self, program: Path, options: tuple[str, ...]) -> None:
        source, libraries = SOURCES / f"{program.stem.removeprefix('libvarve_')}.cc", self._libraries
        command = [*shlex.split(os.environ.get("CXX", "c++")), "-std=c++20", "-O2", "-DNDEBUG", "-pthread", str(source),
                   "-o", str(program), f"-I{self._headers}", f"-I{SOURCES.parents[1]}", f"-L{libraries}",
                   f"-Wl,-rpath,{libraries}", *options]
        try:
            subprocess.run(command, check=True)
        except (OSError, subprocess.CalledProcessError) as error:
            raise BenchmarkError(f"cannot compile {source.name} against {self._tarball}: {error}") from error
