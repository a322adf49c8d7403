"""Installs the pinned clients of the language registries into the user's cache directory.

Each function returns what a test needs to run its clients, or raises Skip if a toolchain is missing
or a download fails. The package tools use the registries that the machine is configured for.
"""
import fcntl
import hashlib
import os
import pathlib
import shutil
import subprocess
import sys

from varve_harness import Skip

HERE = pathlib.Path(__file__).resolve().parent

CACHE = pathlib.Path(os.environ.get("XDG_CACHE_HOME") or pathlib.Path.home() / ".cache") / "varve/clients"
COPY_DEPENDENCIES = "org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy-dependencies"


def need(*programs):
    for program in programs:
        if not shutil.which(program):
            raise Skip(f"needs the program {program}")


def install(registry, manifests, *commands):
    """Runs the commands beside copies of the manifests, once for each content of the manifests."""
    digest = hashlib.sha256(b"".join(path.read_bytes() for path in manifests)).hexdigest()
    directory = CACHE / f"{registry.split()[0].lower()}-{digest[:12]}"
    CACHE.mkdir(parents=True, exist_ok=True)
    with directory.with_suffix(".lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if (directory / "installed").exists():
            return directory
        shutil.rmtree(directory, ignore_errors=True)
        directory.mkdir()
        for path in manifests:
            shutil.copy(path, directory)
        for command in commands:
            try:
                subprocess.run(command, cwd=directory, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                               timeout=600, check=True)
            except subprocess.SubprocessError as error:
                output = " ".join((error.output or b"").decode(errors="replace").split())
                print(output[-3000:], file=sys.stderr)
                raise Skip(f"needs a registry ({registry}), and {command[0]} failed: {output[-200:]}") from error
        (directory / "installed").touch()
    return directory


def python(requirements=HERE / "requirements.txt"):
    """Returns a Python interpreter that has the clients of requirements.txt."""
    return install("PyPI", [requirements], [sys.executable, "-m", "venv", "."],
                   ["bin/pip", "install", "--retries=1", "-r", "requirements.txt"]) / "bin/python"


def java_classpath(pom=HERE / "java/pom.xml"):
    need("java", "mvn")
    return install("Maven Central", [pom],
                   ["mvn", "--batch-mode", "--quiet", "--file", pom.name, COPY_DEPENDENCIES,
                    "-DoutputDirectory=lib"]) / "lib/*"


def connect_classpath():
    return java_classpath(HERE / "java/connect.pom.xml")


def node_modules():
    need("node", "npm")
    return install("npm", [HERE / "node/package.json"],
                   ["npm", "install", "--ignore-scripts", "--no-audit", "--fetch-retries=1"]) / "node_modules"


def current_node():
    """Returns a Node.js for the clients that refuse Debian's."""
    need("micromamba")
    return install("conda-forge", [HERE / "node/runtime.txt"],
                   ["micromamba", "create", "--yes", "--quiet", "--prefix", "./env", "--override-channels",
                    "--channel", "conda-forge", "--file", "runtime.txt"]) / "env/bin/node"


def platformatic_program():
    return ["env", f"NODE_PATH={node_modules()}", current_node(), HERE / "node/with_platformatic.js"]


def go_modules():
    """Fills Go's own module cache, so that a later build can fail only because of the source."""
    need("go")
    install("Go module proxy", [HERE / "go/go.mod", HERE / "go/go.sum"], ["go", "mod", "download"])


def go_program(package, directory):
    """Builds a program of the folder go, and returns its path."""
    go_modules()
    subprocess.run(["go", "build", "-o", directory, f"./{package}"], cwd=HERE / "go", check=True)
    return pathlib.Path(directory) / package
