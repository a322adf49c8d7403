"""Generates gRPC stubs as the manual says, and returns the commands of the examples that use them."""
import pathlib
import shutil
import subprocess

import pytest

from .programs import SOURCE, run

PYTHON_EXAMPLES = SOURCE / "client/examples/grpc-python"
GO_EXAMPLES = SOURCE / "client/examples/grpc-go"
JAVA_EXAMPLES = SOURCE / "client/examples/grpc-java"
NODE_EXAMPLES = SOURCE / "client/examples/grpc-node"


def python_examples(directory: pathlib.Path) -> dict[str, list[object]]:
    """The command of each example, by its name without .py."""
    plugin = shutil.which("grpc_python_plugin") or pytest.skip("needs the package protobuf-compiler-grpc")
    run(["protoc", f"-I{SOURCE}/proto", f"--plugin=protoc-gen-grpc={plugin}", f"--python_out={directory}",
         f"--grpc_out={directory}", *SOURCE.glob("proto/varve/v1/*.proto")])
    return {path.stem: ["env", "GRPC_VERBOSITY=NONE", f"PYTHONPATH={directory}", "/usr/bin/python3", path]
            for path in PYTHON_EXAMPLES.glob("*.py")}


def _copy_and_fetch(examples: pathlib.Path, directory: pathlib.Path, registry: str, fetch: list[str]) -> pathlib.Path:
    """Returns a copy of the examples that has its dependencies. Skips the test if they cannot be fetched."""
    if not shutil.which(fetch[0]):
        pytest.skip(f"needs the program {fetch[0]}")
    copy = directory / examples.relative_to(SOURCE)
    shutil.copytree(examples, copy, ignore=shutil.ignore_patterns("bin", "v1", "target", "node_modules"))
    shutil.copytree(SOURCE / "proto", directory / "proto")
    fetched = subprocess.run(fetch, cwd=copy, capture_output=True, text=True, check=False)
    if fetched.returncode:
        pytest.skip(f"needs {registry}: {(fetched.stdout + fetched.stderr)[-300:]}")
    return copy


def go_examples(directory: pathlib.Path) -> dict[str, list[object]]:
    """The command of each example, by the name of its folder."""
    module = _copy_and_fetch(GO_EXAMPLES, directory, "the Go module proxy", ["go", "mod", "download"])
    for command in ["go", "generate"], ["go", "build", "-o", "bin/", "./..."]:
        subprocess.run(command, cwd=module, check=True)
    return {path.parent.name: [module / "bin" / path.parent.name] for path in module.glob("*/main.go")}


def java_examples(directory: pathlib.Path) -> dict[str, list[object]]:
    """The command of each example, by the name of its class in lower case."""
    maven = ["mvn", "--batch-mode", "--quiet"]
    project = _copy_and_fetch(JAVA_EXAMPLES, directory, "Maven Central", [*maven, "dependency:resolve"])
    subprocess.run([*maven, "compile"], cwd=project, check=True)
    return {path.stem.lower(): ["java", "-cp", f"{project}/target/classes:{project}/target/*", path.stem]
            for path in project.glob("src/*.java")}


def node_examples(directory: pathlib.Path) -> dict[str, list[object]]:
    """The command of each example, by its name without .js."""
    install = ["npm", "install", "--ignore-scripts", "--no-audit", "--fetch-retries=1"]
    package = _copy_and_fetch(NODE_EXAMPLES, directory, "the npm registry", install)
    return {path.stem: ["node", path] for path in package.glob("*.js")}
