"""Generates gRPC stubs as the manual says, and returns the commands of the examples that use them."""
import pathlib
import shutil
import subprocess

import pytest

from .programs import SOURCE, run

PYTHON_EXAMPLES = SOURCE / "client/examples/grpc-python"
GO_EXAMPLES = SOURCE / "client/examples/grpc-go"


def python_examples(directory: pathlib.Path) -> dict[str, list[object]]:
    """The command of each example, by its name without .py."""
    plugin = shutil.which("grpc_python_plugin") or pytest.skip("needs the package protobuf-compiler-grpc")
    run(["protoc", f"-I{SOURCE}/proto", f"--plugin=protoc-gen-grpc={plugin}", f"--python_out={directory}",
         f"--grpc_out={directory}", *SOURCE.glob("proto/varve/v1/*.proto")])
    return {path.stem: ["env", "GRPC_VERBOSITY=NONE", f"PYTHONPATH={directory}", "/usr/bin/python3", "-B", path]
            for path in PYTHON_EXAMPLES.glob("*.py")}


def go_examples(directory: pathlib.Path) -> dict[str, list[object]]:
    """The command of each example, by the name of its folder. Builds them in a copy of the sources."""
    if not shutil.which("go"):
        pytest.skip("needs a Go toolchain")
    module = directory / GO_EXAMPLES.relative_to(SOURCE)
    shutil.copytree(GO_EXAMPLES, module, ignore=shutil.ignore_patterns("bin", "v1"))
    shutil.copytree(SOURCE / "proto", directory / "proto")
    fetched = subprocess.run(["go", "mod", "download"], cwd=module, capture_output=True, text=True, check=False)
    if fetched.returncode:
        pytest.skip(f"needs the Go module proxy: {fetched.stderr[-200:]}")
    for command in ["go", "generate"], ["go", "build", "-o", "bin/", "./..."]:
        subprocess.run(command, cwd=module, check=True)
    return {path.parent.name: [module / "bin" / path.parent.name] for path in module.glob("*/main.go")}
